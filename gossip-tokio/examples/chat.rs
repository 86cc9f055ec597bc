//! A serverless chat: each room is a topic, and each line is broadcast to all members.
//!
//! Run these in three terminals:
//!
//! ```sh
//! cargo run -p gossip-tokio --example chat -- anna --bind 127.0.0.1:7946
//! cargo run -p gossip-tokio --example chat -- ben --join 127.0.0.1:7946
//! cargo run -p gossip-tokio --example chat -- carl --join 127.0.0.1:7946
//! ```
//!
//! Across machines, create a key with `(umask 077; openssl rand -base64 32 > gossip.key)`, copy it to each, and
//! add `--key-file gossip.key`.
//!
//! A line goes to the first room, and `#dev hello` goes to the room `dev`. Each person's lines arrive in order, and
//! gaps are shown. `--script` runs all three nodes in one process, with one subscriber that reads too slowly.

use std::io;
use std::process::ExitCode;
use std::thread;

use clap::Parser;
use gossip_tokio::{
    Builder, CommandError, Error, Event, Gossip, KeyRing, MemberEvent, NodeId, Report,
    Subscription, TopicUpdate, Update,
};

/// The tag that holds a person's name.
const NAME: &str = "name";

/// Runs one chat node. It publishes lines from standard input, and leaves at end of input or on Ctrl-C.
#[derive(Parser)]
#[command(name = "chat")]
struct Args {
    /// Your name.
    #[arg(required_unless_present = "script")]
    name: Option<String>,
    /// The address to listen on (UDP and TCP).
    #[arg(long, value_name = "HOST:PORT", default_value = "127.0.0.1:0")]
    bind: String,
    /// A node to join. Repeat the option, or separate several with commas.
    #[arg(long, value_name = "HOST:PORT", value_delimiter = ',')]
    join: Vec<String>,
    /// A file with the encryption key. Any address other than loopback needs one.
    #[arg(long = "key-file", value_name = "FILE", value_parser = read_keyring)]
    keyring: Option<KeyRing>,
    /// A room to read. Repeat the option, or separate several with commas.
    #[arg(long, value_delimiter = ',', default_values = ["lobby", "dev"])]
    room: Vec<String>,
    /// Runs a scripted chat between three nodes in this process, then exits.
    #[arg(long)]
    script: bool,
}

fn read_keyring(path: &str) -> Result<KeyRing, Box<dyn std::error::Error + Send + Sync>> {
    Ok(std::fs::read_to_string(path)?.parse()?)
}

#[tokio::main]
async fn main() -> ExitCode {
    let Args { name, bind, join, keyring, room, .. } = Args::parse();
    let result = match name {
        Some(name) => {
            let builder = builder(&name, &bind, &join).key_ring(keyring.unwrap_or_default());
            chat(&name, builder, room).await
        }
        None => script().await.map(|seen| println!("{}", seen.join("\n"))),
    };
    match result {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            eprintln!("error: {}", Report(&error));
            ExitCode::FAILURE
        }
    }
}

fn builder(name: &str, bind: &str, seeds: &[String]) -> Builder {
    gossip_tokio::bind(bind).cluster("chat").tags([(NAME, name)]).seeds(seeds)
}

/// Runs the chat for one person.
async fn chat(name: &str, builder: Builder, rooms: Vec<String>) -> Result<(), Error> {
    let gossip = builder.start().await?;
    println!("-- {name} at {}, in the rooms {}", gossip.local_addr(), rooms.join(", "));
    let stopped = gossip.leave_on_signal().map_err(Error::System)?;
    for room in &rooms {
        tokio::spawn(read(gossip.clone(), room.clone(), gossip.topic(room).subscribe()));
    }
    tokio::spawn(greet(gossip.clone()));
    thread::spawn(move || write(&gossip, &rooms));
    stopped.await;
    Ok(())
}

/// Publishes lines from standard input, and leaves at end of input.
fn write(gossip: &Gossip, rooms: &[String]) {
    for line in io::stdin().lines().map_while(Result::ok) {
        let said = line.strip_prefix('#').and_then(|line| line.split_once(' '));
        let (room, text) = said.unwrap_or((&rooms[0], &line));
        if let Err(error) = gossip.topic(room).publish(text).wait() {
            println!("-- not sent: {error}");
        }
    }
    gossip.leave().wait();
}

/// Prints the lines of a room until the node stops.
async fn read(gossip: Gossip, room: String, mut lines: Subscription) {
    while let Some(update) = lines.next().await {
        println!("{}", format_update(&gossip, &room, update));
    }
}

/// Prints who joins and leaves until the node stops.
async fn greet(gossip: Gossip) {
    let mut events = gossip.events();
    while let Some(update) = events.next().await {
        let (members, what) = match update {
            Update::Snapshot(mut members) => {
                members.retain(|member| member.status().is_live() && member.id() != gossip.id());
                (members, "is here")
            }
            Update::Event(Event::Member(MemberEvent::Up { member })) => (vec![member], "is here"),
            Update::Event(Event::Member(MemberEvent::Left { member })) => {
                (vec![member], "has left")
            }
            Update::Event(Event::Member(MemberEvent::Failed { member, .. })) => {
                (vec![member], "is gone")
            }
            _ => continue,
        };
        for member in members {
            println!("-- {} {what}", member.tag(NAME).map_or("someone".into(), sanitize));
        }
    }
}

/// Formats an update in a room.
fn format_update(gossip: &Gossip, room: &str, update: TopicUpdate) -> String {
    match update {
        TopicUpdate::Message(message) => {
            let text = sanitize(&String::from_utf8_lossy(&message.payload));
            format!("#{room} {}: {text}", name(gossip, message.origin))
        }
        TopicUpdate::Gap { origin, first, last } => {
            format!("#{room} -- lines {first} to {last} from {} are missing", name(gossip, origin))
        }
        _ => format!("#{room} -- some lines may be missing"),
    }
}

fn name(gossip: &Gossip, id: NodeId) -> String {
    let member = gossip.member(&id);
    member.and_then(|member| member.tag(NAME).map(sanitize)).unwrap_or_else(|| format!("{id:.8}"))
}

/// Removes control characters, so that a message cannot manipulate the terminal.
fn sanitize(text: &str) -> String {
    text.chars().filter(|letter| !letter.is_control()).collect()
}

/// Runs a chat between three nodes, and returns the lines they see.
async fn script() -> Result<Vec<String>, Error> {
    let anna = builder("anna", "127.0.0.1:0", &[]).start().await?;
    let seeds = [anna.local_addr().to_string()];
    let ben = builder("ben", "127.0.0.1:0", &seeds).start().await?;
    let carl = builder("carl", "127.0.0.1:0", &seeds).start().await?;
    for node in [&anna, &ben, &carl] {
        node.until(|node| node.live_peer_count() == 2).await;
    }
    let mut ben_lobby = ben.topic("lobby").subscribe();
    let mut ben_dev = ben.topic("dev").subscribe();
    let mut carl_lobby = carl.topic("lobby").subscribe();
    // Carl has a second subscription, which he does not read for a while.
    let mut carl_late = carl.topic("lobby").subscribe_with_capacity(500);

    let mut seen = Vec::new();
    say(&anna, "lobby", "hello").await;
    seen.push(format!("ben  | {}", next(&ben, "lobby", &mut ben_lobby).await));
    seen.push(format!("carl | {}", next(&carl, "lobby", &mut carl_lobby).await));
    say(&ben, "lobby", "hello anna").await;
    seen.push(format!("carl | {}", next(&carl, "lobby", &mut carl_lobby).await));
    say(&anna, "dev", "the build is green").await;
    seen.push(format!("ben  | {}", next(&ben, "dev", &mut ben_dev).await));
    for number in 1..=8 {
        say(&anna, "lobby", &format!("photo {number}")).await;
    }
    for _ in 0..8 {
        seen.push(format!("carl | {}", next(&carl, "lobby", &mut carl_lobby).await));
    }
    for _ in 0..4 {
        seen.push(format!("late | {}", next(&carl, "lobby", &mut carl_late).await));
    }
    for node in [carl, ben, anna] {
        node.leave().await;
    }
    Ok(seen)
}

async fn say(gossip: &Gossip, room: &str, text: &str) {
    let said: Result<u64, CommandError> = gossip.topic(room).publish(text).await;
    said.expect("the node runs, and the text is short");
}

async fn next(gossip: &Gossip, room: &str, lines: &mut Subscription) -> String {
    format_update(gossip, room, lines.next().await.expect("the node runs"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn script_shows_order_and_gap() {
        let seen = script().await.unwrap();
        let photos = (1..=8).map(|number| format!("carl | #lobby anna: photo {number}"));
        let lines = |lines: &[&str]| lines.iter().map(|line| line.to_string()).collect::<Vec<_>>();
        let begin = lines(&[
            "ben  | #lobby anna: hello",
            "carl | #lobby anna: hello",
            "carl | #lobby ben: hello anna",
            "ben  | #dev anna: the build is green",
        ]);
        let end = lines(&[
            "late | #lobby anna: hello",
            "late | #lobby ben: hello anna",
            "late | #lobby anna: photo 1",
            "late | #lobby -- lines 4 to 10 from anna are missing",
        ]);
        assert_eq!(seen, begin.into_iter().chain(photos).chain(end).collect::<Vec<_>>());
    }

    #[test]
    fn control_characters_are_removed() {
        assert_eq!(sanitize("\u{1b}[2Jhi\r\n"), "[2Jhi");
    }
}
