//! How our dials to one endpoint went, and how long we wait before the next one.

use std::ops::RangeInclusive;

use crate::contract::discovery::DialError;
use crate::types::clock::Monotonic;
use crate::types::key::PublicKey;
use crate::types::message::ByeReason;
use crate::types::rng::Rng;

/// After a failure we wait. The wait doubles within these bounds, with jitter.
const BACKOFF_MIN_MS: u64 = 500;
pub(crate) const BACKOFF_MAX_MS: u64 = 30_000;
/// The longest wait between dials while no member is connected. It also limits how precisely we
/// know when our internet connection came back.
const ISOLATED_BACKOFF_MAX_MS: u64 = 10_000;
/// The longest wait between two dials at [`DialPace::Prompt`], and for how long after the first
/// failure that pace is used.
const PROMPT_BACKOFF_MAX_MS: u64 = 1_000;
const PROMPT_DIALS_MS: u64 = 60_000;
/// The longest wait between slow dials in the first hours.
const SLOW_BACKOFF_MAX_MS: u64 = 3 * 60_000;
/// A node that closes a connection within this time has turned us away.
const REJECTION_MS: u64 = 2_000;
/// After so many rejections in a row, a node is no longer dialled promptly.
const REJECTIONS_MAX: u32 = 3;
/// A connection that lasted this long resets the backoff. One that ends sooner, as with a peer that
/// has banned us, counts as a failure.
const STABLE_CONNECTION_MS: u64 = 60_000;
/// A dial counts as over if the driver has reported no result within this time.
const DIAL_TIMEOUT_MS: u64 = 60_000;
/// How long we wait before we dial an endpoint again if the wrong node has answered there: our own,
/// a banned one, or one with which we are connected already.
const WRONG_NODE_BACKOFF_MS: u64 = 6 * 3_600_000;
/// The first wait after the wrong node has answered at a member's endpoint. A router may have
/// misdirected a single dial, and that must not keep us from the member for hours. The wait doubles
/// each time that the same node answers, up to `WRONG_NODE_BACKOFF_MS`.
const WRONG_NODE_FIRST_BACKOFF_MS: u64 = 60_000;

/// How often an endpoint is dialled. The table in `dialler.rs` says when each pace applies.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum DialPace {
    /// The endpoint is dialled about every second.
    Prompt,
    /// The endpoint is dialled about every 10 s.
    Eager,
    /// The endpoint is dialled about every 30 s.
    Urgent,
    /// The endpoint is dialled every 30 s at first, and less often the longer it fails.
    Backoff,
    /// Each wait is as long as the endpoint has been failing, up to a few minutes.
    Slow,
    /// The endpoint is not dialled again after a failure.
    Once,
    /// The endpoint is dialled only as often as its member's quota allows.
    Limited,
}

/// How a dial, or the connection that came of it, has ended.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum DialOutcome {
    Failed(DialError),
    /// The connection was made and has ended, with the reason if one side gave one.
    Closed(Option<ByeReason>),
}

/// The history and backoff of our dials to one endpoint.
#[derive(Debug, Default)]
pub(crate) struct DialHistory {
    /// When the dial that is under way began.
    pub dialled_at: Option<Monotonic>,
    /// The key of the node that last answered at this endpoint.
    pub answered_by: Option<PublicKey>,
    /// How many more times in a row the key in `answered_by` has answered.
    same_key_streak: u32,
    /// How many connections in a row were closed at once.
    rejections: u32,
    /// How often we have dialled since the endpoint was last announced to us.
    pub dial_count: u32,
    /// Whether the next dial comes at once, since the member dials us at the same time (`mesh.rs`).
    pub is_hole_punch_due: bool,
    pub outcome: Option<DialOutcome>,
    pub failing_since: Option<Monotonic>,
    ended_at: Monotonic,
    /// The backoff before jitter, at most [`BACKOFF_MAX_MS`]. The next failure doubles it.
    pub backoff_ms: u64,
    jittered_backoff_ms: u64,
    /// How often the node here was overloaded since the last stable connection.
    overloads: u32,
    /// No dial begins before this time, whatever the pace.
    held_until: Monotonic,
}

impl DialHistory {
    /// The state of a new endpoint that inherits a backoff. Its first dial is not delayed.
    pub(crate) fn with_backoff(backoff_ms: u64) -> DialHistory {
        DialHistory { backoff_ms, ..DialHistory::default() }
    }

    pub(crate) fn begin(&mut self, now: Monotonic) {
        self.dialled_at = Some(now);
        self.dial_count = self.dial_count.saturating_add(1);
        self.is_hole_punch_due = false;
    }

    /// Whether a dial is under way, or its connection waits for the hello.
    pub(crate) fn is_dialling(&self, now: Monotonic) -> bool {
        self.dialled_at.is_some_and(|at| now < at.plus(DIAL_TIMEOUT_MS))
    }

    /// Whether a dial has ended here, and no other one is under way.
    pub(crate) fn has_ended(&self) -> bool {
        self.outcome.is_some() && self.dialled_at.is_none()
    }

    /// Records that the dial has failed or its connection has ended, and doubles the backoff.
    /// `ready` is when the peer proved its key, if it did.
    pub(crate) fn end(
        &mut self,
        now: Monotonic,
        outcome: DialOutcome,
        ready: Option<Monotonic>,
        rng: &mut Rng,
    ) {
        if ready.is_some_and(|since| now.since(since) >= STABLE_CONNECTION_MS) {
            self.backoff_ms = 0;
            self.overloads = 0;
        }
        if let DialOutcome::Closed(reason) = outcome {
            let is_rejected = ready.is_none_or(|since| now.since(since) < REJECTION_MS)
                && !matches!(reason, Some(ByeReason::Timeout | ByeReason::Duplicate));
            self.rejections = if is_rejected { self.rejections.saturating_add(1) } else { 0 };
        }

        self.dialled_at = None;
        self.failing_since.get_or_insert(now);
        self.outcome = Some(outcome);
        self.ended_at = now;
        self.set_backoff(self.backoff_ms * 2, rng);
    }

    pub(crate) fn set_backoff(&mut self, backoff_ms: u64, rng: &mut Rng) {
        self.backoff_ms = backoff_ms.clamp(BACKOFF_MIN_MS, BACKOFF_MAX_MS);
        self.jittered_backoff_ms = self.backoff_ms * 3 / 4 + rng.below(self.backoff_ms / 2);
    }

    /// Records that the node here is overloaded. The wait doubles each time, within `waits_ms`.
    pub(crate) fn hold_back(
        &mut self,
        now: Monotonic,
        waits_ms: RangeInclusive<u64>,
        rng: &mut Rng,
    ) {
        let wait_ms = (waits_ms.start() << self.overloads.min(8)).min(*waits_ms.end());
        self.held_until = now.plus(wait_ms - rng.below(1 + wait_ms / 4));
        self.overloads = self.overloads.saturating_add(1);
    }

    /// Whether the endpoint began to fail so recently that it may well be back in a moment.
    pub(crate) fn has_just_failed(&self) -> bool {
        self.rejections < REJECTIONS_MAX
            && self.failing_since.is_none_or(|since| self.ended_at.since(since) < PROMPT_DIALS_MS)
    }

    /// Whether the node there has closed our last connection for lack of room.
    pub(crate) fn was_full(&self) -> bool {
        self.outcome == Some(DialOutcome::Closed(Some(ByeReason::Full)))
    }

    /// Lets the next dial come at once.
    pub(crate) fn reset_backoff(&mut self) {
        self.ended_at = Monotonic(0);
        self.backoff_ms = 0;
        self.jittered_backoff_ms = 0;
        self.held_until = Monotonic(0);
        // Forget who answered: it may have been this node itself, at its old address.
        self.answered_by = None;
    }

    /// Why we are not connected here with the member that we expect: a code and a sentence.
    pub(crate) fn failure_reason(&self, expected: Option<PublicKey>) -> (&'static str, String) {
        let is_other =
            self.answered_by.zip(expected).is_some_and(|(answered, expected)| answered != expected);
        match self.outcome {
            Some(DialOutcome::Failed(why)) => (why.code(), why.to_string()),
            _ if is_other => ("other_node", "another node answers there".to_owned()),
            Some(DialOutcome::Closed(Some(reason))) => (reason.code(), format!("closed: {reason}")),
            Some(DialOutcome::Closed(None)) => ("gone", "the connection broke".to_owned()),
            None => ("untried", "no dial has ended yet".to_owned()),
        }
    }

    /// Records that the node at this endpoint has proven `key`.
    pub(crate) fn record_answer(&mut self, key: PublicKey) {
        self.same_key_streak =
            if self.answered_by == Some(key) { self.same_key_streak.saturating_add(1) } else { 0 };
        self.dialled_at = None;
        self.answered_by = Some(key);
        self.outcome = None;
    }

    /// The earliest time of the next dial. `is_for_member` is false at an entry point.
    /// `is_unwanted` says with whom we want no new connection.
    pub(crate) fn due(
        &self,
        pace: DialPace,
        is_for_member: bool,
        is_unwanted: &dyn Fn(&PublicKey) -> bool,
    ) -> Monotonic {
        // If the node that has answered here is one that we do not want, another dial would most
        // likely find it again, so we wait long. That does not hold after a failure: the node may
        // have moved, and another one may have its address.
        let has_failed = matches!(
            self.outcome,
            Some(DialOutcome::Failed(_) | DialOutcome::Closed(None | Some(ByeReason::Timeout)))
        );
        if !has_failed && self.answered_by.as_ref().is_some_and(is_unwanted) {
            let first_ms =
                if is_for_member { WRONG_NODE_FIRST_BACKOFF_MS } else { WRONG_NODE_BACKOFF_MS };
            let doubled_ms = first_ms.saturating_mul(2_u64.saturating_pow(self.same_key_streak));
            return self.ended_at.plus(doubled_ms.min(WRONG_NODE_BACKOFF_MS));
        }

        let failing_ms = self.failing_since.map_or(0, |since| self.ended_at.since(since));
        let backoff_ms = long_backoff_ms(failing_ms);
        let wait_ms = match pace {
            DialPace::Prompt => self.scaled_backoff_ms(PROMPT_BACKOFF_MAX_MS),
            // An isolated node dials often, since its own line may come back at any moment. A peer
            // that has answered that it is full has shown that the line works.
            DialPace::Eager if !self.was_full() => self.scaled_backoff_ms(ISOLATED_BACKOFF_MAX_MS),
            DialPace::Eager | DialPace::Urgent => self.jittered_backoff_ms,
            DialPace::Backoff => backoff_ms.max(self.jittered_backoff_ms),
            DialPace::Slow => {
                failing_ms.min(SLOW_BACKOFF_MAX_MS).max(backoff_ms).max(self.jittered_backoff_ms)
            }
            DialPace::Once if self.outcome.is_some() => DIAL_TIMEOUT_MS,
            DialPace::Once => 0,
            // Spread the few dials of a quota, so that they are not all gone after four seconds.
            DialPace::Limited => match self.dial_count {
                0 => 0,
                1 => 10_000,
                2 => 60_000,
                3.. => backoff_ms.max(5 * 60_000),
            },
        };
        self.held_until.max(self.ended_at.plus(wait_ms))
    }

    /// The backoff, scaled down to at most `most_ms` before jitter. A plain limit would cut the
    /// jitter off.
    fn scaled_backoff_ms(&self, most_ms: u64) -> u64 {
        self.jittered_backoff_ms * most_ms / self.backoff_ms.max(most_ms)
    }
}

/// The wait after something has failed for this long: a minute for each hour, and six hours at
/// most.
pub(crate) fn long_backoff_ms(failing_ms: u64) -> u64 {
    (failing_ms / 60).min(6 * 3_600_000)
}
