//! Remembers how recent connections ended, for the operator. Connections with one IP address that
//! ended for the same reason share an entry, so that a flood cannot fill the list.

use std::collections::VecDeque;

use crate::contract::status::EndedPeer;
use crate::rules::names::Names;
use crate::types::clock::Monotonic;
use crate::types::endpoint::Endpoint;
use crate::types::key::PublicKey;
use crate::types::message::ByeReason;

/// The most entries in the history. When it is full, the oldest entry of the larger group, dialled
/// or accepted, is evicted: a flood of strangers must not hide why our dials fail.
const DISCONNECTS_MAX: usize = 64;

/// The last connections that ended.
#[derive(Debug, Default)]
pub struct DisconnectHistory {
    /// The entries, oldest first. There are at most [`DISCONNECTS_MAX`].
    list: VecDeque<Disconnect>,
}

/// How and when a connection ended.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Disconnect {
    /// The peer's endpoint. The port is meaningless if the peer dialled us.
    pub endpoint: Endpoint,
    pub dialled: bool,
    /// The peer's key, if it had proven one.
    pub key: Option<PublicKey>,
    /// Whether we closed the connection.
    pub by_us: bool,
    /// The reason as a stable code for programs.
    pub code: &'static str,
    /// The reason as text for people.
    pub message: String,
    pub at: Monotonic,
    /// How many connections with this IP address ended in the same way.
    pub count: u64,
}

impl Disconnect {
    /// The entry for an accepted connection that we closed with this reason.
    pub fn of_bye(endpoint: Endpoint, reason: ByeReason, at: Monotonic) -> Disconnect {
        Disconnect {
            endpoint,
            dialled: false,
            key: None,
            by_us: true,
            code: reason.code(),
            message: reason.to_string(),
            at,
            count: 1,
        }
    }

    fn has_same_ip_and_reason(&self, other: &Disconnect) -> bool {
        self.endpoint.ip == other.endpoint.ip
            && self.dialled == other.dialled
            && self.by_us == other.by_us
            && self.code == other.code
    }
}

impl DisconnectHistory {
    /// Adds a disconnect, and merges it with an earlier one of the same address and reason.
    pub fn add(&mut self, mut end: Disconnect) {
        if let Some(at) = self.list.iter().position(|other| other.has_same_ip_and_reason(&end)) {
            let before = self.list.remove(at).map_or(0, |before| before.count);
            end.count = end.count.saturating_add(before);
        } else if self.list.len() >= DISCONNECTS_MAX {
            let dialled = self.list.iter().filter(|end| end.dialled).count();
            let are_most_dialled = dialled * 2 > self.list.len();
            if let Some(oldest) = self.list.iter().position(|end| end.dialled == are_most_dialled) {
                self.list.remove(oldest);
            }
        }
        self.list.push_back(end);
        debug_assert!(self.list.len() <= DISCONNECTS_MAX);
    }

    /// All entries as the status shows them, the newest first.
    pub fn status(&self, now: Monotonic, names: Names<'_>) -> Vec<EndedPeer> {
        self.list
            .iter()
            .rev()
            .map(|end| {
                let (address, name) = end.key.map(|key| names.of(&key)).unzip();
                EndedPeer {
                    endpoint: end.endpoint.to_string(),
                    dialled: end.dialled,
                    public_key: end.key,
                    address,
                    name: name.flatten(),
                    by_us: end.by_us,
                    code: end.code.to_owned(),
                    message: end.message.clone(),
                    count: end.count,
                    ended_ms: now.since(end.at),
                }
            })
            .collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::types::network::Network;

    #[test]
    fn equal_disconnects_are_counted_together_and_the_oldest_entry_leaves_first() {
        let network = Network::test();
        let mut history = DisconnectHistory::default();
        let end = |ip: u8, reason, at| {
            let endpoint = Endpoint { ip: [9, 9, 9, ip].into(), port: at };
            Disconnect::of_bye(endpoint, reason, Monotonic(u64::from(at)))
        };
        for at in 0..1_000 {
            history.add(end(1, ByeReason::Budget, at));
        }
        history.add(end(1, ByeReason::Invalid, 1_000));
        let show = |history: &DisconnectHistory| {
            let names = Names { network: &network, state: None };
            let list = history.status(Monotonic(2_000), names).into_iter();
            list.map(|it| (it.endpoint, it.code, it.count, it.ended_ms)).collect::<Vec<_>>()
        };
        let newest = ("9.9.9.1:1000".to_owned(), "invalid".to_owned(), 1, 1_000);
        let flood = ("9.9.9.1:999".to_owned(), "budget".to_owned(), 1_000, 1_001);
        assert_eq!(show(&history), [newest, flood.clone()]);
        for ip in 2..=64 {
            history.add(end(ip, ByeReason::Full, 1_001));
        }
        let list = show(&history);
        assert_eq!(list.len(), DISCONNECTS_MAX);
        assert!(!list.contains(&flood), "the oldest has left");
        assert!(list.iter().any(|it| it.1 == "invalid"));
    }

    #[test]
    fn strangers_do_not_hide_why_dials_failed() {
        let network = Network::test();
        let mut history = DisconnectHistory::default();
        let add = |history: &mut DisconnectHistory, dialled, ip: u8| {
            let endpoint = Endpoint { ip: [9, 9, 9, ip].into(), port: 1 };
            let end = Disconnect::of_bye(endpoint, ByeReason::Full, Monotonic(0));
            history.add(Disconnect { dialled, ..end });
        };
        (0..40).for_each(|ip| add(&mut history, true, ip));
        (0..200).for_each(|ip| add(&mut history, false, ip));
        let list = history.status(Monotonic(0), Names { network: &network, state: None });
        assert_eq!(list.iter().filter(|end| end.dialled).count(), DISCONNECTS_MAX / 2);
        assert_eq!(list.len(), DISCONNECTS_MAX);
    }
}
