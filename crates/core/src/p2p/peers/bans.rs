//! Bans: peers to which we do not talk for a while, because of what they did.
//!
//! A stranger can make up a new key for each connection, a masternode cannot: its key is
//! registered, and that costs collateral. So a full list forgets strangers first. Otherwise a
//! masternode that was banned could have itself pushed out of the list by a thousand keys made up
//! for that.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use super::Peer;
use crate::contract::status::BannedPeer;
use crate::rules::names::Names;
use crate::types::clock::Monotonic;
use crate::types::endpoint::Endpoint;
use crate::types::key::PublicKey;
use crate::types::message::ByeReason;

/// The most keys that are banned at the same time.
const BANS_MAX: usize = 1024;
pub(crate) const BAN_MS: u64 = 5 * 60_000;
/// The status shows this many of the latest bans.
const BANS_IN_STATUS_MAX: usize = 64;

#[derive(Debug, Default)]
pub(crate) struct Bans {
    keys: BTreeMap<PublicKey, Ban>,
}

#[derive(Debug)]
struct Ban {
    is_masternode: bool,
    until: Monotonic,
    endpoint: Endpoint,
    reason: ByeReason,
}

impl Bans {
    /// Bans a key from now on, for [`BAN_MS`].
    pub(crate) fn add(&mut self, key: PublicKey, peer: &Peer, reason: ByeReason, now: Monotonic) {
        let (is_masternode, until, endpoint) = (peer.masternode, now.plus(BAN_MS), peer.endpoint);
        self.keys.insert(key, Ban { is_masternode, until, endpoint, reason });
        if self.keys.len() > BANS_MAX {
            let next = self.keys.iter().min_by_key(|(_, it)| (it.is_masternode, it.until));
            let next = next.map(|(key, _)| *key);
            next.map(|key| self.keys.remove(&key));
        }
    }

    pub(crate) fn contains(&self, key: &PublicKey) -> bool {
        self.keys.contains_key(key)
    }

    pub(crate) fn count(&self) -> usize {
        self.keys.len()
    }

    pub(crate) fn expire(&mut self, now: Monotonic) {
        self.keys.retain(|_, it| it.until > now);
    }

    /// The latest bans, the newest first.
    pub(crate) fn status(&self, now: Monotonic, names: Names<'_>) -> Vec<BannedPeer> {
        let mut list: Vec<_> = self.keys.iter().collect();
        list.sort_by_key(|(_, it)| Reverse(it.until));
        let status = |(key, it): (&PublicKey, &Ban)| {
            let (address, name) = names.of(key);
            BannedPeer {
                public_key: *key,
                address,
                name,
                endpoint: it.endpoint.to_string(),
                code: it.reason.code().to_owned(),
                message: it.reason.to_string(),
                left_ms: it.until.since(now),
            }
        };
        list.into_iter().take(BANS_IN_STATUS_MAX).map(status).collect()
    }
}
