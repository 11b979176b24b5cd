//! Implements the runner's `Program` for the store: decodes each call and runs its command.

use hypernode_runner::{Call, Fault, Program, State};
use prost::Message;

use crate::answer::{ANSWER_BYTES_MAX, AnswerBudget, AnswerLimit};
use crate::messages::{Command, Event, HeaderResponse, PutRequest, ResponseHeader};
use crate::refusal::{self, require};
use crate::rows::{self, COMPACTED_REVISION_KEY, HISTORY_PREFIX, STORE_QUOTA_BYTES, row_key};
use crate::size::{COMMAND_BYTES_MAX, MessageKind, check_step_count};
use crate::{lease, txn};

/// The key-value store.
#[derive(Debug, Clone, Copy)]
pub struct Store;

impl Program for Store {
    const NAME: &'static str = "kv1";
    // A full store must have room to delete all its keys, which adds to the history.
    const BYTES_MAX: u64 = 2 * STORE_QUOTA_BYTES;
    const HAS_PRICES: bool = true;
    const CALL_BYTES_MAX: usize = COMMAND_BYTES_MAX;
    // The first byte is `Code::ResourceExhausted`.
    const TOO_COSTLY: &'static [u8] =
        b"\x08etcdserver: the request touches too many keys: split it, or narrow its ranges";

    fn run(&self, state: &mut State<'_>, call: &Call<'_>) -> Result<Vec<u8>, Fault> {
        check_step_count(call.bytes, MessageKind::Command)?;
        let command =
            Command::decode(call.bytes).map_err(|_| refusal::fault(refusal::UNKNOWN_COMMAND))?;
        // The sender can choose `time_ms`, so after the switch only the block's time is used.
        let now_ms = if state.is_before_rules_switch() { call.time_ms } else { call.block_time_ms };
        run(state, &command, now_ms)
    }

    fn is_urgent(call: &[u8]) -> bool {
        call.len() <= KEEP_ALIVE_BYTES_MAX
            && Command::decode(call).is_ok_and(|command| command.keep_alive.is_some())
    }
}

/// No encoded keep-alive is longer than this.
const KEEP_ALIVE_BYTES_MAX: usize = 16;

/// Runs a command at a time, and returns its response in protobuf.
fn run(state: &mut State<'_>, command: &Command, now_ms: u64) -> Result<Vec<u8>, Fault> {
    match command {
        Command { txn: Some(request), .. } => {
            let mut budget = AnswerBudget::new(AnswerLimit::new(ANSWER_BYTES_MAX));
            return Ok(txn::run(state, request, &mut budget, None)?.encode_to_vec());
        }
        Command { put: Some(put), .. } => {
            return Ok(txn::run_single_put(state, put)?.encode_to_vec());
        }
        Command { append: Some(put), .. } => {
            let key = appended_key(&put.key, rows::revision(state)? + 1);
            return Ok(
                txn::run_single_put(state, &PutRequest { key, ..put.clone() })?.encode_to_vec()
            );
        }
        Command { grant: Some(request), .. } => {
            return Ok(lease::grant(state, request, now_ms)?.encode_to_vec());
        }
        Command { keep_alive: Some(request), .. } => {
            return Ok(lease::keep_alive(state, request.id, now_ms)?.encode_to_vec());
        }
        Command { revoke: Some(request), .. } => lease::revoke(state, request.id)?,
        Command { expire: Some(expiry), .. } => lease::expire(state, expiry, now_ms)?,
        Command { compact: Some(request), .. } => {
            state.run_prepaid(|state| compact(state, request.revision))?
        }
        Command { .. } => return Err(refusal::fault(refusal::UNKNOWN_COMMAND)),
    }
    Ok(HeaderResponse { header: ResponseHeader::at(rows::revision(state)?) }.encode_to_vec())
}

/// The key of what was appended to a prefix in a revision. Such keys sort by their revisions.
pub fn appended_key(prefix: &[u8], revision: i64) -> Vec<u8> {
    [prefix, format!("{revision:019}").as_bytes()].concat()
}

/// Deletes the history before `revision`. Its own changes stay, since a watch may begin there.
fn compact(state: &mut State<'_>, revision: i64) -> Result<(), Fault> {
    require(revision > rows::compacted_revision(state)?, refusal::COMPACTED)?;
    require(revision <= rows::revision(state)?, refusal::FUTURE_REVISION)?;
    let end = row_key(HISTORY_PREFIX, &[&revision.to_be_bytes()]);
    loop {
        let Some(row) = state.range(&[HISTORY_PREFIX], &end)?.next() else { break };
        let key = row?.0.to_vec();
        state.delete(&key)?;
    }
    if !state.is_before_rules_switch() {
        drop_replaced_versions(state, &end)?;
    }
    state.put(&[COMPACTED_REVISION_KEY], &revision.to_be_bytes())
}

/// Takes the replaced versions out of the changes whose rows begin with `prefix`. Nobody can read
/// them after a compaction, and after a large delete they are most of the store.
fn drop_replaced_versions(state: &mut State<'_>, prefix: &[u8]) -> Result<(), Fault> {
    for index in 0..=u32::MAX {
        let key = [prefix, &index.to_be_bytes()].concat();
        let Some(event) = state.get(&key)?.map(rows::decode::<Event>).transpose()? else { break };
        if event.prev_kv.is_some() {
            state.put(&key, &Event { prev_kv: None, ..event }.encode_to_vec())?;
        }
    }
    Ok(())
}
