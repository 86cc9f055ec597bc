//! The recipe for working on a shard under a lease, from `docs/recipes/ownership.md`.

use std::sync::{Arc, Mutex};
use std::time::Duration;

use gossip_tokio::testing::Network;
use gossip_tokio::{CommandError, NodeId};

include!("shards/recipe.rs");

#[derive(Default)]
struct Shard {
    worker: Option<NodeId>,
    token: u64,
}

/// Marks the shard as being worked on, until it is dropped.
struct Work<'a>(&'a Mutex<Shard>);

impl Drop for Work<'_> {
    fn drop(&mut self) {
        self.0.lock().unwrap().worker = None;
    }
}

async fn serve(gossip: Gossip, shard: Arc<Mutex<Shard>>) {
    let id = gossip.id();
    let shard = &*shard;
    let work = |token| async move {
        let next = Shard { worker: Some(id), token };
        let previous = std::mem::replace(&mut *shard.lock().unwrap(), next);
        assert_eq!(previous.worker, None);
        assert!(previous.token < token);
        let _work = Work(shard);
        std::future::pending::<()>().await;
    };
    let result = run_shard(&gossip, "shard", work).await;
    assert!(matches!(result, Ok(()) | Err(LeaseError::Command(CommandError::Stopped))));
}

#[test]
fn recipe_is_the_code_on_the_page() {
    let page = include_str!("../../../docs/recipes/ownership.md");
    assert!(page.contains(include_str!("shards/recipe.rs")));
}

#[tokio::test(start_paused = true)]
async fn shard_has_one_worker_through_a_partition_and_a_leave() {
    let minute = Duration::from_secs(60);
    let network = Network::new(7);
    let shard = Arc::<Mutex<Shard>>::default();
    let mut nodes = Vec::new();
    let mut tasks = Vec::new();
    for seat in 0..3 {
        let builder = network.bind_udp(format!("10.0.0.{}:7946", seat + 1));
        let node = builder.seeds(["10.0.0.1:7946"]).seat(seat, 3).start().await.unwrap();
        node.ready(minute).await.unwrap();
        tasks.push(tokio::spawn(serve(node.clone(), Arc::clone(&shard))));
        nodes.push(node);
    }
    let worker_after_a_minute = async || {
        tokio::time::sleep(minute).await;
        shard.lock().unwrap().worker
    };
    let first_worker = worker_after_a_minute().await;
    let owners = nodes[0].owners("shard").take(2);
    let owner = nodes.iter().find(|node| node.id() == owners[0].id()).unwrap();
    assert_eq!(first_worker, Some(owner.id()));

    network.partition([owner.local_addr()]);
    assert_eq!(worker_after_a_minute().await, Some(owners[1].id()));
    network.heal();
    assert_eq!(worker_after_a_minute().await, Some(owner.id()));
    owner.leave().await;
    assert_eq!(worker_after_a_minute().await, Some(owners[1].id()));

    for (node, task) in nodes.iter().zip(tasks) {
        node.shutdown().await;
        task.await.unwrap();
    }
}
