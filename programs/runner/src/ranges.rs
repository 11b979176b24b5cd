//! Calls that run exactly once and in order, through whichever members they are written, and however often.
//!
//! A gateway has a *range* of call numbers. The space stores the next number of each range, and runs a call only if it has that
//! one. It also remembers the results of the last group, for a gateway that has not heard them and sends it again.
//!
//! Any member can read the next number of a range, and could write a call with it. So a gateway signs its groups, and from the switch on
//! a range that has seen a signature takes no group without one.

use std::collections::BTreeMap;

use blake2::Digest;
use ed25519_compact::{KeyPair, PublicKey, Seed};
use serde::{Deserialize, Serialize};

use crate::accounts::{self, CLAIM, RANGE_BYTES};
use crate::database::Table;
use crate::error::Error;
use crate::fuel::{self, NoFuel};
use crate::program::Fault;
use crate::snapshot::Hasher;
use crate::state::State;

/// The most calls in a group.
pub const GROUP_MAX: usize = 1_024;
/// Of all ranges of a space. Beyond that no new one begins.
pub(crate) const BYTES_MAX: u64 = 64 * 1024 * 1024;
/// The bytes of the results of a group that are remembered, and that are answered.
const REMEMBERED_BYTES_MAX: usize = 64 * 1024;
const ANSWERED_BYTES_MAX: usize = 3 * 1024 * 1024;
/// From the switch on, a member pays for the ranges that it has begun, and for each at least the second figure. Above the first it
/// begins no more, and their results are not remembered.
const MEMBER_BYTES_MAX: u64 = 8 * 1024 * 1024;
const RANGE_BYTES_MIN: u64 = 16 * 1024;
/// What a group costs beside its calls and the bytes of its range's row.
const GROUP_FUEL: u64 = 40;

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

/// The key with which a gateway signs its groups.
#[derive(Clone)]
pub struct RangeKey(KeyPair);

/// A public key, and its signature of a group.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Signature {
    pub(crate) key: [u8; 32],
    halves: [[u8; 32]; 2],
}

/// Who brings a group after the switch: the member that has written it, and the key that has signed it.
#[derive(Clone, Copy)]
pub(crate) struct Writer<'a> {
    pub member: &'a str,
    pub key: Option<[u8; 32]>,
}

/// What is known about a range beside its row, from the switch on.
#[derive(Serialize, Deserialize)]
struct Claim {
    /// The member that pays for it, and for how many bytes.
    payer: String,
    bytes: u64,
    key: Option<[u8; 32]>,
}

/// The row of a range.
#[derive(Default, Serialize, Deserialize)]
struct Range {
    owner: u64,
    next: u64,
    /// The last calls before `next`: their digests, and what came of them.
    last: Vec<([u8; 8], Outcome)>,
}

impl RangeKey {
    /// The key for some secret random bytes.
    pub fn from_seed(seed: [u8; 32]) -> RangeKey {
        RangeKey(KeyPair::from_seed(Seed::new(seed)))
    }

    /// The `owner` of its groups. It follows from the key, so nobody else can give the range a key.
    pub fn owner(&self) -> u64 {
        owner_of(&self.0.pk)
    }

    /// Signs a group for the space of a topic.
    pub fn sign(&self, topic: &str, group: &Numbered) -> Signature {
        let signature = self.0.sk.sign(signed_bytes(topic, group), None);
        let half = |at: usize| std::array::from_fn(|byte| signature[32 * at + byte]);
        Signature { key: *self.0.pk, halves: [half(0), half(1)] }
    }
}

impl Signature {
    /// Whether the owner of this group has made it.
    pub(crate) fn is_for(&self, topic: &str, group: &Numbered) -> bool {
        let signature = ed25519_compact::Signature::from_slice(self.halves.as_flattened());
        let verify = |it| PublicKey::new(self.key).verify(signed_bytes(topic, group), &it);
        owner_of(&self.key) == group.owner && signature.and_then(verify).is_ok()
    }
}

fn owner_of(key: &[u8; 32]) -> u64 {
    u64::from_be_bytes(digest(key))
}

fn signed_bytes(topic: &str, group: &Numbered) -> [u8; 32] {
    digest(&encode(&("calls of a gateway", topic, group)))
}

impl Claim {
    /// The claim on a range, or the one that this writer would begin; and what its payer pays for all ranges.
    fn of(state: &State<'_>, range: &[u8], writer: Writer<'_>) -> Result<(Claim, u64), Fault> {
        let new = || Claim { payer: writer.member.to_owned(), bytes: 0, key: None };
        let claim = accounts::get(state, CLAIM, range)?.unwrap_or_else(new);
        let paid = accounts::get(state, RANGE_BYTES, claim.payer.as_bytes())?;
        Ok((claim, paid.unwrap_or(0)))
    }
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

    /// The fuel for reading and writing the row of its range.
    pub(crate) fn price(&self, state: &State<'_>) -> Result<u64, Fault> {
        let row = state.value_in(Table::Ranges, &self.range.to_be_bytes())?;
        Ok(GROUP_FUEL + fuel::of_change(2 * row.map_or(0, <[u8]>::len)))
    }

    /// Runs those of its calls that are next. `bytes` are those of all ranges. If the fuel runs out after some calls, there are
    /// fewer outcomes than calls.
    pub(crate) fn run(
        &self,
        state: &mut State<'_>,
        writer: Option<Writer<'_>>,
        bytes: &mut u64,
        mut run: impl FnMut(&mut State<'_>, &[u8]) -> Result<Result<Outcome, NoFuel>, Fault>,
    ) -> Result<Result<Ran, NoFuel>, Fault> {
        let key = self.range.to_be_bytes();
        let stored = state.value_in(Table::Ranges, &key)?;
        let old_bytes = stored.map_or(0, <[u8]>::len) as u64;
        let range = stored.map(decode).transpose()?;
        let claim = writer.map(|it| Claim::of(state, &key, it)).transpose()?;
        let is_full =
            *bytes >= BYTES_MAX || claim.as_ref().is_some_and(|it| it.1 >= MEMBER_BYTES_MAX);
        if self.calls.len() > GROUP_MAX || range.is_none() && is_full {
            return Ok(Ok(Ran::Full));
        }
        let mut range = range.unwrap_or(Range { owner: self.owner, ..Range::default() });
        let keys = (claim.as_ref().and_then(|it| it.0.key), writer.and_then(|it| it.key));
        if let Err(refusal) = self.fit(&mut range, keys) {
            return Ok(Ok(refusal));
        }
        let mut outcomes: Vec<Outcome> =
            range.last.iter().take(self.calls.len()).map(|(_, outcome)| outcome.clone()).collect();
        let (mut results, mut wait) = (outcomes.iter().map(Outcome::bytes).sum::<usize>(), None);
        let first_new = range.next;
        for call in self.calls.iter().skip(range.last.len()) {
            let Ok(outcome) = run(state, call)?.map_err(|it| wait = Some(it)) else { break };
            results += outcome.bytes();
            let is_too_long = results > REMEMBERED_BYTES_MAX || is_full;
            let mut remembered = outcome.clone().unless(is_too_long);
            if let (Outcome::Refused(reason), true) =
                (&mut remembered, is_too_long && writer.is_some())
            {
                // The first byte is the store's code of the refusal.
                reason.truncate(1);
            }
            range.last.push((digest(call), remembered));
            range.next += 1;
            outcomes.push(outcome.unless(results > ANSWERED_BYTES_MAX));
        }
        let has_run = range.next > first_new;
        let mut new_bytes = old_bytes;
        if has_run {
            let row = encode(&range);
            state.change_in(Table::Ranges, &key, Some(&row))?;
            new_bytes = row.len() as u64;
            *bytes = (*bytes + new_bytes).saturating_sub(old_bytes);
        }
        let has_changed = has_run || old_bytes > 0 && keys.0 != keys.1;
        if let Some((Claim { payer, bytes: before, .. }, paid)) = claim.filter(|_| has_changed) {
            let bytes = RANGE_BYTES_MIN.max(new_bytes);
            accounts::put(state, RANGE_BYTES, payer.as_bytes(), &(paid + bytes - before))?;
            accounts::put(state, CLAIM, &key, &Claim { payer, bytes, key: keys.1 })?;
        }
        Ok(wait.filter(|_| !has_run).map_or(Ok(Ran::All(outcomes)), Err))
    }

    /// Checks that it continues a range, which then remembers only the calls of this group. The keys are that of the range, and that
    /// which has signed the group.
    fn fit(
        &self,
        range: &mut Range,
        keys: (Option<[u8; 32]>, Option<[u8; 32]>),
    ) -> Result<(), Ran> {
        if range.owner != self.owner || keys.0.is_some() && keys.0 != keys.1 {
            return Err(Ran::Taken);
        }
        let known = range.next.checked_sub(self.first).ok_or(Ran::Gap)?;
        let older = range.last.len().checked_sub(usize::try_from(known).unwrap_or(usize::MAX));
        range.last.drain(..older.unwrap_or(0));
        let is_same = |((known, _), call): (&([u8; 8], Outcome), &Vec<u8>)| *known == digest(call);
        if older.is_some() && range.last.iter().zip(&self.calls).all(is_same) {
            return Ok(());
        }
        // Some member has used these numbers before the range had its key. The first signature takes them back.
        matches!(keys, (None, Some(_))).then_some(()).ok_or(Ran::Used)?;
        (range.next, range.last) = (self.first, Vec::new());
        Ok(())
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
pub(crate) fn numbers(state: &State<'_>) -> Result<BTreeMap<u64, u64>, Fault> {
    let number = |(key, row): (&[u8], &[u8])| {
        Ok((key.try_into().map_or(0, u64::from_be_bytes), decode::<Range>(row)?.next))
    };
    state.range_in(Table::Ranges, &[], &[u8::MAX; 9])?.map(|row| number(row?)).collect()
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
