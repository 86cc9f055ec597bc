//! Takes turns at a lease.

use std::time::Duration;

use tokio::time::sleep;

use super::{Job, push};
use crate::scenario::guarantees::history::{Tenure, Turn};

impl Job {
    pub(super) async fn take_turns(mut self, hold: Duration) {
        let handle = self.app.gossip.lease("job");
        while self.is_due().await {
            let app = &self.app;
            let turn = Turn { process: app.process, begun: app.now(), tenure: None };
            let number = push(&mut app.history().turns, turn);
            let Ok(lease) = handle.acquire().await else { return };
            let mut tenure = Tenure {
                token: lease.term(),
                acquired: app.now(),
                last_held: None,
                is_lost: false,
            };
            loop {
                tenure.is_lost = !lease.is_held();
                if !tenure.is_lost {
                    tenure.last_held = Some(app.now());
                }
                // The host may lose power at any step.
                app.history().turns[number].tenure = Some(tenure);
                if tenure.is_lost || app.now() >= tenure.acquired + hold {
                    break;
                }
                sleep(hold.min(Tenure::STEP)).await;
            }
        }
    }
}
