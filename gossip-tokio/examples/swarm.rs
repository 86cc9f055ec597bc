//! A chat between many processes that is partitioned and heals automatically.
//!
//! ```sh
//! cargo run -p gossip-tokio --example swarm
//! cargo run -p gossip-tokio --example swarm -- --members 60
//! ```
//!
//! Each member is a local process with a UDP socket, and [`member`] is all that it runs. The rest of the file is the
//! demo: it tells the members what to say and which ports to block, and draws their reports. When the partition ends,
//! the two halves find each other without help and fetch the messages they missed.

use std::collections::BTreeSet;
use std::io::{self, BufRead, BufReader, IsTerminal, Write};
use std::process::{Child, ChildStdin, Command, Stdio};
use std::sync::{Arc, RwLock, mpsc};
use std::thread;
use std::time::{Duration, Instant};

use clap::Parser;
use gossip_tokio::Swarm;
use gossip_tokio::swarm::{Config, Event, Update};

type Result<T = ()> = std::result::Result<T, Box<dyn std::error::Error>>;

/// Shows a swarm of chatting processes that is partitioned and then heals.
#[derive(Parser)]
#[command(name = "swarm")]
struct Args {
    /// The number of processes. The terminal shows the 14 closest to the partition line.
    #[arg(long, default_value_t = 14, value_parser = clap::value_parser!(u8).range(4..=200))]
    members: u8,
    /// Runs a single member with these seeds.
    #[arg(long, hide = true, num_args = 0..)]
    member: Option<Vec<String>>,
}

fn main() -> Result {
    let args = Args::parse();
    match args.member {
        Some(seeds) => member(seeds),
        None => show(args.members.into()),
    }
}

/// Runs a member, which reports the messages it receives.
#[tokio::main(flavor = "current_thread")]
async fn member(seeds: Vec<String>) -> Result {
    let blocked = Arc::new(RwLock::new(BTreeSet::new()));
    let firewall = Arc::clone(&blocked);
    // Faster than the defaults, to keep the demo short.
    let config = Config::default().with(|config| {
        config.ping_interval = Duration::from_millis(200);
        config.keep_alive = Duration::from_secs(2);
        config.reconnect_interval = Duration::from_secs(3);
    });
    let swarm = gossip_tokio::swarm("127.0.0.1:0")
        .name("chat")
        .seeds(seeds)
        .config(config)
        .block(move |address| firewall.read().unwrap().contains(&address.port()))
        .start()
        .await?;
    writeln!(io::stdout(), "{}", swarm.local_addr().port())?;
    let speaker = swarm.clone();
    thread::spawn(move || run_commands(&speaker, &blocked));

    let mut events = swarm.events();
    while let Some(update) = events.next().await {
        let report = match update {
            Update::Event(Event::Message(message)) => {
                format!("heard {}", String::from_utf8_lossy(&message.payload))
            }
            Update::Event(Event::Contact(_)) => {
                let ports = swarm.contacts().into_iter().map(|peer| peer.address().port());
                format!("peers {}", write_ports(ports))
            }
            _ => continue,
        };
        if writeln!(io::stdout(), "{report}").is_err() {
            break;
        }
    }
    Ok(())
}

/// Executes the demo's commands. The input closes when the demo exits or is killed, which stops the member.
fn run_commands(swarm: &Swarm, blocked: &RwLock<BTreeSet<u16>>) {
    // Messages are queued while the member has no peer.
    let mut said = Vec::new();
    for line in io::stdin().lines().map_while(io::Result::ok) {
        match line.split_once(' ') {
            Some(("say", text)) => said.push(swarm.publish(text)),
            Some(("block", ports)) => *blocked.write().unwrap() = read_ports(ports),
            _ => {}
        }
    }
    swarm.shutdown().wait();
}

fn write_ports(ports: impl Iterator<Item = u16>) -> String {
    ports.map(|port| port.to_string()).collect::<Vec<_>>().join(" ")
}

fn read_ports(text: &str) -> BTreeSet<u16> {
    text.split(' ').filter_map(|port| port.parse().ok()).collect()
}

const NAMES: [&str; 14] = [
    "ada", "ben", "cleo", "dev", "eva", "finn", "gus", "hana", "ivo", "jun", "kai", "lena", "mo",
    "nia",
];
const BEFORE: [&str; 5] =
    ["hello, all", "who is the server?", "there is none", "lunch at noon?", "count me in"];
const APART: [&str; 7] = [
    "quiet over there",
    "anybody home?",
    "we vote for pizza",
    "we vote for ramen",
    "their loss",
    "still here",
    "save me a seat",
];
const AFTER: [&str; 3] = ["there you are", "I read it all", "pizza and ramen, then"];

/// The number of messages before, during and after the partition.
const MESSAGES: [usize; 3] = [10, 21, 6];

/// The time between messages, and between frames.
const MESSAGE_INTERVAL: Duration = Duration::from_millis(300);
const FRAME_INTERVAL: Duration = Duration::from_millis(50);

/// The number of members shown from each half.
const ROWS: usize = 7;

/// The colours of the two halves, and other terminal styles.
const COLORS: [&str; 2] = ["\x1b[36m", "\x1b[33m"];
const RED: &str = "\x1b[31m";
const BOLD: &str = "\x1b[1m";
const DIM: &str = "\x1b[2m";
const PLAIN: &str = "\x1b[0m";

fn show(members: usize) -> Result {
    let mut show = Show::start(members)?;
    show.announce(format!("{members} processes start. Each knows one address."))?;
    show.until(|show| show.people.iter().all(|person| person.peers.len() >= 3))?;
    show.announce("They chat, and each message reaches everyone.")?;
    show.chat(&BEFORE, MESSAGES[0])?;
    show.until(|show| show.missing() == 0)?;

    show.set_partitioned(true)?;
    show.announce("The network is partitioned. Each half keeps chatting.")?;
    show.chat(&APART, MESSAGES[1])?;
    show.until(|show| show.links_across() == 0)?;

    show.set_partitioned(false)?;
    let missed = show.missing();
    let since = Instant::now();
    show.announce("The network is restored, without notifying the swarm.")?;
    show.until(|show| show.missing() == 0)?;
    let seconds = since.elapsed().as_secs_f32();
    show.announce(format!(
        "Healed in {seconds:.1} s: all {missed} missed deliveries have arrived."
    ))?;
    show.chat(&AFTER, MESSAGES[2])?;
    show.until(|show| show.missing() == 0)
}

/// A member's process and what it has reported.
struct Person {
    name: String,
    half: usize,
    process: Child,
    commands: ChildStdin,
    port: u16,
    peers: BTreeSet<u16>,
    /// The numbers of the messages it has received, and the text of the last one.
    heard: BTreeSet<usize>,
    last: String,
}

impl Person {
    /// Starts the process, and passes each of its lines to `report`.
    fn start(
        name: String,
        half: usize,
        seed: Option<u16>,
        report: impl Fn(String) + Send + 'static,
    ) -> Result<Self> {
        let mut command = Command::new(std::env::current_exe()?);
        command.arg("--member").args(seed.map(|port| format!("127.0.0.1:{port}")));
        let mut process = command.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn()?;
        let commands = process.stdin.take().ok_or("no pipes")?;
        let output = process.stdout.take().ok_or("no pipes")?;
        let mut lines = BufReader::new(output).lines().map_while(io::Result::ok);
        let port = lines.next().ok_or("a member did not start")?.parse()?;
        thread::spawn(move || lines.for_each(report));
        Ok(Self {
            name,
            half,
            process,
            commands,
            port,
            peers: BTreeSet::new(),
            heard: BTreeSet::new(),
            last: String::new(),
        })
    }

    fn handle_report(&mut self, report: &str) -> Result {
        if let Some(ports) = report.strip_prefix("peers ") {
            self.peers = read_ports(ports);
        } else if let Some(message) = report.strip_prefix("heard ") {
            let (number, text) = message.split_once(' ').ok_or("a message has no number")?;
            self.heard.insert(number.parse()?);
            self.last = text.to_owned();
        }
        Ok(())
    }
}

impl Drop for Person {
    fn drop(&mut self) {
        let _ = self.process.kill();
        let _ = self.process.wait();
    }
}

struct Show {
    people: Vec<Person>,
    reports: mpsc::Receiver<(usize, String)>,
    /// The half from which each message came.
    said: Vec<usize>,
    is_partitioned: bool,
    headline: String,
    started: Instant,
    /// The number of lines in the last frame.
    drawn: usize,
}

impl Show {
    fn start(members: usize) -> Result<Self> {
        let (sender, reports) = mpsc::channel();
        let mut people: Vec<Person> = Vec::new();
        for index in 0..members {
            let name = match index / NAMES.len() {
                0 => NAMES[index].to_owned(),
                round => format!("{}{}", NAMES[index % NAMES.len()], round + 1),
            };
            let seed = people.first().map(|first| first.port);
            let sender = sender.clone();
            let report = move |line| drop(sender.send((index, line)));
            let half = if index < members / 2 { 0 } else { 1 };
            people.push(Person::start(name, half, seed, report)?);
        }
        Ok(Self {
            people,
            reports,
            said: Vec::new(),
            is_partitioned: false,
            headline: String::new(),
            started: Instant::now(),
            drawn: 0,
        })
    }

    /// Publishes `count` messages, alternating between the halves.
    fn chat(&mut self, texts: &[&str], count: usize) -> Result {
        for text in texts.iter().cycle().take(count) {
            let number = self.said.len();
            let size = self.people.len() / 2;
            let half = number % 2;
            let index_in_half = number / 2 % size;
            let person = &mut self.people[half * size + index_in_half];
            let line = format!("{}: {text}", person.name);
            writeln!(person.commands, "say {number} {line}")?;
            self.said.push(person.half);
            let next = Instant::now() + MESSAGE_INTERVAL;
            self.until(|_| Instant::now() >= next)?;
            let heard = self.people.iter().filter(|person| person.heard.contains(&number)).count();
            self.log(&format!("  {line:30} received by {heard} of {}", self.people.len()))?;
        }
        Ok(())
    }

    /// Starts or ends the partition by updating each member's block list.
    fn set_partitioned(&mut self, is_partitioned: bool) -> Result {
        self.is_partitioned = is_partitioned;
        let others = [1, 0].map(|half| write_ports(self.half(half).map(|person| person.port)));
        for person in &mut self.people {
            let blocked = if is_partitioned { &others[person.half] } else { "" };
            writeln!(person.commands, "block {blocked}")?;
        }
        Ok(())
    }

    /// Processes reports until a condition holds.
    fn until(&mut self, holds: impl Fn(&Self) -> bool) -> Result {
        let since = Instant::now();
        while !holds(self) {
            if since.elapsed() > Duration::from_secs(60) {
                return Err(format!(
                    "stuck for a minute; {} deliveries are missing",
                    self.missing()
                )
                .into());
            }
            thread::sleep(FRAME_INTERVAL);
            for (index, report) in self.reports.try_iter() {
                self.people[index].handle_report(&report)?;
            }
            self.draw()?;
        }
        Ok(())
    }

    fn half(&self, half: usize) -> impl Iterator<Item = &Person> {
        self.people.iter().filter(move |person| person.half == half)
    }

    fn missing(&self) -> usize {
        self.people.iter().map(|person| self.said.len().saturating_sub(person.heard.len())).sum()
    }

    fn links_across(&self) -> usize {
        let pairs = self.half(0).flat_map(|one| self.half(1).map(move |other| (one, other)));
        pairs.filter(|(a, b)| a.peers.contains(&b.port) || b.peers.contains(&a.port)).count()
    }

    fn announce(&mut self, headline: impl Into<String>) -> Result {
        self.headline = headline.into();
        self.log(&self.headline)
    }

    /// Prints a line, unless the demo is drawing on a terminal.
    fn log(&self, line: &str) -> Result {
        if !io::stdout().is_terminal() {
            writeln!(io::stdout(), "{:5.1} s  {line}", self.started.elapsed().as_secs_f32())?;
        }
        Ok(())
    }

    /// Redraws the frame, if the output is a terminal.
    fn draw(&mut self) -> Result {
        if io::stdout().is_terminal() {
            let lines = self.picture();
            let up = "\x1b[A".repeat(self.drawn);
            self.drawn = lines.len();
            let lines = lines.join("\x1b[0m\x1b[K\n");
            // Disable line wrapping, or the cursor would not move up far enough in a narrow terminal.
            let picture = format!("\x1b[?7l{up}{lines}{PLAIN}\x1b[K\x1b[?7h\n");
            io::stdout().write_all(picture.as_bytes())?;
        }
        Ok(())
    }

    fn picture(&self) -> Vec<String> {
        let seconds = self.started.elapsed().as_secs_f32();
        let links = self.links_across();
        let (upper, lower) = self.people.split_at(self.people.len() / 2);
        let mut lines = vec![
            format!("{BOLD} {}", self.headline),
            String::new(),
            format!(
                "{DIM} {:>11}  {:37}  last message",
                "peers", "messages: ■ received, · missing"
            ),
        ];
        lines.extend(upper.iter().rev().take(ROWS).rev().map(|person| self.row(person)));
        lines.push(if self.is_partitioned {
            format!("{RED} {:━^77}", format!(" cut: {links} links left "))
        } else {
            format!("{DIM} {:┈^77}", format!(" {links} links between the halves "))
        });
        lines.extend(lower.iter().take(ROWS).map(|person| self.row(person)));
        let members = self.people.len();
        let said = self.said.len();
        let missing = self.missing();
        lines.push(String::new());
        lines.push(format!("{DIM} {seconds:.1} s   {members} processes   {said} messages   {missing} deliveries missing"));
        lines
    }

    fn row(&self, Person { name, half, peers, heard, last, .. }: &Person) -> String {
        let cell = |number| match self.said.get(number) {
            Some(&half) if heard.contains(&number) => format!("{}■", COLORS[half]),
            Some(_) => format!("{RED}·"),
            None => " ".to_owned(),
        };
        let cells: String = (0..MESSAGES.iter().sum()).map(cell).collect();
        format!(" {}{name:7}{PLAIN}{:4}  {cells}{PLAIN}  {last:.26}", COLORS[*half], peers.len())
    }
}
