//! A gossip node as one Embassy task, with encryption, a key and a topic.
//!
//! It copies the shared key `setpoint` to its own key `applied`, and the topic `ping` to `pong`.

use alloc::string::String;
use alloc::vec::Vec;
use core::net::SocketAddr;

use embassy_net::Stack;
use embassy_net::udp::{PacketMetadata, UdpSocket};
use embassy_time::{Duration, with_deadline, with_timeout};
use gossip_core::{
    CommandError, Config, Epoch, Event, Instant, KeyEvent, KeyRing, Local, Node, NodeId, Order,
    Scope, Topic, TopicEvent,
};

const PORT: u16 = 7946;

/// The largest UDP payload on Ethernet. A peer may have a larger `datagram_budget` than this node.
const MAX_DATAGRAM: usize = 1_472;

/// How long a datagram waits for room in the socket, so that an unplugged cable cannot stop the node.
const SEND_TIMEOUT: Duration = Duration::from_millis(10);

/// What the task needs from the board.
pub(crate) struct Boot {
    pub(crate) id: NodeId,
    pub(crate) cluster: String,
    pub(crate) keyring: KeyRing,
    pub(crate) seeds: Vec<SocketAddr>,
    /// Higher than at any earlier boot: a counter in flash, or the wall clock.
    pub(crate) epoch: Epoch,
    /// From a hardware RNG, or nonces become predictable.
    pub(crate) entropy: [u8; 32],
    pub(crate) unix_millis: u64,
    pub(crate) on_event: fn(&Event<SocketAddr>),
    pub(crate) on_error: fn(CommandError),
}

/// Runs the node. On Ethernet, the stack must come from [`ethernet::stack`](crate::ethernet::stack), or one dead peer
/// blocks the socket.
#[embassy_executor::task]
pub(crate) async fn gossip(stack: Stack<'static>, boot: Boot) -> ! {
    let mut rx_meta = [PacketMetadata::EMPTY; 32];
    let mut rx_bytes = [0; 4 * MAX_DATAGRAM];
    let mut tx_meta = [PacketMetadata::EMPTY; 8];
    let mut tx_bytes = [0; 2 * MAX_DATAGRAM];
    let mut socket =
        UdpSocket::new(stack, &mut rx_meta, &mut rx_bytes, &mut tx_meta, &mut tx_bytes);
    socket.bind(PORT).expect("the socket is new");

    let ip = stack.config_v4().expect("the address is static").address.address();
    let local = Local::new(boot.id, boot.epoch, SocketAddr::from((ip, PORT)));
    let local = local.cluster(boot.cluster).key_ring(boot.keyring);
    let builder = Node::builder(local, config()).seal().keys().topics();
    let mut node = builder.build(now(), boot.entropy).expect("the settings are valid");
    node.set_wall_clock(now(), boot.unix_millis);
    node.set_seeds(now(), boot.seeds);
    node.subscribe(Topic::new("ping"));

    let mut buf = [0; MAX_DATAGRAM];
    loop {
        while let Some(event) = node.poll_event() {
            (boot.on_event)(&event);
            echo(&mut node, &event).unwrap_or_else(boot.on_error);
        }
        while let Some(transmit) = node.poll_transmit(now(), &mut buf) {
            // An IPv6 peer is unreachable. That, an error and a timeout are all packet loss.
            if let SocketAddr::V4(to) = transmit.to {
                let _ = with_timeout(SEND_TIMEOUT, socket.send_to(transmit.bytes, to)).await;
            }
        }

        let deadline = node.poll_timeout().expect("a running node has a deadline");
        // Rounding down would wake the task before the deadline, and it would spin.
        let wake_at = embassy_time::Instant::MIN + Duration::from_micros(deadline.as_micros());
        let _ = with_deadline(wake_at, socket.wait_recv_ready()).await;

        // Receive before handling the timeout, or a queued ack counts as late.
        while socket.may_recv() {
            if let Ok((len, from)) = socket.recv_from(&mut buf).await {
                let from = SocketAddr::from(from.endpoint);
                let _ = node.handle_datagram(now(), &from, &mut buf[..len]); // counted in its stats
            }
        }
        if deadline <= now() {
            node.handle_timeout(now());
        }
    }
}

fn echo(node: &mut Node, event: &Event<SocketAddr>) -> Result<(), CommandError> {
    match event {
        Event::Key(KeyEvent::Changed { owner: None, key }) if **key == *b"setpoint" => {
            // The key may have been removed since the event was queued.
            if let Some(setpoint) = node.keys().get_shared(key) {
                let value = setpoint.value.to_vec();
                node.set_key(now(), Scope::Own, b"applied", &value, None)?;
            }
        }
        Event::Topic(TopicEvent::Published { topic, payload, .. })
            if *topic == Topic::new("ping") =>
        {
            node.publish(now(), Topic::new("pong"), payload, Order::Fifo)?;
        }
        _ => {}
    }
    Ok(())
}

/// Returns the agents' timers with a microcontroller's limits. The timers of [`Config::embedded`] suit a slow bus, and
/// the limits of [`Config::lan`] let peers fill hundreds of megabytes.
fn config() -> Config {
    let lan = Config::lan();
    let mut config = Config::embedded(lan.datagram_budget);
    config.detector = lan.detector;
    config.rumors = lan.rumors;
    config.repair = lan.repair;
    config.join = lan.join;
    config.broadcast.window = lan.broadcast.window;
    config.broadcast.hold = lan.broadcast.hold;
    config.broadcast.min_rto = lan.broadcast.min_rto;
    // Dead members count too, and an agent without a data directory is a new member at each start.
    config.members.max = 32;
    // A turn may answer every member.
    config.queues.max_transmits = 64;
    config
}

fn now() -> Instant {
    Instant::from_micros(embassy_time::Instant::now().as_micros())
}
