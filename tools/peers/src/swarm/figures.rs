//! The results as a table.

use comfy_table::Table;

use super::run::{Idle, Run, Series, Split};
use super::trial::Reach;
use crate::table::{self, Spread, number};

/// Titles, each with the figure of one system.
type Rows = Vec<(&'static str, String)>;

/// Returns the table of gossip's and iroh-gossip's results.
pub(super) fn table([ours, theirs]: &[Run; 2]) -> Table {
    let mut table = table::new(&["", "gossip", "iroh-gossip"]);
    for ((heading, ours), (_, theirs)) in sections(ours).into_iter().zip(sections(theirs)) {
        table.add_row([heading, "", ""]);
        for ((title, ours), (_, theirs)) in ours.into_iter().zip(theirs) {
            table.add_row([format!("  {title}"), ours, theirs]);
        }
    }
    table::right(table)
}

fn sections(run: &Run) -> [(&'static str, Rows); 9] {
    [
        ("at rest", idle(run.idle)),
        ("the first message", series(&run.first_message)),
        ("later ones, same publisher", series(&run.one_publisher)),
        ("later ones, changing publishers", series(&run.changing_publishers)),
        ("50 % crash, messages at once", crash(&run.crash_50.at_once)),
        ("50 % crash, a minute later", crash(&run.crash_50.minute_later)),
        ("80 % crash, messages at once", crash(&run.crash_80.at_once)),
        ("80 % crash, a minute later", crash(&run.crash_80.minute_later)),
        ("after the split", split(run.split)),
    ]
}

fn idle(idle: Idle) -> Rows {
    vec![
        ("links", number(idle.links, 1)),
        ("packets sent per s", number(idle.packets_per_s, 2)),
        ("bytes sent per s", number(idle.bytes_per_s, 1)),
        ("heap, bytes", idle.heap_bytes.map_or_else(|| "-".to_owned(), |bytes| number(bytes, 0))),
    ]
}

fn series(series: &Series) -> Rows {
    let messages = &series.messages;
    vec![
        ("copies received", number(series.copies, 2)),
        ("packets sent", number(series.packets, 1)),
        ("  by the publisher", number(series.publisher_packets, 1)),
        ("last hop", series.last_hop.to_string()),
        ("reached, %", spread(messages, |reach| reach.share * 1e2).show(2)),
        ("until 99 % have it, ms", spread(messages, |reach| reach.p99_s * 1e3).show(1)),
        ("  all, ms", spread(messages, |reach| reach.all_s * 1e3).show(1)),
    ]
}

fn crash(messages: &[Reach]) -> Rows {
    vec![
        ("survivors reached, %", spread(messages, |reach| reach.share * 1e2).show(2)),
        ("until 99 % have it, ms", spread(messages, |reach| reach.p99_s * 1e3).show(0)),
        ("  the last one reached, ms", spread(messages, |reach| reach.last_s * 1e3).show(0)),
    ]
}

fn split(split: Split) -> Rows {
    vec![
        ("reached at best, %", number(split.share * 1e2, 2)),
        ("until 99 % have a message, s", number(split.p99_s, 1)),
        ("  all, s", number(split.all_s, 1)),
    ]
}

fn spread(messages: &[Reach], of: fn(&Reach) -> f64) -> Spread {
    Spread::new(messages.iter().map(of).collect())
}
