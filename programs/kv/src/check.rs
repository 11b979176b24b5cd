//! Validates requests without the state. A server does so before it writes a call, and the store
//! does so again when it runs the call.

use std::collections::BTreeSet;

use hypernode_runner::{Fault, State};

use crate::messages::{PutRequest, RequestOp, TxnRequest};
use crate::refusal::{self, require};
use crate::rows::{KEY_BYTES_MAX, KeyRange};

/// The longest key before the switch.
const OLD_KEY_BYTES_MAX: usize = 500;
const _: () = assert!(1 + size_of::<i64>() + OLD_KEY_BYTES_MAX <= hypernode_runner::KEY_BYTES_MAX);
/// The most comparisons or steps in a list, less those of the transactions around it.
const TXN_STEPS_MAX: usize = 128;

/// Which keys a request may name.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum KeyRule {
    /// No request may name a key of more than `OLD_KEY_BYTES_MAX`.
    BeforeSwitch,
    /// Only the keys of puts are limited, to `KEY_BYTES_MAX`.
    AfterSwitch,
}

/// What a list of steps may write.
struct WriteSet<'a> {
    puts: BTreeSet<&'a [u8]>,
    deletes: Vec<KeyRange<'a>>,
}

/// Refuses a transaction that is invalid regardless of the state.
pub fn check(txn: &TxnRequest) -> Result<(), Fault> {
    check_by_rule(txn, KeyRule::AfterSwitch)
}

pub(crate) fn check_by_rule(txn: &TxnRequest, rule: KeyRule) -> Result<(), Fault> {
    check_steps(txn, TXN_STEPS_MAX, rule)?;
    collect_writes(&txn.success)?;
    collect_writes(&txn.failure)?;
    Ok(())
}

/// The fuel for checking a transaction. Each of its puts is compared with each of its deletes.
pub(crate) fn validation_fuel(txn: &TxnRequest) -> u64 {
    let mut steps = 0;
    let mut puts = 0;
    let mut deletes = 0;
    let mut unvisited = vec![txn];
    while let Some(txn) = unvisited.pop() {
        for step in txn.success.iter().chain(&txn.failure) {
            steps += 1;
            puts += u64::from(step.request_put.is_some());
            deletes += u64::from(step.request_delete_range.is_some());
            unvisited.extend(&step.request_txn);
        }
    }
    steps + puts * deletes / 32
}

/// Refuses a put that is invalid regardless of the state.
pub fn check_put(put: &PutRequest) -> Result<(), Fault> {
    check_put_by_rule(put, KeyRule::AfterSwitch)
}

pub(crate) fn check_put_by_rule(put: &PutRequest, rule: KeyRule) -> Result<(), Fault> {
    rule.check_old_length(&put.key, OLD_KEY_BYTES_MAX)?;
    require(put.key.len() <= KEY_BYTES_MAX, refusal::KEY_TOO_LONG)?;
    check_key(&put.key, rule)?;
    require(!put.ignore_value || put.value.is_empty(), refusal::VALUE_PROVIDED)?;
    require(!put.ignore_lease || put.lease == 0, refusal::LEASE_PROVIDED)
}

/// Whether neither branch of a transaction writes anything.
pub fn is_read_only(txn: &TxnRequest) -> bool {
    txn.success.iter().chain(&txn.failure).all(|step| {
        let writes = step.request_put.is_some() || step.request_delete_range.is_some();
        !writes && step.request_txn.as_ref().is_none_or(is_read_only)
    })
}

fn check_steps(txn: &TxnRequest, steps_max: usize, rule: KeyRule) -> Result<(), Fault> {
    let count = txn.compare.len().max(txn.success.len()).max(txn.failure.len());
    require(count <= steps_max, refusal::TOO_MANY_STEPS)?;
    txn.compare.iter().try_for_each(|compare| check_key(&compare.key, rule))?;
    txn.success.iter().chain(&txn.failure).try_for_each(|step| {
        let RequestOp { request_range, request_put, request_delete_range, request_txn } = step;
        match (request_range, request_put, request_delete_range, request_txn) {
            (Some(range), None, None, None) => check_key(&range.key, rule),
            (None, Some(put), None, None) => check_put_by_rule(put, rule),
            (None, None, Some(delete), None) => check_key(&delete.key, rule),
            (None, None, None, Some(inner)) => check_steps(inner, steps_max - count, rule),
            _ => Err(refusal::fault(refusal::KEY_NOT_FOUND)),
        }
    })
}

fn check_key(key: &[u8], rule: KeyRule) -> Result<(), Fault> {
    require(!key.is_empty(), refusal::EMPTY_KEY)?;
    // A range may begin just after the longest key.
    rule.check_old_length(key, OLD_KEY_BYTES_MAX + 1)
}

/// Refuses steps that would change a key twice in one revision. Like etcd, it overlooks two cases:
/// a deletion without an end, and a deletion in a nested transaction whose key an earlier nested
/// transaction puts.
fn collect_writes(steps: &[RequestOp]) -> Result<WriteSet<'_>, Fault> {
    let deletes = steps.iter().filter_map(|step| step.request_delete_range.as_ref());
    let deletes = deletes.filter(|delete| delete.range_end != [0]);
    let deletes =
        deletes.map(|delete| KeyRange { key: &delete.key, end: &delete.range_end }).collect();
    let mut all = WriteSet { puts: BTreeSet::new(), deletes };
    for txn in steps.iter().filter_map(|step| step.request_txn.as_ref()) {
        // Only one branch of a transaction runs, so both may put the same key.
        let success = collect_writes(&txn.success)?;
        let failure = collect_writes(&txn.failure)?;
        for key in success.puts.union(&failure.puts) {
            all.put(key)?;
        }
        all.deletes.extend(success.deletes.into_iter().chain(failure.deletes));
    }
    for put in steps.iter().filter_map(|step| step.request_put.as_ref()) {
        all.put(&put.key)?;
    }
    Ok(all)
}

impl KeyRule {
    /// The rule for the call or read that is running on a state.
    pub(crate) fn of(state: &State<'_>) -> KeyRule {
        if state.is_before_rules_switch() { KeyRule::BeforeSwitch } else { KeyRule::AfterSwitch }
    }

    fn check_old_length(self, key: &[u8], bytes_max: usize) -> Result<(), Fault> {
        let fits = self == KeyRule::AfterSwitch || key.len() <= bytes_max;
        require(fits, refusal::KEY_TOO_LONG_BEFORE_SWITCH)
    }
}

impl<'a> WriteSet<'a> {
    fn put(&mut self, key: &'a [u8]) -> Result<(), Fault> {
        let is_deleted = self.deletes.iter().any(|span| span.contains(key));
        let is_new = self.puts.insert(key);
        require(is_new && !is_deleted, refusal::DUPLICATE_KEY)
    }
}
