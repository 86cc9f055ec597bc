//! Applications run on the nodes, live and die with them, and depend on nothing but the seed.

use std::time::Duration;

use gossip_core::{Config, Delivery, Event, Instant, KeyEvent, MemberEvent, MessageEvent, Scope};
use gossip_sim::{App, Cx, Fault, Sim, SimConfig};

/// Counts its events, and greets a random member each second.
struct Greeter {
    epoch: u64,
    up: usize,
    greetings: usize,
    next: Instant,
    drawn: Vec<u64>,
}

impl Greeter {
    const INTERVAL: Duration = Duration::from_secs(1);

    fn new(cx: &mut Cx<'_>) -> Self {
        let epoch = cx.node().local().epoch().get();
        let next = cx.now() + Self::INTERVAL;
        Self { epoch, up: 0, greetings: 0, next, drawn: Vec::new() }
    }
}

impl App for Greeter {
    fn on_event(&mut self, _cx: &mut Cx<'_>, event: &Event<u32>) {
        match event {
            Event::Member(MemberEvent::Up { .. }) => self.up += 1,
            Event::Message(MessageEvent::Received { .. }) => self.greetings += 1,
            _ => {}
        }
    }

    fn on_timeout(&mut self, cx: &mut Cx<'_>) {
        self.next = cx.now() + Self::INTERVAL;
        let own = cx.id();
        let peers = cx.node().members().filter(|member| member.status().is_live());
        let peers: Vec<_> = peers.map(|member| member.id()).filter(|&id| id != own).collect();
        if peers.is_empty() {
            return;
        }
        let drawn = cx.random().below(peers.len() as u64);
        self.drawn.push(drawn);
        _ = cx.send(peers[drawn as usize], b"hello", Delivery::Datagram);
    }

    fn due(&self) -> Option<Instant> {
        Some(self.next)
    }
}

fn greeters(seed: u64) -> Sim {
    let mut sim = Sim::with_apps(5, SimConfig::new(seed), &Config::lan(), Greeter::new);
    (0..5).for_each(|index| sim.set_seeds(index, [0, 1]));
    sim
}

#[test]
fn applications_receive_events_and_send_messages() {
    let mut sim = greeters(50);
    sim.run_for(Duration::from_secs(30));
    assert_eq!(sim.apps::<Greeter>().count(), 5);
    assert!(sim.apps::<Greeter>().all(|(_, greeter)| greeter.up == 4));
    let sent: usize = sim.apps::<Greeter>().map(|(_, greeter)| greeter.drawn.len()).sum();
    let received: usize = sim.apps::<Greeter>().map(|(_, greeter)| greeter.greetings).sum();
    assert!(sent >= 5 * 25, "{sent}");
    assert!((sent - 5..=sent).contains(&received), "{received} of {sent} arrived");
}

#[test]
fn restart_resets_application_state() {
    let mut sim = greeters(51);
    sim.run_for(Duration::from_secs(10));
    assert_eq!(sim.app::<Greeter>(3).unwrap().epoch, 1);
    sim.crash(3);
    assert!(sim.app::<Greeter>(3).is_none());
    sim.restart(3);
    let restarted = sim.app::<Greeter>(3).unwrap();
    assert_eq!((restarted.epoch, restarted.up, restarted.greetings), (2, 0, 0));
    // Its seeds bring it back.
    sim.run_until_all_know_all(Duration::from_secs(20));
    assert_eq!(sim.app::<Greeter>(3).unwrap().up, 4);
}

#[test]
fn same_seed_gives_the_same_application_state() {
    let run = |seed| {
        let mut sim = greeters(seed);
        sim.schedule(Duration::from_secs(5), Fault::Restart(2));
        sim.run_for(Duration::from_secs(30));
        let drawn: Vec<_> = sim.apps::<Greeter>().map(|(_, app)| app.drawn.clone()).collect();
        (sim.trace(), drawn)
    };
    assert_eq!(run(52), run(52));
    assert_ne!(run(52).1, run(53).1);
}

#[test]
fn call_runs_a_closure_on_an_application() {
    let mut sim = greeters(54);
    sim.run_until_all_know_all(Duration::from_secs(20));
    sim.call(1, |greeter: &mut Greeter, cx| {
        greeter.up = 100;
        cx.set_meta(b"greeter").unwrap();
    });
    sim.run_for(Duration::from_secs(5));
    assert_eq!(sim.app::<Greeter>(1).unwrap().up, 100);
    assert_eq!(sim.node(4).member(&sim.id(1)).unwrap().meta(), b"greeter");
}

#[test]
fn a_paused_application_waits_and_then_acts() {
    let mut sim = greeters(55);
    sim.run_for(Duration::from_secs(10));
    sim.pause(1);
    let before = sim.app::<Greeter>(1).unwrap().drawn.len();
    sim.run_for(Duration::from_millis(1_500));
    assert_eq!(sim.app::<Greeter>(1).unwrap().drawn.len(), before);
    sim.resume(1);
    sim.run_for(Duration::from_millis(1));
    assert_eq!(sim.app::<Greeter>(1).unwrap().drawn.len(), before + 1);
}

/// Always has a deadline that is already due.
struct Restless;

impl App for Restless {
    fn on_event(&mut self, _cx: &mut Cx<'_>, _event: &Event<u32>) {}

    fn due(&self) -> Option<Instant> {
        Some(Instant::ORIGIN)
    }
}

#[test]
#[should_panic(expected = "`App::due` is still due after `App::on_timeout`")]
fn deadline_that_is_still_due_after_its_timeout_panics() {
    let mut sim = Sim::with_apps(1, SimConfig::new(56), &Config::lan(), |_| Restless);
    sim.run_for(Duration::from_secs(1));
}

/// Advertises its port in a node-owned key, and counts the changes of keys.
struct Registrar {
    changes: usize,
}

impl App for Registrar {
    fn on_event(&mut self, _cx: &mut Cx<'_>, event: &Event<u32>) {
        self.changes += usize::from(matches!(event, Event::Key(KeyEvent::Changed { .. })));
    }
}

fn registrars(seed: u64) -> Sim {
    let mut sim = Sim::with_apps(3, SimConfig::new(seed), &Config::lan(), |cx| {
        cx.set_key(Scope::Own, b"port", b"80", None).unwrap();
        Registrar { changes: 0 }
    });
    sim.join_all(Duration::ZERO);
    sim.run_for(Duration::from_secs(5));
    sim
}

#[test]
fn applications_set_and_remove_keys() {
    let mut sim = registrars(54);
    assert!(sim.apps::<Registrar>().all(|(_, registrar)| registrar.changes == 3));
    let ttl = Some(Duration::from_secs(10));
    sim.call(0, |_: &mut Registrar, cx| {
        assert_eq!(cx.set_key(Scope::Shared, b"lease", b"0", ttl), Ok(()));
        assert_eq!(cx.remove_key(Scope::Own, b"port"), Ok(true));
        assert_eq!(cx.remove_key(Scope::Own, b"unknown"), Ok(false));
        assert!(cx.set_key(Scope::Own, b"", b"refused", None).is_err());
    });
    sim.run_for(Duration::from_secs(5));
    assert!(sim.node(2).keys().get_shared(b"lease").is_some());
    assert!(sim.node(2).keys().get(&sim.id(0), b"port").is_none());
    assert_eq!(sim.check_writes(), Ok(4));

    sim.crash(1);
    sim.run_for(Duration::from_secs(10));
    assert!(sim.node(2).keys().get_shared(b"lease").is_none());
    assert_eq!(sim.check_writes(), Ok(3), "the keys of a crashed owner do not count");
}

#[test]
fn check_writes_describes_an_unreplicated_write() {
    let mut sim = registrars(55);
    sim.apply(&Fault::Partition(vec![2]));
    sim.call(1, |_: &mut Registrar, cx| cx.remove_key(Scope::Own, b"port")).unwrap();
    sim.run_for(Duration::from_secs(1));
    let error = sim.check_writes().unwrap_err();
    assert!(error.starts_with(r#"node 1 removed "port" at 5"#), "{error}");
    assert!(error.ends_with(r#"but node 2 shows "80""#), "{error}");

    sim.call(0, |_: &mut Registrar, cx| cx.set_key(Scope::Shared, b"mode", b"on", None)).unwrap();
    sim.run_for(Duration::from_secs(1));
    let error = sim.check_writes().unwrap_err();
    assert!(error.ends_with("but node 2 shows nothing"), "{error}");

    sim.heal();
    sim.run_until_converged(Duration::from_secs(30));
    assert_eq!(sim.check_writes(), Ok(4));
}
