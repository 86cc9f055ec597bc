//! Network namespaces that cannot outlive this process.

use std::ffi::OsStr;
use std::io::{Read, Write};
use std::process::{Child, Command, Stdio};

/// Why a command failed.
pub type Error = Box<dyn std::error::Error>;

const NEEDS: &str = "this needs root, ip and tc (iproute2), and unshare and nsenter (util-linux)";

/// A network namespace without a name. The kernel removes it and its interfaces when its last process ends.
pub struct Namespace {
    /// A `cat` that keeps the namespace alive. It ends when its input closes, even if this process is killed.
    holder: Child,
}

impl Namespace {
    pub fn new() -> Result<Self, Error> {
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
    pub fn pid(&self) -> u32 {
        self.holder.id()
    }

    /// Prepares a program to run in the namespace.
    pub fn command(&self, program: impl AsRef<OsStr>) -> Command {
        let mut command = Command::new("nsenter");
        command.args(["--net", "--target", &self.pid().to_string()]).arg(program);
        command
    }

    /// Runs a command line without a shell. Returns its output.
    pub fn run(&self, line: &str) -> Result<Vec<u8>, Error> {
        let mut words = line.split_whitespace();
        let output = self.command(words.next().ok_or("no command")?).args(words).output();
        let output = output.map_err(|error| format!("nsenter: {error}; {NEEDS}"))?;
        if !output.status.success() {
            let reason = String::from_utf8_lossy(&output.stderr);
            return Err(format!("{line}: {}; {NEEDS}", reason.trim()).into());
        }
        Ok(output.stdout)
    }

    /// Connects a new `interface` to a new interface `peer` of another namespace, and brings both up.
    pub fn connect(&self, interface: &str, other: &Self, peer: &str) -> Result<(), Error> {
        let pid = other.pid();
        self.run(&format!(
            "ip link add name {interface} up type veth peer name {peer} netns {pid}"
        ))?;
        other.run(&format!("ip link set dev {peer} up"))?;
        Ok(())
    }
}

impl Drop for Namespace {
    fn drop(&mut self) {
        // Waiting closes the holder's input first.
        let _ = self.holder.wait();
    }
}
