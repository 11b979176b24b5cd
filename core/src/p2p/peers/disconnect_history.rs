//! Disconnect history: how the last connections ended, for people. All connections with one address that ended alike are one
//! entry, so that a flood takes one place and not all.

use std::collections::VecDeque;

use crate::contract::status::EndedPeer;
use crate::rules::names::Names;
use crate::types::clock::Monotonic;
use crate::types::endpoint::Endpoint;
use crate::types::key::PublicKey;
use crate::types::message::ByeReason;

/// Entries kept. Of those dialled and those accepted the larger half loses the entry that was added to least recently: many
/// strangers that come in must not hide why we do not reach others.
const DISCONNECTS_MAX: usize = 64;

/// The last connections that ended.
#[derive(Debug, Default)]
pub struct DisconnectHistory {
    /// The newest last.
    list: VecDeque<Disconnect>,
}

/// The end of a connection.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Disconnect {
    /// Of an accepted connection the port means nothing.
    pub endpoint: Endpoint,
    pub dialled: bool,
    /// Nothing when it had not proven who it is.
    pub key: Option<PublicKey>,
    /// Whether we ended it.
    pub by_us: bool,
    /// Why, for programs.
    pub code: &'static str,
    /// Why, for people.
    pub message: String,
    pub at: Monotonic,
    /// How many there were that ended like this.
    pub count: u64,
}

impl Disconnect {
    /// We ended a connection for one of the reasons that a bye may give.
    pub fn of_bye(endpoint: Endpoint, reason: ByeReason, at: Monotonic) -> Disconnect {
        let (code, message) = (reason.code(), reason.to_string());
        Disconnect { endpoint, dialled: false, key: None, by_us: true, code, message, at, count: 1 }
    }

    fn is_like(&self, other: &Disconnect) -> bool {
        let kind = |end: &Disconnect| (end.endpoint.ip, end.dialled, end.by_us, end.code);
        kind(self) == kind(other)
    }
}

impl DisconnectHistory {
    /// Adds one.
    pub fn add(&mut self, mut end: Disconnect) {
        if let Some(at) = self.list.iter().position(|other| other.is_like(&end)) {
            let before = self.list.remove(at).map_or(0, |before| before.count);
            end.count = end.count.saturating_add(before);
        } else if self.list.len() >= DISCONNECTS_MAX {
            let dialled = self.list.iter().filter(|end| end.dialled).count();
            let larger = dialled * 2 > self.list.len();
            let oldest = self.list.iter().position(|end| end.dialled == larger);
            oldest.map(|at| self.list.remove(at));
        }
        self.list.push_back(end);
    }

    /// All that are kept, the newest first.
    pub fn status(&self, now: Monotonic, names: Names<'_>) -> Vec<EndedPeer> {
        let status = |end: &Disconnect| {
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
        };
        self.list.iter().rev().map(status).collect()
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
