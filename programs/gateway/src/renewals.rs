//! Lets the renewals of leases overtake the other writes of a gateway.
//!
//! Calls run in the order of the journal, and a large write can take minutes. A lease would end
//! meanwhile. But it does no harm to renew a lease twice. So a renewal that is held up is also sent
//! without a number, and its client gets the first of the two answers. If the members do not take
//! it, the one in the journal still runs.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::time::Duration;

use hypernode_http::signal::WakeSignal;
use hypernode_kv::messages::LeaseResponse;
use hypernode_runner::ranges::{self, GROUP_MAX, Outcome};
use prost::Message;
use smol::Timer;
use smol::channel::Sender;

use crate::servers::FailoverServers;

/// How long renewals wait for their turn before they overtake, and the pause between two attempts.
const OVERTAKE_DELAY: Duration = Duration::from_millis(250);

/// The renewals that are in the journal, and whose clients wait for an answer.
#[derive(Default)]
pub(crate) struct WaitingRenewals {
    /// The lease and the client of each, by call number. The size of the journal bounds it.
    by_call: RefCell<BTreeMap<u64, (i64, Sender<Outcome>)>>,
    is_held_up: Cell<bool>,
    added: WakeSignal,
}

impl WaitingRenewals {
    pub(crate) fn add(&self, number: u64, lease: i64, client: Sender<Outcome>) {
        self.by_call.borrow_mut().insert(number, (lease, client));
        self.added.raise();
    }

    pub(crate) fn remove(&self, number: u64) {
        self.by_call.borrow_mut().remove(&number);
    }

    /// Notes whether the group that is being sent has other calls than renewals.
    pub(crate) fn set_held_up(&self, is_held_up: bool) {
        self.is_held_up.set(is_held_up);
    }

    /// Sends the renewals that are held up. Never returns.
    pub(crate) async fn overtake<T>(
        &self,
        servers: &FailoverServers,
        path: &str,
        timeout: Duration,
    ) -> T {
        // A member that refuses these requests may still be the best one for all others.
        let servers = servers.duplicate();
        loop {
            let calls = self.next_held_up().await;
            let leases: Vec<i64> = calls.iter().map(|(_, lease)| *lease).collect();
            let body = Some(ranges::encode(&leases).into());
            let Ok((_, answer)) = servers.ask(path, body, timeout).await else { continue };
            let responses: Vec<Vec<u8>> = ranges::decode(&answer).unwrap_or_default();
            for ((number, _), response) in calls.into_iter().zip(responses) {
                let Some((_, client)) = self.by_call.borrow_mut().remove(&number) else { continue };
                // If the lease is unknown, its grant may still wait in the journal.
                if LeaseResponse::decode(&response[..]).is_ok_and(|lease| lease.ttl > 0) {
                    let _ = client.try_send(Outcome::Done(response));
                }
            }
        }
    }

    /// Waits until a renewal is held up, and returns the call numbers and leases of all that wait.
    async fn next_held_up(&self) -> Vec<(u64, i64)> {
        loop {
            let Some(newest) = self.by_call.borrow().keys().next_back().copied() else {
                self.added.wait().await;
                continue;
            };
            Timer::after(OVERTAKE_DELAY).await;
            let mut waiting = self.by_call.borrow_mut();
            waiting.retain(|_, (_, client)| !client.is_closed());
            if self.is_held_up.get() && waiting.range(..=newest).next().is_some() {
                return waiting
                    .iter()
                    .take(GROUP_MAX)
                    .map(|(number, (lease, _))| (*number, *lease))
                    .collect();
            }
        }
    }
}
