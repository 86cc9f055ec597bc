//! `gossip demo`: agents on this machine, with a web UI. One of them fails and returns.

use std::io::{self, Write};
use std::net::SocketAddr;
use std::path::PathBuf;
use std::process::ExitCode;
use std::sync::Arc;
use std::time::Duration;

use gossip_tokio::{CommandError, Config, Node, NodeId, Report, Scope, Status};
use serde::Serialize;
use tokio::net::TcpListener;
use tokio::runtime::Runtime;
use tokio::signal::ctrl_c;
use tokio::time::{Instant, sleep, timeout};

use crate::agent::spawn_background_tasks;
use crate::api::{self, Access, server};
use crate::api_types::{self, WRITE_TIMEOUT};
use crate::cli::Demo;
use crate::state::Agent;
use crate::state::leases::Leases;

const CLUSTER: &str = "demo";
const TOPIC: &str = "news";
const NAMES: [&str; 5] = ["anna", "ben", "carol", "dmitri", "elif"];
const ZONES: [&str; 3] = ["north", "south", "west"];

/// Timeout for a step. On one machine a step takes a few seconds.
const STEP_TIMEOUT: Duration = Duration::from_secs(60);

/// Time for the reader to look at the page before the next step.
const PAUSE: Duration = Duration::from_secs(8);

/// An error that stops the demo.
#[derive(Debug, thiserror::Error)]
enum DemoError {
    #[error("cannot serve the web UI at {address} (choose another address with --http)")]
    Page { address: String, source: io::Error },
    #[error("{0} is reachable from other hosts: choose a loopback address such as 127.0.0.1:7980")]
    Exposed(SocketAddr),
    #[error(transparent)]
    Node(#[from] gossip_tokio::Error),
    #[error(transparent)]
    Command(#[from] CommandError),
    #[error("the agents did not {0} within a minute: the machine may be overloaded")]
    Slow(&'static str),
    #[error("{} has left the cluster, and the demo cannot continue without it", name(0))]
    Left,
    #[error("a system call failed")]
    System(#[from] io::Error),
}

/// The times of one failure and return, in seconds.
#[derive(Serialize)]
struct Times {
    agents: usize,
    /// From the start until each agent knows all others.
    meet_s: f64,
    /// From killing one agent until all others mark it as dead.
    failure_noticed_s: f64,
    /// From its restart until all others see it as up, and it knows all of them.
    returned_s: f64,
}

pub(crate) fn run(options: &Demo) -> ExitCode {
    let size = usize::from(options.agents);
    let play =
        async { if options.json { measure(size).await } else { show(size, &options.http).await } };
    match Runtime::new().map_err(DemoError::from).and_then(|runtime| runtime.block_on(play)) {
        Ok(()) => ExitCode::SUCCESS,
        // The reader has gone, as with `gossip demo | head`.
        Err(DemoError::System(error)) if error.kind() == io::ErrorKind::BrokenPipe => {
            ExitCode::SUCCESS
        }
        Err(error) => {
            let _ = writeln!(io::stderr(), "error: {}", Report(&error));
            ExitCode::FAILURE
        }
    }
}

/// Lets one agent fail and return, and prints the times.
async fn measure(size: usize) -> Result<(), DemoError> {
    let (mut cluster, met) = Cluster::start_all(size, start(0, None, None).await?).await?;
    let times = Times {
        agents: size,
        meet_s: seconds(met),
        failure_noticed_s: seconds(cluster.kill(victim(0, size)).await?),
        returned_s: seconds(cluster.restart(victim(0, size)).await?),
    };
    writeln!(io::stdout(), "{}", serde_json::to_string(&times).map_err(io::Error::from)?)?;
    Ok(())
}

/// Serves the web UI, and lets one agent after the other fail and return until Ctrl-C.
async fn show(size: usize, address: &str) -> Result<(), DemoError> {
    let page_error = |source| DemoError::Page { address: address.into(), source };
    let listener = TcpListener::bind(address).await.map_err(page_error)?;
    let page = listener.local_addr()?;
    if !page.ip().is_loopback() {
        return Err(DemoError::Exposed(page));
    }
    let first = start(0, None, None).await?;
    first.http.get_or_init(|| api_types::Http {
        address: page,
        token: None,
        monitoring_token: None,
    });
    let routes = api::router(Arc::clone(&first), Access::Http);
    let left = first.gossip.stopped();
    let serving =
        tokio::spawn(server::serve(listener, routes, Some(WRITE_TIMEOUT), first.gossip.stopped()));

    print_intro(page)?;
    let ended = tokio::select! {
        ended = print_events(size, first) => ended,
        () = left => Err(DemoError::Left),
        stopped = ctrl_c() => {
            writeln!(io::stdout(), "\n  Stopping all agents.")?;
            Ok(stopped?)
        }
    };
    if matches!(ended, Err(DemoError::Left)) {
        // `gossip leave` is still waiting for its response.
        let _ = serving.await;
    }
    ended
}

/// Prints how to look at the cluster.
fn print_intro(page: SocketAddr) -> io::Result<()> {
    let program = std::env::args().next().unwrap_or_else(|| "gossip".into());
    writeln!(
        io::stdout(),
        "
  Web UI      http://{page}/
  Stop        Ctrl-C

  To use the CLI with this cluster, run this in another terminal:

      export GOSSIP_AGENT=http://{page}
      {program} members
"
    )
}

/// Prints a line for each thing that happens.
async fn print_events(size: usize, first: Arc<Agent>) -> Result<(), DemoError> {
    let begin = Instant::now();
    let print_line =
        |text: String| writeln!(io::stdout(), "{:>7.1} s  {text}", begin.elapsed().as_secs_f64());
    let (mut cluster, met) = Cluster::start_all(size, first).await?;
    print_line(format!("{size} agents formed a cluster in {}.", format_duration(met)))?;
    cluster.agents[0].gossip.keys().set(Scope::Shared, "greeting", "hello")?;
    for round in 0.. {
        let victim = victim(round, size);
        let name = name(victim);
        sleep(PAUSE).await;
        print_line(format!("Killing {name}, without a graceful leave."))?;
        let noticed = cluster.kill(victim).await?;
        let accusers = cluster.accusers(victim);
        print_line(format!(
            "All other agents detected within {} that {name} is dead. {accusers}",
            format_duration(noticed)
        ))?;
        sleep(PAUSE).await;
        let returned = cluster.restart(victim).await?;
        print_line(format!("Restarted {name}. It rejoined in {}.", format_duration(returned)))?;
        cluster.agents[victim].gossip.topic(TOPIC).try_publish(format!("{name} is back"))?;
        if round == 0 {
            print_line(
                "The demo repeats this with each agent in turn until you press Ctrl-C.".into(),
            )?;
        }
    }
    Ok(())
}

/// Agents on the loopback interface. The first one serves the page, and is the seed of the others.
struct Cluster {
    agents: Vec<Arc<Agent>>,
}

impl Cluster {
    /// Starts the remaining agents, and returns how long the cluster took to form.
    async fn start_all(size: usize, first: Arc<Agent>) -> Result<(Self, Duration), DemoError> {
        let begin = Instant::now();
        let mut agents = vec![first];
        for number in 1..size {
            agents.push(start(number, agents.first(), None).await?);
        }
        for agent in &agents {
            let met = agent.gossip.until(move |node| node.live_peer_count() == size - 1);
            with_timeout("meet", met).await?;
        }
        Ok((Self { agents }, begin.elapsed()))
    }

    /// Stops an agent without a graceful leave, and returns how long the other agents took to mark it as dead.
    async fn kill(&mut self, victim: usize) -> Result<Duration, DemoError> {
        let begin = Instant::now();
        let id = self.agents[victim].gossip.id();
        self.agents[victim].gossip.shutdown().await;
        let is_dead = move |node: &Node| {
            node.member(&id).is_some_and(|member| member.status() == Status::Dead)
        };
        self.until_others("detect the failure", victim, is_dead).await?;
        Ok(begin.elapsed())
    }

    /// Starts an agent again, and returns how long it took until it and all others knew.
    async fn restart(&mut self, victim: usize) -> Result<Duration, DemoError> {
        let begin = Instant::now();
        let id = self.agents[victim].gossip.id();
        self.agents[victim] = start(victim, self.agents.first(), Some(id)).await?;
        let others = self.agents.len() - 1;
        let epoch = self.agents[victim].gossip.local().epoch();
        let is_back = move |node: &Node| {
            let is_new = node.member(&id).is_some_and(|member| member.epoch() == epoch);
            is_new && node.live_peer_count() == others
        };
        self.until_others("detect the restart", victim, is_back).await?;
        let knows_all =
            self.agents[victim].gossip.until(move |node| node.live_peer_count() == others);
        with_timeout("converge again", knows_all).await?;
        Ok(begin.elapsed())
    }

    async fn until_others(
        &self,
        step: &'static str,
        victim: usize,
        condition: impl Fn(&Node) -> bool + Clone + Send + 'static,
    ) -> Result<(), DemoError> {
        for (number, agent) in self.agents.iter().enumerate() {
            if number != victim {
                with_timeout(step, agent.gossip.until(condition.clone())).await?;
            }
        }
        Ok(())
    }

    /// Returns a sentence that names the agents whose probes of the victim failed.
    fn accusers(&self, victim: usize) -> String {
        let verdict = self.agents[0].gossip.why(&self.agents[victim].gossip.id());
        let accusers = verdict.map(|verdict| verdict.accusers).unwrap_or_default();
        let is_accuser = |number: &usize| accusers.contains(&self.agents[*number].gossip.id());
        let names: Vec<_> = (0..self.agents.len()).filter(is_accuser).map(name).collect();
        match names.as_slice() {
            [] => String::new(),
            [one] => format!("It did not respond to probes from {one}."),
            [most @ .., last] => {
                format!("It did not respond to probes from {} or {last}.", most.join(", "))
            }
        }
    }
}

async fn start(
    number: usize,
    seed: Option<&Arc<Agent>>,
    id: Option<NodeId>,
) -> Result<Arc<Agent>, gossip_tokio::Error> {
    let mut builder = gossip_tokio::bind("127.0.0.1:0")
        .cluster(CLUSTER)
        .tags([("name", name(number)), ("zone", ZONES[number % ZONES.len()].into())])
        .config(Config::local())
        .seeds(seed.map(|seed| seed.gossip.local_addr()));
    if let Some(id) = id {
        builder = builder.id(id);
    }
    let agent =
        Agent::new(builder.start().await?, CLUSTER.into(), PathBuf::new(), None, Leases::default());
    spawn_background_tasks(&agent);
    Ok(agent)
}

async fn with_timeout(
    step: &'static str,
    done: impl Future<Output = bool>,
) -> Result<(), DemoError> {
    match timeout(STEP_TIMEOUT, done).await {
        Ok(true) => Ok(()),
        Ok(false) => Err(DemoError::Left),
        Err(_) => Err(DemoError::Slow(step)),
    }
}

/// Returns the agent that fails in a round: each but the first one, from the third one on.
fn victim(round: usize, size: usize) -> usize {
    1 + (round + 1) % (size - 1)
}

fn name(number: usize) -> String {
    NAMES.get(number).map_or_else(|| format!("agent-{}", number + 1), |name| (*name).into())
}

fn format_duration(time: Duration) -> String {
    match time.as_millis() {
        millis @ ..1_000 => format!("{millis} ms"),
        _ => format!("{:.1} s", time.as_secs_f64()),
    }
}

fn seconds(time: Duration) -> f64 {
    (time.as_secs_f64() * 1e3).round() / 1e3
}
