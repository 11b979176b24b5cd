//! Dials the members on the dial list of the round, and our partners in tests. A failed dial is repeated after 0.5 s; that wait doubles up
//! to 60 s, with jitter.

use std::collections::BTreeMap;

use super::Peer;
use crate::machine::event::{Outbox, PeerId};
use crate::types::clock::Monotonic;
use crate::types::endpoint::Endpoint;
use crate::types::key::PublicKey;
use crate::types::rng::Rng;

const WAIT_MIN_MS: u64 = 500;
const WAIT_MAX_MS: u64 = 60_000;
/// A connection that stood for this long was a success; one that ends sooner, as with a peer that has banned us, is
/// one more failure.
const STOOD_MS: u64 = 60_000;

/// An HN to be connected with.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Target {
    pub key: PublicKey,
    /// Nothing as long as nobody has told us where it listens.
    pub endpoint: Option<Endpoint>,
}

#[derive(Debug, Clone, Copy)]
struct Retry {
    wait_ms: u64,
    at: Monotonic,
}

/// The dial list and how its dials went.
#[derive(Debug, Default)]
pub struct Dialler {
    targets: Vec<Target>,
    /// Members with which we have a test in this slot. They are dialled, too, but do not count as being on the list.
    test_partners: Vec<Target>,
    /// Endpoints of nodes that our operator has named. They are dialled while somebody on the list is missing.
    entry_points: Vec<Endpoint>,
    tried: BTreeMap<Endpoint, Retry>,
    /// From then on connections that we dialled and that are not in the list are closed, as others replace them.
    rotate_at: Option<Monotonic>,
}

impl Dialler {
    /// How many masternodes are on the list.
    pub fn list_len(&self) -> usize {
        self.targets.len()
    }

    /// The public keys of the masternodes on the dial list.
    pub fn keys(&self) -> impl Iterator<Item = PublicKey> {
        self.targets.iter().map(|target| target.key)
    }

    /// Endpoints of nodes that our operator has named.
    pub fn entry_points(&self) -> &[Endpoint] {
        &self.entry_points
    }

    /// Takes over the endpoints of nodes that our operator has named.
    pub fn set_entry_points(&mut self, endpoints: Vec<Endpoint>) {
        self.entry_points = endpoints;
    }

    /// Whether a masternode is on the list.
    pub fn has(&self, key: &PublicKey) -> bool {
        self.targets.iter().any(|target| target.key == *key)
    }

    /// Whether this key may answer there: nobody whom we dial listens there, or it is one of those who say so. Two can, when both are
    /// behind one router, or when one of them lies.
    pub fn may_answer(&self, endpoint: &Endpoint, key: &PublicKey) -> bool {
        let all = self.targets.iter().chain(&self.test_partners);
        let mut there = all.filter(|target| target.endpoint == Some(*endpoint)).peekable();
        there.peek().is_none() || there.any(|target| target.key == *key)
    }

    /// The list of a new round; what it dropped stays connected until `rotate_at`. Without that time only endpoints have changed.
    pub fn set_targets(
        &mut self,
        targets: Vec<(PublicKey, Option<Endpoint>)>,
        rotate_at: Option<Monotonic>,
    ) {
        self.targets =
            targets.into_iter().map(|(key, endpoint)| Target { key, endpoint }).collect();
        self.rotate_at = rotate_at.or(self.rotate_at);
        self.forget_old_retries();
    }

    /// A slot has begun in which we have tests with these members.
    pub fn set_test_partners(&mut self, partners: Vec<(PublicKey, Option<Endpoint>)>) {
        self.test_partners =
            partners.into_iter().map(|(key, endpoint)| Target { key, endpoint }).collect();
        self.forget_old_retries();
    }

    fn forget_old_retries(&mut self) {
        let mut tried = std::mem::take(&mut self.tried);
        tried.retain(|endpoint, _| self.is_dialled(endpoint));
        self.tried = tried;
    }

    /// Whether we dial this endpoint again and again.
    fn is_dialled(&self, endpoint: &Endpoint) -> bool {
        self.is_target(endpoint)
            || self.test_partners.iter().any(|partner| partner.endpoint == Some(*endpoint))
            || self.entry_points.contains(endpoint)
    }

    /// Whether somebody on the list listens there.
    fn is_target(&self, endpoint: &Endpoint) -> bool {
        self.targets.iter().any(|target| target.endpoint == Some(*endpoint))
    }

    /// A dial failed, or its connection ended, which had been ready since then.
    pub fn ended(
        &mut self,
        endpoint: Endpoint,
        now: Monotonic,
        ready: Option<Monotonic>,
        rng: &mut Rng,
    ) {
        if !self.is_dialled(&endpoint) {
            self.tried.remove(&endpoint);
            return;
        }
        let stood = ready.is_some_and(|since| now.since(since) >= STOOD_MS);
        let tried = self.tried.get(&endpoint).filter(|_| !stood);
        let before = tried.map_or(WAIT_MIN_MS / 2, |retry| retry.wait_ms);
        let wait_ms = (before * 2).clamp(WAIT_MIN_MS, WAIT_MAX_MS);
        let jittered = wait_ms * 3 / 4 + rng.below(wait_ms / 2);
        self.tried.insert(endpoint, Retry { wait_ms, at: now.plus(jittered) });
    }

    /// Whether the nodes that our operator has named are needed to find members, of whom so many are missing. Without anybody to dial, the
    /// node is the only member, or has lost its database and knows nobody any more.
    fn needs_entry_points(&self, missing: usize) -> bool {
        missing > 0 || self.targets.is_empty()
    }

    /// Connections to close because the round has others. For each of the list that we have not reached, one that we dialled
    /// before stays, or a node that nobody lets in would close its last connections.
    pub fn replaced(
        &self,
        now: Monotonic,
        peers: &BTreeMap<PeerId, Peer>,
        keys: &BTreeMap<PublicKey, PeerId>,
    ) -> Vec<PeerId> {
        if self.rotate_at.is_none_or(|at| now < at) {
            return Vec::new();
        }
        let missing = self.targets.iter().filter(|it| !keys.contains_key(&it.key)).count();
        let is_needed = |peer: &Peer| {
            self.needs_entry_points(missing) && self.entry_points.contains(&peer.endpoint)
                || self.test_partners.iter().any(|partner| peer.key == Some(partner.key))
        };
        let old = peers.values().filter(|it| it.dialled && it.is_ready() && !it.on_dial_list);
        let old: Vec<PeerId> = old.filter(|it| !is_needed(it)).map(|peer| peer.id).collect();
        let surplus = old.len().saturating_sub(missing);
        old.into_iter().take(surplus).collect()
    }

    /// When an endpoint may be dialled again.
    #[cfg(test)]
    pub fn wait_of(&self, endpoint: &Endpoint) -> Monotonic {
        self.tried.get(endpoint).map_or(Monotonic(0), |retry| retry.at)
    }

    /// Dials masternodes that are due and not `busy`, and entry points while somebody is missing; nothing that is `connected`. Returns
    /// when to look again.
    pub fn dial(
        &mut self,
        now: Monotonic,
        busy: impl Fn(&PublicKey) -> bool,
        connected: impl Fn(&Endpoint) -> bool,
        out: &mut Outbox,
    ) -> Monotonic {
        let mut next = self.rotate_at.filter(|at| *at > now).unwrap_or(now.plus(WAIT_MAX_MS));
        let missing: Vec<&Target> =
            self.targets.iter().filter(|target| !busy(&target.key)).collect();
        let mut due: Vec<Endpoint> = missing.iter().filter_map(|target| target.endpoint).collect();
        if self.needs_entry_points(missing.len()) {
            let others = self.entry_points.iter();
            due.extend(others.filter(|endpoint| !self.is_target(endpoint)));
        }
        let partners = self.test_partners.iter().filter(|partner| !busy(&partner.key));
        due.extend(partners.filter_map(|partner| partner.endpoint));
        due.retain(|endpoint| !connected(endpoint));
        for endpoint in due {
            let retry = self.tried.entry(endpoint).or_insert(Retry { wait_ms: 0, at: now });
            if retry.at > now {
                next = next.min(retry.at);
                continue;
            }
            // Should nothing ever be heard of it, it is tried again like any failure.
            retry.at = now.plus(WAIT_MAX_MS);
            out.dial(endpoint);
        }
        next
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::machine::event::Effect;
    use crate::machine::fixture::{endpoint, key};
    use crate::machine::tables::Batch;

    #[test]
    fn test_partner_cannot_have_us_connect_to_another_member() {
        let mut dialler = Dialler::default();
        dialler.set_test_partners(vec![(key(2).public(), Some(endpoint(3)))]);
        assert!(dialler.may_answer(&endpoint(3), &key(2).public()));
        assert!(!dialler.may_answer(&endpoint(3), &key(3).public()));
    }

    #[test]
    fn entry_points_are_dialled_while_somebody_is_missing() {
        let dialled = |other: Option<u8>, is_connected: bool| {
            let mut dialler = Dialler::default();
            dialler.set_entry_points(vec![endpoint(8), endpoint(2)]);
            let mut list = vec![(key(2).public(), Some(endpoint(2)))];
            list.extend(other.map(|number| (key(number).public(), None)));
            dialler.set_targets(list, None);
            let mut out = Outbox::default();
            let is_busy = |of: &PublicKey| is_connected && *of == key(2).public();
            dialler.dial(Monotonic(0), is_busy, |_| false, &mut out);
            let endpoints = out.take(Batch::default()).into_iter().filter_map(|effect| {
                if let Effect::Dial { endpoint } = effect { Some(endpoint) } else { None }
            });
            endpoints.collect::<Vec<_>>()
        };
        assert_eq!(dialled(None, true), []);
        assert_eq!(dialled(None, false), [endpoint(2), endpoint(8)]);
        assert_eq!(
            dialled(Some(3), true),
            [endpoint(8)],
            "a member whose endpoint nobody has told us"
        );
        let mut dialler = Dialler::default();
        dialler.set_entry_points(vec![endpoint(8)]);
        let mut out = Outbox::default();
        dialler.dial(Monotonic(0), |_| false, |_| false, &mut out);
        let effects = out.take(Batch::default());
        assert!(matches!(effects[..], [Effect::Dial { endpoint: at }] if at == endpoint(8)));
    }
}
