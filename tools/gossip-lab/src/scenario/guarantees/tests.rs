//! The checks that hold, on a few seeds, and the explanation of a failure.

use super::check::{Run, Sentence};
use super::gate::FAILING;
use super::plan::{FaultKind, Plan, Transport, shrink};
use super::{Check, Guarantees, Report, Subject, cluster, evaluate};

/// Iterates over the plans of a subject that take about a second in a debug build.
fn cheap_plans(subject: Subject) -> impl Iterator<Item = Plan> {
    (1..10_000).map(move |seed| Plan::draw(seed, subject)).filter(|plan| {
        let cost: f64 = plan.loads.iter().map(|load| plan.cost(load)).sum();
        plan.members() as u64 * plan.end().as_secs() <= 700 && cost <= 4_000.0
    })
}

#[test]
fn checks_hold_on_a_few_seeds() {
    let checks: Vec<_> = Check::of(Subject::All).collect();
    for subject in Subject::EACH {
        let runs = cheap_plans(subject)
            .take(2)
            .map(|plan| (plan.seed, evaluate(&plan, &checks)))
            .collect();
        let report = Report { subject, checks: checks.clone(), tolerated: FAILING, runs };
        let (_, failure) = report.summarize(false).unwrap();
        assert_eq!(failure.map(|it| (it.seed, it.what)), None, "{subject:?}");
        let is_own = |check: &Check| Check::of(subject).any(|it| it.name == check.name);
        assert!(
            report.coverage().any(|(check, it)| is_own(check) && it.applied > 0),
            "{subject:?}"
        );
    }
}

#[test]
fn filter_selects_the_seeds_that_overload_a_link() {
    let seeds =
        |of| Guarantees { of, runs: 3, check: None, overloaded: true, gate: false }.seeds(1);
    let chosen = seeds(Subject::Calls).unwrap();
    assert!(chosen[2] > 3, "{chosen:?}");
    for seed in chosen {
        let plan = Plan::draw(seed, Subject::Calls);
        assert!(plan.faults.is_empty() && !plan.is_light(), "{plan}");
    }
}

#[test]
fn run_with_loss_and_jitter_repeats_exactly() {
    let has_loss = |plan: &Plan| plan.faults.iter().any(|it| matches!(it.kind, FaultKind::Loss(_)));
    let plan = cheap_plans(Subject::All)
        .find(|plan| {
            has_loss(plan) && !plan.jitter.is_zero() && plan.transport == Transport::UdpWithStreams
        })
        .unwrap();
    assert!(cluster::run(&plan) == cluster::run(&plan));
}

#[test]
fn plan_shrinks_to_what_its_failure_needs() {
    let is_pause = |kind: &FaultKind| matches!(kind, FaultKind::Pause(_));
    let fails =
        |plan: &Plan| plan.members() >= 3 && plan.faults.iter().any(|it| is_pause(&it.kind));
    for plan in (1..200).map(|seed| Plan::draw(seed, Subject::All)).filter(fails) {
        let plan = shrink(plan, fails);
        assert_eq!((plan.members(), plan.faults.len(), plan.loads.len()), (3, 1, 0), "{plan}");
        assert_eq!(
            (plan.transport, plan.sites, plan.is_encrypted),
            (Transport::UdpWithStreams, None, false)
        );
        assert!(matches!(plan.faults[0].kind, FaultKind::Pause(0..3)), "{plan}");
    }
}

#[test]
fn failure_report_quotes_the_broken_sentence_and_lists_the_steps() {
    static PLANTED: Check = Check {
        name: "members/planted",
        sentence: Sentence::Goal("Nothing happens."),
        evaluate: |_: &Run<'_>| Err("something happened".into()),
    };
    let plan = cheap_plans(Subject::Members).next().unwrap();
    let runs = vec![(plan.seed, Ok(vec![Err("at first".into())]))];
    let report = Report { subject: Subject::Members, checks: vec![&PLANTED], tolerated: &[], runs };
    assert_eq!(
        Vec::from_iter(report.failures()),
        [format!("seed {}: members/planted: at first", plan.seed)]
    );
    let explanation = report.explain_first_failure().unwrap();
    let lines: Vec<_> = explanation.lines().collect();
    assert!(
        lines[0].ends_with("breaks the goal \"Nothing happens.\" (members/planted)."),
        "{explanation}"
    );
    assert_eq!(
        lines[4..],
        ["    at 0s: start members 0 to 1; seeds: member 0", "Result: something happened"]
    );
}
