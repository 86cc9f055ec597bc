//! Runs the applications of nodes.

use std::any::Any;

use gossip_core::lease::Clocks;

use super::Sim;
use crate::host::app::{App, Cx, HostedApp};
use crate::random::Random;

/// Applications: inspect and call the [`App`]s created by [`with_apps`](Self::with_apps).
impl Sim {
    /// Returns a node's application, or `None` if the node has no process or its application is not an `A`.
    #[must_use]
    pub fn app<A: App>(&self, index: usize) -> Option<&A> {
        let hosted = self.hosts[index].app.as_ref()?;
        let app: &dyn Any = &*hosted.app;
        app.downcast_ref()
    }

    /// Returns an iterator over all applications of type `A`, with their node indices. This includes paused and stopped
    /// nodes.
    pub fn apps<A: App>(&self) -> impl Iterator<Item = (usize, &A)> {
        (0..self.len()).filter_map(|index| Some((index, self.app(index)?)))
    }

    /// Runs `call` on a node's application, to simulate a user action, and then processes the node's output.
    ///
    /// # Panics
    ///
    /// Panics if the node is paused or is not running an application of type `A`.
    pub fn call<A: App, R>(
        &mut self,
        index: usize,
        call: impl FnOnce(&mut A, &mut Cx<'_>) -> R,
    ) -> R {
        assert!(!self.hosts[index].is_suspended(), "node {index} is paused");
        let result = self.with_app(index, |app, cx| {
            let app: &mut dyn Any = app;
            app.downcast_mut().map(|app| call(app, cx))
        });
        let Some(result) = result.flatten() else {
            panic!("node {index} is not running this application")
        };
        self.drain(index);
        result
    }

    /// Creates the application of a node whose process has just started.
    pub(super) fn start_app(&mut self, index: usize) {
        let Some(make) = &mut self.app_factory else { return };
        let host = &mut self.hosts[index];
        let Clocks { monotonic: now, wall, .. } = host.clocks(self.now);
        let (Some(node), Some(leases)) = (&mut host.node, &mut host.leases) else { return };
        // The nodes use the streams without this bit.
        let stream = 1 << 63 | (index as u64) << 32 | u64::from(host.generation);
        let mut random = Random::new(self.config.seed, stream);
        let app = make(&mut Cx {
            now,
            wall,
            index,
            node,
            leases,
            random: &mut random,
            notes: &mut self.notes,
            writes: &mut self.writes,
            time: self.now,
        });
        host.app = Some(HostedApp { app, random });
    }

    /// Calls `action` with a node's application. Returns `None` if the node has no application.
    pub(super) fn with_app<R>(
        &mut self,
        index: usize,
        action: impl FnOnce(&mut dyn App, &mut Cx<'_>) -> R,
    ) -> Option<R> {
        let host = &mut self.hosts[index];
        let Clocks { monotonic: now, wall, .. } = host.clocks(self.now);
        let HostedApp { app, random } = host.app.as_mut()?;
        let mut cx = Cx {
            now,
            wall,
            index,
            node: host.node.as_mut()?,
            leases: host.leases.as_mut()?,
            random,
            notes: &mut self.notes,
            writes: &mut self.writes,
            time: self.now,
        };
        Some(action(&mut **app, &mut cx))
    }
}
