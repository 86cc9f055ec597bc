//! Applying a changed key file to a running node.

use gossip_tokio::SealKey;
use gossip_tokio::seal::{SealError, SealKeyId, SealMode};

use super::{Keyring, KeyringError};
use crate::state::Agent;
use crate::state::reload_requests::Outcome;

impl Keyring {
    /// Brings the node to the keyring that a start would give it, as far as that cuts off no live member.
    ///
    /// A step that fails is not recorded as applied, so the next reload retries it.
    pub(crate) fn reload(
        &mut self,
        agent: &Agent,
        file: &[SealKey],
        configured_mode: SealMode,
    ) -> Vec<Outcome> {
        let seal = agent.gossip.seal();
        let installed = || Vec::from_iter(seal.keys().into_iter().map(|status| status.key));
        let before = installed();
        self.changes.record(&before, seal.mode());
        self.restored = self.changes.restored_by(file);
        let (keys, mode) = self.changes.apply(file, Some(configured_mode));
        let Some(primary) = keys.first().map(SealKey::id) else {
            return vec![Err(KeyringError::AllRemoved.to_string())];
        };
        let mut outcomes = Vec::new();
        for key in keys.iter().filter(|key| !before.contains(key)) {
            outcomes.push(Step::Add.describe(agent, key.id(), seal.add(key.clone())));
        }
        if before.first() != keys.first() {
            outcomes.push(Step::Promote.describe(agent, primary, seal.promote(primary)));
        }
        let is_promoted = installed().first() == keys.first();
        for key in before.iter().filter(|key| !keys.contains(key)) {
            let id = key.id();
            // The key file may be the wrong one, and nothing else has the secret of a saved key.
            outcomes.push(if !is_promoted && self.changes.added.contains(key) {
                Err(format!(
                    "encryption key {id} not retired yet: {primary} is not the primary key (`gossip seal remove {id}`)"
                ))
            } else {
                Step::Remove.describe(agent, id, seal.remove(id))
            });
        }
        let old_mode = seal.mode();
        if old_mode != mode {
            outcomes.push(match seal.set_mode(mode) {
                Ok(()) => Ok(format!("`seal` set to {mode}")),
                Err(error) => {
                    Err(format!("`seal` is still {old_mode}: {}", agent.describe_seal_error(error)))
                }
            });
        }

        self.changes.list(file, &installed());
        if is_promoted {
            self.changes.configured_primary = file.first().map(SealKey::id);
        }
        if seal.mode() == mode {
            self.changes.configured_mode = Some(configured_mode);
        }
        self.record(seal);
        outcomes
    }
}

/// A change to one key.
enum Step {
    Add,
    Promote,
    Remove,
}

impl Step {
    fn describe(&self, agent: &Agent, id: SealKeyId, result: Result<(), SealError>) -> Outcome {
        let (done, command) = match self {
            Self::Add => ("added", "add"),
            Self::Promote => ("promoted to primary", "promote"),
            Self::Remove => ("retired", "remove"),
        };
        let Err(error) = result else { return Ok(format!("encryption key {id} {done}")) };
        let reason = match error {
            SealError::NotAccepted { .. } | SealError::LastCommonKey { .. } => {
                format!(
                    "{} (`gossip seal {command} {id} --force`)",
                    agent.describe_seal_error(error)
                )
            }
            SealError::Primary => "it is still the primary key".to_owned(),
            _ => error.to_string(),
        };
        Err(format!("encryption key {id} not {done} yet: {reason}"))
    }
}
