//! Keeps the newest peer record of each member, and exchanges these with other members
//! (`docs/protocol.md` §18).
//!
//! Home connections get new IP addresses, so the chain cannot say for long where a member is. Each
//! member signs a *peer record* that says it, and the newest one counts. Records are told to
//! members only, since an IP address tells where somebody lives. Only those of readers are public.
//!
//! A new record is passed on to all connected members. A node that was offline has missed some.
//! Sending it all records would take 60 kB on each new connection in a network of 500. So the
//! records are sorted into 16 buckets, a node sends a digest of each bucket, and its peer asks for
//! the buckets that differ.
//!
//! A record proves only what a member says, which may be the address of a victim. So the book also
//! remembers at which of these addresses we have met the member. `peers/dialler.rs` tries the other
//! ones rarely. Our own addresses come from `reachability.rs`.

use std::collections::BTreeMap;
use std::net::IpAddr;

use serde::{Deserialize, Serialize};

use super::peers::{Peer, Peers, Target};
use crate::contract::event::PeerId;
use crate::contract::event_context::{EventContext, Identity};
use crate::contract::tables::{self, DbView, Table};
use crate::rules::sealed::SealedState;
use crate::types::address::Address;
use crate::types::checkpoint::Registered;
use crate::types::clock::{Monotonic, Now, Timestamp};
use crate::types::endpoint::Endpoint;
use crate::types::hash::hash;
use crate::types::host_port::HostPort;
use crate::types::key::PublicKey;
use crate::types::message::PeerMessage;
use crate::types::network::Network;
use crate::types::peer_record::{AddressMessage, BUCKETS, PeerRecord, RECORDS_MAX};
use crate::types::watch::AHEAD_MS;

/// The least time between two records of one member. Others ignore one that comes sooner, so nobody
/// can keep all members busy with records of itself.
const RECORD_INTERVAL_MIN_MS: u64 = 10_000;
/// For so long after it was signed, a record may still be on its way to other members.
const RECORD_NEWS_MS: u64 = 10 * 60_000;
/// The most hosts that we take from a hint: the three of a record, and a new IPv4 address.
const HINTED_HOSTS_MAX: usize = 4;

/// The newest record of each member.
pub struct AddressBook {
    /// The endpoints of founders in the network file.
    founders: BTreeMap<PublicKey, Endpoint>,
    /// In boxes, since a tree leaves a third of its room empty.
    entries: BTreeMap<PublicKey, Box<Entry>>,
    /// The keys of `founders` and `entries`, by their chain addresses. This saves hashing a key for
    /// each lookup.
    keys: BTreeMap<Address, PublicKey>,
    /// Hosts that members have named outside the network (§26). They are not stored or passed on,
    /// and end with the member's next record.
    hints: BTreeMap<Address, Vec<HostPort>>,
    /// When we accepted a member's last record, if that was just now. The date in the record cannot
    /// be used for this, since the member chooses it.
    record_accepted_at: BTreeMap<PublicKey, Monotonic>,
    /// Members whose new record we have not passed on yet, each with the peer that sent it to us.
    records_to_forward: BTreeMap<PublicKey, Option<PeerId>>,
    /// A digest of the records in each bucket. It lags only while `records_to_forward` has entries.
    bucket_digests: [u32; BUCKETS],
}

/// What the address book stores about one member.
#[derive(Debug, Serialize, Deserialize)]
pub struct Entry {
    pub record: PeerRecord,
    /// Those addresses of the record at which the member has proven its key to us, whoever dialled.
    met_at: Vec<IpAddr>,
}

impl Entry {
    fn proven_endpoints(&self) -> impl Iterator<Item = Endpoint> {
        let endpoints = self.record.hosts.iter().filter_map(HostPort::endpoint);
        endpoints.filter(|endpoint| self.met_at.contains(&endpoint.ip))
    }
}

impl AddressBook {
    /// Reads the records from the database.
    pub fn open(network: &Network, db: &dyn DbView) -> AddressBook {
        let entries: BTreeMap<PublicKey, Box<Entry>> =
            tables::entries(db, Table::Endpoints, Vec::new())
                .filter_map(|(_, value)| tables::parse::<Entry>(&value))
                .map(|entry| (entry.record.key, Box::new(entry)))
                .collect();
        let founders: BTreeMap<PublicKey, Endpoint> = network
            .founders
            .iter()
            .filter_map(|founder| Some((founder.public_key, founder.endpoint?)))
            .collect();
        let keys = founders.keys().chain(entries.keys());
        let keys = keys.map(|key| (network.address_of(key), *key)).collect();
        let bucket_digests = compute_bucket_digests(&entries);
        AddressBook {
            founders,
            entries,
            keys,
            hints: BTreeMap::new(),
            record_accepted_at: BTreeMap::new(),
            records_to_forward: BTreeMap::new(),
            bucket_digests,
        }
    }

    /// Lists the hosts of a member for the dialler: its registered endpoint, then those in its
    /// hint and its record, then the one in the network file.
    pub(crate) fn dial_target(&self, member: &Registered, key: PublicKey) -> Target {
        let registered = Some(member.endpoint()).filter(Endpoint::is_dialable);
        let founder = self.founders.get(&key).copied();
        let mut target =
            Target { signed_at: self.record_signed_at(&key), ..Target::at(key, registered) };
        let hinted = self.hints.get(&member.address).into_iter().flatten();
        for host in hinted.chain(self.hosts_of(&key)).cloned().chain(founder.map(HostPort::Ip)) {
            if !target.hosts.contains(&host) {
                target.hosts.push(host);
            }
        }
        target.trusted.extend(founder);
        target.trusted.extend(self.proven_endpoints_of(&key));
        target
    }

    pub(crate) fn set_hint(&mut self, member: Address, mut hosts: Vec<HostPort>) {
        hosts.truncate(HINTED_HOSTS_MAX);
        self.hints.insert(member, hosts);
    }

    /// The keys of members that have a record, and of founders, by their addresses.
    pub fn keys(&self) -> &BTreeMap<Address, PublicKey> {
        &self.keys
    }

    /// The hosts in the newest record of a member. Empty if we have no record of that member.
    pub fn hosts_of(&self, key: &PublicKey) -> &[HostPort] {
        self.entries.get(key).map_or(&[], |entry| &entry.record.hosts)
    }

    /// The IP addresses that a member has at present, as far as we know.
    pub fn ips_of(&self, member: &Registered) -> Vec<IpAddr> {
        let key = self.keys.get(&member.address);
        let mut ips: Vec<IpAddr> = match key.and_then(|key| self.entries.get(key)) {
            Some(entry) => entry.record.ips().collect(),
            None => {
                let founder = key.and_then(|key| self.founders.get(key));
                founder.iter().map(|endpoint| endpoint.ip).collect()
            }
        };
        let registered = member.endpoint();
        if registered.is_dialable() && !ips.contains(&registered.ip) {
            ips.insert(0, registered.ip);
        }
        ips
    }

    /// Tells a member which records we have, and at which IP address we see it.
    pub(crate) fn greet(&self, ctx: &mut EventContext, peer: &Peer) {
        let summary =
            AddressMessage::Summary { yours: peer.endpoint.ip, digests: self.bucket_digests };
        ctx.out.send(peer.id, PeerMessage::Addresses(summary));
    }

    /// Asks a member for the buckets whose digests differ from ours.
    pub(crate) fn request_differing_buckets(
        &self,
        ctx: &mut EventContext,
        with: PeerId,
        theirs: &[u32; BUCKETS],
    ) {
        let mut buckets: u16 = 0;
        for (bucket, (ours, theirs)) in self.bucket_digests.iter().zip(theirs).enumerate() {
            // An empty bucket has the digest 0.
            if *theirs != 0 && theirs != ours {
                buckets |= 1 << bucket;
            }
        }
        if buckets != 0 {
            ctx.out.send(with, PeerMessage::Addresses(AddressMessage::Want { buckets }));
        }
    }

    /// Sends a member the records in these buckets.
    pub(crate) fn send_buckets(&self, ctx: &mut EventContext, to: PeerId, buckets: u16) {
        let records = self.entries.values().map(|entry| &entry.record);
        send(ctx, to, records.filter(|record| buckets & (1 << record.bucket()) != 0));
    }

    /// Sends a peer the records that we have of these keys.
    pub(crate) fn send_records_of(
        &self,
        ctx: &mut EventContext,
        to: PeerId,
        keys: impl Iterator<Item = PublicKey>,
    ) {
        send(ctx, to, keys.filter_map(|key| Some(&self.entries.get(&key)?.record)));
    }

    /// Stores those of a peer's records that are newer than ours. Returns false if a signature is
    /// wrong, which is the sender's fault.
    pub(crate) fn on_records(
        &mut self,
        ctx: &mut EventContext,
        from: PeerId,
        records: &[PeerRecord],
        state: &SealedState,
        peers: &Peers,
    ) -> bool {
        let Peers { network, verifier, .. } = peers;
        let mut wanted = Vec::new();
        for record in records {
            if self.is_news(record, ctx.now)
                && state.member(&network.address_of(&record.key)).is_some()
            {
                wanted.push(record);
            }
        }
        verifier.check_ahead(wanted.iter().map(|record| record.claim(network)));

        for record in wanted {
            // An earlier record of the list may be of the same member.
            if !self.is_news(record, ctx.now) {
                continue;
            }

            ctx.budget.spend(1);
            if !record.is_signed(network, verifier) {
                return false;
            }

            self.store(ctx, record.clone(), Some(from), network);
            // `tick` would also record the meeting, but with a second write to the disk.
            if let Some(peer) = peers.member(&record.key).and_then(|id| peers.get(id)) {
                self.mark_endpoint_proven(ctx, peer);
            }
        }
        true
    }

    /// Whether a record may replace the one that we have of its member.
    fn is_news(&self, record: &PeerRecord, now: Now) -> bool {
        let is_later =
            record.signed_at >= self.record_signed_at(&record.key).plus(RECORD_INTERVAL_MIN_MS);
        let is_ahead = record.signed_at > now.wall.plus(AHEAD_MS);
        // Records must be dated `RECORD_INTERVAL_MIN_MS` apart, which limits the current ones. But a
        // member can sign millions with past dates, so those are limited by their arrival time.
        let is_past = record.signed_at.plus(AHEAD_MS) < now.wall;
        let is_too_soon = is_past
            && self
                .record_accepted_at
                .get(&record.key)
                .is_some_and(|at| now.mono < at.plus(RECORD_INTERVAL_MIN_MS));
        is_later && !is_ahead && !is_too_soon
    }

    /// Signs a new record of our own if the last one names other hosts, or was signed before our
    /// port opened. Members that have given up on us then dial again. If `hosts` is empty, the last
    /// record stays.
    pub(crate) fn update_own_record(
        &mut self,
        ctx: &mut EventContext,
        hosts: Vec<HostPort>,
        opened_at: Timestamp,
        (key, network, verifier): Identity,
    ) {
        let signed_at = self.record_signed_at(&key.public());
        // A record from a time when our clock was ahead has been ignored by all others.
        let is_ignored = signed_at > ctx.now.wall.plus(AHEAD_MS);
        let has_port_opened_since = signed_at < opened_at && opened_at <= ctx.now.wall;
        let is_outdated = self.hosts_of(&key.public()) != hosts || has_port_opened_since;
        let is_due = is_outdated && ctx.now.wall >= signed_at.plus(RECORD_INTERVAL_MIN_MS);
        if !hosts.is_empty() && (is_due || is_ignored) {
            let record = PeerRecord::sign(key, hosts, ctx.now.wall, network, verifier);
            self.store(ctx, record, None, network);
        }
    }

    /// Passes new records on, together, and notes where members are connected. Returns whether a
    /// [`Target`] has changed since the last call.
    pub(crate) fn tick(&mut self, ctx: &mut EventContext, peers: &Peers) -> bool {
        let now = ctx.now;
        self.record_accepted_at.retain(|_, at| now.mono < at.plus(RECORD_INTERVAL_MIN_MS));

        let mut unsent = std::mem::take(&mut self.records_to_forward);
        let mut has_changed = !unsent.is_empty();
        if has_changed {
            self.bucket_digests = compute_bucket_digests(&self.entries);
        }

        // Many old records at once mean that we are catching up. Our peers have had them for long.
        if unsent.len() > RECORDS_MAX {
            unsent.retain(|key, _| now.wall.since(self.record_signed_at(key)) < RECORD_NEWS_MS);
        }

        for peer in peers.masternodes() {
            let lacking = unsent.iter().filter(|(_, from)| **from != Some(peer.id));
            send(ctx, peer.id, lacking.filter_map(|(key, _)| Some(&self.entries.get(key)?.record)));
            has_changed |= self.mark_endpoint_proven(ctx, peer);
        }
        has_changed
    }

    /// Remembers that a member is connected from an address in its record. Returns whether we had
    /// not met it there before.
    fn mark_endpoint_proven(&mut self, ctx: &mut EventContext, peer: &Peer) -> bool {
        let Some(entry) = peer.key.and_then(|key| self.entries.get_mut(&key)) else { return false };
        let Some(Endpoint { ip, .. }) = peer.direct_endpoint() else { return false };
        let is_new = !entry.met_at.contains(&ip) && entry.record.ips().any(|said| said == ip);
        if is_new {
            entry.met_at.push(ip);
            ctx.db.put(Table::Endpoints, entry.record.key.0.to_vec(), entry);
        }
        is_new
    }

    /// Deletes the records of former members.
    pub(crate) fn remove_former_members(&mut self, ctx: &mut EventContext, state: &SealedState) {
        self.hints.retain(|address, _| state.member(address).is_some());
        let count = self.entries.len();
        self.keys.retain(|address, key| {
            let is_member = state.member(address).is_some();
            if !is_member && self.entries.remove(key).is_some() {
                self.record_accepted_at.remove(key);
                ctx.db.delete(Table::Endpoints, key.0.to_vec());
            }
            is_member || self.founders.contains_key(key)
        });
        if self.entries.len() < count {
            self.bucket_digests = compute_bucket_digests(&self.entries);
        }
    }

    fn proven_endpoints_of(&self, key: &PublicKey) -> impl Iterator<Item = Endpoint> {
        self.entries.get(key).into_iter().flat_map(|entry| entry.proven_endpoints())
    }

    fn record_signed_at(&self, key: &PublicKey) -> Timestamp {
        self.entries.get(key).map_or(Timestamp(0), |entry| entry.record.signed_at)
    }

    fn store(
        &mut self,
        ctx: &mut EventContext,
        record: PeerRecord,
        from: Option<PeerId>,
        network: &Network,
    ) {
        let key = record.key;
        // With another port, an address has to be proven again: by now it may belong to somebody
        // else.
        let proven = self.proven_endpoints_of(&key);
        let unchanged = proven.filter(|endpoint| record.hosts.contains(&HostPort::Ip(*endpoint)));
        let entry = Entry { met_at: unchanged.map(|endpoint| endpoint.ip).collect(), record };
        ctx.db.put(Table::Endpoints, key.0.to_vec(), &entry);
        self.entries.insert(key, Box::new(entry));
        let address = network.address_of(&key);
        self.hints.remove(&address);
        self.keys.insert(address, key);
        self.record_accepted_at.insert(key, ctx.now.mono);
        self.records_to_forward.insert(key, from);
    }
}

/// For each bucket, the first four bytes of a hash of its keys and dates. The hosts are left out: a
/// member could sign two records for one date, and those who hold different ones would ask each
/// other for ever.
fn compute_bucket_digests(entries: &BTreeMap<PublicKey, Box<Entry>>) -> [u32; BUCKETS] {
    let mut buckets: [Vec<u8>; BUCKETS] = Default::default();
    for record in entries.values().map(|entry| &entry.record) {
        buckets[record.bucket()]
            .extend(record.key.0.iter().chain(&record.signed_at.0.to_be_bytes()));
    }
    buckets.map(|bytes| {
        let [a, b, c, d, ..] = hash("records", &[&bytes]).0;
        if bytes.is_empty() { 0 } else { u32::from_be_bytes([a, b, c, d]) }
    })
}

fn send<'a>(ctx: &mut EventContext, to: PeerId, records: impl Iterator<Item = &'a PeerRecord>) {
    let mut records = records.cloned().peekable();
    while records.peek().is_some() {
        let batch = records.by_ref().take(RECORDS_MAX).collect();
        ctx.out.send(to, PeerMessage::Addresses(AddressMessage::Records(batch)));
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fixture::{self, ChainBuilder, Disk, endpoint, key};

    #[test]
    fn record_is_taken_only_if_it_is_newer_and_does_not_come_too_soon() {
        let builder = ChainBuilder::new(fixture::network(4, &[]));
        let (network, disk) = (&builder.network, Disk::default());
        let mut book = AddressBook::open(network, &disk);
        let mut is_taken = |ms: u64, age_s: u64| {
            let mut ctx = fixture::event_context(network, ms, &disk);
            let signed_at = Timestamp(ctx.now.wall.0 - age_s * 1000);
            let hosts = vec![HostPort::Ip(endpoint(7))];
            let record = PeerRecord::sign(&key(2), hosts, signed_at, network, &builder.verifier);
            let peers = builder.peers();
            assert!(book.on_records(&mut ctx, PeerId(3), &[record], &builder.anchor.state, &peers));
            book.record_signed_at(&key(2).public()) == signed_at
        };
        assert_eq!((10..100).rev().filter(|minutes| is_taken(0, minutes * 60)).count(), 1);
        assert!(
            is_taken(RECORD_INTERVAL_MIN_MS, 200) && !is_taken(RECORD_INTERVAL_MIN_MS + 1, 100)
        );
        assert!(
            is_taken(RECORD_INTERVAL_MIN_MS + 2, 0),
            "old records do not keep out that of a member who moves now"
        );
        assert!(!is_taken(RECORD_INTERVAL_MIN_MS + 3, 0));
        assert!(!is_taken(5 * RECORD_INTERVAL_MIN_MS, 50), "an older record is replayed");
    }

    #[test]
    fn node_that_catches_up_passes_on_only_the_new_records() {
        let builder = ChainBuilder::new(fixture::network(40, &[]));
        let (network, disk) = (&builder.network, Disk::default());
        let forwarded = |old_records: u8| {
            let mut ctx = fixture::event_context(network, 0, &disk);
            let (mut book, mut peers) = (AddressBook::open(network, &disk), builder.peers());
            assert!(builder.connect(&mut peers, &mut ctx, 2, 2, true));

            for member in 3..=3 + old_records {
                let age_ms = if member == 3 { 0 } else { RECORD_NEWS_MS };
                let signed_at = Timestamp(ctx.now.wall.0 - age_ms);
                let hosts = vec![HostPort::Ip(endpoint(member))];
                let record =
                    PeerRecord::sign(&key(member), hosts, signed_at, network, &builder.verifier);
                book.on_records(&mut ctx, PeerId(3), &[record], &builder.anchor.state, &peers);
            }
            book.tick(&mut ctx, &peers);

            let count = |(_, message)| {
                let PeerMessage::Addresses(AddressMessage::Records(list)) = message else {
                    return 0;
                };
                list.len()
            };
            fixture::sent(&mut ctx).into_iter().map(count).sum::<usize>()
        };

        assert_eq!(forwarded(5), 6, "a few old ones may have been missed by others, too");
        assert_eq!(forwarded(35), 1);
    }

    #[test]
    fn registered_endpoint_is_dialled_before_those_of_the_record() {
        let builder = ChainBuilder::new(fixture::network(4, &[]));
        let (network, disk) = (&builder.network, Disk::default());
        let mut book = AddressBook::open(network, &disk);
        let mut ctx = fixture::event_context(network, 0, &disk);
        book.update_own_record(
            &mut ctx,
            vec![HostPort::Ip(endpoint(7))],
            Timestamp(0),
            (&key(9), network, &builder.verifier),
        );
        let member =
            Registered { ip: [10, 0, 0, 8].into(), port: 1, ..builder.anchor.state.registry[0] };
        let target = book.dial_target(&member, key(9).public());
        assert_eq!(target.hosts, [endpoint(8), endpoint(7)].map(HostPort::Ip));
        assert_eq!(target.trusted, [endpoint(8)]);
    }
}
