//! Limits on the heap that a node may use.

use gossip_core::{Address, Instant, MAX_META, Stats};
use stats_alloc::{INSTRUMENTED_SYSTEM, Region};

use crate::driven::{Driven, Input, Outputs};

/// Heap of a node besides its members, queues and retained messages: pending bulk data, suspicions, rumours and seeds.
const FIXED_HEAP: usize = 48 << 10;

/// Heap per member besides its metadata.
const MEMBER_HEAP: usize = 320;

/// Heap per unacked copy, copies per message, and the maximum number of unacked copies.
const PER_COPY: usize = 256;
const COPIES_PER_MESSAGE: usize = 5;
const MAX_COPIES: usize = 1 << 14;

/// Maximum number of items in a queued message.
const MAX_ITEMS: usize = 4_096;

/// Bytes that one call may allocate: a fixed part, a part per member and a part per byte received or sent.
const PER_CALL: usize = 64 << 10;
const PER_MEMBER: usize = 256;
const PER_BYTE: usize = 64;

/// Makes a call and drains the node, which checks all invariants. Also checks how much that allocates.
pub(crate) fn apply<A: Address>(
    host: &mut Driven<A>,
    now: Instant,
    input: &Input<A>,
) -> Outputs<A> {
    let (outputs, allocated) = allocated(|| host.apply(now, input));
    let sent: usize = outputs.transmits.iter().map(|(_, bytes)| bytes.len()).sum();
    let members = host.node.members().count();
    let limit = PER_CALL + PER_MEMBER * members + PER_BYTE * (input.received_bytes() + sent);
    assert!(allocated <= limit, "a call allocated {allocated} bytes");
    outputs
}

/// Runs `call`. Returns its result, and the number of bytes that it allocated.
pub(crate) fn allocated<T>(call: impl FnOnce() -> T) -> (T, usize) {
    let region = Region::new(&INSTRUMENTED_SYSTEM);
    assert!(region.initial().allocations > 0, "the global allocator does not count");
    let result = call();
    (result, region.change().bytes_allocated)
}

/// Checks the heap of a drained node.
pub(crate) fn check_drained<A: Address>(host: &Driven<A>) {
    check(host, 0);
}

/// Checks the heap of a node with full queues.
pub(crate) fn check_held<A: Address>(host: &Driven<A>) {
    let config = host.node.config();
    let transmits = config.queues.max_transmits * 4 * MAX_ITEMS;
    check(host, transmits + 4 * config.requests.max_frame);
}

fn check<A: Address>(host: &Driven<A>, queued: usize) {
    let payloads = host.in_flight.len() * host.node.config().requests.max_frame;
    let members = host.node.members().count();
    // The retained messages, each with an entry in two queues.
    let window = 3 * host.node.config().broadcast.window_bytes;
    let window = window + PER_COPY * copies(host.node.stats()).min(MAX_COPIES);
    let limit = FIXED_HEAP + members * (MEMBER_HEAP + MAX_META) + payloads + queued + window;
    let heap = heap_of(host);
    assert!(heap <= limit, "{heap} bytes of heap");
}

/// Returns an upper bound on a node's unacked copies: those that it sent, withheld or dropped.
fn copies(stats: &Stats) -> usize {
    let messages = stats.broadcast.published + stats.broadcast.learned;
    let unsent = stats.traffic.withheld + stats.traffic.transmits_dropped;
    COPIES_PER_MESSAGE * messages as usize + (stats.sent.broadcast.copy + unsent) as usize
}

/// Returns the heap that a node uses, without spare capacity: all allocations of a clone.
fn heap_of<A: Address>(host: &Driven<A>) -> usize {
    let (_clone, heap) = allocated(|| host.node.clone());
    heap
}
