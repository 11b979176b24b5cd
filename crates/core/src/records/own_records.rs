//! Keeps the records that our clients have submitted until a seal covers them (`docs/protocol.md`
//! §7).
//!
//! A client is told the number of its record as soon as that is on disk. From then on the record
//! must get into the chain once, and not twice, whatever happens: blocks are undone, messages get
//! lost, the power goes. So we keep it until a seal covers it, and sign it again whenever neither
//! the chain nor the mempool has a record of its number.
//!
//! Which numbers are taken, only the chain knows, so a node that has lost its database must wait
//! (`recovery.rs`). If a block still brings another record under a waiting number, ours gets the
//! next free one. A number whose content is lost for good gets an empty record, because blocks take
//! no record before that.
//!
//! An *expiring* write must not happen long after its client has given up. After half a minute we
//! sign an empty record in its place. A peer may still hold the original, so the chain decides
//! which of the two gets the number. An expiring write never gets another number.
//!
//! A client that gets no answer, because it or the node has restarted, repeats its request. There
//! are two ways to do that safely: with the same *idempotency key*, which we remember for a day, or
//! with the number that the record is to have, which works for ever.
//!
//! Idempotency keys must outlive the database, which may be fetched anew. So the signature of a
//! record is *marked* with its key (`Verifier::sign_with_nonce_mark`). Our records that are in the
//! chain but unknown to the database are *recovered*, and a request with an unknown key is first
//! compared with their marks.
//!
//! A separate file of idempotency keys would not do: it would be lost with the card, and cost a
//! second flush.
//!
//! We take no writes while our chain ends more than two rounds ago, not counting idle rounds, since
//! we may not know which numbers we have used.
//!
//! **Age goes by sealed time**: the start of the newest seal's round, or the node's clock if that
//! is earlier. So a clock that is ahead deletes no idempotency key, vote, invitation, request to
//! join or outage. Since a node may seal alone, a step forward of its clock also ages no
//! idempotency key for a day.

use std::collections::BTreeMap;
use std::ops::RangeInclusive;

use serde::{Deserialize, Serialize};

use crate::contract::event::{IdempotencyKey, WriteRefusal, WriteRequest};
use crate::contract::event_context::EventContext;
use crate::contract::tables::{self, DbView, Table};
use crate::types::clock::{DAY_MS, Height, Round, Timestamp};
use crate::types::codec;
use crate::types::hash::{Hash, hash};
use crate::types::key::PublicKey;
use crate::types::network::RuleSet;
use crate::types::point::Point;
use crate::types::record::Record;
use crate::types::tx::{Body, Tx, TxKey};

/// How long the idempotency key of a write is remembered.
const IDEMPOTENCY_KEY_TTL_MS: u64 = DAY_MS;
/// The most idempotency keys that are remembered. Beyond that, the oldest is forgotten early.
const IDEMPOTENCY_KEYS_MAX: usize = 65_536;
/// How many recovered records with the same text, and with other texts, are tested for a write's
/// idempotency key. Each test costs a signature.
const SAME_TEXT_CANDIDATES_MAX: usize = 256;
const OTHER_TEXT_CANDIDATES_MAX: usize = 16;
/// What a record takes in a block beside topic and content, in bytes: the signature, the sender,
/// and some numbers.
const RECORD_OVERHEAD_BYTES: u64 = 128;
/// The most bytes of our records that may wait in memory for a seal, however large our share is.
const UNSEALED_BYTES_MAX: u64 = 8 * 1024 * 1024;

/// A record that a client has submitted to this node.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct RequestedRecord {
    /// The record's topic and content. They are dropped once a seal covers the record.
    text: Option<(String, String)>,
    /// H("record", topic and content).
    digest: Hash,
    /// The idempotency key that the client gave.
    key: Option<IdempotencyKey>,
    /// When the record was accepted. Once a seal covers it, no earlier than the time of that seal.
    at: Timestamp,
    /// Whether the chain has another record of ours under this number. Until that is sealed a
    /// better chain may still have this one. Without a text, this is a write that has expired.
    is_displaced: bool,
}

/// Keeps the records that our clients have submitted, so that each gets into the chain exactly
/// once.
pub struct OwnRecords {
    records: BTreeMap<u64, RequestedRecord>,
    /// The number of the record that was submitted with each idempotency key.
    numbers_by_idempotency_key: BTreeMap<IdempotencyKey, u64>,
    /// The digests and times of our records of the last day that we know only from the chain. They
    /// are stored without text and key. No number is both here and in `records`.
    recovered_from_chain: BTreeMap<u64, (Hash, Timestamp)>,
    /// The round, and our last record number in the chain, at which we last sent all that we could.
    last_fully_sent_at: Option<(Round, u64)>,
    /// The sum of [`RequestedRecord::unsealed_bytes`] over `records`.
    unsealed_bytes: u64,
    /// No record below this number waits for a seal.
    first_unsealed_number: u64,
    /// The time by which idempotency keys age. A wrong clock must not be able to advance it.
    expiry_time: Timestamp,
}

impl RequestedRecord {
    fn is_expiring(&self) -> bool {
        matches!(self.key, Some(IdempotencyKey::Expiring(_)))
    }

    /// Whether this is an expiring write whose time is over. A clock that was set back must not
    /// make it live longer.
    fn has_expired(&self, now: Timestamp) -> bool {
        self.is_expiring() && now.0.abs_diff(self.at.0) > IdempotencyKey::EXPIRY_MS
    }

    /// The bytes that the record will take in a block, or 0 once a seal covers it.
    fn unsealed_bytes(&self) -> u64 {
        self.text.as_ref().map_or(0, |(topic, content)| size(topic, content))
    }
}

/// How many bytes of our records may wait for a seal, if we may write `share` bytes per round.
pub fn waiting_max(share: u64) -> u64 {
    (2 * share).min(UNSEALED_BYTES_MAX)
}

/// The estimated size of a record in a block, in bytes.
pub fn size(topic: &str, content: &str) -> u64 {
    (topic.len() + content.len()) as u64 + RECORD_OVERHEAD_BYTES
}

/// Whether a value of `Table::Outbox` still has the text of its record, and so waits for a seal.
pub(crate) fn has_text(stored: &[u8]) -> bool {
    // The text is the first field, and `None` is encoded as a zero.
    stored.first() != Some(&0)
}

fn digest(topic: &str, content: &str) -> Hash {
    hash("record", &[&codec::encode(&(topic, content))])
}

fn is_expired(at: Timestamp, now: Timestamp) -> bool {
    now.0 >= at.0.saturating_add(IDEMPOTENCY_KEY_TTL_MS)
}

fn key_of(number: u64) -> Vec<u8> {
    number.to_be_bytes().to_vec()
}

impl OwnRecords {
    /// Reads our records from the database.
    pub fn open(db: &dyn DbView) -> OwnRecords {
        let stored = tables::entries(db, Table::Outbox, Vec::new()).filter_map(|(key, value)| {
            let number = u64::from_be_bytes(key.try_into().ok()?);
            Some((number, tables::parse::<RequestedRecord>(&value)?))
        });

        let mut records = BTreeMap::new();
        let mut recovered_from_chain = BTreeMap::new();
        for (number, record) in stored {
            if record.text.is_none() && record.key.is_none() {
                recovered_from_chain.insert(number, (record.digest, record.at));
            } else {
                records.insert(number, record);
            }
        }

        let numbers_by_idempotency_key =
            records.iter().filter_map(|(number, record)| Some((record.key?, *number))).collect();
        let unsealed_bytes = records.values().map(RequestedRecord::unsealed_bytes).sum();
        OwnRecords {
            numbers_by_idempotency_key,
            records,
            recovered_from_chain,
            last_fully_sent_at: None,
            unsealed_bytes,
            first_unsealed_number: 0,
            expiry_time: Timestamp(0),
        }
    }

    pub(crate) fn set_expiry_time(&mut self, time: Timestamp) {
        self.expiry_time = time;
    }

    /// The present number of the record that was submitted with an idempotency key.
    pub(crate) fn number_of(&self, key: &IdempotencyKey) -> Option<u64> {
        self.numbers_by_idempotency_key.get(key).copied()
    }

    /// Whether the chain has another record under this number than the one that was submitted.
    pub(crate) fn is_displaced(&self, number: u64) -> bool {
        self.records.get(&number).is_some_and(|record| record.is_displaced)
    }

    pub(crate) fn is_expiring(&self, number: u64) -> bool {
        self.records.get(&number).is_some_and(RequestedRecord::is_expiring)
    }

    /// The answer to a repeated write. `None` if we do not know its idempotency key.
    pub(crate) fn answer_for_retry(
        &self,
        request: &WriteRequest,
    ) -> Option<Result<u64, WriteRefusal>> {
        let number = self.number_of(&request.key?)?;
        let digest = digest(&request.topic, &request.content);
        let is_same = self.records.get(&number).is_some_and(|record| record.digest == digest);
        Some(if is_same { Ok(number) } else { Err(WriteRefusal::KeyUsed) })
    }

    /// The numbers of recovered records that an earlier try of this write may have made.
    pub(crate) fn possible_duplicates_of(&self, request: &WriteRequest) -> Vec<u64> {
        let wanted = digest(&request.topic, &request.content);
        let newest_first = self.recovered_from_chain.iter().rev();
        let same_text = newest_first.clone().filter(|(_, (digest, _))| *digest == wanted);
        let other_text = newest_first.filter(|(_, (digest, _))| *digest != wanted);
        same_text
            .take(SAME_TEXT_CANDIDATES_MAX)
            .chain(other_text.take(OTHER_TEXT_CANDIDATES_MAX))
            .map(|(number, _)| *number)
            .collect()
    }

    /// Restores the idempotency key of a recovered record whose signature is marked with it.
    /// If the same write waits under another number, that copy is dropped.
    pub(crate) fn restore_idempotency_key(
        &mut self,
        ctx: &mut EventContext,
        record: Record,
        key: IdempotencyKey,
    ) {
        let Some((digest, at)) = self.recovered_from_chain.get(&record.number).copied() else {
            return;
        };
        if let Some(copy) = self.number_of(&key) {
            self.remove(ctx, copy);
        }
        let text = Some((record.topic, record.content));
        let restored = RequestedRecord { text, digest, key: Some(key), at, is_displaced: false };
        self.put(ctx, record.number, restored);
    }

    /// The idempotency key with which a record was submitted.
    pub(crate) fn idempotency_key(&self, number: u64) -> Option<IdempotencyKey> {
        self.records.get(&number)?.key
    }

    /// Accepts all of these writes or none, and returns their numbers.
    pub(crate) fn submit_all(
        &mut self,
        ctx: &mut EventContext,
        requests: Vec<WriteRequest>,
        last_in_chain: u64,
        quota_bytes: u64,
        rules: RuleSet,
    ) -> Result<Vec<u64>, WriteRefusal> {
        let mut numbers = Vec::new();
        let mut new_records = Vec::new();
        let mut next = self.next_number(last_in_chain);
        let mut waiting_bytes = self.unsealed_bytes;

        // All writes are checked before any is stored, so that a refusal changes nothing.
        for request in requests {
            // A write is a retry if we know its idempotency key, or its number is taken already.
            let known = self.answer_for_retry(&request).transpose()?;
            if let Some(number) = known.or(request.number.filter(|number| *number < next)) {
                numbers.push(number);
                continue;
            }
            if request.number > Some(next) {
                return Err(WriteRefusal::Gap { next });
            }

            let record = Record { number: next, topic: request.topic, content: request.content };
            if !record.is_valid_under(rules) || record.content.is_empty() {
                return Err(WriteRefusal::Invalid);
            }
            let bytes = size(&record.topic, &record.content);
            waiting_bytes += bytes;
            if bytes > quota_bytes || waiting_bytes > waiting_max(quota_bytes) {
                return Err(WriteRefusal::Share);
            }

            numbers.push(next);
            new_records.push((record, request.key));
            next += 1;
        }

        for (Record { number, topic, content }, key) in new_records {
            let digest = digest(&topic, &content);
            let at = ctx.now.wall;
            let text = Some((topic, content));
            self.put(ctx, number, RequestedRecord { text, digest, key, at, is_displaced: false });
        }
        Ok(numbers)
    }

    /// Topic and content of a record that no seal covers yet.
    pub fn text_of(&self, number: u64) -> Option<&(String, String)> {
        self.records.get(&number)?.text.as_ref()
    }

    /// The number, topic and content of each record that no seal covers yet.
    pub(crate) fn unsealed_texts(&self) -> impl Iterator<Item = (u64, &str, &str)> {
        self.records.iter().filter_map(|(number, record)| {
            let (topic, content) = record.text.as_ref()?;
            Some((*number, topic.as_str(), content.as_str()))
        })
    }

    /// Whether there may be records to send.
    pub fn is_due(&self, round: Round, last: u64) -> bool {
        self.last_fully_sent_at != Some((round, last))
            && self.records.keys().next_back() > Some(&last)
    }

    /// Notes that we have sent all records that we can, until the round or our `last` number in the
    /// chain changes.
    pub fn sent(&mut self, round: Round, last: u64) {
        self.last_fully_sent_at = Some((round, last));
    }

    /// The records that come after our last one in the chain.
    pub fn after(&self, last: u64) -> impl Iterator<Item = Record> + '_ {
        self.numbers_after(last).map(|number| self.record(number))
    }

    /// The numbers of our records that come after `last`.
    pub(crate) fn numbers_after(&self, last: u64) -> RangeInclusive<u64> {
        last + 1..=self.records.keys().next_back().copied().unwrap_or(0)
    }

    /// The record of a number. It is empty if its text is lost.
    pub(crate) fn record(&self, number: u64) -> Record {
        let (topic, content) = self.text_of(number).cloned().unwrap_or_default();
        Record { number, topic, content }
    }

    /// The record to sign for a number at the time `now`, and the key to mark the signature with.
    pub(crate) fn record_to_sign(
        &self,
        number: u64,
        now: Timestamp,
    ) -> (Record, Option<IdempotencyKey>) {
        if self.records.get(&number).is_some_and(|record| record.has_expired(now)) {
            return (Record { number, topic: String::new(), content: String::new() }, None);
        }
        (self.record(number), self.idempotency_key(number))
    }

    /// Registers our own records in a block that has joined the best chain. `at` is the block's
    /// time.
    pub(crate) fn scan_block(
        &mut self,
        ctx: &mut EventContext,
        own: &PublicKey,
        height: Height,
        at: Timestamp,
        messages: &[Tx],
    ) {
        for message in messages.iter().filter(|message| message.sender == *own) {
            if let Body::Record(record) = &message.body {
                self.joined(ctx, record, height);
                self.recover_from_chain(ctx, record, at);
            }
        }
    }

    /// Stores the height at which one of our records has joined the best chain, and notes if it has
    /// displaced a different record with the same number.
    pub fn joined(&mut self, ctx: &mut EventContext, record: &Record, height: Height) {
        ctx.db.put(Table::OwnRecords, key_of(record.number), &height);
        let Some(requested) = self.records.get(&record.number) else { return };
        let is_displaced = requested.digest != digest(&record.topic, &record.content);
        self.set_displaced(ctx, record.number, is_displaced);
    }

    /// Notes whether the chain's record with this number is another write than the submitted one.
    pub(crate) fn set_displaced(
        &mut self,
        ctx: &mut EventContext,
        number: u64,
        is_displaced: bool,
    ) {
        if let Some(requested) = self.records.get(&number)
            && requested.is_displaced != is_displaced
        {
            let updated = RequestedRecord { is_displaced, ..requested.clone() };
            self.put(ctx, number, updated);
        }
    }

    /// Remembers one of our records that is in the chain but was not submitted to this database.
    /// `at` is the time of its block.
    pub(crate) fn recover_from_chain(
        &mut self,
        ctx: &mut EventContext,
        record: &Record,
        at: Timestamp,
    ) {
        if self.records.contains_key(&record.number) || is_expired(at, self.expiry_time) {
            return;
        }
        let digest = digest(&record.topic, &record.content);
        let recovered = RequestedRecord { text: None, digest, key: None, at, is_displaced: false };
        ctx.db.put(Table::Outbox, key_of(record.number), &recovered);
        self.recovered_from_chain.insert(record.number, (digest, at));
        self.expire_recovered(ctx);
    }

    fn expire_recovered(&mut self, ctx: &mut EventContext) {
        while let Some((&number, &(_, at))) = self.recovered_from_chain.first_key_value() {
            if self.recovered_from_chain.len() <= IDEMPOTENCY_KEYS_MAX
                && !is_expired(at, self.expiry_time)
            {
                return;
            }
            self.recovered_from_chain.remove(&number);
            ctx.db.delete(Table::Outbox, key_of(number));
        }
    }

    /// Forgets our records up to the number `last_sealed`, which a seal now covers, but keeps their
    /// idempotency keys for a day. A displaced record gets the next free number. `in_chain` is our
    /// last number in the chain, sealed or not.
    pub fn sealed(&mut self, ctx: &mut EventContext, last_sealed: u64, in_chain: u64) {
        self.expiry_time = ctx.now.wall;
        self.forget_sealed(ctx, None, last_sealed, in_chain, ctx.now.wall);
    }

    /// Forgets our records up to the number `last_sealed`, which a seal of the time `sealed_at` covers,
    /// but keeps their idempotency keys. A displaced write gets the next free number, and `in_chain` is
    /// our last number in the chain, sealed or not. Given `own_public_key`, it also recovers the
    /// record that has displaced the write.
    pub(crate) fn forget_sealed(
        &mut self,
        ctx: &mut EventContext,
        own_public_key: Option<&PublicKey>,
        last_sealed: u64,
        in_chain: u64,
        sealed_at: Timestamp,
    ) {
        self.expire_recovered(ctx);

        let waiting = self.records.range(self.first_unsealed_number..).map(|(number, _)| *number);
        let covered: Vec<u64> = waiting.take_while(|number| *number <= last_sealed).collect();
        self.first_unsealed_number = self.first_unsealed_number.max(last_sealed.saturating_add(1));

        for number in covered {
            let record = &self.records[&number];
            let is_displaced = record.is_displaced && record.text.is_some();
            let winner = match own_public_key {
                Some(own) if is_displaced => find_winner(ctx, own, number),
                _ => None,
            };

            // A displaced write gives up its number. An expiring write is never renumbered. We keep
            // its row, so that a retry cannot submit it again, unless the winner must be stored there.
            if is_displaced && (winner.is_some() || !record.is_expiring()) {
                let next = self.next_number(in_chain);
                let displaced = self.remove(ctx, number).expect("it is there");
                if !displaced.is_expiring() {
                    self.put(ctx, next, RequestedRecord { is_displaced: false, ..displaced });
                }
                if let Some(winner) = winner {
                    self.recover_from_chain(ctx, &winner, sealed_at);
                }
            } else if record.key.is_none() {
                self.remove(ctx, number);
            } else if record.text.is_some() {
                // The row stays without its text, to answer a retry with the same idempotency key.
                let record =
                    RequestedRecord { text: None, at: record.at.max(sealed_at), ..*record };
                self.put(ctx, number, record);
            }
        }

        // Forget the oldest idempotency keys of sealed records, if they have expired or are too many.
        while let Some((&number, record)) = self.records.first_key_value() {
            let is_old = is_expired(record.at, self.expiry_time)
                || self.numbers_by_idempotency_key.len() > IDEMPOTENCY_KEYS_MAX;
            if number > last_sealed || !is_old {
                return;
            }
            self.remove(ctx, number);
        }
    }

    /// The first free number, if `last` is our last one in the chain.
    pub(crate) fn next_number(&self, last: u64) -> u64 {
        self.records.keys().next_back().copied().unwrap_or(0).max(last) + 1
    }

    fn put(&mut self, ctx: &mut EventContext, number: u64, record: RequestedRecord) {
        ctx.db.put(Table::Outbox, key_of(number), &record);
        self.numbers_by_idempotency_key.extend(record.key.map(|key| (key, number)));
        self.recovered_from_chain.remove(&number);
        if record.text.is_some() {
            self.first_unsealed_number = self.first_unsealed_number.min(number);
        }
        self.unsealed_bytes += record.unsealed_bytes();
        if let Some(replaced) = self.records.insert(number, record) {
            self.unsealed_bytes -= replaced.unsealed_bytes();
        }
        self.last_fully_sent_at = None;
    }

    fn remove(&mut self, ctx: &mut EventContext, number: u64) -> Option<RequestedRecord> {
        ctx.db.delete(Table::Outbox, key_of(number));
        let record = self.records.remove(&number)?;
        self.unsealed_bytes -= record.unsealed_bytes();
        debug_assert!(!self.records.is_empty() || self.unsealed_bytes == 0);
        if let Some(key) = record.key {
            self.numbers_by_idempotency_key.remove(&key);
        }
        Some(record)
    }
}

/// Whether only its signature in the chain can show that a write repeats this record of ours.
pub(crate) fn is_known_only_from_chain(db: &dyn DbView, number: u64) -> bool {
    let Some(stored) = db.get(Table::Outbox, &key_of(number)) else { return false };
    tables::parse::<RequestedRecord>(&stored).is_some_and(|record| record.key.is_none())
}

/// The height of the block that holds the record of ours with this number, unless it was undone
/// since.
pub fn height_of(db: &dyn DbView, number: u64) -> Option<Height> {
    tables::parse(&db.get(Table::OwnRecords, &key_of(number))?)
}

/// The message of the best chain that holds the record of our key `own` with this number.
pub(crate) fn find_in_chain(ctx: &EventContext, own: &PublicKey, number: u64) -> Option<Tx> {
    let height = height_of(&ctx.db, number)?;
    let body = ctx.db.body(&Point { height, hash: tables::main_hash(&ctx.db, height)? })?;
    let wanted = TxKey::Record { sender: *own, number };
    body.messages.iter().find(|tx| tx.key() == wanted).cloned()
}

/// The record that the chain has under the number of a displaced write. `None` if it is empty: then
/// it only fills the number, and has nothing to recover.
fn find_winner(ctx: &EventContext, own: &PublicKey, number: u64) -> Option<Record> {
    let Body::Record(winner) = find_in_chain(ctx, own, number)?.body else { return None };
    (!winner.content.is_empty()).then_some(winner)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fixture::{self, Disk};
    use crate::types::network::Network;

    const SHARE: u64 = 100_000;

    struct Fixture {
        network: std::rc::Rc<Network>,
        disk: Disk,
        records: OwnRecords,
    }

    impl Fixture {
        fn new() -> Fixture {
            let disk = Disk::default();
            let records = OwnRecords::open(&disk);
            Fixture { network: fixture::network(1, &[]), disk, records }
        }

        /// Runs an event, and starts the node anew after it.
        fn event<T>(&mut self, run: impl FnOnce(&mut OwnRecords, &mut EventContext) -> T) -> T {
            let before = self.disk.clone();
            let mut ctx = fixture::event_context(&self.network, 0, &before);
            let result = run(&mut self.records, &mut ctx);
            self.disk.write(ctx.db.into_batch());
            self.records = OwnRecords::open(&self.disk);
            result
        }

        fn order(
            &mut self,
            content: &str,
            number: Option<u64>,
            key: Option<u8>,
        ) -> Result<u64, WriteRefusal> {
            let (topic, content) = ("log".to_owned(), content.to_owned());
            let key = key.map(|key| Hash([key; 32]).into());
            let order = WriteRequest { topic, content, number, key };
            self.event(|it, ctx| Ok(it.submit_all(ctx, vec![order], 0, SHARE, RuleSet::V2)?[0]))
        }

        fn texts(&self) -> Vec<String> {
            self.records.after(0).map(|record| record.content).collect()
        }
    }

    fn in_chain(number: u64, content: &str) -> Record {
        Record { number, topic: "log".to_owned(), content: content.to_owned() }
    }

    #[test]
    fn repeated_order_is_written_once() {
        let mut test = Fixture::new();
        assert_eq!(test.order("a", None, Some(1)), Ok(1));
        assert_eq!(test.order("a", None, Some(1)), Ok(1));
        assert_eq!(test.order("b", None, Some(1)), Err(WriteRefusal::KeyUsed));
        assert_eq!(test.order("b", Some(2), None), Ok(2));
        assert_eq!(test.order("b", Some(2), None), Ok(2));
        assert_eq!(test.order("c", Some(4), None), Err(WriteRefusal::Gap { next: 3 }));
        assert_eq!(test.texts(), ["a", "b"]);
        // After a seal the key still counts, for a day.
        test.event(|it, ctx| it.sealed(ctx, 2, 2));
        assert_eq!(test.order("a", None, Some(1)), Ok(1));
        assert_eq!(test.records.records.len(), 1, "what has no key is forgotten");
        test.event(|it, ctx| {
            ctx.now.wall = ctx.now.wall.plus(IDEMPOTENCY_KEY_TTL_MS);
            it.sealed(ctx, 2, 2);
        });
        assert_eq!(test.records.records.len(), 0);
    }

    #[test]
    fn record_whose_number_is_taken_gets_the_next_one() {
        let mut test = Fixture::new();
        for content in ["a", "b", "c"] {
            test.order(content, None, None).expect("there is room");
        }
        // Before the database was lost, this node had signed something else as its second record.
        test.event(|it, ctx| {
            it.joined(ctx, &in_chain(1, "a"), Height(7));
            it.joined(ctx, &in_chain(2, "old"), Height(7));
        });
        // While that is not sealed, a better chain may have the new one as number 2.
        assert_eq!(test.texts(), ["a", "b", "c"]);
        test.event(|it, ctx| it.sealed(ctx, 2, 2));
        let next: Vec<_> = test.records.after(2).map(|it| (it.number, it.content)).collect();
        assert_eq!(next, [(3, "c".to_owned()), (4, "b".to_owned())]);
        assert_eq!(height_of(&test.disk, 2), Some(Height(7)));
    }

    #[test]
    fn record_moves_behind_all_that_the_chain_has() {
        let mut test = Fixture::new();
        test.order("a", None, None).expect("there is room");
        test.order("b", None, None).expect("there is room");
        // The chain has two older records under the numbers 2 and 3, and the first of them is
        // sealed before the second.
        test.event(|it, ctx| {
            it.joined(ctx, &in_chain(1, "a"), Height(7));
            it.joined(ctx, &in_chain(2, "old"), Height(7));
            it.joined(ctx, &in_chain(3, "older"), Height(9));
            it.sealed(ctx, 2, 3);
        });
        test.event(|it, ctx| it.sealed(ctx, 3, 3));
        let next: Vec<_> = test.records.after(3).map(|it| (it.number, it.content)).collect();
        assert_eq!(next, [(4, "b".to_owned())]);
    }

    #[test]
    fn key_of_a_write_that_waited_for_days_lasts_a_day_from_its_seal() {
        let mut test = Fixture::new();
        test.order("a", None, Some(1)).expect("there is room");
        test.event(|it, ctx| {
            ctx.now.wall = ctx.now.wall.plus(2 * IDEMPOTENCY_KEY_TTL_MS);
            it.sealed(ctx, 1, 1);
        });
        assert_eq!(test.records.number_of(&Hash([1; 32]).into()), Some(1));
    }

    #[test]
    fn lost_record_leaves_no_gap() {
        let mut test = Fixture::new();
        test.event(|it, ctx| {
            let order = |content: &str| WriteRequest {
                topic: String::new(),
                content: content.to_owned(),
                number: None,
                key: None,
            };
            it.submit_all(ctx, vec![order("a")], 1, SHARE, RuleSet::V2).expect("there is room");
        });
        // The block with our first record was undone, and nobody has its text any more.
        assert_eq!(test.texts(), ["", "a"]);
    }

    #[test]
    fn more_than_two_rounds_of_records_are_refused() {
        let mut test = Fixture::new();
        let text = "x".repeat(1000);
        let taken = (0..).take_while(|_| test.order(&text, None, None).is_ok()).count();
        assert_eq!(taken as u64, 2 * SHARE / size("log", &text));
        assert_eq!(test.order(&text, None, None), Err(WriteRefusal::Share));
        test.event(|it, ctx| it.sealed(ctx, 10, 10));
        assert!(test.order(&text, None, None).is_ok());
    }
}
