//! Keeps the holder's book of payouts up to date and on the disk, and answers from it.

use std::cell::Ref;
use std::ops::Range;

use hypernode_core::node::Node;
use hypernode_core::report::facts::Facts;
use hypernode_core::report::health::{Health, Reason, Verdict};
use hypernode_core::types::clock::Timestamp;
use hypernode_core::types::network::Source;
use hypernode_core::types::point::SealRef;
use hypernode_core::types::pow::{PowAddress, coins};
use hypernode_rewards::book::PayoutBook;
use hypernode_rewards::estimate::estimate_part;
use hypernode_rewards::list::PayoutsDocument;
use hypernode_rewards::plan::{ExpectedPayout, NextPayoutDocument, is_reader};
use hypernode_rewards::tracker::{HolderView, PayoutTracker};

use super::ApiState;
use crate::api_types::wallet::{read_wallet_text, wallet_text};
use crate::disk::payout_file;
use crate::engine::Engine;
use crate::health;

/// The warnings which say that somebody else may have registered this board.
const FOREIGN_REGISTRATION: [&str; 2] = ["owner_differs", "reward_differs"];

/// The book of a running node.
#[derive(Default)]
pub struct Payouts {
    tracker: PayoutTracker,
    /// Whether the tracker has the book of the file. A file that cannot be read is never overwritten,
    /// and the tracker then serves only to know the plan and the last reports.
    is_open: bool,
    is_unsaved: bool,
    /// Whether the log has said that the file cannot be used.
    has_warned: bool,
    /// Where this board's rewards go, as of the tracker's last step.
    reward: Option<PowAddress>,
    /// The holder's part of the next payout, with the seal for which it was estimated.
    estimate: Option<(SealRef, Option<u64>)>,
}

impl ApiState {
    /// The payouts that were made in `times`, or all. `None` if the book cannot be read.
    pub(crate) fn list_payouts(
        &self,
        engine: &Engine,
        times: Option<Range<Timestamp>>,
    ) -> Option<PayoutsDocument> {
        let next = self.expected_payout(engine);
        let mut payouts = self.payouts.borrow_mut();
        let is_catching_up = payouts.tracker.is_catching_up();
        let mut document =
            PayoutsDocument::new(payouts.book()?, engine.network(), times, is_catching_up);

        document.income.next = next;
        document.income.estimate = payouts.estimate(self, engine).map(|units| coins(units.into()));
        Some(document)
    }

    /// What the readers have announced, up to the newest seal.
    pub(crate) fn announced(&self, engine: &Engine) -> Ref<'_, PayoutTracker> {
        let is_behind =
            engine.node().is_ok_and(|node| self.payouts.borrow().tracker.has_work(node));
        if is_behind {
            self.update_payouts(engine);
        }
        Ref::map(self.payouts.borrow(), |payouts| &payouts.tracker)
    }

    /// Whether the node still fetches blocks or records, and so may lack the newest reports.
    pub(crate) fn may_lack_reports(&self, verdict: &Verdict) -> bool {
        let is_syncing = verdict.reasons.iter().any(|reason| reason.health == Health::Syncing);
        is_syncing || self.payouts.borrow().tracker.lacks_records()
    }

    /// When the next payout is expected. `None` without a plan.
    pub(crate) fn next_payout(&self, engine: &Engine) -> Option<NextPayoutDocument> {
        let announced = self.announced(engine);
        let network = engine.network();
        let unit = announced.book.unit(network);
        announced.schedule.next_payout(&network.clock, unit, self.handle.now().wall)
    }

    /// Like [`Self::next_payout`], but also where the maintainers pay without a plan.
    pub(crate) fn expected_payout(&self, engine: &Engine) -> Option<ExpectedPayout> {
        self.announced(engine)
            .schedule
            .expect_payout(&engine.network().clock, self.handle.now().wall)
    }

    /// Warns of an overdue payout, but only on a reader. Only the maintainers can do something
    /// about it, and they run the readers.
    pub(super) fn find_overdue_payout(&self, engine: &Engine, known: &[Reason]) -> Option<Reason> {
        if !is_reader(engine.node().ok()?) {
            return None;
        }
        health::find_overdue_payout(&self.next_payout(engine)?, known)
    }

    /// Does a step of the work that new seals have brought. It must run also while nobody looks, since
    /// the figures are pruned later.
    pub(crate) fn update_payouts(&self, engine: &Engine) {
        let Ok(node) = engine.node() else { return };
        if engine.network().source != Source::Ledger {
            return;
        }

        let mut payouts = self.payouts.borrow_mut();
        let opened = payouts.open(self, engine);
        payouts.step(self, engine, node);
        let result = opened.and_then(|()| payouts.save(self));
        if !payouts.has_warned
            && let Err(error) = &result
        {
            log::warn!("the list of payouts in {} cannot be kept: {error}", payout_file::FILE);
        }
        payouts.has_warned = result.is_err();
    }
}

impl Payouts {
    pub(crate) fn book(&self) -> Option<&PayoutBook> {
        self.is_open.then_some(&self.tracker.book)
    }

    fn open(&mut self, service: &ApiState, engine: &Engine) -> std::io::Result<()> {
        if !self.is_open {
            let book = match &service.handle.data_dir {
                Some(dir) => payout_file::open(dir, engine.network().id())?,
                None => PayoutBook::default(),
            };
            self.tracker = PayoutTracker::new(book);
            self.is_open = true;
        }
        Ok(())
    }

    fn step(&mut self, service: &ApiState, engine: &Engine, node: &Node) {
        let tracker = &mut self.tracker;
        if !tracker.has_work(node) {
            return;
        }

        // The step works on a copy, since its results are wrong if a read fails.
        let mut updated = tracker.clone();
        let reward = find_own_reward(service, engine, node, &mut updated);
        let read = service.read_with_departures(engine, |db, departures| {
            updated.step(&HolderView { db, node, network: engine.network(), reward }, departures);
        });

        if read.is_ok() {
            self.is_unsaved |= updated.book != tracker.book;
            self.reward = reward;
            if !updated.lacks_records() {
                engine.set_first_unpaid_round(updated.schedule.first_unpaid_round());
            }
            *tracker = updated;
        }
    }

    fn save(&mut self, service: &ApiState) -> std::io::Result<()> {
        if self.is_unsaved
            && let Some(dir) = &service.handle.data_dir
            && let Some(book) = self.book()
        {
            payout_file::write(dir, book)?;
        }
        self.is_unsaved = false;
        Ok(())
    }

    fn estimate(&mut self, service: &ApiState, engine: &Engine) -> Option<u64> {
        let node = engine.node().ok()?;
        if let Some((seal, estimate)) = self.estimate
            && seal == node.newest_seal()
        {
            return estimate;
        }

        let period = self.tracker.schedule.expect_period(&engine.network().clock)?;
        let estimate = service.read_with_departures(engine, |db, departures| {
            let view = HolderView { db, node, network: engine.network(), reward: self.reward };
            estimate_part(&view, &period, departures)
        });
        let estimate = estimate.ok()?;
        self.estimate = Some((node.newest_seal(), estimate));
        estimate
    }
}

/// The reward address of this board's sealed registration, unless that may be a stranger's copy.
/// Also tells the tracker how a wallet writes it.
fn find_own_reward(
    service: &ApiState,
    engine: &Engine,
    node: &Node,
    tracker: &mut PayoutTracker,
) -> Option<PowAddress> {
    let network = engine.network();
    let own_address = node.address();
    let entry = node.sealed_state().all_registered().find(|entry| entry.address == own_address)?;
    // A founder has no reward address until it is registered.
    if entry.since == 0 {
        return None;
    }

    let holder = Facts::gather(node, service.handle.now()).holder?;
    let given = service.handle.settings.registration();
    let in_ledger = holder.registration.entry.map(|entry| entry.reward);
    let guesses =
        [&in_ledger, &given.reward, &given.owner].map(|guess| guess.as_deref().unwrap_or_default());
    if let Some(text) = wallet_text(network, node.ledger().registry(), &entry.reward, &guesses) {
        tracker.learn_address(entry.reward, &text);
    }

    let is_wanted =
        given.reward.is_some_and(|text| read_wallet_text(network, &text) == Some(entry.reward));
    let is_foreign =
        holder.warnings.iter().any(|warning| FOREIGN_REGISTRATION.contains(&warning.code.as_str()));
    (is_wanted || !is_foreign).then_some(entry.reward)
}
