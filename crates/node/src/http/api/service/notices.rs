//! Keeps the notices of the sealed chain and the counts of its polls in memory. Nothing is read
//! until somebody asks.

use std::collections::BTreeMap;

use hypernode_core::node::Node;
use hypernode_core::types::checkpoint::REGISTRY_MAX;
use hypernode_core::types::key::PublicKey;
use hypernode_core::types::point::SealRef;
use hypernode_notices::count::PollCount;
use hypernode_notices::notice::Notice;
use hypernode_notices::standing::{OPEN_POLLS_MAX, Postings};

use super::ApiState;
use crate::disk::lmdb::StoreError;
use crate::engine::Engine;

/// The memory of the counts, if half of the members have left or changed in the week.
pub(crate) const MEMORY_BYTES: usize =
    OPEN_POLLS_MAX * (REGISTRY_MAX * 3 / 2) * PollCount::BYTES_PER_MEMBER;

/// What was last read.
#[derive(Default)]
pub(crate) struct NoticeCache {
    postings: Postings,
    /// The seal and the readers for which `postings` were read.
    read_for: Option<(SealRef, Vec<PublicKey>)>,
    /// By the poll's id. `None` if this board could not count it at that seal.
    pub counts: BTreeMap<String, Option<PollCount>>,
}

impl ApiState {
    /// The notices that count at present. If a read fails, the earlier ones stay, since a gap
    /// would make their alerts go out again.
    pub(crate) fn shown_notices(&self, engine: &Engine) -> Vec<Notice> {
        let mut cache = self.notices.borrow_mut();
        if let Ok(node) = engine.node() {
            // The engine reports a failed read by itself.
            let _ = cache.refresh(engine, node);
        }

        let shown =
            Vec::from_iter(cache.postings.shown(self.handle.now().wall).into_iter().cloned());
        cache.counts.retain(|id, _| shown.iter().any(|it| it.id() == *id));
        shown
    }

    /// How many sealed notices wait for more readers, and are not from this one.
    pub(crate) fn notices_to_confirm(&self, engine: &Engine, node: &Node) -> usize {
        let mut cache = self.notices.borrow_mut();
        // The engine reports a failed read by itself.
        let _ = cache.refresh(engine, node);

        let waiting = cache.postings.waiting(self.handle.now().wall);
        waiting.filter(|it| !it.readers.contains(&node.public_key())).count()
    }

    /// Does a bounded part of the count of a poll. Returns whether more is to be done.
    pub(crate) fn advance_count(&self, poll: &Notice) -> Result<bool, StoreError> {
        let (engine, id) = (self.handle.engine(), poll.id());
        let Ok(node) = engine.node() else { return Ok(false) };

        // The count is taken out, so that a failed read drops it.
        let earlier = self.notices.borrow_mut().counts.remove(&id);
        let count = self.read_with_departures(&engine, |db, departures| {
            let mut count = match earlier {
                Some(None) => return None,
                Some(Some(count)) if count.can_go_on(db) => count,
                Some(Some(_)) | None => PollCount::begin(db, node, poll, departures)?,
            };
            if count.is_behind(node) {
                count.step(db, node, poll);
            }
            Some(count)
        })?;

        let is_behind = count.as_ref().is_some_and(|it| it.is_behind(node));
        self.notices.borrow_mut().counts.insert(id, count);
        Ok(is_behind)
    }
}

impl NoticeCache {
    fn refresh(&mut self, engine: &Engine, node: &Node) -> Result<(), StoreError> {
        let readers = node.network().readers().iter().map(|it| it.key).collect();
        let present = Some((node.newest_seal(), readers));
        if self.read_for != present {
            self.postings = engine.read(|db| Postings::read_sealed(db, node))?;
            self.read_for = present;
            // The board may have fetched what it lacked.
            self.counts.retain(|_, count| count.is_some());
        }
        Ok(())
    }
}
