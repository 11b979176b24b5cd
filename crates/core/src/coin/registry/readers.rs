//! Learns the registry of a round from the readers (`docs/protocol.md` §25).
//!
//! A board cannot run a PoW node, and yet a new registry is sealed only if more than two thirds of
//! the voters know it. To believe other voters would not help, since most of them are boards, too.
//! So a node believes what more than half of a few named nodes find in their ledgers.
//!
//! A reader accepts about a hundred connections, so a thousand boards cannot stay connected with
//! it. Each of them *visits* it instead: once in a round, at a time of its own, and again in each
//! slot until the readers agree. A connection that stays for another reason needs no visit, since
//! the reader sends each new reading over it.
//!
//! A reading holds only the registry's digest, and a registry has up to half a megabyte. If we lack
//! it, we ask one reader that names it how it differs from our sealed one. If that reader is slow, we
//! also ask the next, and wait twice as long. So a hostile reader delays it only a little, and a slow
//! line is not filled with copies.
//!
//! It would not be safe to believe a third of the voters instead. The hostile voters would then
//! need only one honest voter on a PoW fork. Besides, most voters are boards, so fewer than a third
//! may have a ledger.

mod reader;

use std::collections::BTreeMap;
use std::rc::Rc;

use super::inquiry::REFRESH_MEMBER_MS;
use super::ledger::{LedgerFollower, RegistryLookup};
use super::own_readings::{OwnReadings, reading_rounds};
use crate::contract::event::PeerId;
use crate::contract::event_context::EventContext;
use crate::contract::registry_status::ReaderStatus;
use crate::p2p::peers::Peers;
use crate::rules::sealed::Anchor;
use crate::types::checkpoint::Registered;
use crate::types::clock::{Clock, Monotonic, Round};
use crate::types::hash::Hash;
use crate::types::key::PublicKey;
use crate::types::message::compact::RegistryChanges;
use crate::types::message::reading::Reading;
use crate::types::network::LedgerReader;
use reader::Reader;

/// How long the first reader gets to send a registry, unless a quarter of a slot is less.
const REGISTRY_WAIT_MS: u64 = 5_000;
/// A reader that has named the next registry already is visited so much later than the others.
/// They have nearly always confirmed it by then, which saves that visit.
const CONFIRMATION_WAIT_MS: u64 = 30_000;

/// What our readers have said, and the registries on which they agree.
#[derive(Default)]
pub(crate) struct Readers {
    readers: Vec<Reader>,
    /// The digest that more than half of the readers name, for each round that has one.
    agreed: BTreeMap<Round, Hash>,
    /// The registries that we hold, by digest. Each digest is in `agreed`.
    registries: BTreeMap<Hash, Rc<Vec<Registered>>>,
    /// Grows whenever the answer of [`Readers::registry_of`] may have changed.
    revision: u64,
    /// The position of the reader that was asked for a registry last, and when that was.
    last_asked: Option<(usize, Monotonic)>,
    /// When a further reader is asked, unless the registry has come by then.
    next_request_at: Option<Monotonic>,
}

/// Where a voter looks up the registry of a round: in its own ledger, and else with its readers.
#[derive(Clone, Copy)]
pub(crate) struct RegistrySources<'a> {
    pub ledger: &'a LedgerFollower,
    pub readers: &'a Readers,
}

impl RegistrySources<'_> {
    pub(crate) fn registry_of(self, round: Round) -> RegistryLookup {
        match (self.ledger.registry_of(round), self.readers.registry_of(round)) {
            (RegistryLookup::NotYet, Some(registry)) => RegistryLookup::Found(registry.clone()),
            (own, _) => own,
        }
    }

    pub(crate) fn knows(self, round: Round) -> bool {
        self.ledger.cutoff_height(round).is_some() || self.readers.registry_of(round).is_some()
    }

    /// A counter that grows whenever the registry of some round may have changed.
    pub(crate) fn revision(self) -> u64 {
        self.ledger.revision() + self.readers.revision
    }
}

impl Readers {
    /// Replaces the readers. The readings of a reader that stays on the list still count.
    pub(crate) fn set(&mut self, list: &[LedgerReader]) {
        let mut former = std::mem::take(&mut self.readers);
        for named in list {
            let reader = match former.iter().position(|reader| reader.named == *named) {
                Some(at) => former.remove(at),
                None => Reader::new(named.clone()),
            };
            self.readers.push(reader);
        }
    }

    pub(crate) fn list(&self) -> impl ExactSizeIterator<Item = &LedgerReader> + Clone {
        self.readers.iter().map(|reader| &reader.named)
    }

    /// How many readers have to agree.
    pub(crate) fn majority(&self) -> usize {
        self.readers.len() / 2 + 1
    }

    pub(crate) fn agreed_digest(&self, round: Round) -> Option<Hash> {
        self.agreed.get(&round).copied()
    }

    pub(crate) fn registry_of(&self, round: Round) -> Option<&Rc<Vec<Registered>>> {
        self.registries.get(self.agreed.get(&round)?)
    }

    /// Takes the readings of a node, if it is one of our readers. It may be this node itself.
    pub(crate) fn on_readings(&mut self, from: &PublicKey, readings: &[Reading]) {
        if let Some(reader) = self.readers.iter_mut().find(|reader| reader.named.key == *from) {
            reader.on_readings(readings);
        }
    }

    pub(crate) fn on_registry_part(
        &mut self,
        from: PeerId,
        digest: Hash,
        entries: &[Registered],
        is_last: bool,
    ) {
        let Some(reader) = self.reader_at(from) else { return };
        if let Some(registry) = reader.on_registry_part(digest, entries, is_last) {
            self.add_registry_if_agreed(digest, registry);
        }
    }

    /// Takes a reader's answer that says how a registry differs from the `sealed` one.
    pub(crate) fn on_changes(
        &mut self,
        from: PeerId,
        digest: Hash,
        changes: &RegistryChanges,
        sealed: &[Registered],
    ) {
        let Some(reader) = self.reader_at(from) else { return };
        if let Some(registry) = reader.on_changes(digest, changes, sealed) {
            self.add_registry_if_agreed(digest, registry);
        }
    }

    /// The reader at the other end of a connection.
    fn reader_at(&mut self, peer: PeerId) -> Option<&mut Reader> {
        self.readers.iter_mut().find(|reader| reader.peer() == Some(peer))
    }

    /// Subscribes to readers that have connected, counts the readings, and asks for registries that
    /// neither our own ledger nor our newest seal has.
    pub(crate) fn tick(
        &mut self,
        ctx: &mut EventContext,
        peers: &Peers,
        present: Round,
        own: &OwnReadings,
        sealed: &Anchor,
    ) {
        for reader in &mut self.readers {
            reader.track_connection(ctx, peers, present);
        }
        self.count_readings(present);

        let mut missing = Vec::new();
        for digest in self.agreed.clone().into_values().rev() {
            if let Some(held) = self.registries.get_mut(&digest) {
                // A seal that came from a peer has brought a second copy.
                if digest == sealed.checkpoint.registry {
                    *held = sealed.state.registry.shared();
                }
                continue;
            }
            if let Some(registry) = own.registry(&digest) {
                self.add_registry(digest, registry.clone());
            } else if digest == sealed.checkpoint.registry {
                self.add_registry(digest, sealed.state.registry.shared());
            } else {
                missing.push(digest);
            }
        }

        for reader in &mut self.readers {
            reader.choose_registry(&missing);
        }
        self.ask_next_reader(ctx, peers, sealed.checkpoint.registry);
    }

    /// When [`Readers::tick`] has to run again although nothing has happened.
    pub(crate) fn due(&self) -> Option<Monotonic> {
        self.next_request_at
    }

    /// Asks one reader for a missing registry, if none is sending or those who are have had their
    /// time. The readers take turns, so one that reconnects cannot keep the others from being asked.
    fn ask_next_reader(&mut self, ctx: &mut EventContext, peers: &Peers, held: Hash) {
        let now = ctx.now.mono;
        let count = self.readers.len();
        let wait_ms = REGISTRY_WAIT_MS.min(peers.network().clock.slot_ms / 4);

        if self.patience_ends_at(wait_ms).is_none_or(|at| at <= now) {
            // Each node begins with a reader of its own, which spreads the load.
            let own = usize::from(peers.own_key().0[0]);
            let first = self.last_asked.map_or(own, |(last, _)| last + 1);
            let mut turns = (first..first + count).map(|turn| turn % count);
            if let Some(position) = turns.find(|turn| self.readers[*turn].may_be_asked()) {
                self.readers[position].ask_for_registry(ctx, held);
                self.last_asked = Some((position, now));
            }
        }

        let has_more = self.readers.iter().any(Reader::may_be_asked);
        self.next_request_at = if has_more { self.patience_ends_at(wait_ms) } else { None };
    }

    /// Until when we wait for the readers that are sending a registry. `None` if none is.
    fn patience_ends_at(&self, wait_ms: u64) -> Option<Monotonic> {
        let (_, asked_at) = self.last_asked?;
        let sending = self.readers.iter().filter(|reader| reader.is_sending_registry()).count();
        if sending == 0 {
            return None;
        }
        // The wait doubles with each further reader that is sending.
        let doublings = (sending - 1).min(8);
        Some(asked_at.plus(wait_ms << doublings))
    }

    /// The time of the next visit to each reader that needs one in this round. A time that has
    /// passed means that the visit is going on. `turn` is our time for the first visit.
    pub(crate) fn visits(
        &self,
        present: Round,
        turn: Monotonic,
        clock: &Clock,
    ) -> impl Iterator<Item = (&LedgerReader, Monotonic)> {
        let retry_ms = clock.slot_ms;
        // In shorter rounds no reader is asked before the others, and there is no time to spare.
        let are_readers_sampled = clock.round_ms() >= REFRESH_MEMBER_MS;
        let is_known = self.registry_of(present.next()).is_some();
        // A node that knows nothing recent, such as one that has just started, does not wait.
        let turn = if self.registry_of(present).is_some() { turn } else { Monotonic(0) };
        self.readers.iter().filter_map(move |reader| {
            if !is_known && (reader.is_sending_registry() || reader.may_be_asked()) {
                return Some((&reader.named, Monotonic(0)));
            }
            let may_wait = are_readers_sampled && reader.digest_of(present.next()).is_some();
            let turn = if may_wait { turn.plus(CONFIRMATION_WAIT_MS) } else { turn };
            let at = match reader.last_contact {
                Some((round, _)) if is_known && round == present => return None,
                Some((_, at)) => turn.max(at.plus(retry_ms)),
                None => Monotonic(0),
            };
            Some((&reader.named, at))
        })
    }

    pub(crate) fn status(&self, present: Round) -> Vec<ReaderStatus> {
        self.readers.iter().map(|reader| reader.status(present, &self.agreed)).collect()
    }

    fn count_readings(&mut self, present: Round) {
        let agreed: BTreeMap<Round, Hash> = reading_rounds(present)
            .filter_map(|round| Some((round, self.majority_digest(round)?)))
            .collect();
        if agreed != self.agreed {
            self.registries.retain(|digest, _| agreed.values().any(|agreed| agreed == digest));
            self.agreed = agreed;
            self.revision += 1;
        }
    }

    /// The digest that more than half of the readers name for a round.
    fn majority_digest(&self, round: Round) -> Option<Hash> {
        let digests = self.readers.iter().filter_map(|reader| reader.digest_of(round));
        digests.clone().find(|digest| {
            digests.clone().filter(|other| other == digest).count() >= self.majority()
        })
    }

    fn add_registry_if_agreed(&mut self, digest: Hash, registry: Vec<Registered>) {
        if self.agreed.values().any(|agreed| *agreed == digest) {
            self.add_registry(digest, Rc::new(registry));
        }
    }

    fn add_registry(&mut self, digest: Hash, registry: Rc<Vec<Registered>>) {
        self.registries.insert(digest, registry);
        self.revision += 1;
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fixture::{self, ChainBuilder, Disk};
    use crate::types::address::Address;
    use crate::types::checkpoint::registry_digest;
    use crate::types::host_port::HostPort;

    #[test]
    fn readers_are_asked_for_a_registry_one_at_a_time_with_growing_pauses() {
        let (chain, disk) = (ChainBuilder::new(fixture::network(5, &[])), Disk::default());
        let (mut peers, mut readers) = (chain.peers(), Readers::default());
        let registry = [Registered::member(Address([7; 25]), None, 1)];
        let reading = Reading {
            round: Round(2),
            height: 1,
            block: None,
            registry: registry_digest(&registry),
        };
        let named = |it| LedgerReader {
            key: fixture::key(it).public(),
            host: HostPort::Ip(fixture::endpoint(it)),
        };
        readers.set(&[2, 3, 4, 5].map(named));
        let context = |second: u64| fixture::event_context(&chain.network, second * 1000, &disk);
        (2..=5).for_each(|it| {
            assert!(chain.connect(&mut peers, &mut context(0), it.into(), it, true))
        });
        let tick = |readers: &mut Readers, second| {
            let own = OwnReadings::default();
            readers.tick(&mut context(second), &peers, Round(1), &own, &chain.anchor);
            Vec::from_iter(
                readers.readers.iter().filter(|it| it.is_sending_registry()).flat_map(Reader::peer),
            )
        };
        tick(&mut readers, 0);
        (2..=5).for_each(|it| readers.on_readings(&named(it).key, &[reading]));
        assert_eq!([0, 4, 5, 14].map(|it| tick(&mut readers, it).len()), [1, 1, 2, 2]);
        assert_eq!(readers.due(), Some(Monotonic(15_000)));
        let [liar, other] = tick(&mut readers, 14)[..] else { panic!("two are asked") };
        readers.on_registry_part(liar, reading.registry, &[], true);
        readers.on_changes(other, reading.registry, &RegistryChanges::default(), &[]);
        let is_left = |it: &Reader| it.peer() == Some(other) && it.may_be_asked();
        assert!(readers.readers.iter().any(is_left), "our own registry may have changed");
        let [third] = tick(&mut readers, 14)[..] else { panic!("the next is asked at once") };
        let sealed = &chain.anchor.state.registry;
        let changes = RegistryChanges::between(sealed, &registry);
        readers.on_changes(third, reading.registry, &changes, sealed);
        assert_eq!((tick(&mut readers, 99), readers.due()), (Vec::new(), None));
        assert!(readers.registry_of(Round(2)).is_some());
    }

    #[test]
    fn reader_that_has_named_the_next_registry_is_visited_only_if_no_other_confirms_it() {
        let chain = ChainBuilder::new(fixture::coin_network(5, &[]));
        let named = [2, 3, 4].map(|member| LedgerReader {
            key: fixture::key(member).public(),
            host: HostPort::Ip(fixture::endpoint(member)),
        });
        let mut readers = Readers::default();
        readers.set(&named);

        let registry = registry_digest(&[]);
        let hear = |readers: &mut Readers, position: usize, round: Round| {
            let reading = |round| Reading { round, height: 1, block: None, registry };
            readers.on_readings(&named[position].key, &[round, round.next()].map(reading));
            readers.readers[position].last_contact = Some((round, Monotonic(0)));
            readers.count_readings(round);
            readers.add_registry_if_agreed(registry, Vec::new());
        };
        let turn = Monotonic(1_000_000);
        let times = |readers: &Readers| {
            Vec::from_iter(readers.visits(Round(2), turn, &chain.network.clock).map(|(_, at)| at))
        };

        (0..3).for_each(|position| hear(&mut readers, position, Round(1)));
        hear(&mut readers, 0, Round(2));
        assert_eq!(times(&readers), [turn.plus(CONFIRMATION_WAIT_MS), turn, turn]);

        hear(&mut readers, 1, Round(2));
        assert_eq!(times(&readers), [turn], "each reader is still heard in each round");
    }
}
