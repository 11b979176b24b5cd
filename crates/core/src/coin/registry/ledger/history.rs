//! Remembers what became of each row that registers or unregisters, and who lost the collateral.
//!
//! The registry says only who is registered. An owner also asks why a node is not, and reading
//! gigabytes again for that would take an hour. Anybody can send such rows, so the oldest are
//! evicted, and an index keeps each lookup short however many rows name one node.
//!
//! The `ledger.summary` of releases up to 0.3.0 lacks this history, so the first start after an
//! update reads the whole ledger.

use std::collections::{BTreeSet, VecDeque};

use serde::{Deserialize, Serialize};

use crate::rules::registration::Verdict;
use crate::rules::registry::{Applied, Change, Registry};
use crate::types::address::Address;
use crate::types::checkpoint::Registered;
use crate::types::message::inquiry::shorten;
use crate::types::network::Network;
use crate::types::pow::{
    AddressForms, COIN, PowAddress, PowBlock, RegistryRequest, RegistryRequestKind,
};

/// The most memory that the events take. It holds about 10,000 ordinary rows.
const HISTORY_BYTES_MAX: usize = 4 * 1024 * 1024;
/// About how much memory an event takes with its index entries, apart from its texts.
const EVENT_BYTES: usize = 300;
/// A longer text is cut, so that a few long rows cannot evict all others.
const ROW_TEXT_BYTES_MAX: usize = 1024;

/// A row that registers or unregisters, or a member that was dropped for lack of collateral.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct LedgerEvent {
    pub height: u64,
    /// `None` for a member that was dropped.
    pub order: Option<RegistryRequest>,
    /// `None` without a row, and for a row below the network's first height.
    pub verdict: Option<Verdict>,
    /// The registration that this event has ended.
    pub ended: Option<Box<Registered>>,
    /// How many units of collateral were missing, or 0.
    pub missing: i128,
}

/// What events are looked up by.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Subject {
    /// The end of a registration of this node.
    Ended(Address),
    /// A registration that names this node, whoever has sent it.
    Named(Address),
    SentBy(PowAddress),
}

/// The newest events of a ledger.
#[derive(Debug, Clone, Default)]
pub(super) struct History {
    /// In ledger order. An event's number is its position plus `evicted`.
    events: VecDeque<LedgerEvent>,
    evicted: u64,
    /// Invariant: it has each subject of each event, with the event's number, and nothing else.
    index: BTreeSet<(Subject, u64)>,
    /// The memory that `events` take, at most [`HISTORY_BYTES_MAX`].
    bytes: usize,
}

/// The part of a [`History`] that a summary holds.
#[derive(Serialize, Deserialize)]
pub(super) struct SavedHistory {
    evicted: u64,
    events: Vec<LedgerEvent>,
}

impl History {
    pub(super) fn restore(saved: SavedHistory, network: &Network) -> History {
        let mut history = History { evicted: saved.evicted.min(1), ..History::default() };
        for event in saved.events {
            history.push(event, network);
        }
        history
    }

    /// The events up to a height, for the next start.
    pub(super) fn save(&self, height: u64) -> SavedHistory {
        SavedHistory { evicted: self.evicted, events: self.up_to(height).cloned().collect() }
    }

    /// Adds the events of a block that `registry` has just applied.
    pub(super) fn record(
        &mut self,
        block: &PowBlock,
        applied: &Applied,
        changes: &[Change],
        registry: &Registry,
        network: &Network,
    ) {
        let height = block.height;
        for entry in &applied.dropped {
            let ended = Some(Box::new(*entry));
            let missing = missing_collateral(&entry.owner, entry.weight, registry, network);
            self.push(LedgerEvent { height, order: None, verdict: None, ended, missing }, network);
        }

        // After the drops there is one change for each accepted row. Below the first height, no row
        // has a verdict.
        let mut changes = changes.iter().skip(applied.dropped.len());
        let mut verdicts = applied.verdicts.iter().copied();
        let requests = block.rows.iter().filter_map(|row| row.order.as_deref());
        for request in requests.filter(|request| request.height >= 0) {
            let mut event = LedgerEvent::of_row(height, request, verdicts.next());
            if event.verdict == Some(Verdict::Ok) {
                if let Some(Change::Removed(entry)) = changes.next() {
                    event.ended = Some(Box::new(*entry));
                }
            } else if event.verdict == Some(Verdict::NoCollateral)
                && let Some(owner) = network.address_forms().read(&request.sender)
            {
                event.missing = missing_collateral(&owner, 1, registry, network);
            }
            self.push(event, network);
        }
    }

    /// Forgets the events from this height on.
    pub(super) fn roll_back(&mut self, height: u64, network: &Network) {
        while let Some(event) = self.events.pop_back_if(|event| event.height >= height) {
            self.unlist(&event, self.next_number(), network);
        }
    }

    /// The newest event about a subject, with its number. Later events have higher numbers.
    pub(super) fn newest(&self, subject: Subject) -> Option<(u64, &LedgerEvent)> {
        let (_, number) = self.index.range((subject, 0)..=(subject, u64::MAX)).next_back()?;
        Some((*number, self.event(*number)?))
    }

    /// The events about a subject from this number on, the oldest first.
    pub(super) fn since(&self, subject: Subject, first: u64) -> impl Iterator<Item = &LedgerEvent> {
        let numbers = self.index.range((subject, first)..=(subject, u64::MAX));
        numbers.filter_map(|(_, number)| self.event(*number))
    }

    pub(super) fn up_to(&self, height: u64) -> impl Iterator<Item = &LedgerEvent> {
        self.events.iter().take_while(move |event| event.height <= height)
    }

    /// Whether no event has been evicted.
    pub(super) fn is_complete(&self) -> bool {
        self.evicted == 0
    }

    fn event(&self, number: u64) -> Option<&LedgerEvent> {
        self.events.get(usize::try_from(number - self.evicted).ok()?)
    }

    fn next_number(&self) -> u64 {
        self.evicted + self.events.len() as u64
    }

    fn push(&mut self, event: LedgerEvent, network: &Network) {
        let number = self.next_number();
        self.index.extend(event.subjects(network).map(|subject| (subject, number)));
        self.bytes += event.bytes();
        self.events.push_back(event);
        while self.bytes > HISTORY_BYTES_MAX {
            let oldest = self.events.pop_front().expect("only events take bytes");
            self.unlist(&oldest, self.evicted, network);
            self.evicted += 1;
        }
    }

    fn unlist(&mut self, event: &LedgerEvent, number: u64, network: &Network) {
        self.bytes -= event.bytes();
        for subject in event.subjects(network) {
            self.index.remove(&(subject, number));
        }
    }
}

impl LedgerEvent {
    /// The event of a row that has ended no registration, and lacks no collateral.
    fn of_row(height: u64, request: &RegistryRequest, verdict: Option<Verdict>) -> LedgerEvent {
        let sender = shorten(&request.sender, ROW_TEXT_BYTES_MAX);
        let data = shorten(&request.data, ROW_TEXT_BYTES_MAX);
        let order = Some(RegistryRequest { sender, data, ..*request });
        LedgerEvent { height, order, verdict, ended: None, missing: 0 }
    }

    fn subjects(&self, network: &Network) -> impl Iterator<Item = Subject> + use<> {
        let sender =
            self.order.as_ref().and_then(|request| AddressForms::All.read(&request.sender));
        let named = match &self.order {
            Some(request) if request.kind == RegistryRequestKind::Register => {
                // The data may be malformed, so any word of it may be the node's address.
                let mut words = request.data.split(|letter: char| !letter.is_ascii_alphanumeric());
                words.find_map(|word| Address::parse(word, network.prefix()).ok())
            }
            Some(_) | None => None,
        };
        let ended = self.ended.as_ref().map(|entry| Subject::Ended(entry.address));
        [ended, named.map(Subject::Named), sender.map(Subject::SentBy)].into_iter().flatten()
    }

    fn bytes(&self) -> usize {
        EVENT_BYTES
            + self.order.as_ref().map_or(0, |request| request.sender.len() + request.data.len())
    }
}

/// How many units an owner lacks for a registration of this weight.
fn missing_collateral(
    owner: &PowAddress,
    weight: u8,
    registry: &Registry,
    network: &Network,
) -> i128 {
    i128::from(weight) * i128::from(network.collateral()) * COIN - registry.balance(owner)
}
