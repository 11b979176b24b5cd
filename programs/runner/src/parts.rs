//! Puts together an entry that spans several records.
//!
//! The parts lie in the state until the last one arrives, so restarts, snapshots and pruning need
//! not know about them. Each part has a row of its own, since a row that grew would be rewritten
//! with every part. `part_writer.rs` is the sending side.
//!
//! Parts that never end are dropped by rules that all members apply alike. A member has one
//! unfinished entry at most, and a part that does not continue it drops it. An entry that gets no
//! part for ten minutes is dropped, and so is the one that has waited longest if there are too
//! many.

use hypernode_spaces::batch::{PART_PAYLOAD_BYTES, Part};
use hypernode_spaces::encoding::decode;
use hypernode_spaces::error::Fault;
use serde::{Deserialize, Serialize};

use crate::accounts::{self, PART_PREFIX, UNFINISHED_ENTRY_PREFIX};
use crate::database::Table;
use crate::state::State;

/// How much longer than its call an entry may be, for a gateway's numbers and its signature.
const ENTRY_OVERHEAD_BYTES: usize = 256;
/// The block time after its latest part at which an unfinished entry is dropped. A writer may wait
/// a few rounds for its quota.
const PART_GAP_MS_MAX: u64 = 600_000;
/// The most unfinished entries of all members, which bounds them to about 100 MB of the database.
const UNFINISHED_ENTRIES_MAX: usize = 64;

/// An entry of which some parts have arrived.
#[derive(Serialize, Deserialize)]
struct UnfinishedEntry {
    id: u64,
    /// How many parts are stored. Invariant: each has `PART_PAYLOAD_BYTES`.
    parts: u16,
    /// The block time of the latest part.
    at_ms: u64,
}

/// What has become of a part.
pub(crate) enum Arrival {
    Stored,
    /// It was the last one, and these are the bytes of the whole entry. The earlier parts stay
    /// until [`discard`], so an entry that finds no fuel needs only its last part again.
    Complete(Vec<u8>),
    /// It continues nothing, or makes the entry too long.
    Dropped,
}

/// Adds a part to the unfinished entry of `member`, whose call may have `call_bytes_max`.
pub(crate) fn add(
    state: &mut State<'_>,
    member: &str,
    part: &Part,
    now_ms: u64,
    call_bytes_max: usize,
) -> Result<Arrival, Fault> {
    let member = member.as_bytes();
    let continues =
        find(state, member)?.is_some_and(|entry| entry.id == part.id && entry.parts == part.number);
    let bytes = usize::from(part.number) * PART_PAYLOAD_BYTES + part.bytes.len();
    let is_valid = (continues || part.number == 0)
        && (part.is_last || part.bytes.len() == PART_PAYLOAD_BYTES)
        && bytes <= call_bytes_max + ENTRY_OVERHEAD_BYTES;
    if !continues || !is_valid {
        discard(state, member)?;
    }
    if !is_valid {
        return Ok(Arrival::Dropped);
    }
    if part.is_last {
        let mut whole = Vec::with_capacity(bytes);
        for number in 0..part.number {
            let stored = state.value_in(Table::Accounts, &part_key(member, number))?;
            whole.extend_from_slice(stored.unwrap_or_default());
        }
        whole.extend_from_slice(&part.bytes);
        return Ok(Arrival::Complete(whole));
    }
    if part.number == 0 {
        make_room(state)?;
    }
    state.set_or_delete_in(Table::Accounts, &part_key(member, part.number), Some(&part.bytes))?;
    let entry = UnfinishedEntry { id: part.id, parts: part.number + 1, at_ms: now_ms };
    accounts::put(state, UNFINISHED_ENTRY_PREFIX, member, &entry)?;
    Ok(Arrival::Stored)
}

/// Deletes the unfinished entry of a member, if it has one.
pub(crate) fn discard(state: &mut State<'_>, member: &[u8]) -> Result<(), Fault> {
    let Some(entry) = find(state, member)? else { return Ok(()) };
    for number in 0..entry.parts {
        state.set_or_delete_in(Table::Accounts, &part_key(member, number), None)?;
    }
    state.set_or_delete_in(Table::Accounts, &[&[UNFINISHED_ENTRY_PREFIX], member].concat(), None)
}

/// Deletes the entries that have waited too long for their next part at the block time `now_ms`.
pub(crate) fn discard_expired(state: &mut State<'_>, now_ms: u64) -> Result<(), Fault> {
    let mut all = list_by_age(state)?;
    all.retain(|(at_ms, _)| now_ms.saturating_sub(*at_ms) > PART_GAP_MS_MAX);
    all.iter().try_for_each(|(_, member)| discard(state, member))
}

/// The size of the parts that are stored for a member.
pub(crate) fn stored_bytes(state: &State<'_>, member: &str) -> Result<u64, Fault> {
    let parts = find(state, member.as_bytes())?.map_or(0, |entry| entry.parts);
    Ok(u64::from(parts) * PART_PAYLOAD_BYTES as u64)
}

fn make_room(state: &mut State<'_>) -> Result<(), Fault> {
    let all = list_by_age(state)?;
    let surplus = (all.len() + 1).saturating_sub(UNFINISHED_ENTRIES_MAX);
    all.iter().take(surplus).try_for_each(|(_, member)| discard(state, member))
}

/// The time of the latest part and the member of each unfinished entry, the oldest first.
fn list_by_age(state: &State<'_>) -> Result<Vec<(u64, Vec<u8>)>, Fault> {
    let from = [UNFINISHED_ENTRY_PREFIX];
    let below = [UNFINISHED_ENTRY_PREFIX + 1];
    let mut all = Vec::new();
    for row in state.range_in(Table::Accounts, &from, &below)? {
        let (key, entry) = row?;
        all.push((decode::<UnfinishedEntry>(entry)?.at_ms, key[1..].to_vec()));
    }
    all.sort_unstable();
    Ok(all)
}

fn find(state: &State<'_>, member: &[u8]) -> Result<Option<UnfinishedEntry>, Fault> {
    accounts::get(state, UNFINISHED_ENTRY_PREFIX, member)
}

fn part_key(member: &[u8], number: u16) -> Vec<u8> {
    [&[PART_PREFIX], member, &number.to_be_bytes()].concat()
}
