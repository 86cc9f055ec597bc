//! A few nodes in one process, and a liar that knows all of them.

use super::*;
use crate::member::{Claim, Meta};
use crate::signed::Statement;
use crate::wire::{Channel, Rest};
use crate::{Config, Epoch, Event, Identity, NodeId};

/// The honest nodes of the tests, and the liar.
pub(crate) const VICTIM: usize = 0;
pub(crate) const WITNESS: usize = 1;
pub(crate) const LIAR: usize = 4;

/// The address of no node.
pub(crate) const ELSEWHERE: u32 = 99;

/// The address from which a node behind a NAT sends.
const TRANSLATED: u32 = 98;

/// The short id of an accuser, and its signature.
pub(crate) type Accuser = (ShortId, [u8; 64]);

/// The way of a datagram from one node to another. Returns whether the receiver must take it.
pub(crate) type Way<'a> = dyn FnMut(usize, usize, &mut Vec<u8>) -> bool + 'a;

/// A few nodes at the addresses 0, 1, 2 and so on. Their datagrams arrive immediately.
#[derive(Clone)]
pub(crate) struct Cluster {
    pub(crate) nodes: Vec<Node<u32>>,
    pub(crate) now: Instant,
    /// The nodes that neither send nor receive.
    pub(crate) down: Vec<usize>,
    /// Number of datagrams to [`ELSEWHERE`].
    pub(crate) strays: usize,
    /// The nodes of an outsider that speaks in the name of the liar. The liar speaks for itself if there are
    /// none.
    pub(crate) outsiders: Vec<Node<u32>>,
}

impl Cluster {
    /// Returns signed nodes that have known each other for a minute.
    pub(crate) fn new() -> Self {
        Self::of(LIAR + 1, |index, local| local.signed(Identity::new([index; 32])))
    }

    /// Does as [`new`](Self::new), with as many nodes as this, and these descriptions.
    pub(crate) fn of(count: usize, describe: impl Fn(u8, Local<u32>) -> Local<u32>) -> Self {
        Self::with(&datagrams_only(), count, describe)
    }

    /// Does as [`of`](Self::of), with this configuration.
    pub(crate) fn with(
        config: &Config,
        count: usize,
        describe: impl Fn(u8, Local<u32>) -> Local<u32>,
    ) -> Self {
        let node = |index: u8| {
            let local = Local::new(id(index.into()), Epoch::new(1).unwrap(), index.into());
            let local = describe(index, local.cluster("test"));
            Node::new(Instant::ORIGIN, local, config.clone(), [index; 32]).unwrap()
        };
        let nodes = (0..count as u8).map(node).collect();
        let now = Instant::ORIGIN;
        let down = Vec::new();
        let outsiders = Vec::new();
        let mut cluster = Self { nodes, now, down, strays: 0, outsiders };
        for node in &mut cluster.nodes {
            node.join(Instant::ORIGIN, [0]);
        }
        cluster.run_for(60_000);
        assert!(cluster.nodes.iter().all(|node| node.live_peer_count() == count - 1));
        cluster.events();
        cluster
    }

    /// Passes the time. Every deadline is met.
    pub(crate) fn run_for(&mut self, millis: u64) {
        self.run_along(millis, &mut |_, _, _| true);
    }

    /// Does as [`run_for`](Self::run_for), with datagrams that change on their way.
    pub(crate) fn run_along(&mut self, millis: u64, way: &mut Way<'_>) {
        let end = self.now + Duration::from_millis(millis);
        loop {
            self.deliver_along(way);
            let up = (0..self.nodes.len()).filter(|index| !self.down.contains(index));
            let due = up.filter_map(|index| Some((self.nodes[index].poll_timeout()?, index))).min();
            let Some((next, index)) = due.filter(|(next, _)| *next <= end) else { break };
            self.now = self.now.max(next);
            self.nodes[index].handle_timeout(self.now);
        }
        self.now = end;
    }

    pub(crate) fn deliver(&mut self) {
        self.deliver_along(&mut |_, _, _| true);
    }

    fn deliver_along(&mut self, way: &mut Way<'_>) {
        let mut buf = [0; 1_200];
        let mut is_quiet = false;
        while !core::mem::replace(&mut is_quiet, true) {
            for from in 0..self.nodes.len() {
                while let Some(sent) = self.nodes[from].poll_transmit(self.now, &mut buf) {
                    let mut to = sent.to as usize;
                    let mut bytes = sent.bytes.to_vec();
                    if sent.to == TRANSLATED {
                        to = VICTIM;
                    }
                    let is_translated = from == VICTIM && self.is_victim_translated();
                    let address = if is_translated { TRANSLATED } else { from as u32 };
                    is_quiet = false;
                    self.strays += usize::from(sent.to == ELSEWHERE);
                    if to < self.nodes.len() && ![to, from].iter().any(|it| self.down.contains(it))
                    {
                        let is_true = way(from, to, &mut bytes);
                        let node = &mut self.nodes[to];
                        let handled = node.handle_datagram(self.now, &address, &mut bytes);
                        assert!(handled.is_ok() || !is_true || node.is_stopped(), "{handled:?}");
                    }
                }
            }
        }
    }

    /// Puts the victim behind a NAT. Others reach it at the address that it claims, too.
    pub(crate) fn translate_victim(&mut self) {
        // No node has this address, so nothing is down.
        self.down.push(TRANSLATED as usize);
    }

    fn is_victim_translated(&self) -> bool {
        self.down.contains(&(TRANSLATED as usize))
    }

    pub(crate) fn id(&self, node: usize) -> NodeId {
        self.nodes[node].local().id()
    }

    pub(crate) fn status(&self, of: usize) -> Status {
        self.nodes[WITNESS].member(&self.id(of)).unwrap().status()
    }

    /// Returns the present claim of a member.
    pub(crate) fn claim(&self, of: usize) -> Claim<u32, Meta> {
        self.nodes[of].local().claim.clone()
    }

    /// Returns all events since the last call.
    pub(crate) fn events(&mut self) -> Vec<Event<u32>> {
        self.nodes.iter_mut().flat_map(events).collect()
    }

    /// Sends a datagram of the liar to a node, which takes it from a member alone.
    pub(crate) fn lie(&mut self, to: usize, kind: u8, body: &impl serde::Serialize) {
        let name = self.nodes[LIAR].own_id();
        let receiver = self.id(to);
        let tellers = match &mut self.outsiders[..] {
            [] => &mut self.nodes[LIAR..=LIAR],
            outsiders => outsiders,
        };
        let is_member = tellers[0].own_id() == name;
        let datagrams: Vec<_> =
            tellers.iter_mut().map(|teller| compose(teller, name, receiver, kind, body)).collect();
        for mut datagram in datagrams {
            let taken = self.nodes[to].handle_datagram(self.now, &(LIAR as u32), &mut datagram);
            assert_eq!(taken.is_ok(), is_member, "{taken:?}");
        }
    }

    /// Returns the signatures that the liar can attach to a claim of another member: none, that of the true
    /// claim, and its own signature with either key. An unsigned cluster has no signatures.
    pub(crate) fn proofs(&self, of: usize, claim: &Claim<u32, Meta>) -> Vec<Vec<u8>> {
        let Some(proofs) = &self.nodes[LIAR].membership.state.table.proofs else {
            return vec![Vec::new()];
        };
        let signature = proofs.sign(Statement::Claim, &claim.signed(), &claim.meta);
        let [truth, own] = [of, LIAR].map(|of| proofs.proof_bytes(&self.id(of), &[]));
        let signed = |key: &[u8]| [&signature, &key[64..]].concat();
        vec![Vec::new(), truth.clone(), signed(&own), signed(&truth)]
    }

    /// Claims something in the name of a member, with each signature, to the member and to a witness.
    pub(crate) fn claim_for(&mut self, of: usize, claim: &Claim<u32, Meta>, age: u32) {
        for proof in self.proofs(of, claim) {
            for to in [VICTIM, WITNESS] {
                let record = (0u8, age, self.id(of), claim, None::<Accusation>, Rest(&proof));
                self.lie(to, RECORD, &record);
            }
        }
    }

    /// Returns the short id of a node, and its signature under the accusation of a member's present claim.
    pub(crate) fn signature(&self, by: usize, accused: usize) -> Accuser {
        let fields = (self.id(accused), self.claim(accused).incarnation);
        let proofs = self.nodes[by].membership.state.table.proofs.as_deref();
        let sign =
            |proofs: &crate::signed::Proofs| proofs.sign(Statement::Accusation, &fields, &[]);
        (self.nodes[by].own_id(), proofs.map_or([0; 64], sign))
    }

    /// Accuses a member, with these accusers and signatures.
    pub(crate) fn accuse(&mut self, accused: usize, level: Level, accusers: &[Accuser]) {
        let claim = self.claim(accused);
        let mut accusation = Accusation::anonymous(claim.incarnation, level);
        let mut accusers = accusers.to_vec();
        accusers.sort_unstable();
        let proofs = self.nodes[LIAR].membership.state.table.proofs.as_deref();
        let mut proof =
            proofs.map_or(Vec::new(), |proofs| proofs.proof_bytes(&self.id(accused), &[]));
        for (short, signature) in accusers {
            accusation.merge(&Accusation::new(claim.incarnation, level, short));
            proof.extend(signature);
        }
        let record = (0u8, 0u32, self.id(accused), claim, Some(accusation), Rest(&proof));
        self.lie(WITNESS, RECORD, &record);
    }
}

/// Writes a datagram that names a sender, with the envelope that a node has for the receiver.
fn compose(
    node: &mut Node<u32>,
    sender: ShortId,
    receiver: NodeId,
    kind: u8,
    body: &impl serde::Serialize,
) -> Vec<u8> {
    let mut buf = [0; 1_200];
    let envelope = node.envelope(Some(receiver), None, Channel::Datagram);
    let mut writer = Writer::datagram(&mut buf, 1_200, envelope, sender);
    assert!(writer.put(kind, body));
    let (len, _) = writer.finish();
    node.close(&mut buf[..len], Channel::Datagram);
    buf[..len].to_vec()
}
