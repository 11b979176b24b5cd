//! Runs a transaction, or a put. A delete and a range are transactions of one step.
//!
//! As in etcd, all comparisons look at the state before the first step, also those of nested
//! transactions. Then the chosen steps are checked against that state, and only then done.

use hypernode_runner::{Fault, State};
use prost::Message;

use crate::answer::AnswerBudget;
use crate::check::{self, KeyRule};
use crate::counts::KeyCountCache;
use crate::lease;
use crate::messages::{
    Compare, CompareResult, CompareTarget, DeleteRangeRequest, DeleteRangeResponse, KeyValue,
    PutRequest, PutResponse, RequestOp, ResponseHeader, ResponseOp, TxnRequest, TxnResponse,
};
use crate::range::range;
use crate::refusal::{self, require};
use crate::rows::{self, KeyRange, RevisionWriter};

/// The branch that a transaction takes, with the branches of the transactions nested in it.
struct ChosenBranch<'a> {
    succeeded: bool,
    steps: Vec<(&'a RequestOp, Option<ChosenBranch<'a>>)>,
}

/// Checks and runs a transaction. Only reads may pass `counts`, which differ between members.
pub(crate) fn run(
    state: &mut State<'_>,
    txn: &TxnRequest,
    budget: &mut AnswerBudget,
    mut counts: Option<&mut KeyCountCache>,
) -> Result<TxnResponse, Fault> {
    state.spend_fuel(check::validation_fuel(txn))?;
    check::check_by_rule(txn, KeyRule::of(state))?;

    let branch = ChosenBranch::choose(state, txn)?;
    let mut writer = RevisionWriter::new(state)?;
    branch.visit(&mut |step| match &step.request_put {
        Some(put) => check_put(state, put),
        None => Ok(()),
    })?;
    branch.visit(&mut |step| match &step.request_range {
        Some(request) => check_revision(state, request.revision),
        None => Ok(()),
    })?;

    let infallible_count =
        branch.steps.iter().rev().take_while(|(step, _)| cannot_fail(step)).count();
    let prepaid_from = branch.steps.len() - infallible_count;
    let response = branch.run(state, &mut writer, budget, &mut counts, prepaid_from)?;
    Ok(TxnResponse { header: ResponseHeader::at(writer.revision()), ..response })
}

fn cannot_fail(step: &RequestOp) -> bool {
    step.request_put.is_some()
        || step.request_delete_range.as_ref().is_some_and(|delete| !delete.prev_kv)
}

/// Runs a put outside a transaction. In that case etcd checks the lease before the key.
pub(crate) fn run_single_put(
    state: &mut State<'_>,
    request: &PutRequest,
) -> Result<PutResponse, Fault> {
    check::check_put_by_rule(request, KeyRule::of(state))?;
    check_lease(state, request)?;
    check_put(state, request)?;
    let mut writer = RevisionWriter::new(state)?;
    put(state, &mut writer, request)
}

impl<'a> ChosenBranch<'a> {
    fn choose(state: &State<'_>, txn: &'a TxnRequest) -> Result<ChosenBranch<'a>, Fault> {
        let mut succeeded = true;
        for compare in &txn.compare {
            if !comparison_holds(state, compare)? {
                succeeded = false;
                break;
            }
        }

        let branch = if succeeded { &txn.success } else { &txn.failure };
        let mut steps = Vec::new();
        for step in branch {
            let inner = match &step.request_txn {
                Some(inner) => Some(ChosenBranch::choose(state, inner)?),
                None => None,
            };
            steps.push((step, inner));
        }
        Ok(ChosenBranch { succeeded, steps })
    }

    fn visit(
        &self,
        visitor: &mut impl FnMut(&RequestOp) -> Result<(), Fault>,
    ) -> Result<(), Fault> {
        self.steps.iter().try_for_each(|(step, inner)| match inner {
            Some(inner) => inner.visit(visitor),
            None => visitor(step),
        })
    }

    /// Runs the steps. From the index `prepaid_from` on, deletes cost no fuel, however many keys
    /// they have. The caller must ensure that none of the steps from there on can fail.
    fn run(
        &self,
        state: &mut State<'_>,
        writer: &mut RevisionWriter,
        budget: &mut AnswerBudget,
        counts: &mut Option<&mut KeyCountCache>,
        prepaid_from: usize,
    ) -> Result<TxnResponse, Fault> {
        let mut responses = Vec::new();
        for (at, (step, inner)) in self.steps.iter().enumerate() {
            let mut response = ResponseOp::default();
            if let Some(request) = &step.request_range {
                let found =
                    range(state, request, writer.revision(), budget, counts.as_deref_mut())?;
                response.response_range = Some(found);
            }
            if let Some(request) = &step.request_put {
                response.response_put = Some(put(state, writer, request)?);
            }
            if let Some(request) = &step.request_delete_range {
                let deleted = if at >= prepaid_from {
                    state.run_prepaid(|state| delete(state, writer, request, budget))?
                } else {
                    delete(state, writer, request, budget)?
                };
                response.response_delete_range = Some(deleted);
            }
            if let Some(inner) = inner {
                response.response_txn =
                    Some(inner.run(state, writer, budget, counts, usize::MAX)?);
            }
            responses.push(response);
        }
        Ok(TxnResponse { header: ResponseHeader::at(0), succeeded: self.succeeded, responses })
    }
}

fn comparison_holds(state: &State<'_>, compare: &Compare) -> Result<bool, Fault> {
    let mut keys =
        KeyRange { key: &compare.key, end: &compare.range_end }.current_versions(state)?.peekable();
    if keys.peek().is_none() {
        // The numbers of a missing key count as zero, and any comparison of its value fails.
        return Ok(compare_target(compare) != CompareTarget::Value
            && holds_for(compare, &KeyValue::default()));
    }
    // The keys after a mismatch are still read. They cost fuel, which is a rule of the chain.
    let mut holds = true;
    for kv in keys {
        if holds {
            holds = holds_for(compare, &kv?);
        }
    }
    Ok(holds)
}

fn holds_for(compare: &Compare, kv: &KeyValue) -> bool {
    let order = match compare_target(compare) {
        CompareTarget::Create => kv.create_revision.cmp(&compare.create_revision),
        CompareTarget::Mod => kv.mod_revision.cmp(&compare.mod_revision),
        CompareTarget::Value => kv.value.cmp(&compare.value),
        CompareTarget::Lease => kv.lease.cmp(&compare.lease),
        CompareTarget::Version => kv.version.cmp(&compare.version),
    };
    match compare.result.try_into().unwrap_or(CompareResult::Equal) {
        CompareResult::Greater => order.is_gt(),
        CompareResult::Less => order.is_lt(),
        CompareResult::NotEqual => order.is_ne(),
        CompareResult::Equal => order.is_eq(),
    }
}

fn compare_target(compare: &Compare) -> CompareTarget {
    compare.target.try_into().unwrap_or(CompareTarget::Version)
}

fn check_put(state: &State<'_>, put: &PutRequest) -> Result<(), Fault> {
    rows::require_free_space(state)?;
    let replaces_all = !put.ignore_value && !put.ignore_lease;
    require(replaces_all || current_version(state, &put.key)?.is_some(), refusal::KEY_NOT_FOUND)?;
    check_lease(state, put)
}

fn check_lease(state: &State<'_>, put: &PutRequest) -> Result<(), Fault> {
    require(put.lease == 0 || lease::find(state, put.lease)?.is_some(), refusal::LEASE_NOT_FOUND)
}

fn check_revision(state: &State<'_>, revision: i64) -> Result<(), Fault> {
    require(revision <= rows::revision(state)?, refusal::FUTURE_REVISION)?;
    require(revision <= 0 || revision >= rows::compacted_revision(state)?, refusal::COMPACTED)
}

fn current_version(state: &State<'_>, key: &[u8]) -> Result<Option<KeyValue>, Fault> {
    state.get(&rows::row_key(rows::KEY_VALUE_PREFIX, &[key]))?.map(rows::decode).transpose()
}

fn put(
    state: &mut State<'_>,
    writer: &mut RevisionWriter,
    put: &PutRequest,
) -> Result<PutResponse, Fault> {
    let old = current_version(state, &put.key)?;
    let value = match &old {
        Some(old) if put.ignore_value => old.value.clone(),
        Some(_) | None => put.value.clone(),
    };
    let lease = match &old {
        Some(old) if put.ignore_lease => old.lease,
        Some(_) | None => put.lease,
    };
    let prev_kv = if put.prev_kv { old.clone() } else { None };
    let new = KeyValue { key: put.key.clone(), value, lease, ..KeyValue::default() };
    writer.put(state, new, old)?;
    Ok(PutResponse { header: ResponseHeader::at(writer.revision()), prev_kv })
}

fn delete(
    state: &mut State<'_>,
    writer: &mut RevisionWriter,
    delete: &DeleteRangeRequest,
    budget: &mut AnswerBudget,
) -> Result<DeleteRangeResponse, Fault> {
    let span = KeyRange { key: &delete.key, end: &delete.range_end };
    let mut response = DeleteRangeResponse::default();
    loop {
        let Some(old) = span.current_versions(state)?.next().transpose()? else { break };
        if delete.prev_kv {
            budget.spend(old.encoded_len())?;
            response.prev_kvs.push(old.clone());
        }
        response.deleted += 1;
        writer.delete(state, old)?;
    }
    Ok(DeleteRangeResponse { header: ResponseHeader::at(writer.revision()), ..response })
}
