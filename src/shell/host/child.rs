//! A process that runs beside the node. Whatever happens to it, the node goes on.

use std::io;
use std::os::fd::OwnedFd;
use std::os::unix::net::UnixStream;
use std::process::{Child, Command, ExitStatus, Stdio};
use std::time::Duration;

use smol::io::AsyncReadExt;
use smol::{Async, Timer};

/// A signal to our whole group ends it a moment before us, which is no news.
const QUIET: Duration = Duration::from_millis(200);

/// Dropping it ends the process.
struct Running(Child);

impl Drop for Running {
    fn drop(&mut self) {
        // It may have ended already.
        let _ = self.0.kill().and_then(|()| self.0.wait());
    }
}

/// Runs a command until it ends or the future is dropped, and returns how it has ended.
pub async fn run_once(command: &mut Command) -> String {
    let how =
        run(command).await.map_or_else(|error| error.to_string(), |status| status.to_string());
    Timer::after(QUIET).await;
    format!("its process has ended ({how})")
}

/// Its standard input is a socket, whose end tells us of its own without a thread or a signal.
async fn run(command: &mut Command) -> io::Result<ExitStatus> {
    let (ours, theirs) = UnixStream::pair()?;
    let mut ours = Async::new(ours)?;
    let started = command.stdin(OwnedFd::from(theirs)).spawn();
    // The command would keep the other end open.
    command.stdin(Stdio::null());
    let mut running = Running(started?);
    while ours.read(&mut [0]).await? > 0 {}
    running.0.wait()
}
