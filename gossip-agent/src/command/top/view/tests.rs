//! Drawings at both sizes, with few and many members.

use std::collections::BTreeMap;
use std::time::Instant;

use jiff::civil::date;
use jiff::tz::TimeZone;
use ratatui::Terminal;
use ratatui::backend::TestBackend;
use ratatui::crossterm::event::{KeyCode, KeyEvent};

use super::super::poll::{Snapshot, Traffic};
use super::super::state::Effect;
use super::*;
use crate::api_types;
use crate::api_types::Why;

/// A time in milliseconds since 1970: 22:13:20 on the 14th of November, in UTC.
const FAILURE: u64 = 1_700_000_000_000;

const SIZES: [(u16, u16); 2] = [(80, 24), (160, 50)];

fn member(number: usize) -> Member {
    let status = if number == 3 { "dead" } else { "up" };
    Member {
        id: format!("{number:032x}"),
        name: format!("node-{number:03}"),
        address: format!("10.0.{}.{}:7946", number / 256, number % 256),
        status: status.to_owned(),
        tags: BTreeMap::from([("zone".to_owned(), "eu-west-1a".to_owned())]),
        epoch: 1,
        is_self: number == 0,
        since_s: 90.0 + number as f64,
        rtt_ms: (number > 0).then_some(number as f64 / 3.0),
    }
}

fn state(members: usize) -> State {
    let info = Info {
        version: "0.2.0".to_owned(),
        id: format!("{:032x}", 0),
        name: "node-000".to_owned(),
        cluster: "orders".to_owned(),
        address: "10.0.0.0:7946".to_owned(),
        bind: "0.0.0.0:7946".to_owned(),
        epoch: 1,
        pid: 1,
        uptime_s: 90.0,
        members: BTreeMap::from([("up".to_owned(), members - 1), ("dead".to_owned(), 1)]),
        settled: true,
        ready: true,
        isolated: false,
        backoff_level: 0,
        health: 0,
        seal: "plain".to_owned(),
        key: None,
        transport: None,
        seat: None,
        data_dir: None,
        clocks: Vec::new(),
        file_errors: Vec::new(),
        checks: Vec::new(),
        problems: Vec::new(),
    };
    let members = (0..members).map(member).collect();
    let traffic = Traffic::default();
    let mut state = State::default();
    state.on_snapshot(Snapshot { info, members, traffic, taken: Instant::now() });
    let text =
        "node-003 failed, at 10.0.0.3:7946, name=\"node-003\" zone=\"eu-west-1a\"".to_owned();
    state.on_event(Event {
        time: FAILURE,
        kind: "member-failed".to_owned(),
        text,
        member: Some(member(3)),
        ..Event::default()
    });
    state
}

/// Returns the lines of a drawing.
fn drawn(state: &State, (width, height): (u16, u16)) -> Vec<String> {
    let mut terminal = Terminal::new(TestBackend::new(width, height)).unwrap();
    terminal.draw(|frame| draw(state, frame.area(), frame.buffer_mut())).unwrap();
    let cells = terminal.backend().buffer().content();
    let line = |cells: &[ratatui::buffer::Cell]| cells.iter().map(|cell| cell.symbol()).collect();
    cells.chunks(width.into()).map(line).collect()
}

fn press(state: &mut State, keys: &[KeyCode]) -> Option<Effect> {
    keys.iter().fold(None, |_, key| state.on_key(KeyEvent::from(*key)))
}

#[test]
fn tls_counts_as_encryption_once_udp_is_off() {
    let mut info = state(5).snapshot.unwrap().info;
    for (seal, protocol, udp, expected) in [
        ("plain", "tcp", "off", "off"),
        ("plain", "tls", "send", "off"),
        ("plain", "tls", "receive", "optional"),
        ("plain", "tls", "off", "on (TLS)"),
        ("require", "tls", "send", "on"),
    ] {
        let protocol = protocol.into();
        let udp = udp.into();
        info.transport = Some(api_types::Transport {
            protocol,
            udp,
            behind_proxy: false,
            certificate_expiry: None,
        });
        info.seal = seal.into();
        assert_eq!(encryption(&info).content, format!(" encryption {expected}"));
    }
}

#[test]
fn problems_appear_above_the_events_and_leave_room_for_the_members() {
    let with_problems = |count| {
        let mut state = state(5);
        let problem = |_| Problem {
            code: "no-quorum".into(),
            cause: "two\x1b[2J are down".into(),
            action: "start them".into(),
        };
        let info = &mut state.snapshot.as_mut().unwrap().info;
        info.problems = (0..count).map(problem).collect();
        info.ready = false;
        drawn(&state, SIZES[0])
    };
    let lines = with_problems(1);
    assert!(
        lines[0].contains("converging") && lines[1].contains("health 1 problem "),
        "{lines:#?}"
    );
    assert_eq!(
        [lines[2].trim(), lines[3].trim()],
        [r"no-quorum: two\u{1b}[2J are down", "start them"]
    );
    assert!(with_problems(20).concat().contains("node-003"));
}

#[test]
fn update_says_what_changed() {
    let text = "node-001 removed tag zone".to_owned();
    let kind = "member-updated".to_owned();
    let event = Event { kind, text, member: Some(member(1)), ..Event::default() };
    assert_eq!(headline(&state(5), &event), event.text);
}

#[test]
fn everything_fits_at_both_sizes() {
    for (size, members) in SIZES.into_iter().flat_map(|size| [(size, 5), (size, 500)]) {
        let lines = drawn(&state(members), size);
        let text = lines.join("\n");
        let counts = format!("orders on node-000  {} up  1 dead  converged", members - 1);
        let range = format!("of {members} ┐");
        for part in [
            &*counts,
            &*range,
            "node-000 *",
            "node-003   dead",
            "1m",
            "1.00 ms",
            "zone=eu-west-1a",
            &*format!("{} node-003 is dead", clock(FAILURE, true, &ZonedDateTime::now())),
            "q quit",
        ] {
            assert!(text.contains(part), "{part} at {size:?} with {members}:\n{text}");
        }
        assert!(!text.contains('…'), "nothing is cut:\n{text}");
    }
}

#[test]
fn long_names_are_truncated_with_an_ellipsis() {
    let mut state = state(5);
    let members = &mut state.snapshot.as_mut().unwrap().members;
    members[1].name = "ip-10-0-12-34.eu-west-1.compute.internal".to_owned();
    members[1].address = "[2001:db8:85a3:1319:8a2e:370:7344:abcd]:7946".to_owned();
    for (size, line) in [
        (SIZES[0], "│ip-10-0-12-34.eu-west-1.c…   up         1m  0.33 ms  zone=eu-west-1a"),
        (
            SIZES[1],
            "│ip-10-0-12-34.eu-west-1.compute.internal   up         1m  0.33 ms  [2001:db8:85a3:1319:8a2e:370:7344:abcd]:7946 zone",
        ),
    ] {
        let text = drawn(&state, size).join("\n");
        assert!(text.contains(line), "{text}");
    }
}

#[test]
fn tiny_terminals_are_drawn() {
    let mut state = state(5);
    for focus in [Focus::Members, Focus::Help] {
        state.focus = focus;
        for size in 1..30 {
            drawn(&state, (size, size));
            drawn(&state, (size, 1));
        }
    }
}

#[test]
fn wide_terminal_shows_all_addresses() {
    let has_address =
        |size| drawn(&state(5), size).iter().any(|line| line.contains("10.0.0.4:7946"));
    assert_eq!(SIZES.map(has_address), [false, true]);
}

#[test]
fn selected_member_stays_in_view() {
    let mut state = state(500);
    press(&mut state, &[KeyCode::End]);
    let text = drawn(&state, SIZES[0]).join("\n");
    assert!(text.contains("node-499") && text.contains("to 500 of 500"), "{text}");
    press(&mut state, &[KeyCode::Home, KeyCode::PageDown, KeyCode::Up]);
    assert_eq!(
        press(&mut state, &[KeyCode::Char('w')]),
        Some(Effect::AskWhy(format!("{:032x}", 9)))
    );
}

#[test]
fn keys_sort_and_filter() {
    let mut state = state(500);
    assert_eq!(state.members()[0].name, "node-003", "trouble comes first");
    press(&mut state, &[KeyCode::Char('s')]);
    assert_eq!(state.members()[0].name, "node-000");
    press(
        &mut state,
        &[KeyCode::Char('/'), KeyCode::Char('4'), KeyCode::Char('2'), KeyCode::Enter],
    );
    assert!(
        state
            .members()
            .iter()
            .all(|member| member.name.contains("42") || member.address.contains("42"))
    );
    assert_eq!(press(&mut state, &[KeyCode::Esc]), None);
    assert_eq!(state.members().len(), 500);
    assert_eq!(press(&mut state, &[KeyCode::Esc]), Some(Effect::Quit));
}

#[test]
fn dialogs_are_complete_at_both_sizes() {
    let mut state = state(5);
    let text = "no answer to 4 pings and 12 indirect pings in 2.4 s, ".repeat(3) + "2.4 s; the end";
    let accusers = vec!["node-001".to_owned(), "node-002".to_owned()];
    let why = Why {
        member: member(3),
        text,
        accusers,
        suspected_s: 3.0,
        declared_s: Some(1.0),
        ..Why::default()
    };
    for size in SIZES {
        state.on_why(Ok(why.clone()));
        let lines = drawn(&state, size).join("\n");
        assert!(lines.contains("2.4 s; the end"), "{lines}");
        press(&mut state, &[KeyCode::Char(' '), KeyCode::Char('?')]);
        let lines = drawn(&state, size).join("\n");
        assert!(lines.contains("RTT: latency."), "{lines}");
    }
}

#[test]
fn unreachable_agent_is_reported_in_the_footer() {
    let mut state = state(5);
    state.poll_error = Some("cannot connect to an agent at /run/gossip.sock".to_owned());
    let lines = drawn(&state, SIZES[0]);
    assert!(lines[23].contains("cannot connect to an agent"), "{}", lines[23]);
    assert!(lines.iter().any(|line| line.contains("node-004")), "the members stay");
}

#[test]
fn times_use_the_local_time_zone() {
    let zone = TimeZone::fixed(jiff::tz::offset(2));
    let now = date(2023, 11, 15).at(3, 0, 0, 0).to_zoned_datetime(zone).unwrap();
    assert!(is_today(FAILURE, &now) && !is_today(FAILURE - 3_600_000, &now));
    assert_eq!(clock(FAILURE, false, &now), "00:13:20");
    assert_eq!(clock(FAILURE, true, &now), "Nov 15 00:13:20");
}

#[test]
fn repeated_events_appear_once_and_key_events_never() {
    let mut state = state(5);
    let event = state.events[0].clone();
    state.on_event(Event { kind: "key".to_owned(), ..event.clone() });
    state.on_event(event);
    assert_eq!(state.events.len(), 1);
}

#[test]
fn duplicate_names_show_their_ids() {
    let mut state = state(5);
    let mut snapshot = state.snapshot.take().unwrap();
    snapshot.members[4].name = "node-003".to_owned();
    state.on_snapshot(snapshot);
    let text = drawn(&state, SIZES[0]).join("\n");
    assert_eq!(text.matches("node-003 (00000000)").count(), 3, "{text}");
    assert!(!text.contains("node-002 ("), "{text}");
}

#[test]
fn selected_row_is_marked_without_colours() {
    let state = state(5);
    let mut buffer = Buffer::empty(Rect::new(0, 0, 80, 24));
    draw(&state, buffer.area, &mut buffer);
    assert!(buffer.content.iter().any(|cell| cell.fg == Color::Red));
    remove_colors(&mut buffer);
    assert!(buffer.content.iter().all(|cell| (cell.fg, cell.bg) == (Color::Reset, Color::Reset)));
    let marked = buffer.content.iter().filter(|cell| cell.modifier.contains(Modifier::REVERSED));
    assert!(marked.map(|cell| cell.symbol()).collect::<String>().contains("node-003"));
}
