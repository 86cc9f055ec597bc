//! Network namespaces that cannot outlive this process.

use std::ffi::OsStr;
use std::io::{Read, Write};
use std::process::{Child, Command, Stdio};

use crate::Error;

const NEEDS: &str = "links needs root, ip and tc (iproute2), and unshare and nsenter (util-linux)";

/// A network namespace without a name. The kernel removes it and its interfaces when its last process ends.
pub(super) struct Namespace {
    /// A `cat` that keeps the namespace alive. It ends when its input closes, even if this process is killed.
    holder: Child,
}

impl Namespace {
    pub(super) fn new() -> Result<Self, Error> {
        let mut command = Command::new("unshare");
        command.args(["--net", "cat"]);
        command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped());
        let holder = command.spawn().map_err(|error| format!("unshare: {error}; {NEEDS}"))?;
        let mut namespace = Self { holder };
        // Until `cat` runs, the holder is in the host's namespace, which no command may change.
        if namespace.echo().is_err() {
            let mut reason = String::new();
            namespace.holder.stderr.take().ok_or("no pipe")?.read_to_string(&mut reason)?;
            return Err(format!("{}; {NEEDS}", reason.trim()).into());
        }
        Ok(namespace)
    }

    /// Waits until the holder has echoed a byte.
    fn echo(&mut self) -> Result<(), Error> {
        self.holder.stdin.as_mut().ok_or("no pipe")?.write_all(b"\n")?;
        Ok(self.holder.stdout.as_mut().ok_or("no pipe")?.read_exact(&mut [0])?)
    }

    /// Returns the process id by which `ip` and `nsenter` find the namespace.
    pub(super) fn pid(&self) -> u32 {
        self.holder.id()
    }

    /// Prepares a program to run in the namespace.
    pub(super) fn command(&self, program: impl AsRef<OsStr>) -> Command {
        let mut command = Command::new("nsenter");
        command.args(["--net", "--target", &self.pid().to_string()]).arg(program);
        command
    }

    /// Runs a program with arguments that spaces separate. Returns its output.
    pub(super) fn run(&self, program: &str, arguments: &str) -> Result<Vec<u8>, Error> {
        let output = self.command(program).args(arguments.split(' ')).output();
        let output = output.map_err(|error| format!("nsenter: {error}; {NEEDS}"))?;
        if !output.status.success() {
            let reason = String::from_utf8_lossy(&output.stderr);
            return Err(format!("{program} {arguments}: {}; {NEEDS}", reason.trim()).into());
        }
        Ok(output.stdout)
    }
}

impl Drop for Namespace {
    fn drop(&mut self) {
        // Waiting closes the holder's input first.
        let _ = self.holder.wait();
    }
}
