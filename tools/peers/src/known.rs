//! Nodes that know many others: node 0 does.

use std::num::NonZeroU32;

use foca::{AccumulatingRuntime, Member, PostcardCodec};
use gossip_core::{Config, Node};
use rand::SeedableRng;
use rand::rngs::SmallRng;
use testkit::populate;

use crate::{Foca, Id};

/// Returns our node after `count` - 1 others joined through it.
pub(crate) fn gossip(count: u32, config: &Config) -> Node {
    let mut node = populate::new_node(0, config);
    populate::populate(&mut node, count, config);
    node
}

/// Returns a foca node that heard of `count` - 1 others, and holds no updates of them to spread.
///
/// # Panics
///
/// Panics if foca refuses them.
pub(crate) fn foca(count: u32, config: foca::Config) -> Foca {
    let mut foca = Foca::new(id(0), config, SmallRng::seed_from_u64(1), PostcardCodec);
    let others = (1..count).map(|index| Member::alive(id(index)));
    foca.apply_many(others, false, AccumulatingRuntime::new()).expect("they are members");
    assert_eq!(foca.num_members() + 1, count as usize);
    foca
}

/// Returns the configuration of a foca node in a local network of `count` nodes.
pub(crate) fn foca_config(count: u32) -> foca::Config {
    foca::Config::new_lan(NonZeroU32::new(count).unwrap_or(NonZeroU32::MIN))
}

/// Returns the identity of a foca node at the address of our node of this index.
pub(crate) fn id(index: u32) -> Id {
    Id { addr: populate::address(index), bump: 1_700_000_000 }
}
