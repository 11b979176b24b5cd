//! How our dials to one endpoint went, and how long we wait before the next one.

use crate::contract::discovery::DialFailure;
use crate::types::clock::Monotonic;
use crate::types::key::PublicKey;
use crate::types::message::ByeReason;
use crate::types::rng::Rng;

/// After a failure we wait. The wait doubles within these bounds, with jitter.
const WAIT_MIN_MS: u64 = 500;
pub const WAIT_MAX_MS: u64 = 30_000;
/// The longest wait of a node that has lost all members. The end of an outage of its line is known only this precisely.
const EAGER_MS: u64 = 10_000;
/// A connection that stood for this long was a success. One that ends sooner, as with a peer that has banned us, is one more failure.
const STOOD_MS: u64 = 60_000;
/// If the driver has not said after this time what became of a dial, it is over.
const DIAL_MS: u64 = 60_000;
/// How long we wait before we dial an endpoint again if the wrong node has answered there: our own, a banned one, or one with which
/// we are connected already.
const OCCUPIED_MS: u64 = 6 * 3_600_000;
/// The same if the endpoint belongs to a member that we want to reach. A router may have misdirected a single dial, and that must not
/// keep us from the member for hours. The wait doubles each time that the same wrong node answers, up to `OCCUPIED_MS`.
const OCCUPIED_FIRST_MS: u64 = 60_000;

/// How often an endpoint is tried. `dialler.rs` says which pace is for what.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Pace {
    /// About every 10 s.
    Eager,
    /// At least every 30 s.
    Urgent,
    /// Like that at first, and less often the longer it fails.
    Fading,
    /// Only as often as the ration of its member allows.
    Rationed,
}

/// How a dial, or the connection that came of it, has ended.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Ending {
    Failed(DialFailure),
    /// With the reason, if one side has given one.
    Closed(Option<ByeReason>),
}

/// Our dials to one endpoint.
#[derive(Debug, Default)]
pub struct Attempt {
    /// When the dial began that is under way.
    pub dialled_at: Option<Monotonic>,
    /// The key that has answered here last.
    pub answered: Option<PublicKey>,
    /// How often that key has answered again since its first answer.
    repeats: u32,
    /// How often we have dialled since the endpoint was last announced to us.
    pub dials: u32,
    /// Whether the next dial comes at once, since the member dials us at the same time (`mesh.rs`).
    pub is_agreed: bool,
    pub ending: Option<Ending>,
    pub failing_since: Option<Monotonic>,
    ended_at: Monotonic,
    /// The backoff, before jitter. The next failure doubles it.
    pub wait_ms: u64,
    jittered_ms: u64,
}

impl Attempt {
    /// For an endpoint that may be dialled at once, and whose backoff goes on from this wait if that fails.
    pub fn with_wait(wait_ms: u64) -> Attempt {
        Attempt { wait_ms, ..Attempt::default() }
    }

    /// A dial begins.
    pub fn begin(&mut self, now: Monotonic) {
        (self.dialled_at, self.dials) = (Some(now), self.dials.saturating_add(1));
        self.is_agreed = false;
    }

    /// Whether a dial is under way, or its connection waits for the hello.
    pub fn is_dialling(&self, now: Monotonic) -> bool {
        self.dialled_at.is_some_and(|at| now < at.plus(DIAL_MS))
    }

    /// The dial has failed, or its connection has ended, which had been ready since `ready`.
    pub fn end(&mut self, now: Monotonic, ending: Ending, ready: Option<Monotonic>, rng: &mut Rng) {
        if ready.is_some_and(|since| now.since(since) >= STOOD_MS) {
            self.wait_ms = 0;
        }
        self.dialled_at = None;
        self.failing_since.get_or_insert(now);
        (self.ending, self.ended_at) = (Some(ending), now);
        self.wait_ms = (self.wait_ms * 2).clamp(WAIT_MIN_MS, WAIT_MAX_MS);
        self.jittered_ms = self.wait_ms * 3 / 4 + rng.below(self.wait_ms / 2);
    }

    /// Lets the next dial come at once.
    pub fn skip_wait(&mut self) {
        (self.ended_at, self.wait_ms, self.jittered_ms) = (Monotonic(0), 0, 0);
        // The endpoint may have been our own.
        self.answered = None;
    }

    /// Why we are not connected here with the member that we expect: a code and a sentence.
    pub fn why(&self, expected: Option<PublicKey>) -> (&'static str, String) {
        let is_other =
            self.answered.zip(expected).is_some_and(|(answered, expected)| answered != expected);
        match self.ending {
            Some(Ending::Failed(why)) => (why.code(), why.to_string()),
            _ if is_other => ("other_node", "another node answers there".to_owned()),
            Some(Ending::Closed(Some(reason))) => (reason.code(), format!("closed: {reason}")),
            Some(Ending::Closed(None)) => ("gone", "the connection broke".to_owned()),
            None => ("untried", "no dial has ended yet".to_owned()),
        }
    }

    /// The node here has proven this key.
    pub fn answer(&mut self, key: PublicKey) {
        self.repeats = if self.answered == Some(key) { self.repeats.saturating_add(1) } else { 0 };
        (self.dialled_at, self.answered, self.ending) = (None, Some(key), None);
    }

    /// The earliest time of the next dial. `is_for_member` is false at an entry point. `is_unwanted` says with whom we want no
    /// new connection.
    pub fn due(
        &self,
        pace: Pace,
        is_for_member: bool,
        is_unwanted: &dyn Fn(&PublicKey) -> bool,
    ) -> Monotonic {
        // After a broken connection, the node that has answered here may have moved, and another one may have its address.
        let has_failed = matches!(
            self.ending,
            Some(Ending::Failed(_) | Ending::Closed(None | Some(ByeReason::Timeout)))
        );
        if !has_failed && self.answered.as_ref().is_some_and(is_unwanted) {
            let first_ms = if is_for_member { OCCUPIED_FIRST_MS } else { OCCUPIED_MS };
            let doubled_ms = first_ms.saturating_mul(2_u64.saturating_pow(self.repeats));
            return self.ended_at.plus(doubled_ms.min(OCCUPIED_MS));
        }
        let faded_ms =
            self.failing_since.map_or(0, |since| faded_wait_ms(self.ended_at.since(since)));
        self.ended_at.plus(match pace {
            Pace::Eager => self.jittered_ms * EAGER_MS / self.wait_ms.max(EAGER_MS),
            Pace::Urgent => self.jittered_ms,
            Pace::Fading => faded_ms.max(self.jittered_ms),
            // A ration has few dials, and they should not all be gone after four seconds.
            Pace::Rationed => match self.dials {
                0 => 0,
                1 => 10_000,
                2 => 60_000,
                3.. => faded_ms.max(5 * 60_000),
            },
        })
    }
}

/// The wait after something has failed for this long: a minute for each hour, and six hours at most.
pub fn faded_wait_ms(failing_ms: u64) -> u64 {
    (failing_ms / 60).min(6 * 3_600_000)
}
