//! Runs the records of one space on its state. All members must come to the same result, so there is no clock and no thread here.
//!
//! Records up to the height of the switch run as in release 0.2.0. Those above it pay fuel (`fuel.rs`), are charged for their bytes
//! (`accounts.rs`), and may have entries that are signed or in parts.

use crate::accounts::{self, Account};
use crate::batch::{Batch, Entry, Nonce};
use crate::database::Head;
use crate::error::Error;
use crate::fuel::{self, CALL_FUEL_MAX, Meter, NoFuel, READ_FUEL_MAX};
use crate::log::Sealed;
use crate::program::{Call, Fault, Program};
use crate::ranges::{self, Numbered, Outcome, Ran, Signature, Writer};
use crate::snapshot::Root;
use crate::state::{Caller, State};

/// Marks count only so far apart, since any member can write them.
pub(crate) const MARK_MS_MIN: u64 = 5_000;
/// At a mark each member hashes the whole state. So from the switch on, they are a millisecond farther apart for so many bytes.
const BYTES_PER_MARK_MS: u64 = 2_048;
/// A snapshot is made when the records since the last one are this part of the state. So snapshots cost a card little.
const SNAPSHOT_PART: u64 = 4;

/// What the writer of an entry is told.
pub type Reply = Result<Result<Vec<u8>, Error>, NoFuel>;

/// A program, and how far its state has come.
pub(crate) struct Machine<P> {
    program: P,
    pub head: Head,
    /// The height of the switch, once the log has named it.
    switch: Option<u64>,
    /// The height and the hash of the block that the log has named last.
    block: Option<(u64, String)>,
}

/// What came of a record.
#[derive(Default)]
pub(crate) struct RecordResult {
    /// Nothing if it is no batch.
    pub nonce: Option<Nonce>,
    /// One for each entry, if the record is our own.
    pub replies: Vec<Reply>,
    /// The roots that its sender has written, with their heights.
    pub roots: Vec<(u64, Root)>,
    pub mark: Option<Mark>,
}

/// The state after a record is to be hashed.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Mark {
    /// Whether it becomes a snapshot, too.
    pub is_kept: bool,
}

/// The calls of one record.
struct Calls<'a, P> {
    program: &'a P,
    record: &'a Sealed,
    time_ms: u64,
    /// That of the sender, from the switch on.
    account: Option<Account>,
}

impl<P: Program> Machine<P> {
    pub fn new(program: P, head: Head) -> Machine<P> {
        Machine { program, head, switch: None, block: None }
    }

    /// Takes the height of the switch. Returns false if records above it have run by the old rules.
    pub fn take_switch(&mut self, height: u64) -> bool {
        self.switch = P::HAS_PRICES.then_some(height);
        !P::HAS_PRICES || self.head.is_switched || self.head.cursor.height <= height
    }

    /// Forgets what the log has said. It may have been restored to before the switch.
    pub fn begin_stream(&mut self) {
        (self.switch, self.block) = (None, None);
    }

    /// Whether records that are written now will run by the rules of the switch.
    pub fn knows_switch(&self) -> bool {
        self.switch.is_some()
    }

    /// Takes the hash of the block whose records come next.
    pub fn take_block(&mut self, height: u64, hash: String) {
        self.block = Some((height, hash));
    }

    pub fn run(&mut self, state: &mut State<'_>, record: &Sealed) -> Result<RecordResult, Fault> {
        self.head.is_switched |= self.switch.is_some_and(|switch| record.height > switch);
        let is_known =
            |batch: &Batch| self.head.is_switched || !batch.entries.iter().any(Entry::is_new);
        let batch = Batch::parse(&record.text).filter(is_known);
        let mut result = self.run_batch(state, record, batch.as_ref())?;
        let Head { cursor, is_switched, block } = &mut self.head;
        if record.height > cursor.height {
            (cursor.height, cursor.records_below, *block) = (record.height, cursor.records, None);
        }
        if let Some((_, hash)) = self.block.take_if(|(height, _)| *height == record.height) {
            *block = Some(hash);
        }
        (cursor.after, cursor.bytes) = (Some(record.id.clone()), state.bytes());
        cursor.records += 1;
        cursor.since_snapshot += record.text.len() as u64;
        let pause_ms = MARK_MS_MIN + u64::from(*is_switched) * cursor.bytes / BYTES_PER_MARK_MS;
        let is_marked = batch.is_some_and(|it| it.entries.contains(&Entry::Mark));
        if is_marked && cursor.has_changed && record.time_ms >= cursor.marked_ms + pause_ms {
            let is_kept = cursor.since_snapshot * SNAPSHOT_PART >= cursor.bytes;
            (cursor.marked_ms, cursor.has_changed) = (record.time_ms, false);
            cursor.since_snapshot *= u64::from(!is_kept);
            result.mark = Some(Mark { is_kept });
        }
        Ok(result)
    }

    /// Lets a reader look at the state, and takes back what it changes.
    pub fn read<T>(
        state: &mut State<'_>,
        read: impl FnOnce(&mut State<'_>) -> T,
    ) -> Result<T, Fault> {
        let limit = if P::HAS_PRICES { READ_FUEL_MAX } else { u64::MAX };
        (state.meter, state.caller) = (Meter::new(limit, P::TOO_COSTLY), Caller::Reader);
        let found = read(state);
        state.undo().map(|()| found)
    }

    fn run_batch(
        &mut self,
        state: &mut State<'_>,
        record: &Sealed,
        batch: Option<&Batch>,
    ) -> Result<RecordResult, Fault> {
        let account = self.head.is_switched.then(|| Account::load(state, &record.sender));
        let time_ms = record.time_ms.max(batch.map_or(0, |it| it.time_ms));
        let mut calls =
            Calls { program: &self.program, record, time_ms, account: account.transpose()? };
        calls.account.iter_mut().for_each(|it| it.budget.refill::<P>(record.time_ms));
        let mut result =
            RecordResult { nonce: batch.map(|it| it.nonce), ..RecordResult::default() };
        for entry in batch.iter().flat_map(|it| &it.entries) {
            if let Entry::Root(height, root) = entry {
                result.roots.push((*height, *root));
            }
            let reply = calls.run_entry(state, &mut self.head, entry)?;
            calls.pay(fuel::ENTRY_FUEL);
            state.keep();
            result.replies.extend(record.is_own.then_some(reply));
        }
        calls.pay(fuel::of_record(record.text.len()));
        calls.account.iter().try_for_each(|account| account.store(state, &record.sender))?;
        state.keep();
        Ok(result)
    }
}

impl<P: Program> Calls<'_, P> {
    fn run_entry(
        &mut self,
        state: &mut State<'_>,
        head: &mut Head,
        entry: &Entry,
    ) -> Result<Reply, Fault> {
        let is_call = !matches!(entry, Entry::Barrier | Entry::Mark | Entry::Root(..));
        head.cursor.has_changed |= is_call;
        let budget = self.account.as_ref().filter(|_| is_call).map(|it| &it.budget);
        if let Some(Err(wait)) = budget.map(|it| it.check::<P>()) {
            return Ok(Err(wait));
        }
        match entry {
            Entry::Barrier | Entry::Mark | Entry::Root(..) => Ok(Ok(Ok(Vec::new()))),
            Entry::Call(call) => Ok(self.run_call(state, call)?.map(Outcome::into_result)),
            Entry::Numbered(group) => self.run_group(state, head, group, None),
            Entry::Signed(group, signature) => self.run_group(state, head, group, Some(signature)),
            Entry::Part(part) => {
                let whole = accounts::add_part(state, &self.record.sender, part)?;
                state.keep();
                self.pay(fuel::of_change(2 * part.bytes.len()));
                match whole.and_then(|bytes| postcard::from_bytes(&bytes).ok()) {
                    Some(entry @ Entry::Signed(..)) => self.run_entry(state, head, &entry),
                    // An earlier part was refused for lack of fuel, so the writer must begin again.
                    _ if part.is_last => Ok(Err(NoFuel { wait_ms: 0, is_expensive: false })),
                    _ => Ok(Ok(Ok(Vec::new()))),
                }
            }
        }
    }

    fn run_group(
        &mut self,
        state: &mut State<'_>,
        head: &mut Head,
        group: &Numbered,
        signature: Option<&Signature>,
    ) -> Result<Reply, Fault> {
        let record = self.record;
        self.pay(signature.map_or(0, |_| fuel::SIGNATURE_FUEL));
        if let Some(Account { budget, .. }) = &mut self.account {
            // A short group can rewrite a long row.
            let (price, allowance) = (group.price(state)?, fuel::allowance(group.bytes(), 2));
            if let Some(wait) = budget.check_extra().err().filter(|_| price > allowance) {
                return Ok(Err(wait));
            }
            budget.pay(price, allowance);
        }
        let ran = if signature.is_some_and(|it| !it.is_for(&head.cursor.topic, group)) {
            Ok(Ran::Taken)
        } else {
            let key = signature.map(|it| it.key);
            let writer = head.is_switched.then_some(Writer { member: &record.sender, key });
            let run = |state: &mut State<'_>, call: &[u8]| {
                self.pay(fuel::ENTRY_FUEL);
                self.run_call(state, call)
            };
            group.run(state, writer, &mut head.cursor.range_bytes, run)?
        };
        Ok(ran.map(|ran| Ok(ranges::encode(&ran))))
    }

    fn run_call(
        &mut self,
        state: &mut State<'_>,
        bytes: &[u8],
    ) -> Result<Result<Outcome, NoFuel>, Fault> {
        let Sealed { sender, time_ms: block_time_ms, .. } = self.record;
        let call = Call { sender, time_ms: self.time_ms, block_time_ms: *block_time_ms, bytes };
        let Some(account) = &mut self.account else {
            (state.meter, state.caller) = (Meter::free(), Caller::OldCall);
            return run_program(self.program, state, &call).map(Ok);
        };
        if let Err(wait) = account.budget.check::<P>() {
            return Ok(Err(wait));
        }
        let (allowance, extra) =
            (fuel::allowance(bytes.len(), P::FUEL_PER_BYTE), account.budget.check_extra());
        let limit = if extra.is_ok() { CALL_FUEL_MAX } else { allowance };
        state.meter = Meter::new(limit, P::TOO_COSTLY);
        state.meter.allows_prepaid = extra.is_ok();
        state.caller = Caller::Member { stored: account.stored };
        let before = state.bytes();
        let outcome = run_program(self.program, state, &call)?;
        let wasted = if matches!(outcome, Outcome::Done(_)) { 0 } else { state.meter.prepaid };
        account.budget.pay(state.meter.used() + wasted, allowance);
        account.note_size(state, sender, before)?;
        state.keep();
        Ok(match extra {
            Err(wait) if state.meter.refusal().is_some() => Err(wait),
            Ok(()) | Err(_) => Ok(outcome),
        })
    }

    /// Pays for work of the runner, that is in proportion to the record.
    fn pay(&mut self, fuel: u64) {
        self.account.iter_mut().for_each(|it| it.budget.pay(fuel, fuel));
    }
}

fn run_program<P: Program>(
    program: &P,
    state: &mut State<'_>,
    call: &Call<'_>,
) -> Result<Outcome, Fault> {
    let outcome = match (program.run(state, call), state.meter.refusal()) {
        (Err(broken @ Fault::Broken(_)), _) => return Err(broken),
        (_, Some(reason)) | (Err(Fault::Refused(reason)), None) => Outcome::Refused(reason),
        (Ok(_), None) if state.bytes() > P::BYTES_MAX => Outcome::Full,
        (Ok(result), None) => Outcome::Done(result),
    };
    match outcome {
        Outcome::Done(_) => state.keep(),
        Outcome::Refused(_) | Outcome::Full | Outcome::Forgotten => state.undo()?,
    }
    Ok(outcome)
}
