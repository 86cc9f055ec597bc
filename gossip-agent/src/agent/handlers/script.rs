//! One run of a shell command.

use std::io;
use std::os::fd::AsFd;
use std::process::ExitStatus;
use std::time::Duration;

use futures_util::TryFutureExt;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::unix::pipe::{Receiver, Sender};
use tokio::time::{Instant, sleep, timeout_at};

use crate::agent::file_limit;
use crate::supervisor::{Job, Options};
use crate::util::text::sanitize;

/// Bytes that are kept of each output, which is also the limit for a query response.
const MAX_OUTPUT: usize = 64 << 10;

/// Pause between reads beyond [`MAX_OUTPUT`], so that runaway output cannot occupy the thread of the API.
const READ_PAUSE: Duration = Duration::from_millis(5);

/// A reason why a run failed.
#[derive(Debug, thiserror::Error)]
pub(crate) enum ScriptError {
    #[error("cannot start the process")]
    Start(#[source] io::Error),
    #[error("cannot read its output")]
    Read(#[from] io::Error),
    #[error("cannot wait for the process")]
    Wait(#[source] io::Error),
    #[error("killed after a timeout of {0:?}")]
    Timeout(Duration),
    #[error("killed for writing more than {} KiB", MAX_OUTPUT >> 10)]
    Output,
    #[error("{status}{}{errors}", if errors.is_empty() { "" } else { ": " })]
    Status { status: ExitStatus, errors: String },
}

/// A command for `sh -c`.
pub(crate) struct Script<'a> {
    pub(crate) command: &'a str,
    /// Environment variables, in addition to the agent's.
    pub(crate) env: &'a [(String, String)],
    pub(crate) input: &'a [u8],
    pub(crate) timeout: Duration,
    /// Whether the standard error is part of the output, as with `2>&1`.
    pub(crate) merge_stderr: bool,
    /// Whether the output is a response, which must be complete. Otherwise only the end of a long output is kept.
    pub(crate) is_response: bool,
}

/// The agent's ends of a command's standard streams.
struct Pipes {
    stdin: Sender,
    stdout: Receiver,
    stderr: Receiver,
}

impl Script<'_> {
    /// Runs the command and returns its output. The timeout stops its job, and so does dropping the future.
    pub(crate) async fn run(self) -> Result<Vec<u8>, ScriptError> {
        let deadline = Instant::now() + self.timeout;
        let timed_out = |_| ScriptError::Timeout(self.timeout);
        let spawned = timeout_at(deadline, self.spawn()).await.map_err(timed_out)?;
        let (mut job, pipes) = spawned.map_err(ScriptError::Start)?;
        // The outputs stay open while the job stops, so that SIGPIPE does not end its cleanup.
        let Pipes { stdin, mut stdout, mut stderr } = pipes;
        let finish = async {
            let exit = job.wait().map_err(ScriptError::Wait);
            tokio::try_join!(
                self.write(stdin),
                self.read(&mut stdout),
                self.read(&mut stderr),
                exit
            )
        };
        let ((), output, errors, status) =
            match timeout_at(deadline, finish).await.map_err(timed_out) {
                Ok(Ok(finished)) => finished,
                Ok(Err(error)) | Err(error) => {
                    job.stop().await;
                    return Err(error);
                }
            };
        // It may have left background processes behind on purpose.
        job.detach();
        if status.success() {
            return Ok(output);
        }
        // The shell reports a syntax error before it redirects anything.
        let errors = if self.merge_stderr && errors.is_empty() { output } else { errors };
        // On a terminal, a carriage return would overwrite the log line.
        let errors = String::from_utf8_lossy(&errors);
        let errors = sanitize(errors.trim_end().lines().last().unwrap_or_default());
        Err(ScriptError::Status { status, errors })
    }

    async fn spawn(&self) -> io::Result<(Job, Pipes)> {
        let (job_stdin, stdin) = io::pipe()?;
        let (stdout, job_stdout) = io::pipe()?;
        let (stderr, job_stderr) = io::pipe()?;
        let pipes = Pipes {
            stdin: Sender::from_owned_fd(stdin.into())?,
            stdout: Receiver::from_owned_fd(stdout.into())?,
            stderr: Receiver::from_owned_fd(stderr.into())?,
        };
        let options = Options {
            command: vec!["sh".into(), "-c".into(), self.shell_line().into()],
            env: self.env,
            // Only the agent may notify the service manager, and a script's output may reach other members.
            env_remove: &["NOTIFY_SOCKET", "GOSSIP_TOKEN"],
            stdio: [job_stdin.as_fd(), job_stdout.as_fd(), job_stderr.as_fd()],
            deadline: None,
        };
        Ok((Job::spawn(options).await?, pipes))
    }

    async fn write(&self, mut pipe: Sender) -> Result<(), ScriptError> {
        // A command need not read its input.
        let _ = pipe.write_all(self.input).await;
        Ok(())
    }

    /// Reads an output until the command and its children have closed it.
    async fn read(&self, pipe: &mut Receiver) -> Result<Vec<u8>, ScriptError> {
        let mut bytes = Vec::new();
        while pipe.read_buf(&mut bytes).await? > 0 {
            let excess = bytes.len().saturating_sub(MAX_OUTPUT);
            if excess == 0 {
                continue;
            }
            if self.is_response {
                return Err(ScriptError::Output);
            }
            bytes.drain(..excess);
            sleep(READ_PAUSE).await;
        }
        Ok(bytes)
    }

    /// Returns the command after its setup, which shares the first line so that errors have the right line numbers.
    fn shell_line(&self) -> String {
        // Programs that use `select` fail with descriptors above the usual limit.
        let limit = file_limit::original().map(|limit| format!("ulimit -S -n {limit}; "));
        let redirect = if self.merge_stderr { "exec 2>&1; " } else { "" };
        format!("{}{redirect}{}", limit.unwrap_or_default(), self.command)
    }
}

/// Returns the name of a tag's environment variable.
pub(super) fn tag_env_name(prefix: &str, tag: &str) -> String {
    let tag = tag.replace(|letter: char| !letter.is_ascii_alphanumeric(), "_");
    format!("{prefix}_{}", tag.to_ascii_uppercase())
}
