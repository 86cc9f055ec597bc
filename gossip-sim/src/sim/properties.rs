//! Properties that a test wants to hold throughout a run.

use std::time::Duration;

use gossip_core::{Instant, MemberEvent};

use crate::report::notes::seconds;
use crate::{Fault, Sim};

/// A condition on the whole simulation. An error says what is wrong.
type Condition = Box<dyn FnMut(&Sim) -> Result<(), String> + Send>;

/// A property and its state.
pub(crate) struct Property {
    holds: Condition,
    within: Duration,
    /// The time since which the property is broken.
    broken: Option<Instant>,
}

impl Sim {
    /// Watches a property from now on: it must hold after every step of the run, or hold again
    /// within this time. With zero, it may never fail.
    ///
    /// The property is evaluated at every packet and every timer, so it should be cheap.
    ///
    /// # Panics
    ///
    /// The run panics as soon as the property has failed for that long. The message contains the
    /// seed, the time, the error, and the story of the run since the first call of `always`: each
    /// [`Fault`], the news that nodes had of each other, and the lines of
    /// [`Cx::note`](crate::Cx::note).
    pub fn always(
        &mut self,
        property: impl FnMut(&Self) -> Result<(), String> + Send + 'static,
        within: Duration,
    ) {
        self.notes.kept = true;
        self.properties.push(Property { holds: Box::new(property), within, broken: None });
    }

    pub(crate) fn check_properties(&mut self) {
        if self.properties.is_empty() {
            return;
        }
        let mut properties = std::mem::take(&mut self.properties);
        for property in &mut properties {
            let Err(error) = (property.holds)(self) else {
                property.broken = None;
                continue;
            };
            let since = *property.broken.get_or_insert(self.now);
            if self.now >= since + property.within {
                self.report(since, &error);
            }
        }
        self.properties = properties;
    }

    fn report(&mut self, since: Instant, error: &str) -> ! {
        self.notes.told = true;
        let (seed, now) = (self.config.seed, seconds(self.now));
        let since = seconds(since);
        let story = &self.notes;
        panic!("seed {seed}, {now} s: {error}, since {since} s\n{story}");
    }

    pub(crate) fn note_fault(&mut self, fault: &Fault) {
        self.notes.add_fault(self.now, fault);
    }

    /// Notes what a node says about another.
    pub(crate) fn note_event(&mut self, observer: usize, event: &MemberEvent<u32>) {
        if !self.notes.kept {
            return;
        }
        let id = match event {
            MemberEvent::Forgotten { id } => Some(*id),
            event => event.member().map(|member| member.id()),
        };
        if let Some(bearers) = id.and_then(|id| self.bearers.get(&id)) {
            self.notes.add_event(self.now, observer, bearers.last, event);
        }
    }
}
