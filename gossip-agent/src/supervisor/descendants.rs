//! The descendants of a process on Linux.

use std::collections::HashMap;

use procfs::process::{Process, Stat, all_processes};
use rustix::process::{
    Pid, PidfdFlags, Signal, getpid, kill_process, pidfd_open, pidfd_send_signal,
    set_child_subreaper,
};

use super::scope::Scope;

/// Makes this process inherit its orphaned descendants. Returns whether it does.
pub(super) fn adopt() -> bool {
    set_child_subreaper(Some(getpid())).is_ok()
}

/// The descendants that this process had before it started a job.
pub(super) struct Bystanders(Vec<Stat>);

impl Bystanders {
    pub(super) fn list() -> Self {
        Self(scan(getpid(), None))
    }

    fn contains(&self, process: &Stat) -> bool {
        self.0.iter().any(|known| known.pid == process.pid && known.starttime == process.starttime)
    }
}

/// A snapshot of the descendants of a process.
pub(super) struct Descendants {
    processes: Vec<Stat>,
    /// The command's process group.
    group: i32,
}

impl Descendants {
    /// Lists the descendants of `root` that are in the scope of the command `leader`.
    pub(super) fn list(root: Pid, leader: Pid, scope: Scope, except: Option<&Bystanders>) -> Self {
        let group = leader.as_raw_pid();
        let own = Process::myself().and_then(|process| process.stat());
        // If /proc belongs to another PID namespace, its ids would address unrelated processes.
        let Some(own) = own.ok().filter(|own| own.pid == getpid().as_raw_pid()) else {
            return Self { processes: Vec::new(), group };
        };
        let mut processes = scan(root, except);
        processes.retain(|process| match scope {
            Scope::Group => process.pgrp == group,
            Scope::Session => process.session == own.session,
            Scope::All => true,
        });
        Self { processes, group }
    }

    /// Returns the name and id of each process.
    pub(super) fn names(&self) -> Vec<String> {
        self.processes.iter().map(|process| format!("{} ({})", process.comm, process.pid)).collect()
    }

    pub(super) fn is_empty(&self) -> bool {
        self.processes.is_empty()
    }

    /// Signals the processes that a signal to the command's group misses.
    pub(super) fn signal_other_groups(&self, signal: Signal) {
        for process in self.processes.iter().filter(|process| process.pgrp != self.group) {
            send(process, signal);
        }
    }
}

/// Returns the descendants of a process, parents first. It skips bystanders and their descendants.
fn scan(root: Pid, except: Option<&Bystanders>) -> Vec<Stat> {
    let mut children: HashMap<i32, Vec<Stat>> = HashMap::new();
    for process in all_processes().into_iter().flatten().flat_map(|process| process?.stat()) {
        children.entry(process.ppid).or_default().push(process);
    }
    let mut unvisited = children.remove(&root.as_raw_pid()).unwrap_or_default();
    let mut found = Vec::new();
    while let Some(parent) = unvisited.pop() {
        if except.is_some_and(|bystanders| bystanders.contains(&parent)) {
            continue;
        }
        let children = children.remove(&parent.pid).into_iter().flatten();
        // An older child belongs to an earlier process with the same id.
        unvisited.extend(children.filter(|child| child.starttime >= parent.starttime));
        found.push(parent);
    }
    found
}

/// Signals a process, unless its id has been reused since the snapshot.
fn send(process: &Stat, signal: Signal) {
    let Some(id) = Pid::from_raw(process.pid) else { return };
    // Opened before the check, so that it refers to the process that passes the check.
    let pidfd = pidfd_open(id, PidfdFlags::empty());
    let current = Process::new(process.pid).and_then(|current| current.stat());
    if current.is_ok_and(|current| current.starttime == process.starttime) {
        // It may have exited, or belong to another user.
        let _ = match pidfd {
            Ok(pidfd) => pidfd_send_signal(pidfd, signal),
            // Linux before 5.3, or a seccomp filter.
            Err(_) => kill_process(id, signal),
        };
    }
}

#[cfg(test)]
mod tests {
    use std::os::unix::process::ExitStatusExt;
    use std::process::Command;

    use super::*;

    #[test]
    fn reused_pid_gets_no_signal() {
        let mut child = Command::new("sleep").arg("60").spawn().unwrap();
        let current =
            scan(getpid(), None).into_iter().find(|it| it.pid as u32 == child.id()).unwrap();
        let mut earlier = current.clone();
        earlier.starttime -= 1;
        send(&earlier, Signal::KILL);
        send(&current, Signal::TERM);
        assert_eq!(child.wait().unwrap().signal(), Some(Signal::TERM.as_raw()));
    }
}
