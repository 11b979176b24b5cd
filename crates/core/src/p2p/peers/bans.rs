//! Bans: peers to which we do not talk for a while, because of what they did.
//!
//! A stranger can make up a new key for each connection. A masternode cannot: its key is
//! registered, and that costs collateral. So when the list of bans is full, strangers are forgotten
//! first. Otherwise a banned masternode could push itself out of the list by having a thousand
//! made-up keys banned.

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
        let ban = Ban {
            is_masternode: peer.masternode,
            until: now.plus(BAN_MS),
            endpoint: peer.endpoint,
            reason,
        };
        self.keys.insert(key, ban);
        if self.keys.len() > BANS_MAX {
            let least_needed =
                self.keys.iter().min_by_key(|(_, ban)| (ban.is_masternode, ban.until));
            if let Some((&key, _)) = least_needed {
                self.keys.remove(&key);
            }
        }
    }

    pub(crate) fn contains(&self, key: &PublicKey) -> bool {
        self.keys.contains_key(key)
    }

    pub(crate) fn count(&self) -> usize {
        self.keys.len()
    }

    pub(crate) fn expire(&mut self, now: Monotonic) {
        self.keys.retain(|_, ban| ban.until > now);
    }

    /// The latest bans, the newest first.
    pub(crate) fn status(&self, now: Monotonic, names: Names<'_>) -> Vec<BannedPeer> {
        let mut list: Vec<_> = self.keys.iter().collect();
        list.sort_by_key(|(_, ban)| Reverse(ban.until));
        list.into_iter()
            .take(BANS_IN_STATUS_MAX)
            .map(|(key, ban)| {
                let (address, name) = names.of(key);
                BannedPeer {
                    public_key: *key,
                    address,
                    name,
                    endpoint: ban.endpoint.to_string(),
                    code: ban.reason.code().to_owned(),
                    message: ban.reason.to_string(),
                    left_ms: ban.until.since(now),
                }
            })
            .collect()
    }
}
