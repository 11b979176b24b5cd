//! The process of a node: its limit of open files, the signals that control it, and its tie to
//! another process.

use std::os::fd::OwnedFd;
use std::time::Duration;
use std::{fs, io};

use async_signal::{Signal, Signals};
use rustix::process::{Pid, PidfdFlags, Resource, Rlimit, getrlimit, setrlimit};
use rustix::time::{ClockId, clock_gettime};
use smol::Async;
use smol::stream::StreamExt;

/// Descriptors that this process may hold; `None` for no limit.
pub fn open_files_max() -> Option<u64> {
    getrlimit(Resource::Nofile).current
}

/// Allows this process as many descriptors as it may ask for. Most shells start with 1,024.
pub fn raise_open_files_max() {
    let limit = getrlimit(Resource::Nofile);
    // If this fails, the old limit holds, and `open_files_max` says so.
    let _ = setrlimit(Resource::Nofile, Rlimit { current: limit.maximum, ..limit });
}

/// The time since the machine has started.
pub fn uptime_ms() -> u64 {
    let uptime = Duration::try_from(clock_gettime(ClockId::Boottime)).unwrap_or_default();
    u64::try_from(uptime.as_millis()).unwrap_or(u64::MAX)
}

/// A text that differs after each start of the machine. `None` where a sandbox hides it.
pub(crate) fn boot_id() -> Option<Vec<u8>> {
    fs::read("/proc/sys/kernel/random/boot_id").ok()
}

/// The bytes that this process has written to disk, which measure the wear on an SD card. The file
/// system's own writes are not included. `None` if the kernel does not count them.
pub fn bytes_written() -> Option<u64> {
    parse_write_bytes(&fs::read_to_string("/proc/self/io").ok()?)
}

/// Milliseconds of CPU time that this process has used.
pub(crate) fn cpu_ms() -> u64 {
    let used = clock_gettime(ClockId::ProcessCPUTime);
    u64::try_from(used.tv_sec).unwrap_or(0) * 1000
        + u64::try_from(used.tv_nsec).unwrap_or(0) / 1_000_000
}

/// The memory of this process, without the pages of files, which the kernel takes back when it
/// needs them.
pub(crate) fn memory_bytes() -> Option<u64> {
    let text = fs::read_to_string("/proc/self/status").ok()?;
    let kib = text.lines().find_map(|line| line.strip_prefix("RssAnon:"))?;
    kib.split_whitespace().next()?.parse::<u64>().ok().map(|kib| kib * 1024)
}

fn parse_write_bytes(text: &str) -> Option<u64> {
    text.lines().find_map(|line| line.strip_prefix("write_bytes: "))?.parse().ok()
}

/// An operator's command to a running node.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Control {
    /// Stop the node. The text names the cause for the log, such as "SIGTERM".
    Stop(&'static str),
    /// Reload the configuration.
    Reload,
    /// Write the node's status to the log.
    Report,
}

/// The signals that control a node: SIGTERM, SIGINT, SIGHUP and SIGUSR1.
pub struct ControlSignals(Signals);

impl ControlSignals {
    /// Installs the handlers, so that the control signals no longer kill the process.
    pub fn new() -> io::Result<ControlSignals> {
        Signals::new([Signal::Term, Signal::Int, Signal::Hup, Signal::Usr1]).map(ControlSignals)
    }

    /// Waits for the next signal, and returns the command that it stands for.
    pub async fn next(&mut self) -> Control {
        match self.0.next().await {
            Some(Ok(Signal::Hup)) => Control::Reload,
            Some(Ok(Signal::Usr1)) => Control::Report,
            Some(Ok(Signal::Int)) => Control::Stop("SIGINT"),
            Some(_) | None => Control::Stop("SIGTERM"),
        }
    }
}

/// How this process is made to stop when another process exits.
pub enum Tie {
    /// The other process is our parent, and the kernel kills us when it exits.
    Kernel,
    /// The other process is not our parent, so we wait for its exit on a pidfd.
    Watch(Async<OwnedFd>),
    /// There is no process to follow, or it cannot be watched. This process keeps running.
    None,
}

impl Tie {
    /// Ties this process to another: killed with it when that is the parent, asked to stop
    /// otherwise.
    ///
    /// The kernel acts when the *thread* that started us ends: a parent starts its nodes from its
    /// main thread.
    pub fn to(process: u32) -> io::Result<Tie> {
        let Some(pid) = i32::try_from(process).ok().and_then(Pid::from_raw) else {
            return Ok(Tie::None);
        };
        if rustix::process::getppid() == Some(pid) {
            let kill = Some(rustix::process::Signal::KILL);
            rustix::process::set_parent_process_death_signal(kill)?;
            // If the parent exited just before that call, the signal will never come.
            if rustix::process::getppid() != Some(pid) {
                return Err(io::Error::other("the process that started this node is gone"));
            }
            return Ok(Tie::Kernel);
        }
        match rustix::process::pidfd_open(pid, PidfdFlags::empty()) {
            Ok(process) => Async::new_nonblocking(process).map(Tie::Watch),
            Err(_) => Ok(Tie::None),
        }
    }

    /// Waits for the end of the other process; for ever when it is not watched.
    pub async fn ended(&self) {
        match self {
            // After an error the process can no longer be watched, so we keep running.
            Tie::Watch(process) if process.readable().await.is_ok() => {}
            Tie::Watch(_) | Tie::Kernel | Tie::None => smol::future::pending().await,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn written_bytes_are_those_that_reach_a_disk() {
        let text = "wchar: 900\nwrite_bytes: 4096\ncancelled_write_bytes: 7\n";
        assert_eq!(parse_write_bytes(text), Some(4096));
        assert_eq!(parse_write_bytes("wchar: 900\n"), None);
    }
}
