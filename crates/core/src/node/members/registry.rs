//! Exchanges readings with peers, and notices when the list of members does not follow the PoW
//! ledger (`docs/protocol.md` §25). A *reading* says which registry a node has read from its ledger
//! for a round.

use crate::coin::registry::ledger::LedgerFollower;
use crate::coin::registry::own_readings::OwnReadings;
use crate::coin::registry::readers::Readers;
use crate::contract::event::PeerId;
use crate::contract::event_context::EventContext;
use crate::contract::registry_status::{
    ReaderState, ReaderStatus, RegistrySource, RegistryStatus, StuckCause,
};
use crate::node::replica::Replica;
use crate::p2p::address_book::AddressBook;
use crate::p2p::peers::Target;
use crate::types::checkpoint::{Checkpoint, Registered};
use crate::types::clock::{Monotonic, Now, Round, SealIndex, Slot};
use crate::types::hash::{Hash, hash};
use crate::types::key::PublicKey;
use crate::types::message::compact::RegistryChanges;
use crate::types::message::reading::ReadingMessage;
use crate::types::network::LedgerReader;

/// The list of members counts as stuck when this many seals in a row have ignored a change of the
/// registry. One seal is not enough, since a seal ignores it whenever its first proposer is away.
const IGNORING_SEALS_MAX: u32 = 6;
/// After a start or a dead line, this is how long it may take to reach the readers.
const READER_DIAL_GRACE_MS: u64 = 45_000;
/// How long `settle` may overlook a reader's new address, or that a contact still lasts.
const REVIEW_INTERVAL_MS: u64 = 1_000;

/// What our ledger and our readers say about the registry, compared with what is sealed.
pub(in crate::node) struct RegistryTracker {
    own: OwnReadings,
    readers: Readers,
    /// Whether the operator has named the readers. That outranks a trust list.
    are_readers_configured: bool,
    /// When the next visit to a reader begins, or the next one is asked for a registry.
    next_visit_at: Option<Monotonic>,
    /// When we last could not tell whether the readers run: we had no peer, or they were new.
    isolated_at: Monotonic,
    /// The last round seal that was compared with what we know.
    compared_seal: Checkpoint,
    /// How many seals in a row have kept a registry that we know to be out of date.
    ignoring_seals: u32,
    /// Whether a seal has brought another registry than ours, and none has matched ours since.
    is_outvoted: bool,
    /// Lets `settle` skip its work: its inputs at the last call, and the time until which the same
    /// inputs need none. `None` once a reader or the ledger has said something new.
    settled: Option<(SettleInputs, Monotonic)>,
}

/// The readers that other parts of the node want to be connected with now.
#[derive(PartialEq, Eq)]
pub(super) enum WantedReaders {
    All,
    These(Vec<PublicKey>),
}

#[derive(PartialEq, Eq)]
struct SettleInputs {
    round: Round,
    seal_index: SealIndex,
    ledger_revision: u64,
    connection_changes: u64,
    wanted: WantedReaders,
}

impl RegistryTracker {
    pub(super) fn new(replica: &Replica) -> RegistryTracker {
        let mut readers = Readers::default();
        readers.set(replica.network.readers());
        RegistryTracker {
            own: OwnReadings::default(),
            readers,
            are_readers_configured: false,
            next_visit_at: None,
            isolated_at: replica.started_at,
            compared_seal: replica.chain().sealed().checkpoint,
            ignoring_seals: 0,
            is_outvoted: false,
            settled: None,
        }
    }

    pub(super) fn readers(&self) -> &Readers {
        &self.readers
    }

    pub(super) fn due(&self) -> Option<Monotonic> {
        self.next_visit_at
    }

    /// Replaces the readers of the network file with those that the operator has named.
    pub(in crate::node) fn set_readers(&mut self, replica: &Replica, list: &[LedgerReader]) {
        self.are_readers_configured = true;
        self.replace_readers(replica, list);
    }

    /// Takes the readers of a new trust list.
    pub(in crate::node) fn follow_listed_readers(&mut self, replica: &Replica, now: Monotonic) {
        if !self.are_readers_configured && self.readers.list().ne(replica.network.readers()) {
            self.replace_readers(replica, replica.network.readers());
            self.isolated_at = now;
        }
    }

    fn replace_readers(&mut self, replica: &Replica, list: &[LedgerReader]) {
        self.settled = None;
        self.readers.set(list);
        self.readers.on_readings(&replica.key.public(), &self.own.all());
    }

    pub(in crate::node) fn on_message(
        &mut self,
        ctx: &mut EventContext,
        replica: &mut Replica,
        from: PeerId,
        message: &ReadingMessage,
    ) {
        self.settled = None;
        match message {
            ReadingMessage::Subscribe => self.own.subscribe(ctx, from),
            ReadingMessage::WantRegistry(digest) => {
                self.own.serve_registry(ctx, &mut replica.peers, from, *digest)
            }
            ReadingMessage::Readings(readings) => {
                if let Some(key) = replica.peers.get(from).and_then(|peer| peer.key) {
                    self.readers.on_readings(&key, readings);
                }
            }
            ReadingMessage::RegistryPart { digest, entries, is_last } => {
                self.readers.on_registry_part(from, *digest, entries, *is_last)
            }
        }
    }

    /// Tells a peer how the `registry` with that digest differs from the one that it holds.
    pub(in crate::node) fn serve_changes(
        &self,
        ctx: &mut EventContext,
        replica: &mut Replica,
        to: PeerId,
        registry: Hash,
        held: &Hash,
    ) {
        let sealed = replica.blocks.chain().sealed();
        let old = match self.own.registry(held) {
            Some(read) => Some(read.as_slice()),
            None if *held == sealed.checkpoint.registry => Some(sealed.state.registry.as_slice()),
            None => None,
        };
        self.own.serve_changes(ctx, &mut replica.peers, to, registry, old);
    }

    pub(in crate::node) fn on_changes(
        &mut self,
        replica: &Replica,
        from: PeerId,
        registry: Hash,
        changes: &RegistryChanges,
    ) {
        self.settled = None;
        self.readers.on_changes(from, registry, changes, &replica.sealed_state().registry);
    }

    pub(in crate::node) fn on_disconnected(&mut self, peer: PeerId) {
        self.own.on_disconnected(peer);
    }

    /// Renews our readings, counts those of the readers, and dials the readers whose visit is due
    /// or that are `wanted`.
    pub(super) fn settle(
        &mut self,
        ctx: &mut EventContext,
        replica: &mut Replica,
        ledger: &LedgerFollower,
        book: &AddressBook,
        wanted: WantedReaders,
    ) {
        let now = ctx.now.mono;
        let round = replica.voting_round(ctx.now);
        let inputs = SettleInputs {
            round,
            seal_index: replica.chain().sealed().checkpoint.index,
            ledger_revision: ledger.revision(),
            connection_changes: replica.peers.connection_changes(),
            wanted,
        };
        if self.settled.as_ref().is_some_and(|(seen, until)| *seen == inputs && now < *until) {
            return;
        }

        let has_new_readings = self.own.update(ctx, ledger, round);
        if has_new_readings {
            self.readers.on_readings(&replica.key.public(), &self.own.all());
        }
        let sealed = replica.chain().sealed();
        self.readers.tick(ctx, &replica.peers, round, &self.own, sealed);
        self.compare_with_seal(replica.chain().sealed().checkpoint);

        if replica.peers.ready().next().is_none() {
            self.isolated_at = now;
        }

        let first_visit_at = visiting_time(replica, round, ctx.now);
        let clock = &replica.network.clock;
        let visit_times = self.readers.visits(round, first_visit_at, clock).map(|(_, at)| at);
        self.next_visit_at = visit_times.chain(self.readers.due()).filter(|at| *at > now).min();

        let to_dial = self.readers.list().filter(|reader| match &inputs.wanted {
            WantedReaders::All => true,
            WantedReaders::These(keys) => {
                let mut visits = self.readers.visits(round, first_visit_at, clock);
                keys.contains(&reader.key)
                    || visits.any(|(visited, at)| visited == *reader && at <= now)
            }
        });
        let targets = to_dial.map(|reader| dial_target(reader, book)).collect();
        replica.peers.set_readers(targets);
        replica.peers.set_fellow_readers(self.fellow_readers(replica, book));

        let review_at = now.plus(REVIEW_INTERVAL_MS);
        let settled_until = self.next_visit_at.map_or(review_at, |at| at.min(review_at));
        self.settled = Some((inputs, settled_until));
    }

    /// The other readers, if this node is a registered one. They stay connected, since each must know
    /// at once what the others have written to a board's owner (§15).
    fn fellow_readers(&self, replica: &Replica, book: &AddressBook) -> Vec<Target> {
        let own_key = replica.peers.own_key();
        let is_reader = self.readers.list().any(|reader| reader.key == own_key);
        if !is_reader || !replica.is_masternode() {
            return Vec::new();
        }
        let others = self.readers.list().filter(|reader| reader.key != own_key);
        others.map(|reader| dial_target(reader, book)).collect()
    }

    /// The newest registry on which the readers agree.
    pub(super) fn newest_agreed(&self, present: Round) -> &[Registered] {
        for round in [present.next(), present] {
            if let Some(registry) = self.readers.registry_of(round) {
                return registry;
            }
        }
        &[]
    }

    pub(in crate::node) fn status(&self, replica: &Replica, now: Now) -> RegistryStatus {
        let present = replica.voting_round(now);
        let recent = [present.next(), present];
        let own_round = recent.into_iter().find(|round| self.own.get(*round).is_some());
        let agreed_round =
            recent.into_iter().find(|round| self.readers.registry_of(*round).is_some());

        // Only the newest round that both sides know counts.
        let readers_differ = recent.into_iter().find_map(|round| {
            Some(self.own.get(round)?.registry != self.readers.agreed_digest(round)?)
        });
        let differs = self.is_outvoted || readers_differ == Some(true);

        let mut readers = self.readers.status(present);
        if present == replica.network.first_round {
            // No ledger can tell a registry before it has a block of the first round, so no reader
            // is to blame for that.
            for reader in &mut readers {
                if reader.state == ReaderState::Behind {
                    reader.state = ReaderState::Unconfirmed;
                }
            }
        }

        let needed = self.readers.majority().min(readers.len());
        let should_agree = needed > 0
            && present > replica.network.first_round
            && now.mono.since(self.isolated_at) >= READER_DIAL_GRACE_MS;
        let stuck = if should_agree && agreed_round.is_none() {
            Some(why_readers_fail(&readers, needed))
        } else if self.ignoring_seals >= IGNORING_SEALS_MAX && !differs {
            // We blame the voters only if nobody contradicts our registry, since otherwise the
            // mistake may be ours.
            Some(StuckCause::VotersUnaware)
        } else {
            None
        };

        RegistryStatus {
            source: match (own_round, agreed_round) {
                (Some(_), _) => RegistrySource::Ledger,
                (None, Some(_)) => RegistrySource::Readers,
                (None, None) => RegistrySource::None,
            },
            known_round: own_round.or(agreed_round),
            stuck,
            differs,
            readers,
            readers_needed: needed,
            restart_keys: replica.network.restart_keys().len(),
        }
    }

    /// Notes whether a new seal has the registry that we would have proposed for it.
    fn compare_with_seal(&mut self, seal: Checkpoint) {
        let before = std::mem::replace(&mut self.compared_seal, seal);
        if seal == before {
            return;
        }
        let Some(ours) = self.digest_of(seal.round.next()) else { return };

        if seal.registry == ours {
            self.ignoring_seals = 0;
            self.is_outvoted = false;
        } else if seal.registry == before.registry {
            self.ignoring_seals = self.ignoring_seals.saturating_add(1);
        } else {
            // If we have skipped seals, one of those may have brought the registry.
            self.is_outvoted |= seal.index == before.index + 1;
            self.ignoring_seals = 0;
        }
    }

    fn digest_of(&self, round: Round) -> Option<Hash> {
        match self.own.get(round) {
            Some(reading) => Some(reading.registry),
            None => self.readers.agreed_digest(round),
        }
    }
}

/// When this node first visits its readers in a round. The visits of all nodes are spread over the
/// second quarter: by then the ledger should have a block of this round, and there is time to retry.
fn visiting_time(replica: &Replica, round: Round, now: Now) -> Monotonic {
    let clock = &replica.network.clock;
    let quarter_ms = u64::from(clock.slots) * clock.slot_ms / 4;
    let offset_ms = hash("visit", &[&replica.key.public().0]).leading_u64() % quarter_ms;
    let visit_at = clock.start_of(round, Slot(0)).plus(quarter_ms + offset_ms);
    now.mono.plus(visit_at.since(now.wall))
}

/// The hosts at which a reader is dialled: first the one in the list of readers, then the hosts of
/// its address record. The record may have the only address of an IP version that we can use.
fn dial_target(reader: &LedgerReader, book: &AddressBook) -> Target {
    let mut hosts = vec![reader.host.clone()];
    hosts.extend(book.hosts_of(&reader.key).iter().filter(|host| **host != reader.host).cloned());
    Target { hosts, ..Target::at(reader.key, reader.host.endpoint()) }
}

fn why_readers_fail(readers: &[ReaderStatus], needed: usize) -> StuckCause {
    let silent = readers.iter().filter(|reader| reader.state == ReaderState::Silent).count();
    let behind = readers.iter().filter(|reader| reader.state == ReaderState::Behind).count();
    let answering = readers.len() - silent;
    if answering < needed {
        StuckCause::ReadersSilent
    } else if answering - behind < needed {
        StuckCause::ReadersBehind
    } else {
        StuckCause::ReadersDisagree
    }
}
