//! Calls that run exactly once and in order, through whichever members they are written, and
//! however often.
//!
//! A gateway has a *range* of call numbers. The space stores the next number of each range, and
//! runs a call only if it has that one. It also remembers the results of the last group, for a
//! gateway that has not heard them and sends it again.
//!
//! Any member can read the next number of a range, and could write a call with it. So a gateway
//! signs its groups, and from the switch on a range that has seen a signature takes no group
//! without one.
//!
//! The owner that a group names is a hash of the gateway's key, so nobody else can give the range a
//! key. If a member has used numbers of a range before it had its key, the first signed group takes
//! them back. Its calls may then run a second time, which that member could also have caused by
//! writing them itself.
//!
//! A range belongs to the gateway whose call 0 arrives first, so it does no harm if two
//! coordinators give out the same one. Ranges never expire, because afterwards nobody could say
//! whether a call had run.

use std::collections::BTreeMap;

pub use hypernode_spaces::encoding::{decode, digest, encode};
use hypernode_spaces::error::Fault;
pub use hypernode_spaces::group::{
    CallGroup, GROUP_MAX, GatewaySigningKey, GroupResult, Outcome, Signature,
};
use serde::{Deserialize, Serialize};

use crate::accounts::{self, RANGE_OWNERSHIP_PREFIX, RANGE_USAGE_PREFIX};
use crate::database::{GATEWAY_RANGES_BYTES_MAX, Table};
use crate::fuel::{self, OutOfFuelError};
use crate::state::State;

/// How many bytes of a group's results are stored, for a gateway that sends the group again.
const STORED_RESULT_BYTES_MAX: usize = 64 * 1024;
const RETURNED_RESULT_BYTES_MAX: usize = 3 * 1024 * 1024;
/// After the switch, a member is charged for the ranges that it began, at least
/// `CHARGED_BYTES_PER_RANGE_MIN` each. Above this limit it can begin no more, and their results are
/// not stored.
const RANGE_BYTES_PER_MEMBER_MAX: u64 = 8 * 1024 * 1024;
const CHARGED_BYTES_PER_RANGE_MIN: u64 = 16 * 1024;
/// The fixed fuel cost of a group, in addition to its calls and its range's row.
const CALL_GROUP_BASE_FUEL: u64 = 40;

/// How many calls of each range have run up to a sealed block.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Epoch {
    /// The height of the sealed block.
    pub height: u64,
    /// The number of calls that have run, for each range.
    pub ranges: BTreeMap<u64, u64>,
}

/// Who submitted a group: the member that wrote the record, and the gateway key that signed it.
#[derive(Clone, Copy)]
pub(crate) struct GroupSender<'a> {
    pub member: &'a str,
    pub key: Option<[u8; 32]>,
}

/// Who is charged for a range, and which key must sign its groups. Stored from the switch on.
#[derive(Serialize, Deserialize)]
struct RangeOwnership {
    /// The member that is charged `bytes` for the range.
    payer: String,
    bytes: u64,
    key: Option<[u8; 32]>,
}

/// The stored state of a gateway's sequence of call numbers.
#[derive(Default, Serialize, Deserialize)]
struct Range {
    owner: u64,
    next: u64,
    /// The digests and results of the last calls. Invariant: the final one is call `next - 1`.
    last: Vec<([u8; 8], Outcome)>,
}

impl RangeOwnership {
    /// Loads a range's claim, or starts one. Also returns the bytes charged to its payer in total.
    fn load(
        state: &State<'_>,
        range: &[u8],
        sender: GroupSender<'_>,
    ) -> Result<(RangeOwnership, u64), Fault> {
        let claim = match accounts::get(state, RANGE_OWNERSHIP_PREFIX, range)? {
            Some(claim) => claim,
            None => RangeOwnership { payer: sender.member.to_owned(), bytes: 0, key: None },
        };
        let paid = accounts::get(state, RANGE_USAGE_PREFIX, claim.payer.as_bytes())?;
        Ok((claim, paid.unwrap_or(0)))
    }
}

/// The fuel for reading and writing the row of a group's range.
pub(crate) fn overhead_fuel(group: &CallGroup, state: &State<'_>) -> Result<u64, Fault> {
    let row = state.value_in(Table::Ranges, &group.range.to_be_bytes())?;
    Ok(CALL_GROUP_BASE_FUEL + fuel::write_cost(2 * row.map_or(0, <[u8]>::len)))
}

/// Runs the calls of a group that have not run yet, and updates `bytes`, the size of all
/// ranges. If the fuel runs out midway, there are fewer outcomes than calls.
pub(crate) fn run_group(
    group: &CallGroup,
    state: &mut State<'_>,
    sender: Option<GroupSender<'_>>,
    bytes: &mut u64,
    mut run: impl FnMut(&mut State<'_>, &[u8]) -> Result<Result<Outcome, OutOfFuelError>, Fault>,
) -> Result<Result<GroupResult, OutOfFuelError>, Fault> {
    let key = group.range.to_be_bytes();
    let stored = state.value_in(Table::Ranges, &key)?;
    let old_bytes = stored.map_or(0, <[u8]>::len) as u64;
    let range = stored.map(decode).transpose()?;
    let claim = sender.map(|sender| RangeOwnership::load(state, &key, sender)).transpose()?;
    let is_full = *bytes >= GATEWAY_RANGES_BYTES_MAX
        || claim.as_ref().is_some_and(|(_, paid)| *paid >= RANGE_BYTES_PER_MEMBER_MAX);
    if group.calls.len() > GROUP_MAX || (range.is_none() && is_full) {
        return Ok(Ok(GroupResult::Full));
    }

    let mut range = range.unwrap_or(Range { owner: group.owner, ..Range::default() });
    let range_key = claim.as_ref().and_then(|(claim, _)| claim.key);
    let signer = sender.and_then(|sender| sender.key);
    if let Err(refusal) = check_sequence(group, &mut range, range_key, signer) {
        return Ok(Ok(refusal));
    }

    let mut outcomes: Vec<Outcome> =
        range.last.iter().take(group.calls.len()).map(|(_, outcome)| outcome.clone()).collect();
    let mut result_bytes: usize = outcomes.iter().map(Outcome::bytes).sum();
    let mut wait = None;
    let first_new = range.next;
    for call in group.calls.iter().skip(range.last.len()) {
        let outcome = match run(state, call)? {
            Ok(outcome) => outcome,
            Err(no_fuel) => {
                wait = Some(no_fuel);
                break;
            }
        };
        result_bytes += outcome.bytes();
        let is_too_long = result_bytes > STORED_RESULT_BYTES_MAX || is_full;
        let mut remembered = outcome.clone().unless(is_too_long);
        if is_too_long
            && sender.is_some()
            && let Outcome::Refused(reason) = &mut remembered
        {
            // The first byte is the store's code of the refusal.
            reason.truncate(1);
        }
        range.last.push((digest(call), remembered));
        range.next += 1;
        outcomes.push(outcome.unless(result_bytes > RETURNED_RESULT_BYTES_MAX));
    }

    let has_run = range.next > first_new;
    let mut new_bytes = old_bytes;
    if has_run {
        let row = encode(&range);
        state.set_or_delete_in(Table::Ranges, &key, Some(&row))?;
        new_bytes = row.len() as u64;
        *bytes = (*bytes + new_bytes).saturating_sub(old_bytes);
    }
    let has_changed = has_run || (old_bytes > 0 && range_key != signer);
    if has_changed && let Some((RangeOwnership { payer, bytes: before, .. }, paid)) = claim {
        let bytes = CHARGED_BYTES_PER_RANGE_MIN.max(new_bytes);
        accounts::put(state, RANGE_USAGE_PREFIX, payer.as_bytes(), &(paid + bytes - before))?;
        accounts::put(
            state,
            RANGE_OWNERSHIP_PREFIX,
            &key,
            &RangeOwnership { payer, bytes, key: signer },
        )?;
    }
    match wait {
        Some(no_fuel) if !has_run => Ok(Err(no_fuel)),
        _ => Ok(Ok(GroupResult::All(outcomes))),
    }
}

/// Checks that a group continues or repeats the calls of `range`, and makes the range forget
/// the results of calls before this group.
fn check_sequence(
    group: &CallGroup,
    range: &mut Range,
    range_key: Option<[u8; 32]>,
    signer: Option<[u8; 32]>,
) -> Result<(), GroupResult> {
    if range.owner != group.owner || (range_key.is_some() && range_key != signer) {
        return Err(GroupResult::Taken);
    }
    let known = range.next.checked_sub(group.first).ok_or(GroupResult::Gap)?;
    let older = range.last.len().checked_sub(usize::try_from(known).unwrap_or(usize::MAX));
    range.last.drain(..older.unwrap_or(0));
    let mut repeated = range.last.iter().zip(&group.calls);
    if older.is_some() && repeated.all(|((known, _), call)| *known == digest(call)) {
        return Ok(());
    }
    // Some member has used these numbers before the range had its key. The first signature
    // takes them back.
    if range_key.is_some() || signer.is_none() {
        return Err(GroupResult::Used);
    }
    range.next = group.first;
    range.last.clear();
    Ok(())
}

/// The next expected call number of each range.
pub(crate) fn next_call_numbers(state: &State<'_>) -> Result<BTreeMap<u64, u64>, Fault> {
    let mut numbers = BTreeMap::new();
    for row in state.range_in(Table::Ranges, &[], &[u8::MAX; 9])? {
        let (key, range) = row?;
        numbers.insert(key.try_into().map_or(0, u64::from_be_bytes), decode::<Range>(range)?.next);
    }
    Ok(numbers)
}
