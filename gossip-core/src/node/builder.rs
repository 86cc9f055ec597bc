//! Construction of a node with the protocols that the application selects.

use alloc::vec::Vec;

use super::attached::{Attached, Attachments};
use crate::id::{ShortId, encoded_len};
use crate::keys::ReplicatedKeys;
use crate::member::limits::{max_address, max_meta};
use crate::member::{Claim, Group, Phase, Table, VERSIONS};
use crate::membership::Membership;
use crate::membership::context::State;
use crate::seal::Seal;
use crate::signed::Proofs;
use crate::time::WallTime;
use crate::topics::Topics;
use crate::util::hash::HashKey;
use crate::util::log::debug;
use crate::util::rng::Rng;
use crate::wire::MIN_ENCRYPTED_BUDGET;
use crate::{Address, Config, ConfigError, Incarnation, Instant, KeyRing, Local, Member, Node};

/// The smallest datagram that holds any message of keys and topics, with encryption.
const MIN_DATA_BUDGET: usize = 244;

/// The smallest datagram that holds any signed record without metadata.
const MIN_SIGNED_BUDGET: usize = 640;

/// A builder that selects the optional protocols of a [`Node`]. Create it with [`Node::builder`].
///
/// Every node has membership, which includes joins, failure detection, tags, [`send`](Node::send) and
/// [`owners`](Node::owners). The linker removes any protocol that your application never attaches. A membership-only
/// node needs less than half the code of a full node.
///
/// Nodes with different protocols can form one cluster. [`Member::has_keys`] and [`Member::has_topics`] report what a
/// member supports.
///
/// # Examples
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

/// Attaches a protocol. This is the only reference to the protocol's code, so it is linked only if the application uses
/// the function.
type Attach<A> = fn(&mut Node<A>, &mut Setup);

/// The inputs for constructing protocols, other than the membership layer.
struct Setup {
    entropy: [u8; 32],
    /// This node's id as a writer of shared keys.
    writer: ShortId,
    /// Bytes that distinguish this process from any other with the same entropy.
    process: Vec<u8>,
    key_ring: KeyRing,
}

/// **Construction**: creating a node with all protocols, or with some.
impl<A: Address> Node<A> {
    /// Creates a node with all protocols attached. Use [`builder`](Self::builder) to attach only some.
    ///
    /// The new node knows no other members. Call [`set_seeds`](Self::set_seeds) or [`join`](Self::join) to connect it
    /// to a cluster.
    ///
    /// `entropy` must be 32 secret bytes from a cryptographically secure generator, fresh for each process start. It
    /// determines all random choices, nonces and hash table keys, so never compile it into a program. Nodes and swarms
    /// in one process may share it: two nodes repeat encryption nonces only if their entropy, cluster name, id, epoch,
    /// address and `now` are all equal.
    ///
    /// # Errors
    ///
    /// - [`ConfigError::OutOfBounds`] if a setting in `config` is invalid.
    /// - [`ConfigError::Meta`] or [`ConfigError::Address`] if the metadata or address in `local` is too large.
    /// - [`ConfigError::NotAssignable`] if the address cannot identify a node.
    /// - [`ConfigError::NotAdmitted`] if a signed node fails its own admission policy.
    #[inline(never)]
    pub fn new(
        now: Instant,
        local: Local<A>,
        config: Config,
        entropy: [u8; 32],
    ) -> Result<Self, ConfigError> {
        Self::builder(local, config).keys().topics().seal().build(now, entropy)
    }

    /// Returns a builder for a node that has only membership until you attach more protocols.
    pub fn builder(local: Local<A>, config: Config) -> NodeBuilder<A> {
        NodeBuilder { local, config, keys: None, topics: None, seal: None }
    }
}

impl<A: Address> NodeBuilder<A> {
    /// Attaches the [key-value store](Node::keys).
    ///
    /// The store also replicates the [RTTs between zones](Node::rtt), and the list of encryption keys that each member
    /// accepts. Without it, writes return [`NotAttached`](crate::CommandError::NotAttached), reads find nothing, and
    /// barriers pass immediately.
    pub fn keys(mut self) -> Self {
        self.keys = Some(|node, setup| {
            let keys = ReplicatedKeys::new(&node.membership.state, &setup.entropy, setup.writer);
            node.attached.keys = Attached::new(keys);
        });
        self
    }

    /// Attaches [publish/subscribe](Node::publish), [queries](Node::query) and [calls](Node::call).
    ///
    /// Without this protocol, those commands return [`NotAttached`](crate::CommandError::NotAttached), and other
    /// members count this node as declining every query.
    pub fn topics(mut self) -> Self {
        self.topics = Some(|node, setup| {
            node.membership.state.transport.outbox.enable_batching();
            node.attached.topics =
                Attached::new(Topics::new(&node.membership.state, &setup.entropy));
        });
        self
    }

    /// Attaches encryption, which uses the node's [keyring](Local::key_ring) and any keys [added](Node::add_seal_key)
    /// later.
    ///
    /// A node without [`keys`](Self::keys) neither shares nor learns encryption keys, and cannot announce which ones it
    /// accepts. In a cluster with such a node, perform each step manually on every member, with `force` set:
    ///
    /// - To rotate a key, add the new key, then promote it, and then remove the old key.
    /// - To enable encryption, add the key, then set the mode to `Prefer`, and then to `Require`. From `Prefer`
    ///   onwards, a member without the key or without this protocol is cut off.
    #[doc(alias = "encryption")]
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
                config.queues.max_pending,
            );
            seal.on_keyring_changed(&mut node.membership);
            node.attached.attach_seal(seal);
        });
        self
    }

    /// Creates the node. See [`Node::new`] for the requirements on `entropy`.
    ///
    /// # Errors
    ///
    /// Returns the same errors as [`Node::new`], and [`ConfigError::SealNotAttached`] if the node has an encryption key
    /// but [`seal`](Self::seal) was not called.
    // This stack frame is large, so it must not be merged into a firmware's main loop.
    #[inline(never)]
    pub fn build(self, now: Instant, entropy: [u8; 32]) -> Result<Node<A>, ConfigError> {
        self.validate()?;
        let Self { mut local, config, keys, topics, seal } = self;
        if seal.is_none() && !local.key_ring.keys.is_empty() {
            return Err(ConfigError::SealNotAttached);
        }
        let now = now.min(Instant::LAST);
        let mut rng = Rng::new(&entropy, "keys");
        // The high bits of a record's minimum version flag the protocols that the member does not have.
        let absent_flag = |attach: Option<_>, group: Group| attach.map_or(group as u8, |_| 0);
        let min_version =
            VERSIONS[0] | absent_flag(keys, Group::Keys) | absent_flag(topics, Group::Topics);
        let table = table(now, &mut local, &config, [min_version, VERSIONS[1]], &mut rng)?;
        let process = local.process_name(table.cluster, now);
        let mut setup =
            Setup { entropy, writer: ShortId(rng.next_u32()), process, key_ring: local.key_ring };
        let mut node = Node {
            membership: Membership::new(now, config, table, &entropy),
            attached: Attachments::NONE,
            next_deadline: None,
            wall_clock: WallTime::default(),
            reply_drafts: Vec::new(),
            serve_queue: |_| false,
        };
        for attach in [keys, topics, seal].into_iter().flatten() {
            attach(&mut node, &mut setup);
        }
        debug!(node.membership.state, "starting as incarnation {}", node.local().incarnation());
        node.run_effects();
        Ok(node)
    }

    /// Checks that the datagram budget suffices for the attached protocols, and that all settings are in range.
    fn validate(&self) -> Result<(), ConfigError> {
        let has_data = self.keys.is_some() || self.topics.is_some();
        let minimums = [
            (self.local.identity.is_some(), MIN_SIGNED_BUDGET, "at least 640 for a signed node"),
            (has_data, MIN_DATA_BUDGET, "at least 244 with keys or topics"),
            (self.seal.is_some(), MIN_ENCRYPTED_BUDGET, "at least 156 with encryption"),
        ];
        for (applies, minimum, bounds) in minimums {
            if applies && self.config.datagram_budget < minimum {
                return Err(ConfigError::OutOfBounds { field: "datagram_budget", bounds });
            }
        }
        self.config.validate()
    }
}

/// Validates `local` and returns a member list that contains only its record.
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
    }
    let address = local.address.clone().canonical();
    let limit = max_meta(config, &address, identity.is_some());
    if local.meta.len() > limit {
        return Err(ConfigError::Meta { limit });
    }
    let limit = max_address(config, local.meta.len());
    if encoded_len(&address) > limit {
        return Err(ConfigError::Address { limit });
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
    let mut table = Table::new(Member::new(local.id, claim), config, cluster, secret);
    table.proofs = proofs.map(Into::into);
    table.sign(now);
    Ok(table)
}
