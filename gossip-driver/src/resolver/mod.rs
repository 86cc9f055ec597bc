//! Address parsing, and DNS resolution on a thread pool.

#[cfg(feature = "srv")]
mod hosts;
#[cfg(feature = "srv")]
mod resolv_conf;
#[cfg(feature = "srv")]
mod srv;

use std::collections::VecDeque;
use std::io;
use std::net::{IpAddr, SocketAddr, ToSocketAddrs};
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;
use std::thread;

use parking_lot::Mutex;

use crate::Error;
use crate::clock::Clock;
use crate::error::AmbiguousHost;

/// Parses an address. Returns `None` for a name.
pub(crate) fn parse_literal(text: &str) -> Option<SocketAddr> {
    text.parse().ok()
}

/// The port for addresses that omit it.
pub(crate) const DEFAULT_PORT: u16 = 7946;

/// Returns `text` as `host:port`. A host alone gets the `default_port` port. An IPv6 address needs brackets only
/// before a port.
///
/// # Errors
///
/// [`Error::NoPort`]
pub(crate) fn with_default_port(text: &str, default_port: u16) -> Result<String, Error> {
    let whole = parse_literal(text).map(|_| text.to_owned());
    let whole =
        whole.or_else(|| parse_bare_host(text, default_port)).or_else(|| parse_host_port(text));
    let whole = whole.filter(|whole| AmbiguousHost::check(whole).is_ok());
    whole.ok_or_else(|| Error::NoPort { name: text.to_owned() })
}

fn parse_bare_host(text: &str, default_port: u16) -> Option<String> {
    let bare = text.strip_circumfix('[', ']').unwrap_or(text);
    if let Ok(ip) = bare.parse::<IpAddr>() {
        // `fd00::1:7946` is an address, but most likely meant as one with a port.
        let is_clear = bare != text || !text.ends_with(&format!(":{DEFAULT_PORT}"));
        return is_clear.then(|| SocketAddr::new(ip, default_port).to_string());
    }
    is_name(text).then(|| format!("{text}:{default_port}"))
}

fn parse_host_port(text: &str) -> Option<String> {
    let (host, port) = text.rsplit_once(':')?;
    let port: u16 = port.parse().ok()?;
    (is_name(host) || host.starts_with('[')).then(|| format!("{host}:{port}"))
}

fn is_name(host: &str) -> bool {
    !host.is_empty() && !host.contains(|c: char| c == ':' || c.is_whitespace())
}

/// Returns a seed as `host:port`, or as the name of a service.
///
/// # Errors
///
/// [`Error::NoPort`], also for port 0.
pub(crate) fn parse_seed(text: &str) -> Result<String, Error> {
    if is_service(text) {
        return Ok(text.to_owned());
    }
    let seed = with_default_port(text, DEFAULT_PORT)?;
    if seed.ends_with(":0") { Err(Error::NoPort { name: text.to_owned() }) } else { Ok(seed) }
}

/// Applies [`parse_seed`] to each seed, and fails at the first invalid one.
pub(crate) fn parse_seeds(seeds: impl IntoIterator<Item: ToString>) -> Result<Vec<String>, Error> {
    seeds.into_iter().map(|seed| parse_seed(&seed.to_string())).collect()
}

/// Returns whether a seed is the name of a service, as `_gossip._udp.example.org`. It has no port.
fn is_service(seed: &str) -> bool {
    let mut labels = seed.split('.');
    let mut is_marked = || labels.next().is_some_and(|label| label.starts_with('_'));
    is_marked() && is_marked() && !seed.contains(':')
}

/// Resolves a seed to at least one address. Blocks as long as the system takes.
///
/// While some hosts of a service are pending, `found` gets the new addresses of the others. The result begins with
/// those.
#[cfg_attr(not(feature = "srv"), expect(unused_variables))]
pub(crate) fn resolve_seed(
    seed: &str,
    found: impl FnMut(&[SocketAddr]),
) -> io::Result<Vec<SocketAddr>> {
    if !is_service(seed) {
        return resolve(seed);
    }
    #[cfg(feature = "srv")]
    return hosts::resolve_all(&srv::lookup_hosts(seed)?, resolve, found);
    #[cfg(not(feature = "srv"))]
    Err(io::Error::new(io::ErrorKind::Unsupported, "SRV lookups require the `srv` feature"))
}

/// Resolves `host:port` to at least one address. Blocks as long as the system takes.
pub(crate) fn resolve(text: &str) -> io::Result<Vec<SocketAddr>> {
    let mut addresses = Vec::new();
    for address in text.to_socket_addrs()? {
        if !addresses.contains(&address) {
            addresses.push(address);
        }
    }
    if addresses.is_empty() {
        return Err(io::Error::new(io::ErrorKind::NotFound, "the name has no address"));
    }
    Ok(addresses)
}

/// Name of the threads that resolve names.
pub(crate) const RESOLVER_THREAD: &str = "gossip-resolver";

/// Runs a blocking call on a detached thread. DNS lookups and file access can be neither awaited nor cancelled.
pub(crate) fn spawn_thread(name: &str, f: impl FnOnce() + Send + 'static) -> io::Result<()> {
    thread::Builder::new().name(name.into()).spawn(f).map(drop)
}

/// The threads that resolve the names of one node. A thread ends when no job waits.
#[derive(Clone, Default)]
pub(crate) struct Resolver(Arc<Mutex<Pool>>);

#[derive(Default)]
struct Pool {
    waiting: VecDeque<Job>,
    threads: usize,
}

type Job = Box<dyn FnOnce() + Send>;

impl Resolver {
    /// Maximum number of threads at the same time.
    const MAX_THREADS: usize = 16;

    /// Runs a job as soon as a thread is free. Jobs begin in the order of the calls.
    ///
    /// # Errors
    ///
    /// Fails if no thread is running and none can be spawned.
    pub(crate) fn run(&self, job: impl FnOnce() + Send + 'static) -> io::Result<()> {
        let mut pool = self.0.lock();
        if pool.threads < Self::MAX_THREADS {
            let resolver = self.clone();
            match spawn_thread(RESOLVER_THREAD, move || resolver.work()) {
                Ok(()) => pool.threads += 1,
                Err(error) if pool.threads == 0 => return Err(error),
                // A running thread will take the job.
                Err(_) => {}
            }
        }
        pool.waiting.push_back(Box::new(job));
        Ok(())
    }

    /// Runs a lookup like any other job, or at once if the clock is paused and would not wait for a thread.
    pub(crate) fn look_up(
        &self,
        clock: &Clock,
        job: impl FnOnce() + Send + 'static,
    ) -> io::Result<()> {
        if clock.is_paused() {
            job();
            return Ok(());
        }
        self.run(job)
    }

    /// Resolves the names of seeds, and passes each result to `resolved` as soon as it is there. Before that, `found`
    /// gets the early addresses of a service.
    pub(crate) fn resolve_seeds(
        &self,
        clock: &Clock,
        names: Vec<String>,
        found: impl Fn(&str, &[SocketAddr]) + Clone + Send + 'static,
        resolved: impl Fn(&str, io::Result<Vec<SocketAddr>>) + Clone + Send + 'static,
    ) {
        for name in names {
            let found = found.clone();
            let report = resolved.clone();
            let seed = name.clone();
            let job = move || report(&seed, resolve_seed(&seed, |early| found(&seed, early)));
            if let Err(error) = self.look_up(clock, job) {
                resolved(&name, Err(error));
            }
        }
    }

    /// Drops all jobs that have not begun.
    pub(crate) fn clear(&self) {
        // The jobs are dropped after the lock is released.
        let dropped = std::mem::take(&mut self.0.lock().waiting);
        drop(dropped);
    }

    fn work(&self) {
        while let Some(job) = self.next() {
            // A panic in a log subscriber must not end the thread.
            let _ = catch_unwind(AssertUnwindSafe(job));
        }
    }

    /// Takes the next job, or deregisters this thread if there is none.
    fn next(&self) -> Option<Job> {
        let mut pool = self.0.lock();
        let job = pool.waiting.pop_front();
        pool.threads -= usize::from(job.is_none());
        job
    }
}

#[cfg(test)]
mod tests {
    use std::sync::mpsc::{channel, sync_channel};
    use std::time::Duration;

    use super::*;

    const LONG: Duration = Duration::from_secs(60);

    #[test]
    fn addresses_need_no_resolver() {
        let address = "127.0.0.1:7946".parse().unwrap();
        assert_eq!(parse_literal("127.0.0.1:7946"), Some(address));
        assert_eq!(resolve("127.0.0.1:7946").unwrap(), [address]);
        assert_eq!(parse_literal("[::1]:7946").unwrap().port(), 7946);
    }

    #[test]
    fn port_is_optional() {
        for (text, whole) in [
            ("10.0.0.1:1", "10.0.0.1:1"),
            ("10.0.0.1", "10.0.0.1:7946"),
            ("[::1]:1", "[::1]:1"),
            ("[::1]", "[::1]:7946"),
            ("::1", "[::1]:7946"),
            ("fd00::1", "[fd00::1]:7946"),
            ("[fe80::1%1]:1", "[fe80::1%1]:1"),
            ("[fe80::1%eth0]:1", "[fe80::1%eth0]:1"),
            ("localhost:1", "localhost:1"),
            ("seed.example.org", "seed.example.org:7946"),
        ] {
            assert_eq!(with_default_port(text, 7946).unwrap(), whole);
            assert_eq!(parse_seed(text).unwrap(), whole);
        }
        assert_eq!(with_default_port("fd00::1", 0).unwrap(), "[fd00::1]:0");
        assert_eq!(with_default_port("localhost", 0).unwrap(), "localhost:0");
    }

    #[test]
    fn services_have_no_port() {
        for text in ["_gossip._udp.example.org", "_a._b"] {
            assert_eq!(parse_seed(text).unwrap(), text);
        }
        for text in ["_gossip.example.org", "a._udp.example.org"] {
            assert_eq!(parse_seed(text).unwrap(), format!("{text}:7946"));
        }
        assert_eq!(parse_seed("_gossip._udp.example.org:1").unwrap(), "_gossip._udp.example.org:1");
    }

    #[test]
    fn invalid_port_is_refused() {
        let wrong =
            ["", "no port", "fd00::1:7946", ":1", "a:", "a:http", "a:65536", "http://10.0.0.1:1"];
        let is_named = |result, text| matches!(result, Err(Error::NoPort { name }) if name == text);
        for text in wrong {
            assert!(
                is_named(with_default_port(text, 1), text) && is_named(parse_seed(text), text),
                "{text}"
            );
        }
        for text in ["10.0.0.1:0", "[::]:0", "localhost:0"] {
            assert_eq!(with_default_port(text, 1).unwrap(), text);
            assert!(is_named(parse_seed(text), text), "{text}");
        }
    }

    #[test]
    fn ambiguous_host_is_refused_with_advice() {
        for error in [with_default_port("7946", 0), parse_seed("7946")].map(Result::unwrap_err) {
            assert!(error.to_string().contains("write HOST:7946"), "{error}");
        }
        assert_eq!(with_default_port("0", 7946).unwrap(), "0:7946");
        assert_eq!(parse_seed("127.1").unwrap(), "127.1:7946");
    }

    #[test]
    fn slow_job_delays_no_other() {
        let resolver = Resolver::default();
        let (release, released) = channel::<()>();
        resolver.run(move || assert!(released.recv().is_err())).unwrap();
        let (done, quick) = channel();
        resolver.run(move || done.send(()).unwrap()).unwrap();
        quick.recv_timeout(LONG).unwrap();
        drop(release);
    }

    #[test]
    fn many_jobs_share_few_threads() {
        let resolver = Resolver::default();
        let (begin, begun) = channel();
        let (release, released) = sync_channel::<()>(0);
        let released = Arc::new(Mutex::new(released));
        for number in 0..2_000 {
            let (begin, released) = (begin.clone(), Arc::clone(&released));
            let job = move || {
                begin.send(number).unwrap();
                let _ = released.lock().recv();
            };
            resolver.run(job).unwrap();
        }
        let mut first: Vec<_> =
            (0..Resolver::MAX_THREADS).map(|_| begun.recv_timeout(LONG).unwrap()).collect();
        first.sort_unstable();
        assert_eq!(first, Vec::from_iter(0..Resolver::MAX_THREADS));
        assert_eq!(resolver.0.lock().threads, Resolver::MAX_THREADS);
        assert!(begun.try_recv().is_err(), "all threads are busy");

        release.send(()).unwrap();
        assert_eq!(begun.recv_timeout(LONG).unwrap(), Resolver::MAX_THREADS);
        drop(begin);
        resolver.clear();
        drop(release);
        assert_eq!(begun.recv_timeout(LONG).ok(), None, "no other job begins");
    }
}
