//! The construction of a node, with the protocols that its program asks for.

use alloc::boxed::Box;
use alloc::vec::Vec;

use super::attached::{Attached, Attachments};
use crate::id::{ShortId, fits};
use crate::keys::ReplicatedKeys;
use crate::member::{Claim, Group, Phase, Table, VERSIONS};
use crate::membership::Membership;
use crate::membership::command::max_meta;
use crate::membership::context::State;
use crate::seal::Seal;
use crate::signed::Proofs;
use crate::time::WallTime;
use crate::topics::Topics;
use crate::util::hash::HashKey;
use crate::util::rng::Rng;
use crate::{
    Address, Config, ConfigError, Incarnation, Instant, KeyRing, Local, MAX_ADDRESS, Member, Node,
};

/// The smallest datagram that holds any signed record without metadata.
const MIN_SIGNED_BUDGET: usize = 640;

/// Builds a [`Node`] with membership, and the protocols that are attached to it. [`Node::builder`] returns it.
///
/// Membership alone has joins, failure detection, tags, [`send`](Node::send) and [owners](Node::owners). The linker
/// drops the code of each protocol whose method the program never calls. Nodes with different protocols form one
/// cluster.
///
/// ```
/// use gossip_core::{CommandError, Config, Epoch, Instant, Local, Node, NodeId, Order, Scope, Topic};
///
/// let local = Local::new(NodeId::from_u128(1), Epoch::default(), 1u8);
/// let mut node = Node::builder(local, Config::lan()).keys().build(Instant::ORIGIN, [0; 32])?;
///
/// node.set_key(Instant::ORIGIN, Scope::Own, b"load", b"0.3", None).unwrap();
///
/// // Publishing would need `.topics()`.
/// let published = node.publish(Instant::ORIGIN, Topic::new("news"), b"hello", Order::Fifo);
/// assert_eq!(published, Err(CommandError::NotAttached));
/// # Ok::<(), gossip_core::ConfigError>(())
/// ```
#[derive(Clone, Debug)]
#[must_use = "`build` returns the node"]
pub struct NodeBuilder<A> {
    local: Local<A>,
    config: Config,
    keys: Option<Attach<A>>,
    topics: Option<Attach<A>>,
    seal: Option<Attach<A>>,
}

/// Attaches a protocol. Nothing else refers to its code, so only a program that names this function links it.
type Attach<A> = fn(&mut Node<A>, &mut Setup);

/// What protocols are made of, besides the membership.
struct Setup {
    entropy: [u8; 32],
    /// The name of this node as a writer of shared keys.
    writer: ShortId,
    /// Bytes that distinguish this process from all others with its entropy.
    process: Vec<u8>,
    key_ring: KeyRing,
}

/// Construction.
impl<A: Address> Node<A> {
    /// Creates a node with all protocols, which knows no other member. [`builder`](Self::builder) attaches fewer.
    ///
    /// `entropy` is 32 secret bytes from a cryptographic random number generator, fresh for each start of a process. It
    /// determines all random choices, all nonces and the keys of the hash tables. The nodes and swarms of a process may
    /// share it: two nodes repeat encryption nonces only if their entropy, cluster name, id, epoch, address and `now`
    /// are all equal.
    ///
    /// # Errors
    ///
    /// A field of `config` is out of its bounds; `local` holds an address or metadata that is too
    /// long; no node can have that address; or the node does not admit itself.
    #[inline(never)]
    pub fn new(
        now: Instant,
        local: Local<A>,
        config: Config,
        entropy: [u8; 32],
    ) -> Result<Self, ConfigError> {
        Self::builder(local, config).keys().topics().seal().build(now, entropy)
    }

    /// Begins a node that has membership alone, until further protocols are attached.
    pub fn builder(local: Local<A>, config: Config) -> NodeBuilder<A> {
        NodeBuilder { local, config, keys: None, topics: None, seal: None }
    }
}

impl<A: Address> NodeBuilder<A> {
    /// Attaches [replicated keys](Node::keys). They also carry the [RTTs between zones](Node::rtt), and the encryption
    /// keys that each member accepts during a rotation.
    pub fn keys(mut self) -> Self {
        self.keys = Some(|node, setup| {
            let keys = ReplicatedKeys::new(&node.membership.state, &setup.entropy, setup.writer);
            node.attached.keys = Attached::new(keys);
        });
        self
    }

    /// Attaches [messages to all members](Node::publish), and [queries](Node::query).
    pub fn topics(mut self) -> Self {
        self.topics = Some(|node, setup| {
            node.attached.topics =
                Attached::new(Topics::new(&node.membership.state, &setup.entropy));
        });
        self
    }

    /// Attaches encryption, with the [keyring](Local::key_ring) of the node and the keys that are
    /// [added](Node::add_seal_key) later.
    pub fn seal(mut self) -> Self {
        self.seal = Some(|node, setup| {
            let State { config, table, .. } = &node.membership.state;
            let ring = core::mem::take(&mut setup.key_ring);
            let mut seal = Seal::new(
                ring,
                &setup.entropy,
                &setup.process,
                table.secret,
                config.members.max as usize,
            );
            seal.on_keyring_changed(&mut node.membership);
            node.attached.attach_seal(seal);
        });
        self
    }

    /// Creates the node, which knows no other member. `entropy` is as for [`Node::new`].
    ///
    /// # Errors
    ///
    /// Those of [`Node::new`], and [`ConfigError::SealNotAttached`] for an encryption key without [`seal`](Self::seal).
    // Its frame holds the membership, and must not stay on the stack of a firmware's main loop.
    #[inline(never)]
    pub fn build(self, now: Instant, entropy: [u8; 32]) -> Result<Node<A>, ConfigError> {
        let Self { mut local, config, keys, topics, seal } = self;
        config.validate()?;
        if seal.is_none() && !local.key_ring.keys.is_empty() {
            return Err(ConfigError::SealNotAttached);
        }
        let now = now.min(Instant::LAST);
        let mut rng = Rng::new(&entropy, "keys");
        // The high bits of a record's lowest version name the protocols that its member lacks.
        let absent_flag = |attach: Option<_>, group: Group| attach.map_or(group as u8, |_| 0);
        let min_version =
            VERSIONS[0] | absent_flag(keys, Group::Keys) | absent_flag(topics, Group::Topics);
        let table = table(now, &mut local, &config, [min_version, VERSIONS[1]], &mut rng)?;
        let process = local.process_name(table.cluster, now);
        let mut setup =
            Setup { entropy, writer: ShortId(rng.next_u32()), process, key_ring: local.key_ring };
        let mut node = Node {
            membership: Box::new(Membership::new(now, config, table, &entropy)),
            attached: Attachments::NONE,
            next_deadline: None,
            wall_clock: WallTime::default(),
            reply_drafts: Vec::new(),
        };
        for attach in [keys, topics, seal].into_iter().flatten() {
            attach(&mut node, &mut setup);
        }
        node.run_effects();
        Ok(node)
    }
}

/// Checks the description of a node, and returns a table with its record.
fn table<A: Address>(
    now: Instant,
    local: &mut Local<A>,
    config: &Config,
    versions: [u8; 2],
    rng: &mut Rng,
) -> Result<Table<A>, ConfigError> {
    let identity = local.identity.take();
    if let Some(identity) = &identity {
        local.id = identity.id();
        if config.datagram_budget < MIN_SIGNED_BUDGET {
            let (field, bounds) = ("datagram_budget", "at least 640 for a signed node");
            return Err(ConfigError::OutOfBounds { field, bounds });
        }
    }
    let limit = max_meta(config, identity.is_some());
    if local.meta.len() > limit {
        return Err(ConfigError::Meta { limit });
    }
    let address = local.address.clone().canonical();
    if !fits(&address) {
        return Err(ConfigError::Address { limit: MAX_ADDRESS });
    }
    if !address.is_assignable() {
        return Err(ConfigError::NotAssignable);
    }
    let cluster = match &identity {
        Some(_) => HashKey::of_signed_cluster(&local.cluster),
        None => HashKey::of_cluster(&local.cluster),
    };
    let secret = HashKey::new(rng.next_u64(), rng.next_u64());
    let proofs = identity.map(|identity| Proofs::new(identity, cluster, secret));
    if proofs.as_ref().is_some_and(|proofs| !proofs.admits_itself()) {
        return Err(ConfigError::NotAdmitted);
    }
    let claim = Claim {
        incarnation: Incarnation { epoch: local.epoch, nonce: rng.next_u32(), number: 0 },
        phase: Phase::Up,
        versions,
        address,
        meta: local.meta.as_slice().into(),
    };
    let mut table =
        Table::new(Member { id: local.id, claim, accusation: None }, config, cluster, secret);
    table.proofs = proofs.map(Into::into);
    table.sign(now);
    Ok(table)
}
