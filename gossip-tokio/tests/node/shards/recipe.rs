use gossip_tokio::Gossip;
use gossip_tokio::lease::LeaseError;

/// Runs `work` while this node owns `shard` and holds its lease. Returns, possibly with an error, when the node stops.
async fn run_shard<F: Future>(gossip: &Gossip, shard: &str, work: impl Fn(u64) -> F) -> Result<(), LeaseError> {
    let key = shard.to_owned();
    let mut ownership = gossip.watch(move |node| {
        node.owner_of(&key).is_some_and(|owner| owner.id() == node.local().id())
    });
    loop {
        let is_owner = *ownership.get();
        tokio::select! {
            biased;
            is_running = ownership.changed() => if !is_running { return Ok(()) },
            result = hold(gossip, shard, &work), if is_owner => result?,
        }
    }
}

async fn hold<F: Future>(gossip: &Gossip, shard: &str, work: impl Fn(u64) -> F) -> Result<(), LeaseError> {
    let lease = gossip.lease(shard).acquire().await?;
    tokio::select! {
        biased; // after a pause, notice the loss before resuming the work
        () = lease.lost() => {}
        _ = work(lease.term()) => {}
    }
    Ok(())
}
