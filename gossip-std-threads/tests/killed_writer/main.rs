//! Each test also runs as a second process, which writes a file until it is killed.
#![cfg(unix)]

mod keys_file;
mod snapshot;

use std::env;
use std::io::{BufRead, BufReader};
use std::path::Path;
use std::process::{Child, Command, Stdio};
use std::time::Duration;

const TIMEOUT: Duration = Duration::from_secs(60);

const KILLS: u64 = 100;

/// Environment variable of the process to be killed: the file that it writes.
const FILE: &str = "GOSSIP_TEST_FILE";

/// Line by which that process tells that it begins to write.
const WRITING: &str = "writing";

/// Starts `test` as a process that writes `file` repeatedly, and waits until it writes.
fn start_writer(test: &str, file: &Path) -> Child {
    let mut writer = Command::new(env::current_exe().unwrap())
        .args(["--exact", test, "--nocapture"])
        .env(FILE, file)
        .stdout(Stdio::piped())
        .spawn()
        .unwrap();
    let lines = BufReader::new(writer.stdout.take().unwrap()).lines();
    assert!(lines.map_while(Result::ok).any(|line| line == WRITING));
    writer
}
