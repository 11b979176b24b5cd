//! Makes empty blocks for clients that wait for confirmations or for the time.
//!
//! Tools assume that blocks keep coming. But a block every few seconds would wear every member's
//! card, mostly for nobody. So we write an empty block in only two cases:
//!
//! - A client has sent or looked up a recent transaction, and keeps asking for the newest block.
//!   Wallets ask for ever, so this ends after `CONFIRMATIONS` blocks.
//! - A client fetches the newest block, and its time is too old to compute a deadline from.

use std::time::Duration;

use hypernode_runner::http::within;
use smol::Timer;

use super::{BatchContext, RpcServer};
use crate::chain::empty_block_call;

/// The time between two empty blocks while a client waits. [`Demand`] counts in these ticks.
const TICK: Duration = Duration::from_secs(1);
/// How many blocks a transaction gets after its own.
const CONFIRMATIONS: u64 = 64;
/// A transaction gets up to this many blocks if its client looks it up again at each block, as
/// ethers does.
const RENEWED_CONFIRMATIONS_MAX: u64 = 1_024;
/// A client counts as waiting when it has polled in this many ticks since the last transaction.
/// Most tools ask once or twice for other reasons.
const POLLED_TICKS_MIN: u32 = 3;
/// Blocks go on for this long after a poll. ethers and viem poll every four seconds.
const TICKS_PER_POLL: u32 = 4;
/// The pause after a transaction, since its client may well send another.
const QUIET_TICKS_MIN: u32 = 2;
/// After this long we no longer assume that anybody waits for a transaction.
const INTEREST_TICKS: u32 = 600;
/// A client that fetches the newest block gets a new one if it is older than this.
const BLOCK_AGE_SECONDS_MAX: u64 = 30;
/// The shortest time between two such new blocks, since a dashboard fetches the newest all day.
const REFRESH_GAP_SECONDS_MIN: u64 = 60;
const WRITE_TIMEOUT: Duration = Duration::from_secs(10);

/// The newest block that this member has.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) struct NewestBlock {
    pub number: u64,
    pub time: u64,
    pub is_empty: bool,
}

/// What the requests of our clients say about whether one of them waits for confirmations.
#[derive(Default)]
pub(crate) struct Demand {
    /// Blocks are wanted up to this number.
    wanted_block: u64,
    /// For how many more ticks `wanted_block` counts.
    interest_ticks: u32,
    /// Whether a client has sent a transaction, or has polled, since the last tick.
    has_sent: bool,
    has_polled: bool,
    /// The ticks since the last transaction, and how many of them had a poll.
    quiet_ticks: u32,
    polled_ticks: u32,
    ticks_since_poll: u32,
    last_seen_block: u64,
}

impl NewestBlock {
    /// Whether a block is known, and is too old to compute a deadline from.
    fn is_old(self, now: u64) -> bool {
        self != NewestBlock::default() && self.time + BLOCK_AGE_SECONDS_MAX < now
    }
}

impl Demand {
    pub(crate) fn note_poll(&mut self) {
        self.has_polled = true;
    }

    pub(crate) fn note_sent_transaction(&mut self) {
        self.has_sent = true;
    }

    /// A client has fetched the transaction or the receipt of block `number`.
    pub(crate) fn note_lookup(&mut self, number: u64, newest: u64) {
        let wanted = (number + CONFIRMATIONS).max(newest + u64::from(TICKS_PER_POLL));
        self.want(wanted.min(number + RENEWED_CONFIRMATIONS_MAX));
    }

    /// Counts one tick, and returns whether to make an empty block now.
    fn tick(&mut self, newest: NewestBlock, has_subscriber: bool) -> bool {
        if std::mem::take(&mut self.has_sent) {
            self.want(newest.number + CONFIRMATIONS);
        }
        if newest.number != self.last_seen_block && !newest.is_empty {
            self.quiet_ticks = 0;
            self.polled_ticks = 0;
        }
        self.last_seen_block = newest.number;
        let has_polled = std::mem::take(&mut self.has_polled);
        self.quiet_ticks = self.quiet_ticks.saturating_add(1);
        self.polled_ticks = self.polled_ticks.saturating_add(has_polled.into());
        self.ticks_since_poll =
            if has_polled { 0 } else { self.ticks_since_poll.saturating_add(1) };
        self.interest_ticks = self.interest_ticks.saturating_sub(1);
        let is_polling =
            self.polled_ticks >= POLLED_TICKS_MIN && self.ticks_since_poll < TICKS_PER_POLL;
        let is_wanted = newest.number < self.wanted_block && self.interest_ticks > 0;
        is_wanted && self.quiet_ticks > QUIET_TICKS_MIN && (is_polling || has_subscriber)
    }

    fn want(&mut self, block: u64) {
        self.wanted_block = self.wanted_block.max(block);
        self.interest_ticks = INTEREST_TICKS;
    }
}

impl RpcServer {
    /// Makes the blocks that clients wait for as confirmations. It never returns.
    pub(super) async fn confirm_transactions(&self) {
        loop {
            Timer::after(TICK).await;
            let newest = self.newest.get();
            let has_subscriber = self.subscribers.is_anybody_following_blocks();
            if self.demand.borrow_mut().tick(newest, has_subscriber) {
                self.write_empty_block(newest.number).await;
            }
        }
    }

    /// Makes a block with the present time if the newest one is old.
    pub(super) async fn refresh_time(&self, batch: &BatchContext<'_>) {
        let now = hypernode_runner::now_ms() / 1000;
        if !self.newest.get().is_old(now) || self.catch_up(batch).await.is_err() {
            return;
        }
        // Requests that come meanwhile wait here for the new block.
        let mut refreshed_at = self.refreshed_at.lock().await;
        let newest = self.newest.get();
        if newest.is_old(now) && *refreshed_at + REFRESH_GAP_SECONDS_MIN <= now {
            *refreshed_at = now;
            self.write_empty_block(newest.number).await;
        }
    }

    async fn write_empty_block(&self, parent: u64) {
        // Before the switch, members would refuse the call.
        if !self.makes_empty_blocks || !self.space.has_switched_rules() {
            return;
        }
        // It is refused if another block came first, which serves the client just as well.
        let write = self.space.quorum().guard(self.space.call(empty_block_call(parent)));
        if let Err(error) = within(WRITE_TIMEOUT, write).await {
            log::debug!("no empty block was made: {error}");
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Counts the empty blocks of an hour that follows a transaction in block 10. `client` is
    /// called before each tick, with its number and that of the newest block.
    fn empty_blocks(has_subscriber: bool, client: impl Fn(&mut Demand, u32, u64)) -> u64 {
        let (mut demand, mut newest) =
            (Demand::default(), NewestBlock { number: 10, time: 0, is_empty: false });
        for tick in 0..3_600 {
            client(&mut demand, tick, newest.number);
            if demand.tick(newest, has_subscriber) {
                newest = NewestBlock { number: newest.number + 1, time: 0, is_empty: true };
            }
        }
        newest.number - 10
    }

    /// A client that fetches its receipt once, and polls in the ticks that `polls` picks.
    fn polling(polls: impl Fn(u32) -> bool) -> impl Fn(&mut Demand, u32, u64) {
        move |demand, tick, newest| {
            (tick == 0).then(|| demand.note_lookup(10, newest));
            polls(tick).then(|| demand.note_poll());
        }
    }

    #[test]
    fn nothing_is_written_unless_a_client_waits_for_a_transaction() {
        assert_eq!(empty_blocks(true, |demand, _, _| demand.note_poll()), 0);
        assert_eq!(empty_blocks(false, polling(|tick| tick < 2)), 0);
        assert_eq!(empty_blocks(false, polling(|tick| tick > INTEREST_TICKS)), 0);
    }

    #[test]
    fn blocks_end_soon_after_the_last_poll() {
        assert_eq!(empty_blocks(false, polling(|tick| tick < 5)), 6);
    }

    #[test]
    fn client_that_waits_for_ever_gets_a_bounded_number_of_blocks() {
        for every in [1, 4, 15] {
            assert_eq!(empty_blocks(false, polling(|tick| tick % every == 0)), CONFIRMATIONS);
        }
        assert_eq!(empty_blocks(true, polling(|_| false)), CONFIRMATIONS);
        let sends =
            |demand: &mut Demand, tick, _| _ = (tick == 0).then(|| demand.note_sent_transaction());
        assert_eq!(empty_blocks(true, sends), CONFIRMATIONS);
        let renews = |demand: &mut Demand, _, newest| demand.note_lookup(10, newest);
        assert_eq!(empty_blocks(true, renews), RENEWED_CONFIRMATIONS_MAX);
    }
}
