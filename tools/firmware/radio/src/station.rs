//! The node of one station.

use gossip_core::{Config, Epoch, Instant, Local, Node, NodeId, SealKey, Suite};

/// Number of members that a station knows, itself included.
pub const MEMBERS: u16 = 16;

/// The MTU in bytes: that of Bluetooth LE, or of IEEE 802.15.4 for plaintext membership.
pub const FRAME: usize =
    if cfg!(any(feature = "seal", feature = "keys", feature = "topics")) { 244 } else { 116 };

/// Returns the id of a station.
pub fn id(station: u16) -> NodeId {
    NodeId::from_u128(station.into())
}

/// Starts the node of a station, with the protocols that the features of this crate name.
pub(crate) fn start(station: u16) -> Node<u16> {
    let epoch = Epoch::new(1).expect("small");
    let mut local = Local::new(id(station), epoch, station).cluster("radio");
    if cfg!(feature = "seal") {
        // In production, 32 random bytes that all stations share.
        local = local.key_ring(SealKey::new(Suite::default(), [7; 32]));
    }
    let mut builder = Node::builder(local, Config::embedded(FRAME));
    if cfg!(feature = "seal") {
        builder = builder.seal();
    }
    if cfg!(feature = "keys") {
        builder = builder.keys();
    }
    if cfg!(feature = "topics") {
        builder = builder.topics();
    }
    // In production, 32 bytes from a hardware RNG.
    let entropy = [station as u8; 32];
    let mut node = builder.build(Instant::ORIGIN, entropy).expect("in bounds");
    node.join(Instant::ORIGIN, [0]);
    node
}
