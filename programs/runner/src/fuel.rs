//! What calls cost, and how much of that a member may spend (`docs/internals/prices.md`).
//!
//! Every member runs every call, so one member's expensive calls would hold up all others. Time cannot be the measure, since it
//! differs between machines. So work is counted in *fuel*: one unit is about the work of reading one row.
//!
//! A member has two budgets. The large one pays for all its work. The small one pays again for work that is out of proportion to the
//! size of a call. The quota of records already limits how many bytes a member writes, but a call of twenty bytes can count a million
//! keys. Both budgets refill by the time of blocks, and lie in the state, so all members refuse the same calls.

use std::cell::Cell;

use serde::{Deserialize, Serialize};

use crate::program::{Fault, Program};

/// The most that one call may use, beside prepaid work. A board with 512 MB does that in about a second.
pub const CALL_FUEL_MAX: u64 = 250_000;
/// The same for a read, which holds up only this member.
pub(crate) const READ_FUEL_MAX: u64 = 20_000_000;
/// What each entry of a record costs, also one that is refused.
pub(crate) const ENTRY_FUEL: u64 = 8;
/// What it costs to check the signature of a gateway.
pub(crate) const SIGNATURE_FUEL: u64 = 400;

/// The large budget holds what it gets in so long.
const ALL_MS: u64 = 500;
const EXTRA: Refill = Refill { per_ms: 60, most: 250_000 };
/// With a deeper debt in the small budget no call begins. Only work that is paid for afterwards leads there.
const EXTRA_DEBT_MAX: i64 = 500_000;

struct Refill {
    per_ms: u64,
    most: i64,
}

/// Counts the work of one call or read.
pub(crate) struct Meter {
    used: Cell<u64>,
    /// Work that counts only if the call fails.
    pub prepaid: u64,
    pub limit: u64,
    /// Whether prepaid work may exceed the limit.
    pub allows_prepaid: bool,
    has_run_out: Cell<bool>,
    /// The reason of the refusal when it runs out.
    reason: &'static [u8],
}

/// The fuel of one member. A call may begin while a budget is positive, and can leave it negative.
/// A new one is filled by its first refill.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub(crate) struct Budget {
    /// The time of the last block in which it was refilled.
    at_ms: u64,
    all: i64,
    extra: i64,
}

/// A call has had no effect because its member must wait for fuel.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub struct NoFuel {
    pub wait_ms: u64,
    /// Whether only expensive calls must wait.
    pub is_expensive: bool,
}

/// The price of reading a row.
pub(crate) fn of_read(bytes: usize) -> u64 {
    1 + bytes as u64 / 256
}

/// The price of a change, with the bytes of the old and the new row.
pub(crate) fn of_change(bytes: usize) -> u64 {
    4 + bytes as u64 / 128
}

/// The price of decoding a record.
pub(crate) fn of_record(bytes: usize) -> u64 {
    64 + bytes as u64 / 32
}

/// The work that is in proportion to a call of this size.
pub(crate) fn allowance(call_bytes: usize, fuel_per_byte: u64) -> u64 {
    CALL_FUEL_MAX.min(32 + fuel_per_byte.saturating_mul(call_bytes as u64))
}

impl Meter {
    pub fn new(limit: u64, reason: &'static [u8]) -> Meter {
        let (used, has_run_out) = Default::default();
        Meter { used, prepaid: 0, limit, allows_prepaid: false, has_run_out, reason }
    }

    /// One that never runs out.
    pub fn free() -> Meter {
        Meter::new(u64::MAX, &[])
    }

    pub fn used(&self) -> u64 {
        self.used.get()
    }

    /// The refusal of the call, if the meter has run out. A program may have swallowed it.
    pub fn refusal(&self) -> Option<Vec<u8>> {
        self.has_run_out.get().then(|| self.reason.to_vec())
    }

    /// Fails unless so much is left.
    pub fn require(&self, fuel: u64) -> Result<(), Fault> {
        if self.used().saturating_add(fuel) > self.limit {
            self.has_run_out.set(true);
        }
        self.refusal().map_or(Ok(()), |reason| Err(Fault::Refused(reason)))
    }

    pub fn spend(&self, fuel: u64) -> Result<(), Fault> {
        // The work may be done already, so it counts also if it is too much.
        self.used.set(self.used().saturating_add(fuel));
        self.require(0)
    }

    /// What was used above `before` counts as prepaid.
    pub fn make_prepaid(&mut self, before: u64) {
        self.prepaid += self.used.replace(before) - before;
    }
}

impl Budget {
    /// Adds what is due at the time of a block.
    pub fn refill<P: Program>(&mut self, block_time_ms: u64) {
        let passed_ms = block_time_ms.saturating_sub(self.at_ms);
        for (balance, refill) in [(&mut self.all, Refill::all::<P>()), (&mut self.extra, EXTRA)] {
            let due = passed_ms.saturating_mul(refill.per_ms);
            *balance = balance.saturating_add_unsigned(due).min(refill.most);
        }
        self.at_ms = self.at_ms.max(block_time_ms);
    }

    /// Pays for work, of which `allowance` is in proportion to its call.
    pub fn pay(&mut self, fuel: u64, allowance: u64) {
        self.all = self.all.saturating_sub_unsigned(fuel);
        self.extra = self.extra.saturating_sub_unsigned(fuel.saturating_sub(allowance));
    }

    /// Fails while no call may begin.
    pub fn check<P: Program>(&self) -> Result<(), NoFuel> {
        let waits =
            [Refill::all::<P>().wait_ms(self.all), EXTRA.wait_ms(self.extra + EXTRA_DEBT_MAX)];
        waits
            .into_iter()
            .flatten()
            .max()
            .map_or(Ok(()), |wait_ms| Err(NoFuel { wait_ms, is_expensive: false }))
    }

    /// Fails while no call may use more than its allowance.
    pub fn check_extra(&self) -> Result<(), NoFuel> {
        let wait_ms = EXTRA.wait_ms(self.extra);
        wait_ms.map_or(Ok(()), |wait_ms| Err(NoFuel { wait_ms, is_expensive: true }))
    }
}

impl Refill {
    fn all<P: Program>() -> Refill {
        Refill {
            per_ms: P::FUEL_PER_MS,
            most: i64::try_from(P::FUEL_PER_MS * ALL_MS).unwrap_or(i64::MAX),
        }
    }

    /// The time until a balance is positive again; nothing if it is.
    fn wait_ms(&self, balance: i64) -> Option<u64> {
        (balance <= 0).then(|| balance.unsigned_abs() / self.per_ms + 1)
    }
}
