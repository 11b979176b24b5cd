//! A process that runs beside the node. Whatever happens to it, the node goes on.

use std::io;
use std::os::fd::OwnedFd;
use std::os::unix::net::UnixStream;
use std::process::{Child, Command, ExitStatus, Stdio};
use std::time::Duration;

use smol::io::AsyncReadExt;
use smol::{Async, Timer};

/// The delay before a child's exit is reported. A signal to our process group ends the child just
/// before us, which should not be logged as a failure.
const EXIT_REPORT_DELAY: Duration = Duration::from_millis(200);

/// A child process that is killed on drop.
pub(crate) struct KillOnDrop(pub Child);

impl Drop for KillOnDrop {
    fn drop(&mut self) {
        // Ignore errors: the child may have exited already.
        let _ = self.0.kill().and_then(|()| self.0.wait());
    }
}

/// Runs a command until it ends or the future is dropped, and returns how it has ended.
pub async fn run_once(command: &mut Command) -> String {
    let how = match run(command).await {
        Ok(status) => status.to_string(),
        Err(error) => error.to_string(),
    };
    Timer::after(EXIT_REPORT_DELAY).await;
    format!("its process has ended ({how})")
}

/// Runs a command until it exits. Its standard input is a socket, so EOF on our end shows the exit
/// without a thread or a signal handler.
async fn run(command: &mut Command) -> io::Result<ExitStatus> {
    let (ours, theirs) = UnixStream::pair()?;
    let mut ours = Async::new(ours)?;
    let started = command.stdin(OwnedFd::from(theirs)).spawn();
    // `command` still holds the child's end of the socket, which would prevent EOF.
    command.stdin(Stdio::null());
    let mut running = KillOnDrop(started?);
    while ours.read(&mut [0]).await? > 0 {}
    running.0.wait()
}
