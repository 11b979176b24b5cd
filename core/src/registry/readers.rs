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
//! A reading holds only the registry's digest. If we lack that registry, all readers that name it
//! are asked for it at once, so that no reader can delay it.
//!
//! Why not believe a third of the voters: one honest voter on a PoW fork would then be enough for
//! the hostile ones, and among boards there is no such third.

mod reader;

use std::collections::BTreeMap;
use std::rc::Rc;

use super::ledger::{LedgerFollower, RegistryLookup};
use super::own_readings::{OwnReadings, reading_rounds};
use crate::contract::event::PeerId;
use crate::contract::event_context::EventContext;
use crate::contract::registry_status::ReaderStatus;
use crate::p2p::peers::Peers;
use crate::rules::sealed::Anchor;
use crate::types::checkpoint::Registered;
use crate::types::clock::{Monotonic, Round};
use crate::types::extension::reading::Reading;
use crate::types::hash::Hash;
use crate::types::key::PublicKey;
use crate::types::network::LedgerReader;
use reader::Reader;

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
    /// Replaces the readers. What those have said who stay still counts.
    pub(crate) fn set(&mut self, list: &[LedgerReader]) {
        let mut former = std::mem::take(&mut self.readers);
        for named in list {
            let kept = former.iter().position(|it| it.named == *named).map(|at| former.remove(at));
            self.readers.push(kept.unwrap_or_else(|| Reader::new(named.clone())));
        }
    }

    pub(crate) fn list(&self) -> impl ExactSizeIterator<Item = &LedgerReader> {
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
        if let Some(reader) = self.readers.iter_mut().find(|it| it.named.key == *from) {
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
        let reader = self.readers.iter_mut().find(|it| it.peer() == Some(from));
        let whole = reader.and_then(|it| it.on_registry_part(digest, entries, is_last));
        if let Some(registry) = whole.filter(|_| self.agreed.values().any(|it| *it == digest)) {
            self.add_registry(digest, Rc::new(registry));
        }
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
        self.readers.iter_mut().for_each(|reader| reader.track_connection(ctx, peers, present));
        self.count_readings(present);
        let mut missing = Vec::new();
        for digest in self.agreed.clone().into_values().rev() {
            if self.registries.contains_key(&digest) {
                continue;
            }
            let is_sealed = digest == sealed.checkpoint.registry;
            let from_seal = || is_sealed.then(|| Rc::new(sealed.state.registry.clone()));
            match own.registry(&digest).cloned().or_else(from_seal) {
                Some(registry) => self.add_registry(digest, registry),
                None => missing.push(digest),
            }
        }
        self.readers.iter_mut().for_each(|reader| reader.ask_for_registry(ctx, &missing));
    }

    /// The time of the next visit to each reader that needs one in this round. A time that has
    /// passed means that the visit is going on. `turn` is our time for the first visit.
    pub(crate) fn visits(
        &self,
        present: Round,
        turn: Monotonic,
        retry_ms: u64,
    ) -> impl Iterator<Item = (&LedgerReader, Monotonic)> {
        let is_known = self.registry_of(present.next()).is_some();
        // A node that knows nothing recent, such as one that has just started, does not wait.
        let turn = if self.registry_of(present).is_some() { turn } else { Monotonic(0) };
        self.readers.iter().filter_map(move |reader| {
            let at = match reader.last_contact {
                _ if !is_known && reader.is_sending_registry() => Monotonic(0),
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
        let agreed_in = |round: Round| {
            let named = || self.readers.iter().filter_map(|reader| reader.digest_of(round));
            named().find(|digest| named().filter(|it| it == digest).count() >= self.majority())
        };
        let mut agreed = BTreeMap::new();
        agreed.extend(reading_rounds(present).filter_map(|it| Some((it, agreed_in(it)?))));
        if agreed != self.agreed {
            self.registries.retain(|digest, _| agreed.values().any(|it| it == digest));
            self.agreed = agreed;
            self.revision += 1;
        }
    }

    fn add_registry(&mut self, digest: Hash, registry: Rc<Vec<Registered>>) {
        self.registries.insert(digest, registry);
        self.revision += 1;
    }
}
