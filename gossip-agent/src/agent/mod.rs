//! `gossip agent`: starts the node and its servers, runs handlers and health checks, and handles reloads and signals.

mod check;
mod data_dir;
mod error;
mod file_limit;
mod guard;
mod handlers;
mod health;
mod listeners;
mod logs;
mod node;
mod reload;
mod restart;
#[cfg_attr(not(feature = "tls"), path = "tls/disabled.rs")]
mod tls;
mod tokens;

use std::fs::File;
use std::future::pending;
use std::io;
use std::path::Path;
use std::pin::pin;
use std::process::ExitCode;
use std::sync::Arc;
use std::thread;
use std::time::{Duration, Instant};

use axum::serve::ListenerExt;
use futures_util::FutureExt;
use futures_util::future::maybe_done;
use gossip_tokio::Report;
use rustix::process::Signal;
use sd_notify::NotifyState;
use tokio::runtime;
use tokio::task::JoinSet;
use tokio::time::{MissedTickBehavior, interval};

use self::error::AgentError;
use self::guard::Guard;
use self::handlers::Handlers;
use self::health::Health;
use self::logs::{Log, LogLevel};
use self::reload::Reloader;
use self::tls::Certificates;
use crate::api::{Access, router, server, socket};
use crate::api_types::{self, WRITE_TIMEOUT};
use crate::diagnostics;
use crate::settings::Settings;
use crate::settings::options::{AgentOptions, LogFormat, Udp};
use crate::settings::tags_file::TagChanges;
use crate::settings::transport::Transport;
use crate::state::keyring::Keyring;
use crate::state::leases::Leases;
use crate::state::reload_requests::ReloadResult;
use crate::state::{Agent, watcher};
use crate::supervisor::Signals;
use crate::util::text::{print_stderr, sanitize};

/// Time within which two signals count as one: some programs send it to a process and to its group.
const SIGNAL_DEBOUNCE: Duration = Duration::from_millis(500);

/// Longest wait for blocking tasks when the agent exits.
const SHUTDOWN_TIMEOUT: Duration = Duration::from_millis(100);

/// Interval for polling the TLS files.
const TLS_POLL_INTERVAL: Duration = Duration::from_secs(1);

/// Interval for polling the addresses of `interface`.
const INTERFACE_POLL_INTERVAL: Duration = Duration::from_secs(2);

/// What follows once the node has stopped.
enum Next {
    Exit,
    Restart,
}

/// Runs an agent until it has left its cluster or is stopped.
pub(crate) fn run(options: &AgentOptions) -> ExitCode {
    start(options).unwrap_or_else(|error| {
        print_stderr(format_args!("error: {}{}", Report(&error), error.advice()));
        if options.check { ExitCode::from(2) } else { error.exit_code() }
    })
}

/// Starts the node on a thread of its own, so that no load on the API delays its probes.
fn start(options: &AgentOptions) -> Result<ExitCode, AgentError> {
    let settings = Settings::read(options)?;
    let api = runtime::Builder::new_current_thread().enable_all().build()?;
    if options.check {
        return api.block_on(check::check(settings)).map(|()| ExitCode::SUCCESS);
    }
    file_limit::raise();
    let format = settings.log_format;
    let (log, level) = Log::start(format, &settings.log_level)?;
    let node = spawn_node_thread()?;
    let result = api.block_on(serve(options, settings, level, &node));
    // A health check may have left a name lookup behind, which cannot be cancelled.
    api.shutdown_timeout(SHUTDOWN_TIMEOUT);
    match result {
        Ok(Next::Exit) => Ok(ExitCode::SUCCESS),
        Ok(Next::Restart) => {
            // This writes the pending log lines.
            drop(log);
            Err(AgentError::Restart(restart::restart()))
        }
        Err(error) if format == LogFormat::Json => {
            tracing::error!("{}{}", Report(&error), error.advice());
            Ok(error.exit_code())
        }
        Err(error) => Err(error),
    }
}

/// Starts a single-threaded runtime on its own thread. Its wake-ups are cheaper than a multi-threaded runtime's.
fn spawn_node_thread() -> io::Result<runtime::Handle> {
    let runtime = runtime::Builder::new_current_thread().enable_all().build()?;
    let handle = runtime.handle().clone();
    thread::Builder::new()
        .name("gossip-node".into())
        .spawn(move || runtime.block_on(pending::<()>()))?;
    Ok(handle)
}

/// Runs the node and its API until the node has stopped.
async fn serve(
    options: &AgentOptions,
    settings: Settings,
    level: LogLevel,
    runtime: &runtime::Handle,
) -> Result<Next, AgentError> {
    let certificates = settings.tls().map(Certificates::load).transpose()?;
    let unix = socket::listen(&settings.socket)
        .map_err(|source| AgentError::Socket { path: settings.socket.clone(), source })?;
    let http = match &settings.http {
        Some(address) => Some(listeners::open_http(address).await?),
        None => None,
    };
    let dns = match &settings.dns {
        Some(address) => Some(listeners::open_dns(address, &settings.cluster).await?),
        None => None,
    };
    let lock = settings.data_dir.as_deref().map(lock_data_dir).transpose()?;
    let (keyring, ring) = Keyring::open(&settings, settings.data_dir.as_deref())?;
    let mut guard = Guard::open(&settings, certificates.as_ref(), &keyring, &ring).await?;
    let changes = settings.saved_tags()?;
    let tags = changes.apply(&settings.tags);
    let gossip = node::start(&settings, &tags, &ring, certificates.as_ref(), runtime).await?;
    // Settings that failed to start must not be recorded.
    if let Some(guard) = &mut guard {
        match guard.save() {
            // A full disk must not stop the agent, unless it would leave the directory unguarded.
            Err(error) if guard.has_record() => tracing::warn!("{}", Report(&error)),
            result => result?,
        }
    }
    log_data_dir(&settings);
    log_transport(&settings, certificates.as_ref());
    log_overridden_tags(&settings, &changes);
    for text in settings.warnings(&changes).into_iter().chain(keyring.warnings()) {
        tracing::warn!("{text}");
    }
    let leases = Leases::new(settings.seat, settings.lease_duration);
    let certificate_expiry = certificates.as_ref().map(Certificates::expiry);
    let transport = settings.transport.as_ref().map(Transport::describe);
    let transport =
        transport.map(|transport| api_types::Transport { certificate_expiry, ..transport });
    let agent =
        Agent::new(gossip, settings.cluster.clone(), settings.socket.clone(), transport, leases);
    if let Some(path) = &settings.data_dir {
        // Clients run in other directories.
        agent.data_dir.get_or_init(|| std::path::absolute(path).unwrap_or_else(|_| path.clone()));
    }
    *agent.keyring() = keyring;
    // A full disk must not stop the agent.
    drop(agent.save_keyring());
    let stopped = || agent.gossip.stopped();
    let mut servers = JoinSet::new();
    let routes = router(Arc::clone(&agent), Access::Socket);
    servers.spawn(server::serve(unix, routes, None, stopped()));
    tracing::info!("the control socket is {}", settings.socket.display());
    if let Some(listener) = http {
        let address = listener.local_addr()?;
        agent.http.get_or_init(|| tokens::choose(&settings, address));
        tracing::info!("the HTTP interface is http://{address}");
        tracing::info!("`gossip ui` prints the link to the web UI");
        let listener = listener.tap_io(|stream| drop(stream.set_nodelay(true)));
        let routes = router(Arc::clone(&agent), Access::Http);
        servers.spawn(server::serve(listener, routes, Some(WRITE_TIMEOUT), stopped()));
    }
    if let Some(server) = dns {
        tracing::info!("the DNS server is listening on {}", server.address()?);
        servers.spawn(server.serve(Arc::clone(&agent)));
    }
    crate::supervisor::spawn_reaper()?;
    let mut handlers = Handlers::default();
    handlers.replace(&agent, &settings.handlers);
    spawn_background_tasks(&agent);
    let mut health = Health::default();
    health.start(&agent, &settings.health);
    // The node has started without the tags that have checks.
    agent.update_tags(|own| {
        own.all = tags.iter().collect();
        own.configured = settings.tags.clone();
        own.changes = changes;
    });
    agent.tags_file().clone_from(&settings.tags_file);
    let options = options.clone();
    let reloader =
        Reloader { agent, options, settings, level, handlers, health, certificates, guard };
    let result = until_stopped(reloader, lock).await;
    servers.join_all().await;
    result
}

/// Starts the agent's background tasks, which stop with the node.
pub(crate) fn spawn_background_tasks(agent: &Arc<Agent>) {
    tokio::spawn(diagnostics::measure_rtts(Arc::clone(agent)));
    tokio::spawn(diagnostics::answer_queries(Arc::clone(agent)));
    tokio::spawn(watcher::watch(Arc::clone(agent)));
}

fn log_data_dir(settings: &Settings) {
    match &settings.data_dir {
        Some(path) => tracing::info!("the data directory is {}", path.display()),
        None => tracing::info!("the agent is ephemeral: its id, peers and keys end with it"),
    }
}

fn log_transport(settings: &Settings, certificates: Option<&Certificates>) {
    if let Some(transport) = &settings.transport {
        tracing::info!("the transport is {}", transport.describe());
        file_limit::check_for_streams();
    }
    if let Some(certificates) = certificates {
        tracing::info!("{}", certificates.summary());
        // The node's own startup line shows `seal=plain` if there is no key file.
        if settings.transport.as_ref().is_some_and(|transport| transport.udp == Udp::Off) {
            tracing::info!("all gossip traffic is encrypted with TLS, regardless of `seal`");
        }
    }
}

fn log_overridden_tags(settings: &Settings, changes: &TagChanges) {
    let Some(file) = &settings.tags_file else { return };
    for tag in changes.overridden(&settings.tags).filter(|tag| settings.tags.contains_key(*tag)) {
        tracing::info!("{} overrides the configured tag {}", file.display(), sanitize(tag));
    }
}

fn lock_data_dir(path: &Path) -> Result<Vec<File>, AgentError> {
    data_dir::lock(path).map_err(|source| AgentError::DataDir { path: path.into(), source })
}

/// Waits until the node has stopped. The first signal starts a graceful leave, and the second stops it immediately.
async fn until_stopped(
    mut reloader: Reloader,
    lock: Option<Vec<File>>,
) -> Result<Next, AgentError> {
    let agent = Arc::clone(&reloader.agent);
    let mut stop_signals = Signals::new(&[Signal::TERM, Signal::INT])?;
    let mut hang_up = Signals::new(&[Signal::HUP])?;
    let mut reloads = agent.reloads.listen();
    let mut stopped = agent.gossip.stopped();
    let mut tls_poll = interval(TLS_POLL_INTERVAL);
    tls_poll.set_missed_tick_behavior(MissedTickBehavior::Delay);
    let mut interface_poll = interval(INTERFACE_POLL_INTERVAL);
    interface_poll.set_missed_tick_behavior(MissedTickBehavior::Delay);
    let mut has_moved = false;
    notify(&[NotifyState::Ready]);
    tracing::info!("the agent is ready for commands");
    let mut first_signal: Option<Instant> = None;
    loop {
        tokio::select! {
            _ = &mut stopped => break,
            _ = hang_up.recv() => {
                drop(reload(&mut reloader)?);
                continue;
            }
            Some(request) = reloads.recv() => {
                // The client may have gone.
                drop(request.send(reload(&mut reloader)?));
                continue;
            }
            _ = tls_poll.tick(), if reloader.certificates.is_some() => {
                reloader.poll_certificates();
                continue;
            }
            _ = interface_poll.tick(), if reloader.settings.interface.is_some() => {
                has_moved = reloader.settings.has_interface_moved();
                if has_moved {
                    // The node cannot leave from an address that the host has lost.
                    tracing::warn!("restarting, because `interface` no longer has {}", reloader.settings.bind);
                    break;
                }
                continue;
            }
            _ = stop_signals.recv() => {}
        }
        if first_signal.is_some_and(|signal| signal.elapsed() < SIGNAL_DEBOUNCE) {
            continue;
        }
        first_signal.get_or_insert_with(Instant::now);
        notify(&[NotifyState::Stopping]);
        if agent.is_stopping() {
            tracing::info!("stopping without a graceful leave");
            drop(agent.gossip.shutdown());
        } else {
            tracing::info!("leaving the cluster; send another signal to stop immediately");
            drop(agent.leave());
        }
    }
    drop(reloads);
    agent.gossip.shutdown().await;
    // `gossip leave` has returned, so the next agent may start while the handlers finish.
    drop(lock);
    let mut signal = pin!(maybe_done(stop_signals.recv()));
    reloader.handlers.finish(signal.as_mut()).await;
    if agent.is_stopping() {
        return Ok(Next::Exit);
    }
    if has_moved {
        // The next program would never learn of a signal that has arrived meanwhile.
        return Ok(if signal.now_or_never().is_some() { Next::Exit } else { Next::Restart });
    }
    let winner = agent.gossip.read(|node| node.conflict_winner().copied());
    Err(winner.map_or(AgentError::Stopped, AgentError::IdConflict))
}

/// Reloads the settings, and reports the result to the service manager.
fn reload(reloader: &mut Reloader) -> io::Result<ReloadResult> {
    notify(&[NotifyState::Reloading, NotifyState::monotonic_usec_now()?]);
    let result = reloader.reload();
    let status = result.as_ref().map_or_else(String::clone, ToString::to_string).replace('\n', " ");
    notify(&[NotifyState::Ready, NotifyState::Status(&status)]);
    Ok(result)
}

/// Notifies the service manager, if there is one.
fn notify(state: &[NotifyState<'_>]) {
    if let Err(error) = sd_notify::notify(state) {
        tracing::warn!("cannot notify the service manager: {error}");
    }
}
