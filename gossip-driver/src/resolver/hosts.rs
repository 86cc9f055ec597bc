//! Parallel resolution of the hosts of a service.

use std::io;
use std::net::SocketAddr;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::mpsc::{Receiver, RecvTimeoutError, channel};
use std::thread;
use std::time::{Duration, Instant};

/// Number of hosts of one service that are resolved at a time.
const MAX_THREADS: usize = 16;

/// Time for which addresses are collected before they are passed on, so that hosts that resolve quickly share a join.
const BATCH_INTERVAL: Duration = Duration::from_millis(100);

type Resolved = io::Result<Vec<SocketAddr>>;

/// Resolves all hosts. Fails only if none of them has an address.
///
/// While slow hosts are pending, `found` gets the new addresses of the others. The result begins with those.
pub(super) fn resolve_all(
    hosts: &[String],
    resolve: impl Fn(&str) -> Resolved + Sync,
    found: impl FnMut(&[SocketAddr]),
) -> Resolved {
    let next = &AtomicUsize::new(0);
    let resolve = &resolve;
    let (sender, results) = channel();
    thread::scope(|scope| {
        for _ in 0..hosts.len().min(MAX_THREADS) {
            let worker = sender.clone();
            let work = move || {
                while let Some(host) = hosts.get(next.fetch_add(1, Ordering::Relaxed)) {
                    let _ = worker.send(resolve(host));
                }
            };
            let builder = thread::Builder::new().name("gossip-srv".into());
            if let Err(error) = builder.spawn_scoped(scope, work) {
                // The other threads take its hosts.
                let _ = sender.send(Err(error));
            }
        }
        drop(sender);
        collect(&results, found)
    })
}

fn collect(results: &Receiver<Resolved>, mut found: impl FnMut(&[SocketAddr])) -> Resolved {
    let mut addresses = Vec::new();
    let mut passed_on = 0;
    let mut failure = None;
    let mut due = Instant::now() + BATCH_INTERVAL;
    loop {
        match results.recv_timeout(due.saturating_duration_since(Instant::now())) {
            Ok(Ok(mut new)) => {
                new.retain(|address| !addresses.contains(address));
                addresses.append(&mut new);
            }
            Ok(Err(error)) => failure = Some(error),
            Err(RecvTimeoutError::Timeout) => {
                if passed_on < addresses.len() {
                    found(&addresses[passed_on..]);
                }
                passed_on = addresses.len();
                due = Instant::now() + BATCH_INTERVAL;
            }
            Err(RecvTimeoutError::Disconnected) => {
                return match failure {
                    Some(error) if addresses.is_empty() => Err(error),
                    _ => Ok(addresses),
                };
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use std::sync::{Barrier, Mutex};

    use super::*;

    fn literal(host: &str) -> Resolved {
        host.parse().map(|address| vec![address]).map_err(io::Error::other)
    }

    fn hosts(count: usize) -> Vec<String> {
        (1..=count).map(|port| format!("127.0.0.1:{port}")).collect()
    }

    #[test]
    fn one_host_that_resolves_is_enough() {
        let hosts = ["no port", "127.0.0.1:1", "127.0.0.2:2", "127.0.0.1:1"].map(str::to_owned);
        assert_eq!(resolve_all(&hosts, literal, |_| {}).unwrap().len(), 2);
        assert!(resolve_all(&hosts[..1], literal, |_| {}).is_err());
    }

    #[test]
    fn hosts_resolve_on_a_bounded_number_of_threads() {
        let (all_busy, threads) = (Barrier::new(MAX_THREADS), Mutex::new(Vec::new()));
        let resolve = |host: &str| {
            all_busy.wait();
            threads.lock().unwrap().push(thread::current().id());
            literal(host)
        };
        let hosts = hosts(3 * MAX_THREADS);
        assert_eq!(resolve_all(&hosts, resolve, |_| {}).unwrap().len(), hosts.len());
        let threads = std::collections::HashSet::<_>::from_iter(threads.into_inner().unwrap());
        assert_eq!(threads.len(), MAX_THREADS);
    }

    #[test]
    fn slow_host_delays_no_other() {
        let (hosts, release) = (hosts(2), Barrier::new(2));
        let resolve = |host: &str| {
            if host == hosts[0] {
                release.wait();
            }
            literal(host)
        };
        let mut early = Vec::new();
        let found = |addresses: &[SocketAddr]| {
            early.extend(addresses.iter().map(SocketAddr::port));
            if early.len() == 1 {
                release.wait();
            }
        };
        let all = resolve_all(&hosts, resolve, found).unwrap();
        assert_eq!((early[0], all[0].port(), all[1].port()), (2, 2, 1));
    }
}
