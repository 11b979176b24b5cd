//! The processor of a slow host. Each event and each signature keeps it busy, and what arrives
//! meanwhile has to wait. Other hosts take no time at all.

use std::collections::VecDeque;

use hypernode_core::contract::event::Input;

/// What an event and a signature take on a PC, in microseconds.
const EVENT_US: u64 = 20;
const SIGNATURE_US: u64 = 50;
/// A handshake costs about as much as this many signatures.
const HANDSHAKE_SIGNATURES: u64 = 5;

#[derive(Default)]
pub(crate) struct Processor {
    /// How many times slower than a PC the host is. With 0 it is never busy.
    pub slowdown: u64,
    busy_until_us: u64,
    /// The inputs that wait, each with its frame number and the time of its arrival.
    backlog: VecDeque<(Input, u64, u64)>,
}

impl Processor {
    /// When the event that was begun last is done. No frame leaves the host earlier.
    pub(crate) fn busy_until(&self) -> u64 {
        self.busy_until_us / 1_000
    }

    /// When the next input is handled, given when the node wants to be woken.
    pub(crate) fn next_turn(&self, wake: u64) -> u64 {
        if self.backlog.is_empty() { self.busy_until().max(wake) } else { self.busy_until() }
    }

    /// How long the oldest input will have waited when its turn comes.
    pub(crate) fn lag_ms(&self, now: u64) -> u64 {
        let arrived_at = self.backlog.front().map_or(now, |(_, _, arrived_at)| *arrived_at);
        self.busy_until().max(now) - arrived_at
    }

    /// Takes an input, and returns the one that is handled now, if any. Only what comes from the
    /// network waits, since scenarios expect their own requests to be answered at once.
    pub(crate) fn admit(&mut self, now: u64, input: Input, frame: u64) -> Option<(Input, u64)> {
        let is_busy = now < self.busy_until();
        if !is_busy && self.backlog.is_empty() {
            return Some((input, frame));
        }
        if is_from_network(&input) {
            self.backlog.push_back((input, frame, now));
        } else if !matches!(input, Input::Wake) {
            return Some((input, frame));
        }
        if is_busy {
            return None;
        }
        let (input, frame, _) = self.backlog.pop_front()?;
        Some((input, frame))
    }

    pub(crate) fn spend_event(&mut self, now: u64, signatures: u64) {
        self.spend(now, EVENT_US + signatures * SIGNATURE_US);
    }

    pub(crate) fn spend_handshake(&mut self, now: u64) {
        self.spend(now, HANDSHAKE_SIGNATURES * SIGNATURE_US);
    }

    /// Forgets the work of a process that has ended.
    pub(crate) fn reset(&mut self) {
        *self = Processor { slowdown: self.slowdown, ..Processor::default() };
    }

    fn spend(&mut self, now: u64, pc_us: u64) {
        if self.slowdown > 0 {
            self.busy_until_us = self.busy_until_us.max(now * 1_000) + pc_us * self.slowdown;
        }
    }
}

/// A trust list is handed in through the API, and waits like a frame.
fn is_from_network(input: &Input) -> bool {
    matches!(
        input,
        Input::Connected { .. }
            | Input::DialFailed { .. }
            | Input::Received { .. }
            | Input::Relayed { .. }
            | Input::TrustList(_)
            | Input::Disconnected { .. }
    )
}
