//! User-defined properties that must hold throughout a run.

use std::time::Duration;

use gossip_core::{Instant, MemberEvent};

use super::Sim;
use crate::fault::Fault;
use crate::invariants::writes::describe_mismatch;
use crate::report::notes::format_seconds;

/// A condition on the whole simulation. The error describes the violation.
type Condition = Box<dyn FnMut(&Sim) -> Result<(), String> + Send>;

/// A property and its state.
pub(super) struct Property {
    condition: Condition,
    within: Duration,
    /// When the current violation began.
    failing_since: Option<Instant>,
}

/// Properties: check your own invariants throughout a run, and check for lost writes.
impl Sim {
    /// Registers a property that must hold for the rest of the run, apart from violations shorter than `within`.
    ///
    /// Pass zero for a strict invariant, or a longer time for an eventually consistent property. The property is
    /// evaluated after every packet and timer, so keep it cheap.
    ///
    /// # Panics
    ///
    /// The simulation panics once the property has been violated continuously for `within`. The message contains the
    /// seed, the time, the error, and the most recent history of the run: the [`Fault`]s, the member events of all
    /// nodes, and the lines from [`Cx::note`](crate::Cx::note). History is recorded from the first call to `always`.
    pub fn always(
        &mut self,
        property: impl FnMut(&Self) -> Result<(), String> + Send + 'static,
        within: Duration,
    ) {
        self.notes.is_enabled = true;
        self.properties.push(Property {
            condition: Box::new(property),
            within,
            failing_since: None,
        });
    }

    /// Checks that every present node with a key-value store reflects the last write to each key. Returns the number of
    /// keys checked.
    ///
    /// A key must have its last value, or be absent if it was removed or has expired. The check covers the writes made
    /// with [`Cx::set_key`](crate::Cx::set_key) and [`Cx::remove_key`](crate::Cx::remove_key), ordered by virtual time.
    /// Node-owned keys are checked only while their owner is present. Call this after the cluster has
    /// [converged](Self::converged).
    ///
    /// The check is strict, so it also reports losses that the protocol permits: a writer crashed before its write was
    /// replicated, or the wall clocks ordered two concurrent writes to a shared key differently from virtual time.
    /// Nodes have no wall clock until one is enabled, for example by a [`Fault::WallClock`](crate::Fault::WallClock)
    /// with an offset of zero.
    ///
    /// # Errors
    ///
    /// Returns a description of the first mismatch: the last write, the node, and the value that it has instead.
    pub fn check_writes(&self) -> Result<usize, String> {
        let mut checked = 0;
        for (owner, key, write) in self.writes.iter() {
            if owner.is_some_and(|owner| !self.is_present(owner)) {
                continue;
            }
            checked += 1;
            for index in self.present().filter(|&index| self.has_keys(index)) {
                let keys = self.node(index).keys();
                let shown = match owner {
                    Some(owner) => keys.get(&self.id(owner), key),
                    None => keys.get_shared(key),
                };
                let shown = shown.map(|shown| shown.value);
                if !write.allows(self.now, shown) {
                    return Err(describe_mismatch(key, write, index, shown));
                }
            }
        }
        Ok(checked)
    }

    pub(super) fn check_properties(&mut self) {
        if self.properties.is_empty() {
            return;
        }
        let mut properties = std::mem::take(&mut self.properties);
        for property in &mut properties {
            let Err(error) = (property.condition)(self) else {
                property.failing_since = None;
                continue;
            };
            let since = *property.failing_since.get_or_insert(self.now);
            if self.now >= since + property.within {
                self.fail_property(since, &error);
            }
        }
        self.properties = properties;
    }

    fn fail_property(&mut self, since: Instant, error: &str) -> ! {
        self.notes.is_reported = true;
        let seed = self.config.seed;
        let now = format_seconds(self.now);
        let since = format_seconds(since);
        let notes = &self.notes;
        panic!("seed {seed}, {now} s: {error}, since {since} s\n{notes}");
    }

    pub(super) fn note_fault(&mut self, fault: &Fault) {
        self.notes.add_fault(self.now, fault);
    }

    /// Adds a member event to the history.
    pub(super) fn note_event(&mut self, observer: usize, event: &MemberEvent<u32>) {
        if !self.notes.is_enabled {
            return;
        }
        let id = match event {
            MemberEvent::Forgotten { id } => Some(*id),
            event => event.member().map(|member| member.id()),
        };
        if let Some(nodes) = id.and_then(|id| self.nodes_by_id.get(&id)) {
            self.notes.add_event(self.now, observer, nodes.last, event);
        }
    }
}
