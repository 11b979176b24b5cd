//! Reads the orders of cold keys from sealed records, and writes those that a new board brings (`membership/cold_keys.rs`).

use std::collections::{BTreeMap, VecDeque};

use super::Node;
use crate::contract::event::{PeerId, WriteOrder};
use crate::contract::event_context::{Consumer, EventContext};
use crate::contract::{pruned, tables};
use crate::membership::cold_keys::{ColdKeys, admission};
use crate::records::filter::Filter;
use crate::types::address::Address;
use crate::types::clock::{Height, Round};
use crate::types::cold_key::{ColdAnswer, ColdKey, ColdMessage, ColdOrder, ColdRefusal, TOPIC};
use crate::types::key::PublicKey;
use crate::types::message::Message;
use crate::types::network::Source;
use crate::types::tx::Body;

/// One event reads at most so many blocks.
const STEP_BLOCKS: usize = 8;

/// How far the records are read, and what they say.
#[derive(Default)]
pub(super) struct ColdKeyReader {
    keys: ColdKeys,
    /// The blocks up to this height are read.
    read: Height,
    /// The orders of the last of them that wait for their signatures to be checked.
    orders: VecDeque<(ColdOrder, (PublicKey, Round))>,
    /// The last seal up to which all was read, and the members' cold keys there.
    seal: Option<u64>,
    of_members: BTreeMap<Address, ColdKey>,
    /// The last order that we have written for each seat. Asking again writes nothing.
    written: BTreeMap<usize, ColdOrder>,
}

impl Node {
    /// Nothing if the member has none, or if we lack old records.
    pub fn cold_key_of(&self, member: &Address) -> Option<&ColdKey> {
        self.cold_keys.of_members.get(member)
    }

    pub(super) fn has_cold_orders_to_read(&self) -> bool {
        self.network.source == Source::Members
            && (self.cold_keys.read < self.record_index.end() || !self.cold_keys.orders.is_empty())
    }

    /// Takes a step behind the index of records. At the newest seal it votes as the cold keys ask.
    pub(super) fn read_cold_orders(&mut self, ctx: &mut EventContext) {
        if self.cold_keys.read > self.record_index.end() {
            // A checkpoint in the network file has taken seals back.
            self.cold_keys = ColdKeyReader::default();
        }
        for _ in 0..STEP_BLOCKS {
            if !self.has_cold_orders_to_read() || !self.apply_cold_orders(ctx) {
                break;
            }
            self.read_cold_block(ctx);
        }
        let (sealed, reader) = (self.chain.sealed(), &mut self.cold_keys);
        let is_read = reader.read == sealed.checkpoint.height && reader.orders.is_empty();
        if !is_read || reader.seal.replace(sealed.seal.index) == Some(sealed.seal.index) {
            return;
        }
        let all: Vec<_> = reader.keys.of_members(&sealed.state, &self.network).collect();
        let vote = |(cold, member): &(ColdKey, &_)| {
            admission(cold, member, &self.network).map(|it| (member.address, it))
        };
        self.ballot.replacements = all.iter().filter_map(vote).collect();
        reader.of_members = all.iter().map(|(cold, member)| (member.address, *cold)).collect();
    }

    /// Lets our votes about a member follow its seat to a new key. Otherwise a member could shake off the first votes against it
    /// with its cold key, again and again. Returns false while we cannot tell yet, because orders are still being read.
    pub(super) fn follow_seats(&mut self, ctx: &mut EventContext) -> bool {
        let sealed = self.chain.sealed();
        let departed = self.ballot.departed(sealed);
        if departed.is_empty() || self.network.source != Source::Members {
            return true;
        }
        // Older records may never arrive, and our ballot cannot wait for that.
        if self.cold_keys.seal != Some(sealed.seal.index) && !self.past.backfill.lacks_records() {
            return false;
        }
        for former in departed {
            let present = self.cold_keys.keys.successor(&former, &sealed.state, &self.network);
            present.into_iter().for_each(|it| self.ballot.move_vote(ctx, &former, it));
        }
        true
    }

    /// Whether none is left.
    fn apply_cold_orders(&mut self, ctx: &mut EventContext) -> bool {
        while ctx.budget.left_for(Consumer::Messages) >= 2 {
            let Some((order, by)) = self.cold_keys.orders.pop_front() else { return true };
            ctx.budget.spend(2);
            self.cold_keys.keys.apply(&order, by, &self.network, &self.verifier);
        }
        false
    }

    fn read_cold_block(&mut self, ctx: &EventContext) {
        let filter = Filter { topic: Some(TOPIC.to_owned()), ..Filter::default() };
        let (reader, end) = (&mut self.cold_keys, self.record_index.end());
        let next =
            self.record_index.select(&ctx.db, &filter).at_or_above(&ctx.db, reader.read.next());
        let block = pruned::block_from(&ctx.db, next).filter(|it| it.height <= end);
        reader.read = block.map_or(end, |it| it.height);
        for tx in block.and_then(|it| tables::body(&ctx.db, &it)).unwrap_or_default() {
            let Body::Record(record) = &tx.body else { continue };
            let order = (record.topic == TOPIC).then(|| ColdOrder::parse(&record.content));
            reader.orders.extend(order.flatten().map(|it| (it, (tx.sender, tx.round))));
        }
    }

    /// Answers a new board.
    pub(super) fn answer_cold(&mut self, ctx: &mut EventContext, to: PeerId, asked: &ColdMessage) {
        let answer = match asked {
            ColdMessage::Ask(key) => self.cold_key(key),
            ColdMessage::Order(order) => self.write_cold_order(ctx, order),
            ColdMessage::Answer(_) => return,
        };
        let answer = answer.map(|cold| self.describe(cold));
        ctx.out.send(to, Message::Cold(ColdMessage::Answer(answer)));
    }

    fn describe(&self, cold: ColdKey) -> ColdAnswer {
        let is_connected = self.peers.ready().any(|peer| peer.key == Some(cold.board));
        let voters = self.certificates.electorate();
        let weight = voters.position(&cold.board).map_or(0, |at| voters.weight(at));
        let is_needed = !voters.is_quorum(voters.total() - weight);
        ColdAnswer { cold, is_running: is_connected || cold.board == self.key.public(), is_needed }
    }

    fn cold_key(&self, key: &PublicKey) -> Result<ColdKey, ColdRefusal> {
        let found = self.cold_keys.of_members.values().find(|it| it.key == *key);
        let is_read = self.cold_keys.seal == Some(self.chain.sealed().seal.index);
        let why =
            if is_read && self.has_caught_up { ColdRefusal::Unknown } else { ColdRefusal::Later };
        found.copied().ok_or(why)
    }

    fn write_cold_order(
        &mut self,
        ctx: &mut EventContext,
        order: &ColdOrder,
    ) -> Result<ColdKey, ColdRefusal> {
        let (cold, seat) = (self.cold_key(&order.cold)?, self.cold_keys.keys.check(order)?);
        if self.sealed_state().registered(&self.network.address_of(&order.named)).is_some() {
            return Err(ColdRefusal::Used);
        }
        if let Some(last) = self.cold_keys.written.get(&seat).filter(|it| it.number == order.number)
        {
            return if last == order { Ok(cold) } else { Err(ColdRefusal::Later) };
        }
        ctx.budget.spend(2);
        if !order.is_signed(&self.network.id(), &self.verifier) {
            return Err(ColdRefusal::Invalid);
        }
        let (topic, content) = (TOPIC.to_owned(), order.to_text());
        let record = WriteOrder { topic, content, number: None, key: None };
        self.write(ctx, vec![record]).map_err(|_| ColdRefusal::Later)?;
        self.cold_keys.written.insert(seat, *order);
        Ok(cold)
    }
}
