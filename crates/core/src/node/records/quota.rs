//! Reserves the last part of this node's quota while a program writes urgent calls.
//!
//! The chain takes our records in order. So a record that waits for the next round's quota holds up
//! all records behind it, including the renewals of leases. Programs avoid that by themselves: they
//! ask how much quota is left, and wait. Writes of other clients that would use the reserve are
//! refused for now, and the API submits them again in the next round.

use super::Records;
use crate::contract::event::WriteRequest;
use crate::node::replica::Replica;
use crate::records::filter::is_program_topic;
use crate::records::own_records::size;
use crate::types::clock::{Monotonic, Now};

/// The reserve is the quota divided by this.
const RESERVE_DIVISOR: u64 = 16;
/// A write of up to this size may use a quarter of the reserve, so it need not wait for large ones.
const SHORT_WRITE_BYTES: u64 = 2_048;
/// For how many rounds after an urgent call the reserve is kept.
const RESERVE_ROUNDS: u64 = 2;

impl Records {
    /// Keeps the reserve for the next rounds.
    pub(in crate::node) fn reserve_quota(&mut self, replica: &Replica, now: Monotonic) {
        self.quota_reserved_until = now.plus(RESERVE_ROUNDS * replica.network.clock.round_ms());
    }

    pub(in crate::node) fn is_quota_reserved(&self, now: Monotonic) -> bool {
        now < self.quota_reserved_until
    }

    /// Our quota in bytes, and how much of it no block of this round has used.
    pub(in crate::node) fn quota(&self, replica: &Replica, now: Now) -> (u64, u64) {
        let quota = replica.sealed_state().record_share(&replica.own_address);
        let round = replica.voting_round(replica.time_for_records(now));
        let used = replica.chain().state().record_bytes_used_in(round, &replica.key.public());
        (quota, quota.saturating_sub(used))
    }

    /// The size of our records that are in no block yet.
    pub(in crate::node) fn waiting_bytes(&self, replica: &Replica) -> u64 {
        let numbers = self.own_records.numbers_after(self.last_own_record_number(replica));
        let texts = numbers.filter_map(|number| self.own_records.text_of(number));
        texts.map(|(topic, content)| size(topic, content)).sum()
    }

    /// Whether these writes must be refused for now, because they would hold up urgent calls.
    pub(super) fn would_use_reserved_quota(
        &self,
        replica: &Replica,
        now: Now,
        requests: &[WriteRequest],
    ) -> bool {
        if !self.is_quota_reserved(now.mono) {
            return false;
        }

        let last_in_chain = self.last_own_record_number(replica);
        let new_client_writes = requests.iter().filter(|request| {
            let is_new = match request.number {
                Some(number) => {
                    number > last_in_chain && self.own_records.text_of(number).is_none()
                }
                None => true,
            };
            is_new && !is_program_topic(&request.topic)
        });
        let bytes: u64 =
            new_client_writes.map(|request| size(&request.topic, &request.content)).sum();

        let (quota, left) = self.quota(replica, now);
        let reserve = quota / RESERVE_DIVISOR;
        // Writes that are too large to fit beside the urgent calls in any round are let through.
        // Otherwise they would be refused for ever.
        let is_too_large = bytes > quota - 2 * reserve;
        if bytes == 0 || is_too_large {
            return false;
        }

        let kept_free = if bytes <= SHORT_WRITE_BYTES { reserve / 4 * 3 } else { reserve };
        self.waiting_bytes(replica) + bytes + kept_free > left
    }
}
