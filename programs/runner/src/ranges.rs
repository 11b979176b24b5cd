//! Calls that run exactly once and in order, through whichever members they are written, and however often.
//!
//! A gateway has a *range* of call numbers. The space stores the next number of each range, and runs a call only if it has that
//! one. It also remembers the results of the last group, for a gateway that has not heard them and sends it again.

use std::collections::BTreeMap;

use blake2::Digest;
use serde::{Deserialize, Serialize};

use crate::error::Error;
use crate::program::Fault;
use crate::snapshot::Hasher;
use crate::state::{Rows, State};

/// The most calls in a group.
pub const GROUP_MAX: usize = 1_024;
/// Of all ranges of a space. Beyond that no new one begins.
pub(crate) const BYTES_MAX: u64 = 64 * 1024 * 1024;
/// The bytes of the results of a group that are remembered, and that are answered.
const REMEMBERED_BYTES_MAX: usize = 64 * 1024;
const ANSWERED_BYTES_MAX: usize = 3 * 1024 * 1024;

/// A group of calls with the numbers from `first` on.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Numbered {
    pub range: u64,
    /// Drawn by the gateway. A range belongs to the one whose call 0 comes first.
    pub owner: u64,
    pub first: u64,
    pub calls: Vec<Vec<u8>>,
}

/// What came of one call.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Outcome {
    Done(Vec<u8>),
    Refused(Vec<u8>),
    Full,
    /// It is done, but its result was too long to keep.
    Forgotten,
}

/// What came of a group.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Ran {
    /// Each call has run, now or before.
    All(Vec<Outcome>),
    /// Nothing has changed: earlier calls are missing.
    Gap,
    /// Nothing has changed: these numbers were used before, for other calls or long ago.
    Used,
    /// Nothing has changed: the range is another gateway's.
    Taken,
    /// Nothing has changed: there is no room for another range, or the group is too long.
    Full,
}

/// How many calls of each range have run up to a sealed block.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Epoch {
    pub height: u64,
    pub ranges: BTreeMap<u64, u64>,
}

/// The row of a range.
#[derive(Default, Serialize, Deserialize)]
struct Range {
    owner: u64,
    next: u64,
    /// The last calls before `next`: their digests, and what came of them.
    last: Vec<([u8; 8], Outcome)>,
}

impl Numbered {
    /// What it takes in a record at most. It fits if that is no more than [`CALL_BYTES_MAX`](crate::CALL_BYTES_MAX).
    pub fn bytes(&self) -> usize {
        36 + self.calls.iter().map(|call| Numbered::bytes_of(call)).sum::<usize>()
    }

    /// What a call adds to that.
    pub fn bytes_of(call: &[u8]) -> usize {
        call.len() + 3
    }

    /// Runs those of its calls that are next. `bytes` are those of all ranges.
    pub(crate) fn run(
        &self,
        state: &mut State<'_>,
        (table, bytes): (Rows, &mut u64),
        run: impl Fn(&mut State<'_>, &[u8]) -> Result<Outcome, Fault>,
    ) -> Result<Ran, Fault> {
        let key = self.range.to_be_bytes();
        let stored = table.get(&state.txn, &key)?;
        let old_bytes = stored.map_or(0, <[u8]>::len) as u64;
        let range = stored.map(decode).transpose()?;
        if self.calls.len() > GROUP_MAX || range.is_none() && *bytes >= BYTES_MAX {
            return Ok(Ran::Full);
        }
        let Range { owner, next, mut last } =
            range.unwrap_or(Range { owner: self.owner, ..Range::default() });
        let known =
            next.checked_sub(self.first).map(|it| usize::try_from(it).unwrap_or(usize::MAX));
        let mut last = match known.map(|known| last.len().checked_sub(known)) {
            _ if owner != self.owner => return Ok(Ran::Taken),
            None => return Ok(Ran::Gap),
            Some(None) => return Ok(Ran::Used),
            Some(Some(older)) => last.split_off(older),
        };
        if last.iter().zip(&self.calls).any(|((known, _), call)| *known != digest(call)) {
            return Ok(Ran::Used);
        }
        let mut outcomes: Vec<Outcome> =
            last.iter().take(self.calls.len()).map(|it| it.1.clone()).collect();
        let Some(new) = self.calls.get(last.len()..).filter(|new| !new.is_empty()) else {
            return Ok(Ran::All(outcomes));
        };
        let mut results: usize = outcomes.iter().map(Outcome::bytes).sum();
        for call in new {
            let outcome = run(state, call)?;
            results += outcome.bytes();
            last.push((
                digest(call),
                outcome.clone().unless(results > REMEMBERED_BYTES_MAX || *bytes >= BYTES_MAX),
            ));
            outcomes.push(outcome.unless(results > ANSWERED_BYTES_MAX));
        }
        let row = encode(&Range { owner, next: next + new.len() as u64, last });
        table.put(&mut state.txn, &key, &row)?;
        *bytes = (*bytes + row.len() as u64).saturating_sub(old_bytes);
        Ok(Ran::All(outcomes))
    }
}

impl Outcome {
    /// The same without a result that is too long. A refusal stays.
    pub fn unless(self, is_too_long: bool) -> Outcome {
        if is_too_long && matches!(self, Outcome::Done(_)) { Outcome::Forgotten } else { self }
    }

    /// The length of its result.
    pub fn bytes(&self) -> usize {
        match self {
            Outcome::Done(bytes) | Outcome::Refused(bytes) => bytes.len(),
            Outcome::Full | Outcome::Forgotten => 0,
        }
    }

    /// As a caller gets it.
    pub fn into_result(self) -> Result<Vec<u8>, Error> {
        match self {
            Outcome::Done(result) => Ok(result),
            Outcome::Refused(reason) => Err(Error::Refused(reason)),
            Outcome::Full => Err(Error::Full),
            Outcome::Forgotten => Err(Error::Forgotten),
        }
    }
}

/// The next number of each range.
pub(crate) fn numbers(state: &State<'_>, table: Rows) -> Result<BTreeMap<u64, u64>, Fault> {
    let number = |(key, row): (&[u8], &[u8])| {
        Ok((key.try_into().map_or(0, u64::from_be_bytes), decode::<Range>(row)?.next))
    };
    table.iter(&state.txn)?.map(|row| number(row?)).collect()
}

/// A value as it is stored and sent.
pub fn encode(value: &impl Serialize) -> Vec<u8> {
    postcard::to_stdvec(value).expect("it is plain data")
}

/// The reverse.
pub fn decode<'a, T: Deserialize<'a>>(bytes: &'a [u8]) -> Result<T, Fault> {
    postcard::from_bytes(bytes)
        .map_err(|error| Fault::Broken(format!("some bytes are damaged: {error}")))
}

/// A short hash, which tells one call from another.
pub fn digest<const BYTES: usize>(bytes: &[u8]) -> [u8; BYTES] {
    *Hasher::digest(bytes).first_chunk().expect("it is at most as long as the hash")
}
