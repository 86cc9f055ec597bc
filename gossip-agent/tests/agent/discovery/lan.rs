//! Hosts in network namespaces on a bridge, so that no multicast reaches a real network.

use std::fs::File;
use std::os::fd::AsFd;
use std::process::Command;
use std::rc::Rc;

use rustix::thread::move_into_link_name_space;
use testkit::namespace::Namespace;

use crate::running::Agent;
use crate::signals;

/// A bridge for the subnet `10.N.0.0/24`.
pub(super) struct Lan {
    switch: Namespace,
    network: u8,
}

impl Lan {
    /// Returns `None` if this process may not create namespaces.
    pub(super) fn new(network: u8) -> Option<Self> {
        let switch = Namespace::new().and_then(|switch| {
            switch.run("ip link add name br0 up type bridge")?;
            Ok(switch)
        });
        let switch = switch.inspect_err(|error| eprintln!("SKIPPED: {error}")).ok()?;
        Some(Self { switch, network })
    }

    /// Returns a new host at `10.N.0.number`. It has no default route.
    pub(super) fn host(&self, number: u8) -> Host {
        let host = Host::unconnected();
        self.attach(&host, number);
        host
    }

    /// Connects a host through its new interface `ethN`.
    pub(super) fn attach(&self, host: &Host, number: u8) {
        let network = self.network;
        self.switch.connect(&format!("port{number}"), &host.0, &format!("eth{network}")).unwrap();
        self.plug(number, true);
        host.run(&format!("ip address add 10.{network}.0.{number}/24 dev eth{network}"));
    }

    /// Adds a host's port to the bridge or removes it. The host's interface stays up.
    pub(super) fn plug(&self, number: u8, is_plugged: bool) {
        let master = if is_plugged { "master br0" } else { "nomaster" };
        self.switch.run(&format!("ip link set port{number} {master}")).unwrap();
    }
}

pub(super) struct Host(Namespace);

impl Host {
    pub(super) fn unconnected() -> Self {
        let host = Self(Namespace::new().unwrap());
        host.run("ip link set lo up");
        host
    }

    pub(super) fn run(&self, line: &str) -> String {
        String::from_utf8(self.0.run(line).unwrap()).unwrap()
    }

    /// Returns an insecure, ephemeral agent with these options, without the caller's environment and signal state.
    pub(super) fn command(&self, options: &[&str]) -> Command {
        signals::reset_for_children();
        let mut command = self.0.command(env!("CARGO_BIN_EXE_gossip"));
        let path = std::env::var_os("PATH").unwrap_or_default();
        command.args(["agent", "--insecure"]).args(options).env_clear().env("PATH", path);
        command.env("GOSSIP_EPHEMERAL", "yes");
        command
    }

    /// Starts an agent with `--discover` on the default address.
    pub(super) fn agent(&self, options: &[&str]) -> Agent {
        let mut command = self.command(&["--discover", "--bind", "0.0.0.0:7946"]);
        Agent::spawn(Rc::new(tempfile::tempdir().unwrap()), "a", command.args(options))
    }

    /// Calls `f` on a thread in the namespace. The sockets and threads that it creates stay there.
    pub(super) fn enter<T: Send>(&self, f: impl FnOnce() -> T + Send) -> T {
        let namespace = File::open(format!("/proc/{}/ns/net", self.0.pid())).unwrap();
        std::thread::scope(|scope| {
            let thread = scope.spawn(|| {
                move_into_link_name_space(namespace.as_fd(), None).unwrap();
                f()
            });
            thread.join().unwrap()
        })
    }
}
