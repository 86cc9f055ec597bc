//! The command as a user runs it: the JSON of each scenario, and the errors for bad options.

use std::process::{Command, Output};

use serde_json::Value;

fn run(arguments: &str) -> Output {
    let mut command = Command::new(env!("CARGO_BIN_EXE_gossip-lab"));
    command.args(arguments.split_whitespace()).output().unwrap()
}

#[test]
fn each_scenario_prints_one_json_object_with_its_fields() {
    let cases: &[(&str, &str)] = &[
        ("join --nodes 8", "nodes all_know_s packets_per_node bytes_per_node seed_bytes"),
        (
            "spread --nodes 8 --requests off --latency 1",
            "nodes all_know_s rounds copies_per_node ids_per_node datagrams_per_node residue",
        ),
        (
            "broadcast --nodes 20 --messages 3 --loss 0.1 --trials 2",
            "copies datagrams bytes summary_bytes_per_s last_hop_max median_s p99_s all_s missed",
        ),
        ("broadcast --nodes 20 --crash 0.5", "nodes messages copies missed"),
        (
            "zones --nodes 20 --zones 4 --regions 2 --messages 2",
            "crossing plain_crossing all_s plain_all_s missed rtt_error rtt_error_p90",
        ),
        ("query --nodes 20 --dead 2 --loss 0.1", "all_answers_s ended_s answered silent"),
        ("broadcast --nodes 20 --join 5", "nodes messages copies missed"),
        (
            "flow --nodes 8 --payload 20000 --publishers 2 --total 1 --loss 0.01",
            "owed heard gaps mb_per_s small_p99_ms busy longest_stop_ms datagrams_per_delivery",
        ),
        (
            "delivery cost --nodes 8 --messages 5 --loss 0.1",
            "datagrams bytes idle_bytes_before idle_bytes_after delay_s_p99 delay_s_max delivered",
        ),
        ("delivery split --nodes 6 --messages 4", "met_s messages delivered in_gaps silent"),
        ("delivery fetch --swarm --nodes 4 --messages 100 --rate 100", "fetch_s silent"),
        ("delivery outage --nodes 8", "away recovered_s silent"),
        ("reconcile --records 100 --different 3", "records different bytes datagrams round_trips"),
        ("partition --nodes 8 --minutes 1", "nodes all_know_s equal_s"),
        ("churn --nodes 5 --grace 60", "nodes replaced forgotten_s false_deaths"),
        ("crash --nodes 8 --trials 2", "nodes first_notice_s last_notice_s spread"),
        ("crash --nodes 8 --preset wan --latency 20-150", "nodes first_notice_s last_notice_s"),
        ("mass-crash --nodes 8 --left 4", "nodes left clean_s"),
        (
            "loss --nodes 8 --minutes 1 --loss 0.1 --trials 2",
            "nodes loss requests hours false_deaths_per_member_hour upper95 false_deaths suspicions",
        ),
        ("trace --nodes 8", "nodes trace delivered"),
        ("soak --seeds 1", "seeds failures deliveries forgotten_removals"),
        (
            "state --nodes 8 --updates 5 --loss 0.05 --keys 2",
            "staleness_s_median staleness_s_p99 staleness_s_max bytes_per_node_s \
             idle_bytes_per_node_s",
        ),
        (
            "store --keys 2000",
            "keys fill_s one_more_us longest_pause_ms joined_s bytes_per_key deaths missed_probes",
        ),
        (
            "zombie --replicas 6 --grace 30",
            "gone_s_after_delete returns owner_keys_kept_percent owner_keys_left_after_forget",
        ),
        (
            "swarm --nodes 20 --messages 2 --loss 0.1 --split 9 --churn 0.1 --nat 0.3 --hostile 0.1",
            "copies datagrams last_hop all_s p99_s reached healed_s bytes_idle heap_per_member",
        ),
        (
            "flow --nodes 4 --payload 20000 --messages 4 --uplink 2 --limit publishers --crash-last",
            "owed heard copies goodput_share transfer_s others_p99_s queue_drops bytes_to_crashed",
        ),
        (
            "swarm --nodes 4 --bytes 20000 --messages 4 --downlink 2 --limit last --tcp --judge",
            "owed heard copies goodput_share transfer_s others_p99_s limited_heard reached",
        ),
        (
            "links --runs 2",
            "runs errors owed lost goodput_share_median goodput_share_min worst_seed",
        ),
        ("lease --runs 1 --samples 1", "failures tenures crash_s_max drop_s_max bytes_per_node_s"),
        ("liar --runs 4 --seed 2", "runs disagreements silent panics failures agreed_s_max"),
    ];
    for (arguments, fields) in cases {
        let output = run(&format!("{arguments} --json"));
        let object: Value = serde_json::from_slice(&output.stdout)
            .unwrap_or_else(|error| panic!("{arguments}: {error}: {output:?}"));
        for field in fields.split_whitespace() {
            assert!(!object[field].is_null(), "{arguments} has no {field}: {object}");
        }
        assert!(output.status.success(), "{arguments}");
    }
}

#[test]
fn goodput_share_matches_the_rate_of_a_throttled_publisher() {
    // 1 Mbit/s of payload, for 10 s.
    for command in ["flow --payload", "swarm --bytes"] {
        for link in ["--uplink 10", "--downlink 10"] {
            let arguments =
                format!("{command} 12500 --nodes 3 --messages 100 --rate 10 {link} --json");
            let object: Value = serde_json::from_slice(&run(&arguments).stdout).unwrap();
            let figure = |name: &str| object[name].as_f64().unwrap();
            assert_eq!((figure("owed"), figure("heard")), (200.0, 200.0), "{arguments}");
            assert!((0.099..0.102).contains(&figure("goodput_share")), "{arguments}: {object}");
            assert!((1.0..2.0).contains(&figure("copies")), "{arguments}: {object}");
        }
    }
}

#[test]
fn small_messages_keep_a_fast_link_busy() {
    let link = "--uplink 100 --downlink 100 --queue 40 --latency 0.5";
    let arguments = format!("flow {link} --nodes 8 --payload 1000 --total 30 --json");
    let object: Value = serde_json::from_slice(&run(&arguments).stdout).unwrap();
    assert!(object["goodput_share"].as_f64().unwrap() > 0.6, "{object}");
}

#[test]
fn links_prints_the_arguments_that_reproduce_each_run() {
    let text = |arguments: &str| String::from_utf8(run(arguments).stdout).unwrap();
    let lines = text("links --runs 2");
    let line = lines.lines().nth(1).unwrap();
    assert!(text("links --runs 1 --seed 2").starts_with(line), "{lines}");

    let (_, arguments) = line.rsplit_once("  ").unwrap();
    let object: Value = serde_json::from_str(&text(&format!("{arguments} --json"))).unwrap();
    let share = object["goodput_share"].as_f64().unwrap();
    assert!(line.starts_with(&format!("goodput {share:.2}")), "{line}: {object}");
}

#[test]
fn guarantees_count_runs_and_failures_and_show_a_single_plan() {
    let arguments = "guarantees --of leases --check leases/token --runs 1 --seed 128";
    let object: Value =
        serde_json::from_slice(&run(&format!("{arguments} --json")).stdout).unwrap();
    assert_eq!((&object["runs"], &object["failures"]), (&1.into(), &0.into()), "{object}");
    assert_eq!(object["coverage"]["leases/token"]["applied"], 1, "{object}");

    let text = String::from_utf8(run(arguments).stdout).unwrap();
    assert!(text.contains("at 0s: start members 0 to ") && text.contains("leases/token"), "{text}");
}

#[test]
fn guarantees_gate_fails_if_a_check_hardly_applies() {
    let output = run("guarantees --of leases --runs 1 --seed 128 --gate");
    let stderr = String::from_utf8(output.stderr).unwrap();
    assert!(!output.status.success());
    assert!(stderr.contains("leases/token applies in 1 runs, and needs 10"), "{stderr}");
}

#[test]
fn same_arguments_give_same_figures() {
    for arguments in [
        "mass-crash --nodes 8 --left 4 --seed 3",
        "state --nodes 8 --loss 0.05 --seed 3",
        "zombie --replicas 6 --grace 30 --seed 3",
        "liar --runs 4 --seed 2",
    ] {
        let [one, other] = [(), ()].map(|()| run(&format!("{arguments} --json")).stdout);
        assert!(!one.is_empty() && one == other, "{arguments}");
    }
}

#[test]
fn invalid_arguments_print_a_one_line_error() {
    for arguments in [
        "",
        "jump",
        "join --nodes 1",
        "join --nodes many",
        "join --loss 1.5",
        "join --latency 3-1",
        "join --requests perhaps",
        "crash --preset ocean",
        "join --trials 0",
        "reconcile --records 10 --different 11",
        "crash --nodes 4 --svg -/-/-",
        "join --nodes 4 --svg no/such/folder/plot.svg",
        "mass-crash --nodes 4 --left 4",
        "loss --minutes 1 --hours 1",
        "delivery cost --rate 0",
        "flow --payload 0",
        "flow --nodes 4 --publishers 5",
        "flow --uplink 0",
        "flow --tcp",
        "flow --nodes 2 --crash-last",
        "swarm --rate 0",
        "swarm --limit last",
        "swarm --uplink 1 --churn 0.1",
        "state --updates 0",
        "store --keys 0",
        "zombie --replicas 5",
        "liar --runs 0",
        "liar --runs 1 --trials 2",
        "links --runs 0",
        "guarantees --of nothing",
        "guarantees --of keys --check topics/order",
        "soak --seeds 0",
        "soak --seeds 1 --trials 2",
    ] {
        let output = run(arguments);
        let stderr = String::from_utf8(output.stderr).unwrap();
        assert!(!output.status.success() && output.stdout.is_empty(), "{arguments}");
        assert_eq!(stderr.lines().count(), 1, "{arguments}: {stderr}");
        assert!(stderr.starts_with("error: "), "{arguments}: {stderr}");
    }
}

#[test]
fn a_plot_has_a_line_for_each_trial() {
    let path = std::env::temp_dir().join(format!("gossip-{}-join.svg", std::process::id()));
    let output = run(&format!("join --nodes 8 --trials 3 --svg {}", path.display()));
    assert!(output.status.success(), "{output:?}");
    let plot = std::fs::read_to_string(&path).unwrap();
    std::fs::remove_file(&path).unwrap();
    assert!(plot.starts_with("<svg") && plot.ends_with("</svg>\n"), "{plot}");
    assert_eq!(plot.matches("stroke-width=\"2\"").count(), 3, "{plot}");
}
