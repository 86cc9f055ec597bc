//! Members that are refused or blocked.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use gossip_driver::error::JoinError;
use gossip_driver::members::Identity;
use gossip_driver::seal::generate_key;
use gossip_driver::swarm::Update;
use gossip_driver::{Suite, Warning};
use tracing::Level;

use super::{Start, fast_retry_config, joined, member, text, warning};
use crate::logs::Log;
use crate::wait::done;

/// Both sides of a wrong name or encryption key warn of it once.
pub fn mismatches_are_warned_of_once(start: Start) {
    let [key, wrong] = [(); 2].map(|()| generate_key(Suite::default()).unwrap());
    let seed = member(start).key_ring(key.clone()).start().unwrap();
    let log = Log::of(seed.id());
    let mut events = seed.events();
    let stranger = || member(start).config(fast_retry_config()).seeds([seed.local_addr()]);
    let misnamed = stranger().name("chta").key_ring(key).start().unwrap();
    assert_eq!(warning(&mut events), Warning::OtherCluster { from: misnamed.local_addr() });
    let keyless = stranger().key_ring(wrong).start().unwrap();
    assert!(
        matches!(warning(&mut events), Warning::Unreadable { from, .. } if from == keyless.local_addr())
    );
    let seeds = vec![(seed.local_addr(), JoinError::NoAnswer)];
    assert_eq!(warning(&mut keyless.events()), Warning::NoSeed { seeds });
    assert!(done(seed.until(|core| core.stats().rejected.cluster >= 2)));
    assert_eq!(events.try_next(), None::<Update>);
    log.has_once(Level::WARN, "another swarm");
}

/// Members that sign and encrypt rotate their encryption key while they run.
pub fn signed_members_rotate_their_key(start: Start) {
    let [old, new] = [(); 2].map(|()| generate_key(Suite::default()).unwrap());
    let signed = |secret| member(start).identity(Identity::new([secret; 32]));
    let seed = signed(1).key_ring(old.clone()).start().unwrap();
    assert_eq!(seed.id(), Identity::new([1; 32]).id());
    seed.add_seal_key(new.clone()).unwrap();
    seed.promote_seal_key(new.id()).unwrap();
    seed.remove_seal_key(old.id()).unwrap();
    let other = joined(signed(2).key_ring(new), &seed);
    done(other.publish("secret")).unwrap();
    assert_eq!(text(&mut seed.events()), "secret");
}

/// Nothing passes a block on either side, and the members connect once it is lifted.
pub fn block_holds_until_it_is_lifted(start: Start) {
    for seed_blocks in [true, false] {
        let holds = Arc::new(AtomicBool::new(true));
        let blocking = |blocks: bool| {
            let holds = Arc::clone(&holds);
            member(start)
                .config(fast_retry_config())
                .block(move |_| blocks && holds.load(Ordering::Relaxed))
        };
        let seed = blocking(seed_blocks).start().unwrap();
        let other = blocking(!seed_blocks).seeds([seed.local_addr()]).start().unwrap();
        assert!(matches!(warning(&mut other.events()), Warning::NoSeed { .. }));
        assert_eq!(seed.stats(), Default::default(), "it has heard nothing");
        holds.store(false, Ordering::Relaxed);
        done(other.publish("through")).unwrap();
        assert_eq!(text(&mut seed.events()), "through");
    }
}
