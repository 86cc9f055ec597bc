//! Makes and serves calls and reliable sends.

use std::time::Duration;

use gossip_tokio::queries::Question;
use gossip_tokio::{Member, NodeId};
use tokio::time::sleep;

use super::{App, Job, payload, process_of, push, topic};
use crate::scenario::guarantees::history::{Request, RequestError};
use crate::scenario::guarantees::plan::{Load, LoadKind, Target};

/// The size of the direction that does not carry the load.
const SMALL: usize = 8;

/// Returns the sizes of a load's requests and responses.
fn sizes(load: &Load) -> (usize, usize) {
    match load.kind {
        LoadKind::Call { is_download: true, .. } => (SMALL, load.size),
        _ => (load.size, SMALL),
    }
}

impl App {
    pub(super) fn serve_calls(&self) {
        for (number, load) in self.world.plan.loads.iter().enumerate() {
            let LoadKind::Call { work, .. } = load.kind else { continue };
            let (_, size) = sizes(load);
            let mut calls = self.gossip.questions(&topic(number));
            self.spawn(|app| async move {
                while let Some(call) = calls.next().await {
                    app.spawn(|app| app.handle(call, work, size));
                }
            });
        }
    }

    async fn handle(self, call: Question, work: Duration, size: usize) {
        let number = self.note_arrival(&call.payload);
        sleep(work).await;
        // The caller may have given up.
        let _ = call.answer(payload::encode(number, size));
    }

    /// Returns the number of the request.
    pub(super) fn note_arrival(&self, payload: &[u8]) -> usize {
        let requests = &mut self.history().requests;
        let loads = &self.world.plan.loads;
        let number = payload::decode(payload, |number| sizes(&loads[requests[number].load]).0);
        requests[number].arrivals.push(self.now());
        number
    }

    fn note_end(&self, request: usize, result: Result<(), RequestError>) {
        self.history().requests[request].ended = Some((self.now(), result));
    }

    /// Returns the id and the number of a member's latest process that is listed as live.
    fn look_up(&self, member: usize) -> Option<(NodeId, usize)> {
        let history = self.history();
        self.gossip.read(|node| {
            let processes = node.live_members().map(|it: &Member| (it.id(), process_of(it)));
            let of_member =
                processes.filter(|(_, process)| history.processes[*process].member == member);
            of_member.max_by_key(|(_, process)| *process)
        })
    }
}

impl Job {
    pub(super) async fn request(mut self, target: Target) {
        let member = self.app.world.plan.target_of(self.app.member, target);
        while member != self.app.member && self.is_due().await {
            if let Some((id, process)) = self.app.look_up(member) {
                self.begin_request(id, process);
            }
        }
    }

    fn begin_request(&self, id: NodeId, to: usize) {
        let app = &self.app;
        let request = Request {
            process: app.process,
            load: self.number,
            to,
            begun: app.now(),
            ended: None,
            arrivals: Vec::new(),
        };
        let number = push(&mut app.history().requests, request);
        let (size, response_size) = sizes(&self.load);
        let payload = payload::encode(number, size);
        match self.load.kind {
            LoadKind::Call { timeout, .. } => {
                let call = app.gossip.call(id, &topic(self.number), payload, timeout);
                app.spawn(|app| async move {
                    let result = call.await.map(|response| {
                        let answered = payload::decode(&response, |_| response_size);
                        assert_eq!(answered, number, "a call got another's response");
                    });
                    app.note_end(number, result.map_err(RequestError::Call));
                });
            }
            LoadKind::Send { timeout, .. } => {
                let send = app.gossip.send_reliable(id, payload, timeout);
                app.spawn(|app| async move {
                    let result = send.await;
                    app.note_end(number, result.map_err(RequestError::Send));
                });
            }
            _ => unreachable!("this load makes no requests"),
        }
    }
}
