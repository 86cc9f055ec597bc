//! Properties that a test wants to hold throughout a run.

use std::time::Duration;

use gossip_core::{Instant, MemberEvent};

use super::Sim;
use crate::fault::Fault;
use crate::invariants::writes::describe_mismatch;
use crate::report::notes::format_seconds;

/// A condition on the whole simulation. An error says what is wrong.
type Condition = Box<dyn FnMut(&Sim) -> Result<(), String> + Send>;

/// A property and its state.
pub(super) struct Property {
    condition: Condition,
    within: Duration,
    /// The time since which the property is broken.
    failing_since: Option<Instant>,
}

/// Properties: check your own conditions throughout a run, and the last write of each key.
impl Sim {
    /// Watches a property from now on: it must hold after every step of the run, or hold again
    /// within this time. With zero, it may never fail.
    ///
    /// The property is evaluated at every packet and every timer, so it should be cheap.
    ///
    /// # Panics
    ///
    /// The run panics as soon as the property has failed for that long. The message contains the
    /// seed, the time, the error, and the history of the run since the first call of `always`: each
    /// [`Fault`], the member events of all nodes, and the lines of
    /// [`Cx::note`](crate::Cx::note).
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

    /// Checks that all participating nodes with keys show each key as its last write left it: with that value,
    /// or not at all if the key was removed or its TTL is over. Returns the number of keys checked.
    ///
    /// The writes are those of [`Cx::set_key`](crate::Cx::set_key) and
    /// [`Cx::remove_key`](crate::Cx::remove_key), in the order of virtual time. Own keys count while
    /// their owner takes part. Call it after the nodes have [converged](Self::converged).
    ///
    /// The check excuses nothing, so it also reports the losses that the protocol allows: a writer
    /// crashed before its write spread, or two nodes wrote a shared key without hearing of each other
    /// and their wall clocks did not order the writes. Nodes know their wall clocks from the first
    /// [`Fault::WallClock`](crate::Fault::WallClock) on, which may be one of zero seconds.
    ///
    /// # Errors
    ///
    /// The first key that differs, its last write, and what which node shows instead.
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
        let (seed, now) = (self.config.seed, format_seconds(self.now));
        let since = format_seconds(since);
        let notes = &self.notes;
        panic!("seed {seed}, {now} s: {error}, since {since} s\n{notes}");
    }

    pub(super) fn note_fault(&mut self, fault: &Fault) {
        self.notes.add_fault(self.now, fault);
    }

    /// Notes what a node says about another.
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
