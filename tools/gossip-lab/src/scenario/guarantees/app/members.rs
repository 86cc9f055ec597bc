//! Follows the member list and the node's traffic, and changes a tag.

use gossip_tokio::{Event, Member, MessageEvent, Status, Update};
use tokio::time::sleep_until;

use super::{App, Job, process_of, push};
use crate::scenario::guarantees::history::{
    Arrival, Listed, MemberChange, TRAFFIC_INTERVAL, TagChange,
};

/// The tag with the number of a member's latest change.
const CHANGE_TAG: &str = "c";

impl App {
    pub(super) fn follow_events(&self) {
        let mut events = self.gossip.events();
        self.spawn(|app| async move {
            while let Some(update) = events.next().await {
                match update {
                    Update::Snapshot(members) => {
                        for member in members.iter() {
                            app.note_member(member);
                        }
                    }
                    Update::Event(Event::Member(event)) => {
                        if let Some(member) = event.member() {
                            app.note_member(member);
                        }
                    }
                    Update::Event(Event::Message(MessageEvent::Received { payload, .. })) => {
                        app.note_arrival(&payload);
                    }
                    _ => {}
                }
            }
        });
    }

    fn note_member(&self, member: &Member) {
        let listed = match member.status() {
            Status::Dead => Listed::Dead,
            Status::Left => Listed::Left,
            _ => Listed::Live,
        };
        let change = member.tag(CHANGE_TAG).map(|tag| tag.parse().expect("it is a number"));
        self.record(|seen, at| {
            seen.members.push(MemberChange { at, process: process_of(member), listed });
            if let Some(operation) = change {
                seen.tag_changes.push(Arrival { at, operation });
            }
        });
    }

    pub(super) async fn sample_traffic(self) {
        while self.is_running() {
            let intervals = self.now().div_duration_f64(TRAFFIC_INTERVAL) as u32;
            sleep_until(self.world.origin + TRAFFIC_INTERVAL * (intervals + 1)).await;
            let traffic = self.gossip.stats().traffic;
            let bytes = traffic.datagram_bytes_sent + traffic.frame_bytes_sent;
            self.record(|seen, at| seen.traffic.push((at, bytes)));
        }
    }
}

impl Job {
    pub(super) async fn change_tags(mut self) {
        while self.is_due().await {
            let change = TagChange { process: self.app.process, at: self.app.now() };
            let number = push(&mut self.app.history().tag_changes, change);
            self.app.gossip.set_tag(CHANGE_TAG, &number.to_string()).expect("the node runs");
        }
    }
}
