//! The heap memory per key in a store of a hundred thousand, beyond the key, its value and its version.

use gossip_core::{Config, Epoch, Instant, Local, Node, NodeId, Scope};
use stats_alloc::Region;

use crate::{HEAP, lock_heap};

#[test]
fn key_takes_at_most_64_bytes() {
    let _guard = lock_heap();
    const COUNT: usize = 100_000;
    const KEY: usize = 20;
    const VALUE: usize = 64;
    const VERSION: usize = 8;
    let config = Config::lan().with(|config| {
        config.keys.max_per_member = 1 << 17;
        config.keys.max_bytes_per_member = 64 << 20;
    });
    let now = Instant::ORIGIN;
    for scope in [Scope::Own, Scope::Shared] {
        let local = Local::new(NodeId::from_u128(1), Epoch::new(1).unwrap(), 0);
        let mut node = Node::<u32>::new(now, local, config.clone(), [1; 32]).unwrap();
        let region = Region::new(HEAP);
        for number in 0..COUNT {
            let key = format!("{number:0KEY$}");
            node.set_key(now, scope, key.as_bytes(), &[7; VALUE], None).unwrap();
            while node.poll_event().is_some() {}
        }
        let stats = region.change();
        // These two counters include reallocations.
        let each = (stats.bytes_allocated - stats.bytes_deallocated) as f64 / COUNT as f64;
        let beyond = each - (KEY + VALUE + VERSION) as f64;
        println!("{beyond:.1} bytes of heap per key of {scope:?}");
        assert!(beyond <= 64.0, "{beyond}");
    }
}
