//! Publishes and subscribes.

use gossip_tokio::topics::TopicUpdate;

use super::{App, Job, payload, push, topic};
use crate::scenario::guarantees::history::{Arrival, Gap, Message};
use crate::scenario::guarantees::plan::LoadKind;

impl App {
    pub(super) fn follow_topics(&self) {
        let loads = self.world.plan.loads.iter().enumerate();
        for (number, load) in loads.filter(|(_, load)| load.kind == LoadKind::Publish) {
            let size = load.size;
            let mut subscription = self.gossip.topic(&topic(number)).subscribe();
            self.spawn(|app| async move {
                while let Some(update) = subscription.next().await {
                    app.note_update(number, size, update);
                }
            });
        }
    }

    fn note_update(&self, load: usize, size: usize, update: TopicUpdate) {
        self.record(|seen, at| match update {
            TopicUpdate::Message(message) => {
                let operation = payload::decode(&message.payload, |_| size);
                seen.messages.push(Arrival { at, operation });
            }
            TopicUpdate::Gap { origin, first, last } => {
                seen.gaps.push(Gap { at, load, publisher: origin, sequences: first..=last });
            }
            // `Lagged` covers no loss: the guarantees allow it only beyond 4,096 publishers.
            _ => {}
        });
    }
}

impl Job {
    /// Messages on a topic leave in order, so those that are due wait here while `publish` does.
    pub(super) async fn publish(mut self) {
        let topic = self.app.gossip.topic(&topic(self.number));
        while self.is_due().await {
            let app = &self.app;
            let message = Message {
                process: app.process,
                load: self.number,
                begun: app.now(),
                sequence: None,
            };
            let number = push(&mut app.history().messages, message);
            let Ok(sequence) = topic.publish(payload::encode(number, self.load.size)).await else {
                return;
            };
            app.history().messages[number].sequence = Some(sequence);
        }
    }
}
