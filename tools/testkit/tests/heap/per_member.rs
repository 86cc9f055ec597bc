//! The heap memory per member in a list of ten thousand, including all allocations of the node.

use gossip_core::Config;
use stats_alloc::Region;
use testkit::populate;

use crate::{HEAP, lock_heap};

#[test]
fn member_takes_at_most_192_bytes() {
    let _guard = lock_heap();
    const COUNT: u32 = 10_000;
    let config = Config::lan();
    let region = Region::new(HEAP);
    let mut node = populate::new_node(0, &config);
    populate::populate(&mut node, COUNT, &config);
    let stats = region.change();
    // These two counters include reallocations.
    let each = (stats.bytes_allocated - stats.bytes_deallocated) / COUNT as usize;
    println!("{each} bytes of heap per member");
    assert!(each <= 192, "{each} bytes per member");
    drop(node);
}
