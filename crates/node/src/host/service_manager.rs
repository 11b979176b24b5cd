//! The service manager (systemd): tells it when the node is ready or stops, answers its watchdog,
//! and shows a line of status.

use std::ffi::OsStr;
use std::io;
use std::os::unix::net::UnixDatagram;

use hypernode_core::types::clock::Monotonic;
use sd_notify::NotifyState;

use super::ticker::period_end;

/// The timeout of each start-up step, in microseconds. It allows for a worn-out SD card.
const START_STEP_TIMEOUT_US: u32 = 300_000_000;
/// The status line is renewed at most this often.
const STATUS_INTERVAL_MS: u64 = 5_000;

/// Sends notifications to systemd. Does nothing if the node runs without it.
pub struct ServiceManager {
    watchdog_interval_ms: Option<u64>,
    next_watchdog_ping: Monotonic,
    next_status_update: Monotonic,
    last_status_line: String,
    is_ready_sent: bool,
}

impl ServiceManager {
    /// Reads from the environment whether systemd's watchdog is on, and its timeout.
    pub fn new() -> ServiceManager {
        // Ping four times as often as required, since the loop may be busy for a while.
        let watchdog_interval_ms = sd_notify::watchdog_enabled()
            .map(|timeout| u64::try_from(timeout.as_millis() / 4).unwrap_or(u64::MAX).max(1));
        ServiceManager {
            watchdog_interval_ms,
            next_watchdog_ping: Monotonic(0),
            next_status_update: Monotonic(0),
            last_status_line: String::new(),
            is_ready_sent: true,
        }
    }

    /// Reports that a start-up step begins, and extends systemd's timeout for it.
    pub fn starting(&self, step: &str) {
        notify(NotifyState::Status(step));
        notify(NotifyState::ExtendTimeoutUsec(START_STEP_TIMEOUT_US));
    }

    /// Reports that the node is ready. This is retried until delivered, since systemd would
    /// otherwise kill the node.
    pub fn ready(&mut self) {
        self.is_ready_sent = notify(NotifyState::Ready);
    }

    /// Reports that the configuration is being reloaded. Call [`ServiceManager::ready`] afterwards.
    pub fn reloading(&self) {
        notify(NotifyState::Reloading);
    }

    /// Reports that the node is shutting down.
    pub fn stopping(&self) {
        notify(NotifyState::Stopping);
    }

    /// When [`ServiceManager::turn`] has to ping the watchdog, if that is on.
    pub(crate) fn next_watchdog_ping(&self) -> Option<Monotonic> {
        self.watchdog_interval_ms.is_some().then_some(self.next_watchdog_ping)
    }

    /// Pings the watchdog and updates the status line, each if it is due. Called on each iteration
    /// of the driver's loop.
    pub fn turn(&mut self, now: Monotonic, line: impl FnOnce() -> String) {
        if !self.is_ready_sent {
            self.ready();
        }
        if let Some(interval_ms) = self.watchdog_interval_ms
            && now >= self.next_watchdog_ping
        {
            self.next_watchdog_ping = period_end(now, interval_ms);
            notify(NotifyState::Watchdog);
        }
        if now >= self.next_status_update {
            self.next_status_update = period_end(now, STATUS_INTERVAL_MS);
            let line = line();
            if self.last_status_line != line {
                notify(NotifyState::Status(&line));
                self.last_status_line = line;
            }
        }
    }
}

impl Default for ServiceManager {
    fn default() -> ServiceManager {
        ServiceManager::new()
    }
}

/// Notifies the service manager, if there is one. Returns false if its socket is full. Unlike
/// `sd_notify::notify` this never blocks, so a hung manager cannot stall the node.
#[allow(clippy::disallowed_methods, reason = "the service manager names its socket there")]
fn notify(state: NotifyState<'_>) -> bool {
    let Some(path) = std::env::var_os("NOTIFY_SOCKET") else { return true };
    match send_without_blocking(&path, &state.to_string()) {
        Ok(()) => true,
        Err(error) => {
            log::debug!("the service manager does not listen: {error}");
            error.kind() != io::ErrorKind::WouldBlock
        }
    }
}

fn send_without_blocking(socket_path: &OsStr, text: &str) -> io::Result<()> {
    let socket = UnixDatagram::unbound()?;
    socket.set_nonblocking(true)?;
    socket.send_to(text.as_bytes(), socket_path)?;
    Ok(())
}
