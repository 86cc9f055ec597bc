//! Bounds of the heap that a node uses.

use gossip_core::{Address, Instant, MAX_META, Stats};
use stats_alloc::{INSTRUMENTED_SYSTEM, Region};

use crate::driven::{Driven, Input, Outputs};

/// Heap of a node besides its members, queues and kept messages: bulk that waits, suspicions, rumours and seeds.
const FIXED: usize = 48 << 10;

/// Heap per member besides its metadata.
const MEMBER: usize = 320;

/// Heap of a copy that is not acknowledged, copies of a message, and maximum number of copies.
const COPY: usize = 256;
const PARTS: usize = 5;
const MAX_COPIES: usize = 1 << 14;

/// Maximum number of items of a message that waits.
const MAX_ITEMS: usize = 4_096;

/// Bytes that one call may allocate, besides some for each member and each byte.
const CALL: usize = 64 << 10;
const PER_MEMBER: usize = 256;
const PER_BYTE: usize = 64;

/// Makes a call and drains the node, which checks all invariants. Checks that both allocate a limited
/// number of bytes.
pub(crate) fn apply<A: Address>(
    host: &mut Driven<A>,
    now: Instant,
    input: &Input<A>,
) -> Outputs<A> {
    let (outputs, allocated) = allocated(|| host.apply(now, input));
    let sent: usize = outputs.transmits.iter().map(|(_, bytes)| bytes.len()).sum();
    let members = host.node.members().count();
    let limit = CALL + PER_MEMBER * members + PER_BYTE * (input.received_bytes() + sent);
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
    // The kept messages, each with its place in two queues.
    let window = 3 * host.node.config().broadcast.window_bytes;
    let window = window + COPY * copies(host.node.stats()).min(MAX_COPIES);
    let limit = FIXED + members * (MEMBER + MAX_META) + payloads + queued + window;
    let heap = heap_of(host);
    assert!(heap <= limit, "{heap} bytes of heap");
}

/// Returns how many copies a node may wait for: those that it sent, or would have sent.
fn copies(stats: &Stats) -> usize {
    let messages = stats.broadcast.published + stats.broadcast.learned;
    let unsent = stats.traffic.withheld + stats.traffic.transmits_dropped;
    PARTS * messages as usize + (stats.sent.broadcast.copy + unsent) as usize
}

/// Returns the heap that a node uses, without spare capacity: all allocations of a clone.
fn heap_of<A: Address>(host: &Driven<A>) -> usize {
    let (_clone, heap) = allocated(|| host.node.clone());
    heap
}
