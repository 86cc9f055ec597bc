//! A sharded cache: each entry lives on the owner of its key, and moves when members join or leave.
//!
//! `cargo run -p gossip-tokio --example sharded_cache`

use std::collections::HashMap;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use gossip_tokio::queries::Questions;
use gossip_tokio::{Gossip, Member, Pending, direct::CallError};

type Error = Box<dyn std::error::Error>;
const TIMEOUT: Duration = Duration::from_secs(10);

/// How often a node moves the entries that it no longer owns.
const HANDOVER_INTERVAL: Duration = Duration::from_millis(200);

/// The number of entries in the demo.
const ENTRIES: usize = 1_000;

#[derive(Clone)]
struct Cache {
    gossip: Gossip,
    entries: Arc<Mutex<HashMap<String, String>>>,
}

/// Returns whether a member accepts entries. A node has this tag from when it is ready until it starts to leave.
fn serves(member: &Member) -> bool {
    member.tag("cache").is_some()
}

impl Cache {
    async fn start(others: &[Self]) -> Result<Self, Error> {
        let seeds = others.iter().map(|other| other.gossip.local_addr());
        let node = gossip_tokio::bind("127.0.0.1:0").cluster("cache").seeds(seeds);
        let cache = Self { gossip: node.start().await?, entries: Arc::default() };
        cache.gossip.ready(TIMEOUT).await?;
        tokio::spawn(cache.clone().serve(cache.gossip.questions("cache")));
        cache.gossip.set_tag("cache", "yes")?;
        let mover = cache.clone();
        tokio::spawn(async move {
            while mover.gossip.read(|node| !node.is_stopped()) {
                mover.hand_over().await;
                tokio::time::sleep(HANDOVER_INTERVAL).await;
            }
        });
        Ok(cache)
    }

    /// Returns the owner of a key, or this node if no member accepts entries.
    fn owner(&self, key: &str) -> Member {
        let mut owners = self.gossip.owners(key).among(serves).take(1);
        owners.pop().unwrap_or_else(|| self.gossip.local())
    }

    /// Calls the key's owner, which may be this node. The verb is `get`, `put`, or `add` (put if absent).
    fn call(&self, verb: &str, key: &str, value: &str) -> Pending<Result<Vec<u8>, CallError>> {
        self.gossip.call(self.owner(key).id(), "cache", [verb, key, value].join("\0"), TIMEOUT)
    }

    /// Handles calls. Dropping a call declines it, so a node that is leaving accepts no entries.
    async fn serve(self, mut calls: Questions) {
        while let Some(call) = calls.next().await {
            let text = str::from_utf8(&call.payload).unwrap_or("");
            let fields: Vec<&str> = text.splitn(3, '\0').collect();
            let is_serving = serves(&self.gossip.local());
            let mut entries = self.entries.lock().unwrap();
            let answer = match fields[..] {
                ["get", key, _] => entries.get(key).cloned(),
                ["put", key, value] if is_serving => entries.insert(key.into(), value.into()),
                ["add", key, value] if is_serving => {
                    Some(entries.entry(key.into()).or_insert(value.into()).clone())
                }
                _ => continue,
            };
            let _ = call.answer(answer.unwrap_or_default());
        }
    }

    /// Moves entries to their new owners. An entry that fails to move is retried next time.
    async fn hand_over(&self) {
        let is_foreign = |key: &String, _: &mut _| self.owner(key).id() != self.gossip.id();
        let foreign: Vec<_> = self.entries.lock().unwrap().extract_if(is_foreign).collect();
        // Start all calls before awaiting any, so that they run concurrently.
        let calls: Vec<_> =
            foreign.iter().map(|(key, value)| self.call("add", key, value)).collect();
        for (call, (key, value)) in calls.into_iter().zip(foreign) {
            if call.await.is_err() {
                self.entries.lock().unwrap().entry(key).or_insert(value);
            }
        }
    }

    async fn leave(self) -> Result<(), Error> {
        self.gossip.remove_tag("cache")?;
        self.hand_over().await;
        self.gossip.leave().await;
        Ok(())
    }
}

/// Waits until `caches` hold all entries and each cache has a share.
async fn check(step: &str, caches: &[Cache]) -> Result<(), Error> {
    let shares = || caches.iter().map(|cache| cache.entries.lock().unwrap().len());
    for key in (0..ENTRIES).map(|number| number.to_string()) {
        while caches[0].call("get", &key, "").await? != key.as_bytes() || shares().any(|n| n == 0) {
            tokio::time::sleep(Duration::from_millis(10)).await; // a miss while entries move
        }
    }
    println!("{step}: all 1,000 entries are present, split as {:?}", Vec::from_iter(shares()));
    Ok(())
}

#[tokio::main]
async fn main() -> Result<(), Error> {
    let mut caches = vec![Cache::start(&[]).await?];
    for key in (0..ENTRIES).map(|number| number.to_string()) {
        caches[0].call("put", &key, &key).await?;
    }
    while caches.len() < 3 {
        caches.push(Cache::start(&caches).await?);
        tokio::time::timeout(TIMEOUT, check("a node joined", &caches)).await??;
    }
    caches.remove(0).leave().await?;
    tokio::time::timeout(TIMEOUT, check("a node left", &caches)).await?
}

#[test]
fn all_entries_survive_joins_and_a_leave() {
    main().unwrap();
}
