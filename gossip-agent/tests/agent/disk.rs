//! An agent whose data directory is on a full disk.

use std::collections::BTreeMap;
use std::fs;
use std::io::{ErrorKind, Read};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::time::UNIX_EPOCH;

use gossip_tokio::NodeId;
use gossip_tokio::files::{KeysFile, Snapshot};
use gossip_tokio::members::Epoch;
use rustix::process::Signal;
use tempfile::TempDir;

use crate::running::{Agent, cluster, gossip, outcome, wait_for};

const FULL: &str = "No space left on device";

/// A small tmpfs in a mount namespace of its own. Other processes reach it through `/proc`.
struct Disk {
    /// The process that holds the namespace until its standard input is closed.
    holder: Child,
    path: PathBuf,
    _mount_point: TempDir,
}

impl Disk {
    /// Returns `None` if the system allows no namespaces.
    fn mount() -> Option<Self> {
        let mount_point = tempfile::tempdir().unwrap();
        let script = r#"mount -t tmpfs -o size=1m,nr_inodes=32 tmpfs "$0" && echo && exec cat"#;
        let mut command = Command::new("unshare");
        command.args(["--map-root-user", "--mount", "sh", "-c", script]).arg(mount_point.path());
        let holder = command.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn();
        let mounted = holder.and_then(|holder| {
            let path = format!("/proc/{}/root{}", holder.id(), mount_point.path().display());
            let mut disk = Self { holder, path: path.into(), _mount_point: mount_point };
            disk.holder.stdout.take().unwrap().read_exact(&mut [0]).map(|()| disk)
        });
        mounted.inspect_err(|error| eprintln!("SKIPPED: cannot mount a tmpfs: {error}")).ok()
    }

    fn start_agent(&self) -> Agent {
        Agent::start("first", &["--data-dir", self.path.to_str().unwrap()])
    }

    fn fill(&self) {
        let refused = fs::write(self.path.join("filler"), vec![0; 2 << 20]).unwrap_err();
        assert_eq!(refused.kind(), ErrorKind::StorageFull);
    }

    fn free(&self) {
        fs::remove_file(self.path.join("filler")).unwrap();
    }

    /// Returns the agent's files by name, without its lock.
    fn files(&self) -> BTreeMap<String, Vec<u8>> {
        let names = fs::read_dir(&self.path).unwrap().map(|entry| entry.unwrap().file_name());
        let names = names.map(|name| name.into_string().unwrap());
        let names = names.filter(|name| !name.starts_with("filler") && name != "lock");
        names.map(|name| (name.clone(), fs::read(self.path.join(name)).unwrap())).collect()
    }
}

impl Drop for Disk {
    fn drop(&mut self) {
        // This closes its standard input.
        let _ = self.holder.wait();
    }
}

fn unwritten_files(agent: &Agent) -> u64 {
    agent.metric("gossip_files_unwritten")
}

fn until_written(agent: &Agent) {
    wait_for("the writes", || (unwritten_files(agent) == 0).then_some(()));
}

/// Waits for this number of warning events about the full disk, past ones included.
fn until_warned(agent: &Agent, count: usize) {
    let events = agent.follow("GET", "/v1/events?last=100", "");
    let warnings = events.filter(|event| event["kind"] == "warning");
    let warnings = warnings.filter(|event| event["text"].as_str().unwrap().contains(FULL));
    assert_eq!(warnings.take(count).count(), count);
}

/// Stops an agent, and returns its log.
fn stop(mut agent: Agent) -> String {
    agent.signal(Signal::TERM);
    assert!(agent.wait().success());
    agent.log()
}

#[test]
fn running_agent_reports_full_disk_until_there_is_room() {
    let Some(disk) = Disk::mount() else { return };
    let agent = disk.start_agent();
    assert_eq!(unwritten_files(&agent), 0);
    disk.fill();
    // A small write would fit into the last page of the file.
    let refused = agent.request("PUT", "/v1/kv/large", &"x".repeat(20_000));
    assert!(refused.status == 507 && refused.body.contains(FULL), "{refused:?}");
    assert_eq!(agent.request("PUT", "/v1/kv/a", "1").status, 507);
    until_warned(&agent, 1);
    assert_eq!(unwritten_files(&agent), 1);
    agent.until_problem("file-unwritable", FULL);
    disk.free();
    agent.until_healthy();
    until_written(&agent);
    assert!(agent.get("/v1/info")["file_errors"].is_null());
    agent.until_logged("the file is writable again");
    drop(agent);
    assert_eq!(disk.start_agent().get("/v1/kv/a")["value"]["text"], "1");
}

#[test]
fn removal_import_and_leave_fail_on_a_full_disk() {
    let Some(disk) = Disk::mount() else { return };
    let agent = disk.start_agent();
    assert_eq!(agent.run(&["kv", "set", "a", "1"]).0, 0);
    let backups = tempfile::tempdir().unwrap();
    let export = backups.path().join("export");
    let export = export.to_str().unwrap();
    assert_eq!(agent.run(&["kv", "export", export]).0, 0);
    stop(agent);
    disk.fill();
    let mut agent = disk.start_agent();
    let import = r#"[{"key":{"text":"b"},"value":{"text":"1"}}]"#;
    assert_eq!(agent.request("POST", "/v1/kv-import", import).status, 507);
    let streamed = agent.post_with("/v1/kv-import", "accept: text/event-stream\r\n", import);
    assert!(streamed.status == 200 && streamed.body.contains(FULL), "{streamed:?}");
    for command in
        [&["kv", "rm", "a"][..], &["kv", "rm", "a"], &["kv", "import", export], &["leave"]]
    {
        let (code, text) = agent.run(command);
        assert!(code == 1 && text.contains(FULL), "{command:?}: {text}");
    }
    agent.wait();
}

#[test]
fn export_to_a_full_disk_keeps_the_previous_one() {
    let Some(disk) = Disk::mount() else { return };
    let agent = Agent::start("first", &[]);
    assert_eq!(agent.request("PUT", "/v1/kv/large", &"x".repeat(20_000)).status, 204);
    // The longest name leaves no room for a suffix, so that file is written in place.
    let exports = ["replaced".into(), "x".repeat(255)].map(|name| disk.path.join(name));
    exports.iter().for_each(|path| fs::write(path, "previous").unwrap());
    disk.fill();
    for path in exports {
        let (code, text) = agent.run(&["kv", "export", path.to_str().unwrap()]);
        assert!(code == 1 && text.contains(FULL), "{text}");
        assert_eq!(fs::read_to_string(path).unwrap(), "previous");
    }
}

#[test]
fn agent_restarts_on_full_disk_and_keeps_its_files() {
    let Some(disk) = Disk::mount() else { return };
    let agent = disk.start_agent();
    agent.request("PUT", "/v1/kv/a", "1");
    let mut before = agent.get("/v1/info");
    stop(agent);
    let files = disk.files();
    disk.fill();
    for _ in 0..2 {
        let agent = disk.start_agent();
        let info = agent.get("/v1/info");
        assert_eq!(info["id"], before["id"]);
        assert!(info["epoch"].as_u64() > before["epoch"].as_u64());
        assert_eq!(agent.get("/v1/kv/a")["value"]["text"], "1");
        assert_eq!(unwritten_files(&agent), 2);
        let log = stop(agent);
        assert_eq!(log.matches(FULL).count(), 2, "one warning for each file: {log}");
        assert_eq!(disk.files(), files);
        before = info;
    }
}

#[test]
fn new_agent_starts_on_full_disk_and_saves_once_there_is_room() {
    let Some(disk) = Disk::mount() else { return };
    disk.fill();
    let agent = disk.start_agent();
    until_warned(&agent, 2);
    disk.free();
    until_written(&agent);
    assert_eq!(agent.log().matches(FULL).count(), 2, "{}", agent.log());
    let id = agent.get("/v1/info")["id"].take();
    drop(agent);
    assert_eq!(disk.start_agent().get("/v1/info")["id"], id);
}

#[test]
fn old_keys_file_is_copied_before_it_is_replaced() {
    let Some(disk) = Disk::mount() else { return };
    let stored = Path::new(env!("CARGO_MANIFEST_DIR")).join("../gossip-driver/tests/stored/keys");
    let old = KeysFile::new(stored, "shop").load().unwrap().unwrap();
    KeysFile::new(disk.path.join("keys"), cluster()).save(&old).unwrap();
    let files = disk.files();
    disk.fill();
    stop(disk.start_agent());
    assert_eq!(disk.files(), files);
    let agent = disk.start_agent();
    disk.free();
    until_written(&agent);
    assert_eq!(disk.files()["keys.old"], files["keys"]);
}

/// Returns the output of an agent that does not start in this data directory.
fn refusal(data_dir: &Path) -> String {
    let dir = tempfile::tempdir().unwrap();
    let mut command = gossip(&["agent", "--bind", "127.0.0.1:0", "--socket"]);
    command.arg(dir.path().join("socket")).arg("--data-dir").arg(data_dir);
    let (code, text) = outcome(&mut command);
    assert_ne!(code, 0, "{text}");
    text
}

#[test]
fn agent_does_not_start_in_an_epoch_that_the_next_start_would_reuse() {
    let Some(disk) = Disk::mount() else { return };
    let tomorrow = UNIX_EPOCH.elapsed().unwrap().as_millis() as u64 + 86_400_000;
    let snapshot = Snapshot::new(NodeId::from_u128(1), Epoch::new(tomorrow).unwrap(), Vec::new());
    snapshot.save(&disk.path.join("snapshot")).unwrap();
    disk.fill();
    let text = refusal(&disk.path);
    assert!(text.contains(FULL) && text.contains("wall clock is behind"), "{text}");
}

#[test]
fn data_directory_is_locked_without_room_for_a_file() {
    let Some(disk) = Disk::mount() else { return };
    disk.fill();
    let create = |number| fs::write(disk.path.join(format!("filler{number}")), "");
    assert!((0..32).any(|number| create(number).is_err()), "the inodes run out");
    let _agent = disk.start_agent();
    disk.free();
    let text = refusal(&disk.path);
    assert!(text.contains("another agent is using it"), "{text}");
}

#[test]
fn other_write_errors_prevent_a_start() {
    for (name, error) in [("snapshot.new", "the snapshot"), ("keys.new", "the keys file")] {
        let dir = tempfile::tempdir().unwrap();
        fs::create_dir(dir.path().join(name)).unwrap();
        let text = refusal(dir.path());
        assert!(text.contains(&format!("cannot write {error}")), "{text}");
    }
}
