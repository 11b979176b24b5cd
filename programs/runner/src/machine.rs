//! Runs records on the state of a key space. It must be deterministic: no clock, no threads.
//!
//! Records up to the height of the switch run for free. Those above it pay fuel
//! (`fuel.rs`), are charged for their bytes (`accounts.rs`), and may have entries that are signed
//! or in parts (`parts.rs`).

use hypernode_spaces::batch::{Batch, Entry, Nonce, Part};
use hypernode_spaces::encoding::StateRoot;
use hypernode_spaces::error::{Error, Fault};

use crate::accounts::Account;
use crate::database::Head;
use crate::fuel::{self, CALL_FUEL_MAX, FuelMeter, OutOfFuelError, READ_FUEL_MAX};
use crate::log::Sealed;
use crate::parts::{self, Arrival};
use crate::program::{Call, Program};
use crate::ranges::{self, CallGroup, GroupResult, GroupSender, Outcome, Signature};
use crate::state::{Caller, State};

/// The minimum time between two marks. Closer ones are ignored, since any member can write them.
pub(crate) const ROOT_REQUEST_GAP_MS_MIN: u64 = 5_000;
/// Each mark makes all members hash the whole state. So after the switch, the minimum time between
/// marks grows by a millisecond for this many bytes of state.
const STATE_BYTES_PER_ROOT_GAP_MS: u64 = 2_048;
/// A snapshot is due when the records since the last one add up to the state's size divided by
/// this. That bounds what snapshots write to disk.
const SNAPSHOT_STATE_TO_LOG_RATIO: u64 = 4;
/// A transaction is committed once it has run this many bytes of records.
const UNCOMMITTED_BYTES_MAX: usize = 4 * 1024 * 1024;

/// The result of an entry, or `OutOfFuelError` if it has not run and must be written again later.
pub type Reply = Result<Result<Vec<u8>, Error>, OutOfFuelError>;

/// A program, together with the position that its state has reached.
pub(crate) struct StateMachine<P> {
    program: P,
    pub head: Head,
    /// The height of the switch, once the log has delivered it.
    switch_height: Option<u64>,
    /// The height and hash of the block that the log has announced last.
    announced_block: Option<(u64, String)>,
    /// The size of the records in the open transaction. Invariant: 0 only if it has run none.
    uncommitted_bytes: usize,
}

#[derive(Default)]
pub(crate) struct RecordResult {
    /// The nonce of the record's batch, or `None` if its text is not a batch.
    pub nonce: Option<Nonce>,
    /// One reply for each entry if this member wrote the record, otherwise none.
    pub replies: Vec<Reply>,
    /// The state roots that the record announces, each with the height of its mark.
    pub announced_roots: Vec<(u64, StateRoot)>,
    pub root_request: Option<StateRootRequest>,
}

/// A request to compute the state root after a record.
#[derive(Debug, Clone, Copy)]
pub(crate) struct StateRootRequest {
    pub makes_snapshot: bool,
}

/// Runs the entries of one record, and charges its sender for them.
struct BatchRunner<'a, P> {
    program: &'a P,
    record: &'a Sealed,
    time_ms: u64,
    /// The sender's account, or `None` before the switch.
    sender_account: Option<Account>,
}

impl<P: Program> StateMachine<P> {
    pub(crate) fn new(program: P, head: Head) -> StateMachine<P> {
        StateMachine {
            program,
            head,
            switch_height: None,
            announced_block: None,
            uncommitted_bytes: 0,
        }
    }

    /// Sets the height of the switch. Returns false if records above it have run by the old rules.
    pub(crate) fn set_switch_height(&mut self, height: u64) -> bool {
        self.switch_height = P::HAS_PRICES.then_some(height);
        !P::HAS_PRICES || self.head.is_switched || self.head.cursor.height <= height
    }

    /// Forgets the switch and the announced block, since the node may have been restored since.
    pub(crate) fn reset_for_new_stream(&mut self) {
        self.switch_height = None;
        self.announced_block = None;
    }

    /// Whether records that are written now will run by the rules of the switch.
    pub(crate) fn has_switched_rules(&self) -> bool {
        self.switch_height.is_some()
    }

    /// Remembers the hash of the block whose records come next.
    pub(crate) fn set_next_block(&mut self, height: u64, hash: String) {
        self.announced_block = Some((height, hash));
    }

    pub(crate) fn run(
        &mut self,
        state: &mut State<'_>,
        record: &Sealed,
    ) -> Result<RecordResult, Fault> {
        self.head.is_switched |= self.switch_height.is_some_and(|height| record.height > height);
        let batch = Batch::parse(&record.text).filter(|batch| {
            self.head.is_switched || !batch.entries.iter().any(Entry::needs_rules_switch)
        });
        let mut result = self.run_batch(state, record, batch.as_ref())?;

        let Head { cursor, is_switched, block } = &mut self.head;
        if record.height > cursor.height {
            cursor.height = record.height;
            cursor.records_below = cursor.records;
            *block = None;
        }
        if let Some((_, hash)) =
            self.announced_block.take_if(|(height, _)| *height == record.height)
        {
            *block = Some(hash);
        }
        cursor.after = Some(record.id.clone());
        cursor.bytes = state.bytes();
        self.uncommitted_bytes += 1 + record.text.len();
        cursor.records += 1;
        cursor.since_snapshot += record.text.len() as u64;

        let mut pause_ms = ROOT_REQUEST_GAP_MS_MIN;
        if *is_switched {
            pause_ms += cursor.bytes / STATE_BYTES_PER_ROOT_GAP_MS;
        }
        let is_marked = batch.is_some_and(|batch| batch.entries.contains(&Entry::Mark));
        if is_marked && cursor.has_changed && record.time_ms >= cursor.marked_ms + pause_ms {
            let makes_snapshot =
                cursor.since_snapshot * SNAPSHOT_STATE_TO_LOG_RATIO >= cursor.bytes;
            cursor.marked_ms = record.time_ms;
            cursor.has_changed = false;
            if makes_snapshot {
                cursor.since_snapshot = 0;
            }
            result.root_request = Some(StateRootRequest { makes_snapshot });
        }
        Ok(result)
    }

    /// Whether the open transaction has grown so large that it must end before the next record.
    pub(crate) fn must_commit(&self, state: &State<'_>) -> bool {
        self.uncommitted_bytes >= UNCOMMITTED_BYTES_MAX || state.is_txn_large()
    }

    /// Ends the open transaction. One that has only served reads is dropped, which saves a flush.
    pub(crate) fn commit(&mut self, state: State<'_>) -> Result<(), Fault> {
        if self.uncommitted_bytes == 0 && !state.is_txn_large() {
            return Ok(());
        }
        self.uncommitted_bytes = 0;
        state.commit_with_head(&self.head)
    }

    /// Runs `read` with the fuel limit of a read, and rolls back whatever it changes.
    pub(crate) fn read<T>(
        state: &mut State<'_>,
        read: impl FnOnce(&mut State<'_>) -> T,
    ) -> Result<T, Fault> {
        let limit = if P::HAS_PRICES { READ_FUEL_MAX } else { u64::MAX };
        state.meter = FuelMeter::new(limit, P::TOO_COSTLY);
        state.caller = Caller::Reader;
        let found = read(state);
        state.roll_back()?;
        Ok(found)
    }

    fn run_batch(
        &mut self,
        state: &mut State<'_>,
        record: &Sealed,
        batch: Option<&Batch>,
    ) -> Result<RecordResult, Fault> {
        let mut sender_account = None;
        if self.head.is_switched {
            parts::discard_expired(state, record.time_ms)?;
            state.set_savepoint();
            let mut account = Account::load(state, &record.sender)?;
            account.budget.refill(P::FUEL_PER_MS, record.time_ms);
            sender_account = Some(account);
        }
        let time_ms = record.time_ms.max(batch.map_or(0, |batch| batch.time_ms));
        let mut runner = BatchRunner { program: &self.program, record, time_ms, sender_account };

        let mut result =
            RecordResult { nonce: batch.map(|batch| batch.nonce), ..RecordResult::default() };
        for entry in batch.iter().flat_map(|batch| &batch.entries) {
            if let Entry::Root(height, root) = entry {
                result.announced_roots.push((*height, *root));
            }
            let reply = runner.run_entry(state, &mut self.head, entry)?;
            runner.charge_sender(fuel::ENTRY_FUEL);
            state.set_savepoint();
            if record.is_own {
                result.replies.push(reply);
            }
        }

        runner.charge_sender(fuel::record_cost(record.text.len()));
        if let Some(account) = &runner.sender_account {
            account.store(state, &record.sender)?;
        }
        state.set_savepoint();
        Ok(result)
    }
}

impl<P: Program> BatchRunner<'_, P> {
    fn run_entry(
        &mut self,
        state: &mut State<'_>,
        head: &mut Head,
        entry: &Entry,
    ) -> Result<Reply, Fault> {
        let is_call = !matches!(entry, Entry::Barrier | Entry::Mark | Entry::Root(..));
        head.cursor.has_changed |= is_call;
        // A part is stored even without fuel, or its writer would have to repeat all later ones.
        let needs_fuel = is_call && !matches!(entry, Entry::Part(_));
        if needs_fuel
            && let Some(account) = &self.sender_account
            && let Err(wait) = account.budget.check_may_begin_call(P::FUEL_PER_MS)
        {
            return Ok(Err(wait));
        }
        match entry {
            Entry::Barrier | Entry::Mark | Entry::Root(..) => Ok(Ok(Ok(Vec::new()))),
            Entry::Call(call) => Ok(self.run_call(state, call)?.map(Outcome::into_result)),
            Entry::Numbered(group) => self.run_group(state, head, group, None),
            Entry::Signed(group, signature) => self.run_group(state, head, group, Some(signature)),
            Entry::Part(part) => self.run_part(state, head, part),
        }
    }

    /// Stores a part, or runs its entry if it is the last. [`Error::Gone`] tells the writer to
    /// begin again.
    fn run_part(
        &mut self,
        state: &mut State<'_>,
        head: &mut Head,
        part: &Part,
    ) -> Result<Reply, Fault> {
        const { assert!(P::CALL_BYTES_MAX <= crate::LONG_CALL_BYTES_MAX) };
        let Sealed { sender, time_ms, .. } = self.record;
        self.charge_sender(fuel::write_cost(2 * part.bytes.len()));
        if part.is_last
            && let Some(account) = &self.sender_account
            && let Err(wait) = account.budget.check_may_begin_long_call(P::FUEL_PER_MS)
        {
            return Ok(Err(wait));
        }
        let whole = match parts::add(state, sender, part, *time_ms, P::CALL_BYTES_MAX)? {
            Arrival::Stored => return Ok(Ok(Ok(Vec::new()))),
            Arrival::Dropped => return Ok(Ok(Err(Error::Gone))),
            Arrival::Complete(whole) => whole,
        };
        state.set_savepoint();
        // A short last part can be repeated, and makes us read all others each time.
        self.charge_sender(fuel::read_cost(whole.len()));
        let entry = Entry::from_parts(&whole);
        drop(whole);
        let reply = match entry {
            Some(entry) => self.run_entry(state, head, &entry)?,
            None => Ok(Err(Error::TooLong)),
        };
        if reply.is_ok() {
            parts::discard(state, sender.as_bytes())?;
        }
        Ok(reply)
    }

    fn run_group(
        &mut self,
        state: &mut State<'_>,
        head: &mut Head,
        group: &CallGroup,
        signature: Option<&Signature>,
    ) -> Result<Reply, Fault> {
        let record = self.record;
        if signature.is_some() {
            self.charge_sender(fuel::SIGNATURE_FUEL);
        }
        if let Some(Account { budget, .. }) = &mut self.sender_account {
            // A short group can rewrite a long row.
            let price = ranges::overhead_fuel(group, state)?;
            let allowance = fuel::call_fuel_allowance(group.bytes(), 2);
            if price > allowance
                && let Err(wait) = budget.check_may_exceed_allowance()
            {
                return Ok(Err(wait));
            }
            budget.pay(price, allowance);
        }
        let is_forged =
            signature.is_some_and(|signature| !signature.is_valid_for(&head.cursor.topic, group));
        let result = if is_forged {
            Ok(GroupResult::Taken)
        } else {
            let key = signature.map(|signature| signature.key);
            let sender = head.is_switched.then_some(GroupSender { member: &record.sender, key });
            ranges::run_group(group, state, sender, &mut head.cursor.range_bytes, |state, call| {
                self.charge_sender(fuel::ENTRY_FUEL);
                self.run_call(state, call)
            })?
        };
        Ok(result.map(|result| Ok(ranges::encode(&result))))
    }

    fn run_call(
        &mut self,
        state: &mut State<'_>,
        bytes: &[u8],
    ) -> Result<Result<Outcome, OutOfFuelError>, Fault> {
        let Sealed { sender, time_ms: block_time_ms, .. } = self.record;
        let call = Call { sender, time_ms: self.time_ms, block_time_ms: *block_time_ms, bytes };
        let Some(account) = &mut self.sender_account else {
            state.meter = FuelMeter::unlimited();
            state.caller = Caller::UnmeteredCall;
            return run_program(self.program, state, &call).map(Ok);
        };
        if let Err(wait) = account.budget.check_may_begin_call(P::FUEL_PER_MS) {
            return Ok(Err(wait));
        }

        let allowance = fuel::call_fuel_allowance(bytes.len(), P::FUEL_PER_BYTE);
        let small_budget_check = account.budget.check_may_exceed_allowance();
        let limit = if small_budget_check.is_ok() { CALL_FUEL_MAX } else { allowance };
        state.meter = FuelMeter::new(limit, P::TOO_COSTLY);
        state.meter.allows_prepaid = small_budget_check.is_ok();
        state.caller =
            Caller::Member { stored: account.stored + parts::stored_bytes(state, sender)? };

        let before = state.bytes();
        let outcome = run_program(self.program, state, &call)?;
        let wasted =
            if matches!(outcome, Outcome::Done(_)) { 0 } else { state.meter.prepaid_fuel_used };
        account.budget.pay(state.meter.used() + wasted, allowance);
        account.charge_size_change(state, sender, before)?;
        state.set_savepoint();
        Ok(match small_budget_check {
            Err(wait) if state.meter.out_of_fuel_refusal().is_some() => Err(wait),
            Ok(()) | Err(_) => Ok(outcome),
        })
    }

    /// Charges the sender's large budget for the runner's own work, such as decoding.
    fn charge_sender(&mut self, fuel: u64) {
        if let Some(account) = &mut self.sender_account {
            account.budget.pay(fuel, fuel);
        }
    }
}

fn run_program<P: Program>(
    program: &P,
    state: &mut State<'_>,
    call: &Call<'_>,
) -> Result<Outcome, Fault> {
    let outcome = match (program.run(state, call), state.meter.out_of_fuel_refusal()) {
        (Err(broken @ Fault::Broken(_)), _) => return Err(broken),
        (_, Some(reason)) | (Err(Fault::Refused(reason)), None) => Outcome::Refused(reason),
        (Ok(_), None) if state.bytes() > P::BYTES_MAX => Outcome::Full,
        (Ok(result), None) => Outcome::Done(result),
    };
    match outcome {
        Outcome::Done(_) => state.set_savepoint(),
        Outcome::Refused(_) | Outcome::Full | Outcome::Forgotten => state.roll_back()?,
    }
    Ok(outcome)
}
