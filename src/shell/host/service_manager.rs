//! The service manager (systemd): tells it when the node is ready or stops, answers its watchdog, and shows a line of status.

use std::io;
use std::os::unix::net::UnixDatagram;

use hypernode_core::types::clock::Monotonic;
use sd_notify::NotifyState;

/// The status line is renewed so often.
const STATUS_EVERY_MS: u64 = 5_000;
/// What a step of the start may take, on a card that is about to die.
const STEP_US: u32 = 300_000_000;

/// The service manager, if there is one.
pub struct ServiceManager {
    pet_every_ms: Option<u64>,
    petted: Option<Monotonic>,
    shown: Option<Monotonic>,
    line: String,
    is_ready_told: bool,
}

impl ServiceManager {
    /// Looks whether a watchdog wants to be petted.
    pub fn new() -> ServiceManager {
        let mut watchdog_us = 0;
        let watched = sd_notify::watchdog_enabled(false, &mut watchdog_us);
        // Four times as often as it must be: the loop may be busy for a while.
        let pet_every_ms = watched.then_some(watchdog_us / 1000 / 4);
        let line = String::new();
        ServiceManager { pet_every_ms, petted: None, shown: None, line, is_ready_told: true }
    }

    /// A step of the start begins, which may take its time on a slow card.
    pub fn starting(&self, step: &str) {
        tell(NotifyState::Status(step));
        tell(NotifyState::ExtendTimeoutUsec(STEP_US));
    }

    /// The node works. A manager that did not hear it would end the node: it is told until it has.
    pub fn ready(&mut self) {
        self.is_ready_told = tell(NotifyState::Ready);
    }

    /// The configuration is read again; [`ServiceManager::ready`] follows.
    pub fn reloading(&self) {
        tell(NotifyState::Reloading);
    }

    /// The node is about to end.
    pub fn stopping(&self) {
        tell(NotifyState::Stopping);
    }

    /// Called on each turn of the driver's loop: pets the watchdog and shows a line of status, each when it is time.
    pub fn turn(&mut self, now: Monotonic, line: impl FnOnce() -> String) {
        if !self.is_ready_told {
            self.ready();
        }
        let is_due =
            |last: Option<Monotonic>, every| last.is_none_or(|last| now.since(last) >= every);
        if self.pet_every_ms.is_some_and(|every| is_due(self.petted, every)) {
            self.petted = Some(now);
            tell(NotifyState::Watchdog);
        }
        if is_due(self.shown, STATUS_EVERY_MS) {
            self.shown = Some(now);
            let line = line();
            if self.line != line {
                tell(NotifyState::Status(&line));
                self.line = line;
            }
        }
    }
}

impl Default for ServiceManager {
    fn default() -> ServiceManager {
        ServiceManager::new()
    }
}

/// Tells the service manager, if there is one. False when it does not take it now: a manager that stands still must not
/// stop the node. (`sd_notify::notify` would wait for it.)
#[allow(clippy::disallowed_methods, reason = "the service manager names its socket there")]
fn tell(state: NotifyState<'_>) -> bool {
    let Some(path) = std::env::var_os("NOTIFY_SOCKET") else { return true };
    let send = || {
        let socket = UnixDatagram::unbound()?;
        socket.set_nonblocking(true)?;
        socket.send_to(state.to_string().as_bytes(), path)
    };
    match send() {
        Ok(_) => true,
        Err(error) => {
            log::debug!("the service manager does not listen: {error}");
            error.kind() != io::ErrorKind::WouldBlock
        }
    }
}
