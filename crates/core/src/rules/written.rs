//! How much members have written: the numbers of their records, and their shares of the space
//! (`docs/protocol.md` §7).
//!
//! Blocks are free, so something else must keep a member from filling them. Each may have a quota
//! of bytes of records in the blocks of a round: `record_bytes` for each unit of its weight.
//! Whoever has used that up waits for the next round, and delays nobody else.
//!
//! Records are not batched under one signature, because each crash, fork and expiry would have to
//! split batches.
//!
//! A hostile third can fork to leave a record out, but loses to more distinct forgers (§9). The
//! record is in the chain after the first whole beat (§19) in which more than half of the distinct
//! jurors are honest and forge. In a large network a third has half of the jurors in 6.5 % of
//! rounds with 19 slots, and 21 % with 5. So the risk falls below one in a million after 6 or 9
//! beats.

use std::collections::BTreeMap;

use crate::rules::refusal::Refusal;
use crate::types::codec;
use crate::types::key::PublicKey;
use crate::types::tx::{Body, Tx};

/// Each member's last record number and used quota, at the end of a chain.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Written {
    /// The number of the last record of each member that has ever written one.
    last_record_numbers: BTreeMap<PublicKey, u64>,
    /// The bytes of each member's records in the blocks of the present round.
    bytes_this_round: BTreeMap<PublicKey, u64>,
}

impl Written {
    /// Starts a round with these last record numbers, and with no quota used.
    pub fn after(last: impl Iterator<Item = (PublicKey, u64)>) -> Written {
        Written { last_record_numbers: last.collect(), bytes_this_round: BTreeMap::new() }
    }

    /// The number of a member's last record; 0 if it has written none.
    pub fn last(&self, member: &PublicKey) -> u64 {
        self.last_record_numbers.get(member).copied().unwrap_or(0)
    }

    /// The bytes of a member's records in the blocks of the present round.
    pub(crate) fn bytes_used(&self, member: &PublicKey) -> u64 {
        self.bytes_this_round.get(member).copied().unwrap_or(0)
    }

    /// Whether a record can come next. `share` is how many bytes its sender may have written in the
    /// present round.
    pub fn check(&self, record: &Tx, share: u64) -> Result<(), Refusal> {
        let Some(number) = record_number(record) else { return Ok(()) };
        if number != self.last(&record.sender) + 1 {
            return Err(Refusal::RecordGap);
        }
        let used = self.bytes_used(&record.sender);
        if used + encoded_len(record) > share { Err(Refusal::RecordShare) } else { Ok(()) }
    }

    /// Adds a message of a block, if it is a record. Within a block the order does not matter.
    pub fn add(&mut self, message: &Tx) {
        if record_number(message).is_some() {
            *self.last_record_numbers.entry(message.sender).or_default() += 1;
            *self.bytes_this_round.entry(message.sender).or_default() += encoded_len(message);
        }
    }

    /// Takes back what `add` has added.
    pub fn take_back(&mut self, message: &Tx) {
        if record_number(message).is_some() {
            subtract(&mut self.last_record_numbers, &message.sender, 1);
            subtract(&mut self.bytes_this_round, &message.sender, encoded_len(message));
        }
    }

    /// Resets all quotas for a new round. Returns the bytes used so far, for `end_round`.
    pub fn begin_round(&mut self) -> Vec<(PublicKey, u64)> {
        std::mem::take(&mut self.bytes_this_round).into_iter().collect()
    }

    /// Undoes `begin_round` by restoring the used quotas that it returned.
    pub fn end_round(&mut self, bytes: Vec<(PublicKey, u64)>) {
        self.bytes_this_round = bytes.into_iter().collect();
    }
}

/// The number of a record, or `None` for other messages.
pub(crate) fn record_number(message: &Tx) -> Option<u64> {
    match &message.body {
        Body::Record(record) => Some(record.number),
        Body::Heartbeat { .. } | Body::TestReports(_) | Body::Equivocation(_) | Body::Ballot(_) => {
            None
        }
    }
}

/// The bytes that a record takes from its writer's quota: the whole signed message.
fn encoded_len(message: &Tx) -> u64 {
    codec::encoded_len(message) as u64
}

/// Subtracts from a member's count, and removes the entry when it reaches zero.
fn subtract(counts: &mut BTreeMap<PublicKey, u64>, member: &PublicKey, amount: u64) {
    if let Some(count) = counts.get_mut(member) {
        *count = count.saturating_sub(amount);
        if *count == 0 {
            counts.remove(member);
        }
    }
}
