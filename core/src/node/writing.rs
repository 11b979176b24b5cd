//! Records of this node: clients order them, and we send them until the chain has them (`records/own_records.rs`).

use super::Node;
use crate::blocks::chain::Change;
use crate::contract::event::{WriteOrder, WriteRefusal};
use crate::contract::event_context::{Consumer, EventContext};
use crate::contract::tables;
use crate::contract::tables::Reader;
use crate::records::own_records;
use crate::rules::beats::Beats;
use crate::rules::written::number_of;
use crate::types::clock::{Now, Round};
use crate::types::point::Point;
use crate::types::tx::{Body, Tx, TxKey};
use crate::validator::duty::seals_alone;

/// A chain whose last block is older than so many rounds may lack records of ours.
const ROUNDS_BEHIND_MAX: u64 = 2;

impl Node {
    /// A client wants to have all of these written, or none.
    pub(super) fn write(
        &mut self,
        ctx: &mut EventContext,
        orders: Vec<WriteOrder>,
    ) -> Result<Vec<u64>, WriteRefusal> {
        // If the first order of a list is unknown to the chain, so are the others.
        for order in &orders {
            self.recognise_order(ctx, order);
            if self.own_records.repeated(order).is_none() {
                break;
            }
        }
        // What was accepted stays accepted, whatever has happened to the node since.
        let repeated: Option<_> = orders.iter().map(|it| self.own_records.repeated(it)).collect();
        if let Some(answer) = repeated {
            return answer;
        }
        let is_catching_up = !self.has_caught_up && self.is_behind(ctx.now.mono);
        if self.is_shut_out() || !self.may_send() && !is_catching_up {
            return Err(WriteRefusal::NoMember);
        }
        // A record that has not been fetched yet may have been written for this very order.
        let lacks_own = self.past.backfill.missing_after(&self.key.public()).is_some();
        if is_catching_up || lacks_own || !self.knows_own_numbers(ctx.now) {
            return Err(WriteRefusal::NotReady);
        }
        let share = self.chain.sealed().state.record_share(&self.own);
        self.own_records.has_rules_2 = self.chain.has_rules_2();
        self.own_records.order_all(ctx, orders, (self.last_own_record(), share))
    }

    /// Looks whether the chain has a record for an order that our database does not know.
    fn recognise_order(&mut self, ctx: &mut EventContext, order: &WriteOrder) {
        let is_new = self.own_records.repeated(order).is_none();
        let Some(key) = order.key.filter(|_| is_new) else { return };
        let marked = self.own_records.candidates(order).into_iter().find_map(|number| {
            let tx = self.own_record_in_chain(ctx, number)?;
            let again = Tx::sign_marked((tx.round, tx.body), &key, self.identity());
            (again.signature == tx.signature).then_some(again.body)
        });
        if let Some(Body::Record(record)) = marked {
            self.own_records.recognised(ctx, record, key);
        }
    }

    fn own_record_in_chain(&self, ctx: &EventContext, number: u64) -> Option<Tx> {
        let height = own_records::height_of(&ctx.db, number)?;
        let body = ctx.db.body(&Point { height, hash: tables::main_hash(&ctx.db, height)? })?;
        let wanted = TxKey::Record { sender: self.key.public(), number };
        body.messages.iter().find(|tx| tx.key() == wanted).cloned()
    }

    /// Topic and content of a record of ours that no seal covers yet.
    pub fn ordered_record(&self, number: u64) -> Option<&(String, String)> {
        self.own_records.text_of(number)
    }

    /// Whether the record of ours with this number is final.
    pub fn is_sealed_record(&self, db: &dyn Reader, number: u64) -> bool {
        number <= self.last_own_record()
            && own_records::height_of(db, number).is_some_and(|it| it <= self.sealed_height())
    }

    /// Sends what clients have ordered, as much as blocks may take in this round.
    pub(super) fn send_records(&mut self, ctx: &mut EventContext) {
        if !self.has_caught_up {
            self.has_caught_up = self.knows_own_numbers(ctx.now) && !self.is_behind(ctx.now.mono);
        }
        let Some((round, _)) = self.network.clock.at(ctx.now.wall) else { return };
        let last = self.last_own_record();
        if !self.own_records.is_due(round, last) || !self.knows_own_numbers(ctx.now) {
            return;
        }
        let sender = self.key.public();
        for number in self.own_records.numbers_after(last) {
            if self.mempool.holds(&TxKey::Record { sender, number }) {
                continue;
            }
            if ctx.budget.left_for(Consumer::Messages) == 0 {
                return;
            }
            let (mark, body) =
                (self.own_records.order_key(number), Body::Record(self.own_records.record(number)));
            let tx = match mark {
                Some(mark) => Tx::sign_marked((round, body), &mark, self.identity()),
                None => Tx::sign(round, body, &self.key, &self.network, &self.verifier),
            };
            if self.accept(ctx, tx.id(), &tx).is_err() {
                // Our share is used up, or the mempool is full. There is room when blocks have taken something.
                break;
            }
        }
        self.own_records.sent(round, last);
    }

    /// Whether there is more to send than one event may sign.
    pub(super) fn has_records_to_send(&self, now: Now) -> bool {
        let round = self.network.clock.at(now.wall).map(|(round, _)| round);
        let is_due = round.is_some_and(|it| self.own_records.is_due(it, self.last_own_record()));
        is_due && self.knows_own_numbers(now)
    }

    /// Looks for our own records in the blocks that have joined the chain.
    pub(super) fn find_own_records(&mut self, ctx: &mut EventContext, change: &Change) {
        let own = self.key.public();
        let is_own = |tx: &Tx| tx.sender == own && matches!(tx.body, Body::Record(_));
        for block in change.applied.iter().filter(|block| block.body.messages.iter().any(is_own)) {
            let stored = tables::header(&ctx.db, &block.point);
            let at = stored.map_or(ctx.now.wall, |stored| stored.header.header.timestamp);
            self.own_records.look_into(ctx, &own, (block.point.height, at), &block.body.messages);
            // A quick seal writes nothing. So what it has made final is forgotten with the next block.
            if self.chain.adopted().is_quick() && block.point.height <= self.sealed_height().next()
            {
                let first =
                    block.body.messages.iter().filter(|it| is_own(it)).filter_map(number_of).min();
                self.forget_records(ctx, first.unwrap_or(0).saturating_sub(1));
            }
        }
    }

    /// Forgets the records that a seal covers. After a jump each waits for its block, which may have another text.
    pub(super) fn forget_sealed_records(&mut self, ctx: &mut EventContext) {
        self.forget_records(ctx, self.chain.sealed().state.last_record(&self.key.public()));
    }

    fn forget_records(&mut self, ctx: &mut EventContext, sealed: u64) {
        let last = self.past.backfill.missing_after(&self.key.public()).unwrap_or(sealed);
        self.own_records.sealed(ctx, last, self.last_own_record());
    }

    /// The number of our last record in the chain.
    fn last_own_record(&self) -> u64 {
        self.chain.state().last_record(&self.key.public())
    }

    /// Whether our chain has all records that we have signed. A node that was restored from a backup has to catch up first.
    fn knows_own_numbers(&self, now: Now) -> bool {
        let present = self.network.clock.at(now.wall).map_or(Round(0), |(round, _)| round);
        let start = Round(self.network.first_round.0.saturating_sub(1));
        let last = self.chain.tip().at.map_or(start, |(round, _)| round);
        let beats = self.chain.beats(present);
        // A beat has no block if the network is split during it. Then no member has a recent one until somebody writes.
        let is_recent = present.0 < beats.from(last.next()).0.saturating_add(ROUNDS_BEHIND_MAX)
            || self.has_caught_up && beats != Beats::ALWAYS && self.has_common_tip();
        !self.is_signing_blocked()
            && self.timekeeper.distrust().is_none()
            && self.knows_rules_of(present)
            && present >= self.network.first_round
            && is_recent
            && (self.has_caught_up || beats == Beats::ALWAYS || self.has_common_tip())
    }

    /// Between beats the age of our last block says little, so peers have to confirm it.
    fn has_common_tip(&self) -> bool {
        let (connected, sharing) = self.peers.dial_list_sharing(&self.chain.tip().point);
        2 * sharing > connected || seals_alone(&self.chain.sealed().state, &self.key.public())
    }
}
