//! The invariants of the protocol, checked at every event.

pub(crate) mod deliveries;
pub(crate) mod keys;
pub(crate) mod leases;
pub(crate) mod topics;
pub(crate) mod writes;

use gossip_core::{Event, Incarnation, Member, MemberEvent, Node, Status};
use twox_hash::XxHash3_64;

use crate::invariants::keys::KeyChecks;
use crate::invariants::leases::LeaseChecks;
use crate::invariants::topics::TopicChecks;

/// The state of a subject according to an observer's events.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
enum Reported {
    #[default]
    Nothing,
    Live,
    Suspect,
    Dead,
    /// The observer was isolated, and the subject may return in the same incarnation.
    PresumedDead,
    Left,
    /// The observer has forgotten the subject.
    Forgotten,
}

#[derive(Clone, Copy, Default)]
struct View {
    reported: Reported,
    /// The last reported incarnation.
    incarnation: Incarnation,
    /// A hash of the application-visible parts of the record, as of the last `Up` or `Updated` event.
    claim_hash: u64,
}

/// A violation, as text.
pub(crate) type Violation = String;

/// The states that all observers reported.
#[derive(Default)]
pub(crate) struct Checks {
    /// States by observer and subject.
    views: Vec<Vec<View>>,
    /// Subjects of the events since the member list was last checked.
    unchecked: Vec<usize>,
    pub(crate) keys: KeyChecks,
    pub(crate) leases: LeaseChecks,
    pub(crate) topics: TopicChecks,
}

impl Checks {
    /// Resets an observer that begins a new generation, or has incomplete events.
    pub(crate) fn reset(&mut self, observer: usize) {
        if let Some(views) = self.views.get_mut(observer) {
            views.clear();
        }
        self.unchecked.clear();
        self.keys.reset(observer);
        self.topics.reset(observer);
    }

    /// Sets the state of a subject from the observer's member list.
    pub(crate) fn set_from_table(&mut self, observer: usize, subject: usize, member: &Member<u32>) {
        let reported = match member.status() {
            Status::Suspect => Reported::Suspect,
            Status::Dead if member.is_presumed_dead() => Reported::PresumedDead,
            Status::Dead => Reported::Dead,
            Status::Left => Reported::Left,
            _ => Reported::Live,
        };
        let incarnation = member.incarnation();
        let claim_hash = claim_hash(member);
        *self.view(observer, subject) = View { reported, incarnation, claim_hash };
    }

    /// Checks an event about a subject. `alive` is the ground truth: whether the generation in the event is running.
    pub(crate) fn check_event(
        &mut self,
        observer: usize,
        subject: usize,
        event: &Event<u32>,
        alive: bool,
    ) -> Result<(), Violation> {
        let view = self.view(observer, subject);
        let before = *view;
        let Some((reported, member)) = parse_event(event) else {
            view.reported = Reported::Forgotten;
            return match before.reported {
                Reported::Live | Reported::Suspect => {
                    Err(format!("forgot a live member: {event:?}"))
                }
                _ => Ok(()),
            };
        };
        // An update does not reveal whether a suspect has refuted. The next event does.
        let reported = reported.unwrap_or(before.reported);
        let claim_hash = if has_full_claim(event) { claim_hash(member) } else { before.claim_hash };
        let after = View { reported, incarnation: member.incarnation(), claim_hash };
        *view = after;
        self.unchecked.push(subject);
        if !is_valid_transition(before, after, event, alive) {
            let View { reported, incarnation, .. } = before;
            return Err(format!("invalid event after {reported:?} at {incarnation:?}: {event:?}"));
        }
        Ok(())
    }

    /// Checks that the member list agrees with the last events, after all outputs are drained.
    pub(crate) fn check_table(
        &mut self,
        observer: usize,
        node: &Node<u32>,
        id: impl Fn(usize) -> gossip_core::NodeId,
    ) -> Result<(), Violation> {
        while let Some(subject) = self.unchecked.pop() {
            let view = *self.view(observer, subject);
            let member = node.member(&id(subject));
            let consistent = match (view.reported, member) {
                (Reported::Forgotten | Reported::Nothing, _) => true,
                (reported, Some(member)) => {
                    let is_live = member.status().is_live();
                    status_matches(reported, member.status())
                        && member.incarnation() == view.incarnation
                        && (!is_live || claim_hash(member) == view.claim_hash)
                }
                (_, None) => false,
            };
            if !consistent {
                let View { reported, incarnation, .. } = view;
                return Err(format!(
                    "events report {reported:?} at {incarnation:?}, but the member list has {member:?}"
                ));
            }
        }
        Ok(())
    }

    fn view(&mut self, observer: usize, subject: usize) -> &mut View {
        if self.views.len() <= observer {
            self.views.resize_with(observer + 1, Vec::new);
        }
        let views = &mut self.views[observer];
        if views.len() <= subject {
            views.resize(subject + 1, View::default());
        }
        &mut views[subject]
    }
}

/// Returns the new state, if the event changes it, and the member. Returns `None` for a `Forgotten` event.
fn parse_event(event: &Event<u32>) -> Option<(Option<Reported>, &Member<u32>)> {
    match event {
        Event::Member(MemberEvent::Up { member })
        | Event::Member(MemberEvent::Refuted { member }) => Some((Some(Reported::Live), member)),
        Event::Member(MemberEvent::Updated { member, .. }) => Some((None, member)),
        Event::Member(MemberEvent::Suspected { member }) => Some((Some(Reported::Suspect), member)),
        Event::Member(MemberEvent::Failed { member, why }) if why.presumed => {
            Some((Some(Reported::PresumedDead), member))
        }
        Event::Member(MemberEvent::Failed { member, .. }) => Some((Some(Reported::Dead), member)),
        Event::Member(MemberEvent::Left { member }) => Some((Some(Reported::Left), member)),
        _ => None,
    }
}

/// Returns whether the event reports the member's address and metadata (its claim), and not just a new status.
fn has_full_claim(event: &Event<u32>) -> bool {
    matches!(event, Event::Member(MemberEvent::Up { .. } | MemberEvent::Updated { .. }))
}

/// Returns a hash of the epoch, the address and the metadata of a member.
fn claim_hash(member: &Member<u32>) -> u64 {
    let epoch_and_address = member.epoch().get() << 24 | u64::from(*member.address());
    XxHash3_64::oneshot_with_seed(epoch_and_address, member.meta())
}

fn status_matches(reported: Reported, status: Status) -> bool {
    match reported {
        Reported::Live => matches!(status, Status::Up | Status::Leaving),
        Reported::Suspect => status == Status::Suspect,
        Reported::Dead | Reported::PresumedDead => status == Status::Dead,
        Reported::Left => status == Status::Left,
        Reported::Nothing | Reported::Forgotten => true,
    }
}

/// Returns whether an event may follow the state `before`.
///
/// While a member is known, its incarnation never decreases. A member never returns in a generation or incarnation that
/// was reported to have ended.
fn is_valid_transition(before: View, after: View, event: &Event<u32>, alive: bool) -> bool {
    let later = after.incarnation > before.incarnation;
    let not_earlier = after.incarnation >= before.incarnation;
    let was_live = matches!(before.reported, Reported::Live | Reported::Suspect);
    match event {
        Event::Member(MemberEvent::Up { member }) => match before.reported {
            Reported::Nothing => true,
            Reported::Dead => later,
            Reported::PresumedDead => not_earlier,
            // A member that was suspected while leaving may refute and continue to leave.
            Reported::Left => {
                generation(after) > generation(before)
                    || later && member.status() == Status::Leaving
            }
            Reported::Forgotten => later || alive,
            Reported::Live | Reported::Suspect => false,
        },
        Event::Member(MemberEvent::Updated { .. }) => was_live && not_earlier,
        Event::Member(MemberEvent::Suspected { .. }) => {
            before.reported == Reported::Live && not_earlier
        }
        Event::Member(MemberEvent::Refuted { .. }) => {
            before.reported == Reported::Suspect && not_earlier
        }
        Event::Member(MemberEvent::Failed { .. }) => was_live && not_earlier,
        // A node may first learn that a later generation is dead, without an event, and then that it has left.
        Event::Member(MemberEvent::Left { .. }) => {
            before.reported != Reported::Left && not_earlier
                || generation(after) > generation(before)
        }
        _ => true,
    }
}

fn generation(view: View) -> (gossip_core::Epoch, u32) {
    (view.incarnation.epoch, view.incarnation.nonce)
}
