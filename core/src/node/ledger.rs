//! The PoW ledger on its way through the node.

use super::Node;
use crate::contract::event_context::EventContext;
use crate::contract::ledger_news::LedgerNews;
use crate::contract::note::Note;
use crate::membership::ledger::LedgerFollower;

impl Node {
    /// The reader of the ledger has found something.
    pub(super) fn receive_ledger_news(&mut self, ctx: &mut EventContext, news: &LedgerNews) {
        let is_whole =
            |ledger: &LedgerFollower| ledger.fault().is_none() && ledger.damage().is_none();
        let before = is_whole(&self.ledger);
        self.ledger.receive(news);
        let after = is_whole(&self.ledger);
        let height = self.ledger.tip().map_or(0, |tip| tip.height);
        if before != after {
            ctx.out.note(Note::LedgerState { height, readable: after });
        }
        if let Some(blocks) = self.ledger.take_undone() {
            ctx.out.note(Note::LedgerRolledBack { height, blocks });
        }
    }

    /// What is known of the PoW ledger.
    pub fn ledger(&self) -> &LedgerFollower {
        &self.ledger
    }
}
