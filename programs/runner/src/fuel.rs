//! What calls cost, and how much of that a member may spend.
//!
//! Every member runs every call, so one member's expensive calls would hold up all others. Time
//! cannot be the measure, since it differs between machines. So work is counted in *fuel*: one unit
//! is about the work of reading one row.
//!
//! A member has two budgets. The large one (`all`) pays for all its work. The small one (`extra`)
//! pays again for work beyond a call's *allowance*, which is proportional to the call's size. The
//! quota of records already limits how many bytes a member writes, but a call of twenty bytes can
//! count a million keys. Both budgets refill by block time and are part of the state, so all
//! members refuse the same calls.
//!
//! One budget would not do. It must be large enough for the puts of fast machines, and a member
//! could then keep a board busy all day with a few short calls.
//!
//! If a call finds no fuel, its server waits and writes it again, so its client sees only a delay,
//! but calls that are under way together can overtake each other. While the small budget is in
//! debt, calls still run within their allowance, so keep-alives go on.
//!
//! While the small budget is positive, the store's deletes and compactions are *prepaid*: the puts
//! have paid for them. That holds only for a delete that returns no keys, is not in a nested
//! transaction, and is followed only by puts and such deletes. Any other could be refused
//! afterwards, and so be repeated without end.

use std::cell::Cell;

use hypernode_spaces::error::Fault;
use serde::{Deserialize, Serialize};

/// The most fuel that a call may use, apart from prepaid work: about a second on a small board.
pub const CALL_FUEL_MAX: u64 = 250_000;
/// The most fuel that a read may use. It is higher because a read delays only this member.
pub(crate) const READ_FUEL_MAX: u64 = 20_000_000;
/// The fuel that each entry of a record costs, even if it is refused.
pub(crate) const ENTRY_FUEL: u64 = 8;
/// What it costs to check the signature of a gateway.
pub(crate) const SIGNATURE_FUEL: u64 = 400;

/// The capacity of a member's large budget, in milliseconds of refill.
const LARGE_BUDGET_REFILL_MS: u64 = 500;
const SMALL_BUDGET: RefillPolicy = RefillPolicy { per_ms: 60, capacity: 250_000 };
/// A member whose small budget is this far in debt may begin no call at all.
const SMALL_BUDGET_DEBT_MAX: i64 = 500_000;

struct RefillPolicy {
    per_ms: u64,
    capacity: i64,
}

/// Counts the work of one call or read.
pub(crate) struct FuelMeter {
    used: Cell<u64>,
    /// The fuel used by prepaid work, which is charged only if the call fails.
    pub prepaid_fuel_used: u64,
    pub limit: u64,
    /// Whether prepaid work may exceed the limit.
    pub allows_prepaid: bool,
    has_run_out: Cell<bool>,
    /// The refusal that the caller gets if the fuel runs out.
    out_of_fuel_message: &'static [u8],
}

/// The fuel that one member has left. A call may begin while a balance is positive, and can leave
/// it negative. A new budget is empty until its first refill, which fills it.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub(crate) struct FuelBudget {
    /// The block time of the last refill.
    at_ms: u64,
    all: i64,
    extra: i64,
}

/// A call has had no effect because its member must wait for fuel.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub struct OutOfFuelError {
    /// How long the member must wait.
    pub wait_ms: u64,
    /// Whether only expensive calls must wait.
    pub only_expensive_calls_wait: bool,
}

/// The price of reading a row.
pub(crate) fn read_cost(bytes: usize) -> u64 {
    1 + bytes as u64 / 256
}

/// The price of a change, with the bytes of the old and the new row.
pub(crate) fn write_cost(bytes: usize) -> u64 {
    4 + bytes as u64 / 128
}

/// The price of decoding a record.
pub(crate) fn record_cost(bytes: usize) -> u64 {
    64 + bytes as u64 / 32
}

/// The fuel that a call of this size may use without drawing on the member's small budget.
pub(crate) fn call_fuel_allowance(call_bytes: usize, fuel_per_byte: u64) -> u64 {
    CALL_FUEL_MAX.min(32 + fuel_per_byte.saturating_mul(call_bytes as u64))
}

impl FuelMeter {
    pub(crate) fn new(limit: u64, out_of_fuel_message: &'static [u8]) -> FuelMeter {
        FuelMeter {
            used: Cell::new(0),
            prepaid_fuel_used: 0,
            limit,
            allows_prepaid: false,
            has_run_out: Cell::new(false),
            out_of_fuel_message,
        }
    }

    pub(crate) fn unlimited() -> FuelMeter {
        FuelMeter::new(u64::MAX, &[])
    }

    pub(crate) fn used(&self) -> u64 {
        self.used.get()
    }

    /// The refusal for the caller if the fuel ran out, even if the program ignored that error.
    pub(crate) fn out_of_fuel_refusal(&self) -> Option<Vec<u8>> {
        self.has_run_out.get().then(|| self.out_of_fuel_message.to_vec())
    }

    /// Fails, and marks the meter as run out, unless `fuel` is still available.
    pub(crate) fn require(&self, fuel: u64) -> Result<(), Fault> {
        if self.used().saturating_add(fuel) > self.limit {
            self.has_run_out.set(true);
        }
        match self.out_of_fuel_refusal() {
            Some(reason) => Err(Fault::Refused(reason)),
            None => Ok(()),
        }
    }

    pub(crate) fn spend(&self, fuel: u64) -> Result<(), Fault> {
        // The work may be done already, so it is counted even if it exceeds the limit.
        self.used.set(self.used().saturating_add(fuel));
        self.require(0)
    }

    /// Moves the fuel that was used since the meter read `before` from `used` to
    /// `prepaid_fuel_used`.
    pub(crate) fn count_as_prepaid_since(&mut self, before: u64) {
        self.prepaid_fuel_used += self.used() - before;
        self.used.set(before);
    }
}

impl FuelBudget {
    /// Adds the fuel that has accrued between the last refill and `block_time_ms`.
    pub(crate) fn refill(&mut self, fuel_per_ms: u64, block_time_ms: u64) {
        let passed_ms = block_time_ms.saturating_sub(self.at_ms);
        for (balance, refill) in [
            (&mut self.all, RefillPolicy::for_large_budget(fuel_per_ms)),
            (&mut self.extra, SMALL_BUDGET),
        ] {
            let accrued = passed_ms.saturating_mul(refill.per_ms);
            *balance = balance.saturating_add_unsigned(accrued).min(refill.capacity);
        }
        self.at_ms = self.at_ms.max(block_time_ms);
    }

    /// Deducts `fuel` from the large budget, and the part above `allowance` from the small one too.
    pub(crate) fn pay(&mut self, fuel: u64, allowance: u64) {
        self.all = self.all.saturating_sub_unsigned(fuel);
        self.extra = self.extra.saturating_sub_unsigned(fuel.saturating_sub(allowance));
    }

    /// Fails if the member must wait for a refill before any of its calls may begin.
    pub(crate) fn check_may_begin_call(&self, fuel_per_ms: u64) -> Result<(), OutOfFuelError> {
        let waits = [
            RefillPolicy::for_large_budget(fuel_per_ms).wait_ms(self.all),
            SMALL_BUDGET.wait_ms(self.extra + SMALL_BUDGET_DEBT_MAX),
        ];
        let Some(wait_ms) = waits.into_iter().flatten().max() else { return Ok(()) };
        Err(OutOfFuelError { wait_ms, only_expensive_calls_wait: false })
    }

    /// Fails unless two thirds of the large budget are there. That pays for a long call and for the
    /// parts of the next, so a stream of long calls leaves fuel for the member's short ones.
    pub(crate) fn check_may_begin_long_call(&self, fuel_per_ms: u64) -> Result<(), OutOfFuelError> {
        let refill = RefillPolicy::for_large_budget(fuel_per_ms);
        let surplus = self.all.saturating_sub(refill.capacity / 3 * 2);
        let Some(wait_ms) = refill.wait_ms(surplus) else { return Ok(()) };
        Err(OutOfFuelError { wait_ms, only_expensive_calls_wait: true })
    }

    /// Fails if the small budget is empty, so that calls may use only their allowance.
    pub(crate) fn check_may_exceed_allowance(&self) -> Result<(), OutOfFuelError> {
        let Some(wait_ms) = SMALL_BUDGET.wait_ms(self.extra) else { return Ok(()) };
        Err(OutOfFuelError { wait_ms, only_expensive_calls_wait: true })
    }
}

impl RefillPolicy {
    fn for_large_budget(per_ms: u64) -> RefillPolicy {
        RefillPolicy {
            per_ms,
            capacity: i64::try_from(per_ms * LARGE_BUDGET_REFILL_MS).unwrap_or(i64::MAX),
        }
    }

    /// The time until `balance` is positive again, or `None` if it is positive now.
    fn wait_ms(&self, balance: i64) -> Option<u64> {
        (balance <= 0).then(|| balance.unsigned_abs() / self.per_ms + 1)
    }
}
