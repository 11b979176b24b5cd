//! A process that runs beside the node. Whatever happens to it, the node goes on.

use std::io;
use std::os::fd::OwnedFd;
use std::os::unix::net::UnixStream;
use std::process::{Child, Command, ExitStatus, Stdio};
use std::time::Duration;

use smol::io::AsyncReadExt;
use smol::{Async, Timer};

use super::clock::SystemClock;

/// The pause before it is started again doubles from the first to the last. After a run of the last it begins anew.
const PAUSE_FIRST_MS: u64 = 1_000;
const PAUSE_LAST_MS: u64 = 64_000;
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

/// Runs a command again and again, until the future is dropped.
pub async fn keep_running(name: &str, mut command: Command) {
    let (clock, mut pause_ms) = (SystemClock::start(), PAUSE_FIRST_MS);
    loop {
        let begun = clock.now().mono;
        let how = match run(&mut command).await {
            Ok(status) => status.to_string(),
            Err(error) => error.to_string(),
        };
        if clock.now().mono.since(begun) > PAUSE_LAST_MS {
            pause_ms = PAUSE_FIRST_MS;
        }
        Timer::after(QUIET).await;
        log::error!("{name} has ended ({how}), and is started again in {} s", pause_ms / 1000);
        Timer::after(Duration::from_millis(pause_ms)).await;
        pause_ms = PAUSE_LAST_MS.min(2 * pause_ms);
    }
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
