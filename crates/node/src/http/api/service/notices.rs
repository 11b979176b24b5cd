//! Keeps the notices of the sealed chain and the counts of its polls in memory, and writes what a
//! reader has to write by itself. Other nodes read nothing until somebody asks.

use std::collections::BTreeMap;

use hypernode_core::contract::event::{Request, WriteRequest};
use hypernode_core::node::Node;
use hypernode_core::report::health::Health;
use hypernode_core::types::checkpoint::REGISTRY_MAX;
use hypernode_core::types::clock::Timestamp;
use hypernode_core::types::point::SealRef;
use hypernode_notices::count::PollCount;
use hypernode_notices::history::{Draft, History, Readers, lacks_records};
use hypernode_notices::notice::Notice;
use hypernode_notices::refusal::Refusal;
use hypernode_notices::requests::ReaderView;
use hypernode_notices::standing::{OPEN_POLLS_MAX, Postings};
use hypernode_rewards::plan::is_reader;

use super::ApiState;
use crate::disk::lmdb::StoreError;
use crate::engine::Engine;
use crate::http::api::Submission;

/// The memory of the counts, if half of the members have left or changed in the week.
pub(crate) const MEMORY_BYTES: usize =
    OPEN_POLLS_MAX * (REGISTRY_MAX * 3 / 2) * PollCount::BYTES_PER_MEMBER;

/// What was last read.
#[derive(Default)]
pub(crate) struct NoticeCache {
    postings: Postings,
    /// The seal and the readers for which `postings` were read, and whether records were missing.
    read_for: Option<(SealRef, Readers, bool)>,
    /// The seal and the readers for which this reader has last kept its records up.
    kept_up_for: Option<(SealRef, Readers)>,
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
        cache.counts.retain(|id, _| shown.iter().any(|notice| notice.id() == *id));
        shown
    }

    /// How many notices wait for this reader, if any of them is sealed.
    pub(crate) fn notices_to_confirm(&self, engine: &Engine, node: &Node) -> usize {
        let now = self.handle.now().wall;
        let mut cache = self.notices.borrow_mut();
        // The engine reports a failed read by itself.
        let _ = cache.refresh(engine, node);

        let sealed = cache.postings.waiting_for(&node.public_key(), now).len();
        if sealed == 0 {
            return 0;
        }
        // What was confirmed or declined a moment ago should not wait until the next seal.
        match read_view(engine, node, now) {
            Ok(Ok(view)) => view.postings().waiting_for(&node.public_key(), now).len(),
            Ok(Err(_)) | Err(_) => sealed,
        }
    }

    /// On a reader, writes the records of [`ReaderView::keep_up`] after each seal and each new list.
    /// If the core refuses them, the next seal brings another try.
    pub(crate) fn keep_notices_up(&self, engine: &Engine) {
        let Ok(node) = engine.node() else { return };
        if !is_reader(node) {
            return;
        }
        let present = Some((node.newest_seal(), Readers::of(node.network())));
        if self.notices.borrow().kept_up_for == present || self.notice_writer.try_lock().is_none() {
            return;
        }
        self.notices.borrow_mut().kept_up_for = present;

        let now = self.handle.now();
        let Ok(Ok(view)) = read_view(engine, node, now.wall) else { return };
        let records = view.keep_up();
        if records.is_empty() || engine.read(lacks_records).unwrap_or(true) {
            return;
        }
        // A reader that is behind could repeat what the others have withdrawn.
        let (verdict, _) = engine.judge(now);
        if verdict.reasons.iter().any(|reason| reason.health == Health::Syncing) {
            return;
        }

        let (answer, _) = smol::channel::bounded(1);
        let request = Request::WriteAll(to_write_requests(records));
        let _ = self.handle.context.submissions.try_send(Submission { request, answer });
    }

    /// Does a bounded part of the count of a poll. Returns whether more is to be done.
    pub(crate) fn advance_count(&self, poll: &Notice) -> Result<bool, StoreError> {
        let engine = self.handle.engine();
        let id = poll.id();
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

        let is_behind = count.as_ref().is_some_and(|count| count.is_behind(node));
        self.notices.borrow_mut().counts.insert(id, count);
        Ok(is_behind)
    }
}

/// What this node knows as a reader, or why it is none.
pub(crate) fn read_view(
    engine: &Engine,
    node: &Node,
    now: Timestamp,
) -> Result<Result<ReaderView, Refusal>, StoreError> {
    let readers = Readers::of(node.network());
    let history = engine.read(|db| History::read_newest(db, node, &readers, now))?;
    Ok(ReaderView::new(history, readers, node.public_key(), now))
}

/// Turns drafted records into requests for the core.
pub(crate) fn to_write_requests(records: Vec<Draft>) -> Vec<WriteRequest> {
    records
        .into_iter()
        .map(|Draft { topic, content }| WriteRequest { topic, content, number: None, key: None })
        .collect()
}

impl NoticeCache {
    fn refresh(&mut self, engine: &Engine, node: &Node) -> Result<(), StoreError> {
        let readers = Readers::of(node.network());
        let present = Some((node.newest_seal(), readers, engine.read(lacks_records)?));
        if self.read_for != present {
            self.postings = engine.read(|db| Postings::read_sealed(db, node))?;
            self.read_for = present;
            // The board may have fetched what it lacked.
            self.counts.retain(|_, count| count.is_some());
        }
        Ok(())
    }
}
