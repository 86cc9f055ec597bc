use std::time::Duration;

use crate::Adapter;
use crate::wait::{done, joins};

/// Short, because a new voter waits before it votes. No assertion depends on a timely renewal.
const DURATION: Duration = Duration::from_secs(2);

pub(super) fn released_lease_passes_to_next_holder(adapter: Adapter) {
    let voter = adapter.node(1).lease_duration(DURATION).seat(0, 1).start().unwrap();
    let other = adapter.node(2).lease_duration(DURATION).start().unwrap();
    joins(&other, &voter);
    let first = done(other.lease("janitor").acquire()).unwrap();
    let term = first.term();
    let lost = first.lost();
    let next = voter.lease("janitor").acquire();
    drop(first);
    done(lost);
    assert!(done(next).unwrap().term() > term);
}
