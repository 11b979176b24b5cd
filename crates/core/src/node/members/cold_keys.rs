//! Reads the orders of cold keys from sealed records, and writes the orders that new boards bring
//! (`friends/cold_keys.rs`). An *order* is a `KeyReplacement`: with it, a member's cold key gives
//! the member's seat to the key of a new board.
//!
//! A new board asks any member for the number of the last order, and has that member write the new
//! order as a record. So the order also reaches members that were away, and all agree on which
//! order is the newest. A member that lies can only delay it.

use std::collections::{BTreeMap, VecDeque};

use super::Members;
use crate::contract::event::WriteRequest;
use crate::contract::event_context::{EventContext, SignatureConsumer};
use crate::contract::{pruned, tables};
use crate::friends::cold_keys::{ColdKeys, requested_admission};
use crate::node::records::Records;
use crate::node::replica::Replica;
use crate::node::signing::Signing;
use crate::node::storage::Storage;
use crate::records::filter::Filter;
use crate::records::index::RecordIndex;
use crate::types::address::Address;
use crate::types::clock::{Height, Round, SealIndex};
use crate::types::cold_key::{
    ColdAnswer, ColdKey, ColdMessage, ColdRefusal, KeyReplacement, TOPIC,
};
use crate::types::key::PublicKey;
use crate::types::network::Source;
use crate::types::tx::Body;

/// How many blocks one event searches for orders of cold keys at most.
const BLOCKS_PER_EVENT_MAX: usize = 8;

/// The cold keys that sealed records name, and how far those records have been read.
#[derive(Default)]
pub(super) struct ColdKeyReader {
    keys: ColdKeys,
    /// The blocks up to this height have been read.
    scanned_height: Height,
    /// Orders from the block read last whose signatures are not checked yet, each with its writer
    /// and round.
    unverified_orders: VecDeque<(KeyReplacement, PublicKey, Round)>,
    /// The index of the last seal up to which all records have been read.
    scanned_seal_index: Option<SealIndex>,
    /// The cold key of each member at `scanned_seal_index`.
    keys_by_member: BTreeMap<Address, ColdKey>,
    /// The last order that we have written for each seat, so that a repeated request writes
    /// nothing.
    last_written_by_seat: BTreeMap<usize, KeyReplacement>,
}

impl Members {
    pub(in crate::node) fn cold_key_of(&self, member: &Address) -> Option<&ColdKey> {
        self.cold_keys.keys_by_member.get(member)
    }

    /// The cold keys and their boards, as far as the records have been read.
    pub(in crate::node) fn seats(&self) -> &ColdKeys {
        &self.cold_keys.keys
    }

    /// Whether all orders up to the newest round seal have been read.
    pub(in crate::node) fn has_read_cold_orders(&self, replica: &Replica) -> bool {
        replica.network.source != Source::Members
            || self.cold_keys.scanned_seal_index == Some(replica.chain().sealed().seal.index)
    }

    pub(super) fn has_cold_orders_to_read(
        &self,
        replica: &Replica,
        record_index: &RecordIndex,
    ) -> bool {
        replica.network.source == Source::Members
            && (self.cold_keys.scanned_height < record_index.indexed_height()
                || !self.cold_keys.unverified_orders.is_empty())
    }

    /// Reads the orders in a few more indexed blocks. Once it has reached the newest seal, it votes
    /// as the cold keys ask.
    pub(in crate::node) fn read_cold_orders(
        &mut self,
        ctx: &mut EventContext,
        replica: &Replica,
        record_index: &RecordIndex,
    ) {
        if self.cold_keys.scanned_height > record_index.indexed_height() {
            // A checkpoint in the network file has rolled back blocks that we had read, so we start
            // over.
            self.cold_keys = ColdKeyReader::default();
        }

        for _ in 0..BLOCKS_PER_EVENT_MAX {
            if !self.has_cold_orders_to_read(replica, record_index) {
                break;
            }
            let are_all_applied = self.apply_cold_orders(ctx, replica);
            if !are_all_applied {
                break;
            }
            self.scan_block_for_cold_orders(ctx, record_index);
        }

        let sealed = replica.chain().sealed();
        let reader = &mut self.cold_keys;
        let is_read = reader.scanned_height == sealed.checkpoint.height
            && reader.unverified_orders.is_empty();
        // The keys and our votes are worked out once for each seal, when all its orders are read.
        if !is_read || reader.scanned_seal_index == Some(sealed.seal.index) {
            return;
        }
        reader.scanned_seal_index = Some(sealed.seal.index);

        let member_keys: Vec<_> =
            reader.keys.member_keys(&sealed.state, &replica.network).collect();
        let replacements = member_keys.iter().filter_map(|(cold, member)| {
            let admission = requested_admission(cold, member, &replica.network)?;
            Some((member.address, admission))
        });
        self.ballot.key_replacements = replacements.collect();
        reader.keys_by_member =
            member_keys.iter().map(|(cold, member)| (member.address, *cold)).collect();
    }

    /// Moves our votes about a member to its new key when its cold key has replaced the old one.
    /// Otherwise a member could escape votes against it by changing keys. Returns false while
    /// orders of cold keys are still being read.
    pub(super) fn retarget_votes_to_new_keys(
        &mut self,
        ctx: &mut EventContext,
        replica: &Replica,
        storage: &Storage,
    ) -> bool {
        let sealed = replica.chain().sealed();
        let departed = self.ballot.departed_members(sealed);
        if departed.is_empty() || replica.network.source != Source::Members {
            return true;
        }
        // Older records may never arrive, and our ballot cannot wait for that.
        if self.cold_keys.scanned_seal_index != Some(sealed.seal.index)
            && !storage.backfill().lacks_records()
        {
            return false;
        }
        for former in departed {
            let present = self.cold_keys.keys.successor(&former, &sealed.state, &replica.network);
            if let Some(present) = present {
                self.ballot.move_vote(ctx, &former, present);
            }
        }
        true
    }

    /// Verifies and applies waiting orders as far as the event's budget allows. Returns whether all
    /// are done.
    fn apply_cold_orders(&mut self, ctx: &mut EventContext, replica: &Replica) -> bool {
        while ctx.budget.left_for(SignatureConsumer::Messages) >= 2 {
            let Some((order, writer, round)) = self.cold_keys.unverified_orders.pop_front() else {
                return true;
            };
            ctx.budget.spend(2);
            self.cold_keys.keys.apply(&order, writer, round, &replica.network, &replica.verifier);
        }
        false
    }

    fn scan_block_for_cold_orders(&mut self, ctx: &EventContext, record_index: &RecordIndex) {
        let filter = Filter { topic: Some(TOPIC.to_owned()), ..Filter::default() };
        let reader = &mut self.cold_keys;
        let end = record_index.indexed_height();
        let next_height = record_index
            .select(&ctx.db, &filter)
            .at_or_above(&ctx.db, reader.scanned_height.next());
        let Some(block) =
            pruned::block_from(&ctx.db, next_height).filter(|block| block.height <= end)
        else {
            reader.scanned_height = end;
            return;
        };

        reader.scanned_height = block.height;
        for tx in tables::body(&ctx.db, &block).unwrap_or_default() {
            if let Body::Record(record) = &tx.body
                && record.topic == TOPIC
                && let Some(order) = KeyReplacement::parse(&record.content)
            {
                reader.unverified_orders.push_back((order, tx.sender, tx.round));
            }
        }
    }

    /// Answers a new board that wants to take over a member's seat with its cold key.
    pub(in crate::node) fn answer_cold(
        &mut self,
        ctx: &mut EventContext,
        replica: &Replica,
        storage: &Storage,
        signing: &Signing,
        records: &mut Records,
        asked: &ColdMessage,
    ) -> Option<ColdMessage> {
        let answer = match asked {
            ColdMessage::Ask(key) => self.find_cold_key(replica, records, key),
            ColdMessage::Order(order) => {
                self.write_cold_order(ctx, replica, storage, signing, records, order)
            }
            ColdMessage::Answer(_) => return None,
        };
        let answer = answer.map(|cold| cold_key_status(replica, cold));
        Some(ColdMessage::Answer(answer))
    }

    fn find_cold_key(
        &self,
        replica: &Replica,
        records: &Records,
        key: &PublicKey,
    ) -> Result<ColdKey, ColdRefusal> {
        let found = self.cold_keys.keys_by_member.values().find(|cold| cold.key == *key);
        let is_read =
            self.cold_keys.scanned_seal_index == Some(replica.chain().sealed().seal.index);
        let why = if is_read && records.has_caught_up() {
            ColdRefusal::Unknown
        } else {
            ColdRefusal::Later
        };
        found.copied().ok_or(why)
    }

    /// Checks a cold key's order and writes it as a record. Repeating the same order does no harm.
    fn write_cold_order(
        &mut self,
        ctx: &mut EventContext,
        replica: &Replica,
        storage: &Storage,
        signing: &Signing,
        records: &mut Records,
        order: &KeyReplacement,
    ) -> Result<ColdKey, ColdRefusal> {
        let cold = self.find_cold_key(replica, records, &order.cold)?;
        let seat = self.cold_keys.keys.check(order)?;
        if replica.sealed_state().registered(&replica.network.address_of(&order.named)).is_some() {
            return Err(ColdRefusal::Used);
        }

        // We may have written an order with this number that is not sealed yet. Only one of the two
        // could count.
        let last_written = self.cold_keys.last_written_by_seat.get(&seat);
        if let Some(last) = last_written
            && last.number == order.number
        {
            return if last == order { Ok(cold) } else { Err(ColdRefusal::Later) };
        }

        ctx.budget.spend(2);
        if !order.is_signed(&replica.network.id(), &replica.verifier) {
            return Err(ColdRefusal::Invalid);
        }

        let record = WriteRequest {
            topic: TOPIC.to_owned(),
            content: order.to_text(),
            number: None,
            key: None,
        };
        records
            .write(ctx, replica, storage, signing, vec![record])
            .map_err(|_| ColdRefusal::Later)?;
        self.cold_keys.last_written_by_seat.insert(seat, *order);
        Ok(cold)
    }
}

fn cold_key_status(replica: &Replica, cold: ColdKey) -> ColdAnswer {
    let is_connected = replica.peers.ready().any(|peer| peer.key == Some(cold.board));
    let voters = replica.blocks.certificates().electorate();
    let weight = voters.position(&cold.board).map_or(0, |at| voters.weight(at));
    let is_needed = !voters.is_quorum(voters.total() - weight);
    ColdAnswer { cold, is_running: is_connected || cold.board == replica.key.public(), is_needed }
}
