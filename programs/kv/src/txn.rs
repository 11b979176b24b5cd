//! Runs a transaction, or a put. A delete and a range are transactions of one step.
//!
//! As in etcd, all comparisons look at the state before the first step, also those of nested transactions. Then the chosen steps
//! are checked against that state, and only then done.

use hypernode_runner::{Fault, State};
use prost::Message;

use crate::answer::Room;
use crate::check::{self, check};
use crate::counts::Counts;
use crate::lease;
use crate::messages::{
    Compare, DeleteRangeRequest, DeleteRangeResponse, KeyValue, PutRequest, PutResponse, RequestOp,
    ResponseHeader, ResponseOp, TxnRequest, TxnResponse,
};
use crate::range::range;
use crate::refusal::{self, require};
use crate::rows::{self, Span, Writer};

/// A transaction with its outcome, and those of the transactions among the steps that it does.
struct Path<'a> {
    succeeded: bool,
    steps: Vec<(&'a RequestOp, Option<Path<'a>>)>,
}

/// Only a read may bring `counts`.
pub(crate) fn run(
    state: &mut State<'_>,
    txn: &TxnRequest,
    room: &mut Room,
    mut counts: Option<&mut Counts>,
) -> Result<TxnResponse, Fault> {
    state.spend_fuel(check::price(txn))?;
    check(txn)?;
    let (path, mut writer) = (Path::choose(state, txn)?, Writer::new(state)?);
    path.visit(&mut |step| step.request_put.iter().try_for_each(|put| check_put(state, put)))?;
    path.visit(&mut |step| {
        step.request_range.iter().try_for_each(|it| check_revision(state, it.revision))
    })?;
    let cannot_fail = |(step, _): &&(&RequestOp, _)| {
        step.request_put.is_some()
            || step.request_delete_range.as_ref().is_some_and(|it| !it.prev_kv)
    };
    let prepaid_from = path.steps.len() - path.steps.iter().rev().take_while(cannot_fail).count();
    let response = path.run(state, &mut writer, room, &mut counts, prepaid_from)?;
    Ok(TxnResponse { header: ResponseHeader::at(writer.revision()), ..response })
}

/// A put outside a transaction. There etcd looks for its lease before its key.
pub(crate) fn put_alone(state: &mut State<'_>, request: &PutRequest) -> Result<PutResponse, Fault> {
    check::check_put(request)?;
    check_lease(state, request)?;
    check_put(state, request)?;
    let mut writer = Writer::new(state)?;
    put(state, &mut writer, request)
}

impl<'a> Path<'a> {
    fn choose(state: &State<'_>, txn: &'a TxnRequest) -> Result<Path<'a>, Fault> {
        let succeeded = txn
            .compare
            .iter()
            .try_fold(true, |all, it| Ok::<_, Fault>(all && holds(state, it)?))?;
        let with_path = |step: &'a RequestOp| {
            Ok((step, step.request_txn.as_ref().map(|it| Path::choose(state, it)).transpose()?))
        };
        let steps = if succeeded { &txn.success } else { &txn.failure };
        Ok(Path { succeeded, steps: steps.iter().map(with_path).collect::<Result<_, Fault>>()? })
    }

    fn visit(&self, look: &mut impl FnMut(&RequestOp) -> Result<(), Fault>) -> Result<(), Fault> {
        self.steps.iter().try_for_each(|(step, inner)| match inner {
            Some(inner) => inner.visit(look),
            None => look(step),
        })
    }

    /// Deletes from the step `prepaid_from` on are free, however many keys they have. No step from there on may be able to fail.
    fn run(
        &self,
        state: &mut State<'_>,
        writer: &mut Writer,
        room: &mut Room,
        counts: &mut Option<&mut Counts>,
        prepaid_from: usize,
    ) -> Result<TxnResponse, Fault> {
        let mut responses = Vec::new();
        for (at, (step, inner)) in self.steps.iter().enumerate() {
            responses.push(ResponseOp {
                response_range: step
                    .request_range
                    .as_ref()
                    .map(|it| range(state, it, writer.revision(), room, counts.as_deref_mut()))
                    .transpose()?,
                response_put: step
                    .request_put
                    .as_ref()
                    .map(|it| put(state, writer, it))
                    .transpose()?,
                response_delete_range: step
                    .request_delete_range
                    .as_ref()
                    .map(|it| match at >= prepaid_from {
                        true => state.prepaid(|state| delete(state, writer, it, room)),
                        false => delete(state, writer, it, room),
                    })
                    .transpose()?,
                response_txn: inner
                    .as_ref()
                    .map(|it| it.run(state, writer, room, counts, usize::MAX))
                    .transpose()?,
            });
        }
        Ok(TxnResponse { header: ResponseHeader::at(0), succeeded: self.succeeded, responses })
    }
}

fn holds(state: &State<'_>, compare: &Compare) -> Result<bool, Fault> {
    let holds_for = |kv: &KeyValue| {
        let order = match compare.target {
            1 => kv.create_revision.cmp(&compare.create_revision),
            2 => kv.mod_revision.cmp(&compare.mod_revision),
            3 => kv.value.cmp(&compare.value),
            4 => kv.lease.cmp(&compare.lease),
            _ => kv.version.cmp(&compare.version),
        };
        match compare.result {
            1 => order.is_gt(),
            2 => order.is_lt(),
            3 => order.is_ne(),
            _ => order.is_eq(),
        }
    };
    let mut keys = Span { key: &compare.key, end: &compare.range_end }.present(state)?.peekable();
    if keys.peek().is_none() {
        // A missing key has zeros, but no value.
        return Ok(compare.target != 3 && holds_for(&KeyValue::default()));
    }
    keys.try_fold(true, |all, kv| Ok(all && holds_for(&kv?)))
}

fn check_put(state: &State<'_>, put: &PutRequest) -> Result<(), Fault> {
    rows::require_room(state)?;
    require(
        !put.ignore_value && !put.ignore_lease || present(state, &put.key)?.is_some(),
        refusal::KEY_NOT_FOUND,
    )?;
    check_lease(state, put)
}

fn check_lease(state: &State<'_>, put: &PutRequest) -> Result<(), Fault> {
    require(put.lease == 0 || lease::find(state, put.lease)?.is_some(), refusal::LEASE_NOT_FOUND)
}

fn check_revision(state: &State<'_>, revision: i64) -> Result<(), Fault> {
    require(revision <= rows::revision(state)?, refusal::FUTURE_REVISION)?;
    require(revision <= 0 || revision >= rows::compacted(state)?, refusal::COMPACTED)
}

fn present(state: &State<'_>, key: &[u8]) -> Result<Option<KeyValue>, Fault> {
    state.get(&rows::row(rows::KEYS, &[key]))?.map(rows::decode).transpose()
}

fn put(state: &mut State<'_>, writer: &mut Writer, put: &PutRequest) -> Result<PutResponse, Fault> {
    let old = present(state, &put.key)?;
    let value =
        old.as_ref().filter(|_| put.ignore_value).map_or(&put.value, |old| &old.value).clone();
    let lease = old.as_ref().filter(|_| put.ignore_lease).map_or(put.lease, |old| old.lease);
    let prev_kv = put.prev_kv.then(|| old.clone()).flatten();
    writer.put(
        state,
        KeyValue { key: put.key.clone(), value, lease, ..KeyValue::default() },
        old,
    )?;
    Ok(PutResponse { header: ResponseHeader::at(writer.revision()), prev_kv })
}

fn delete(
    state: &mut State<'_>,
    writer: &mut Writer,
    delete: &DeleteRangeRequest,
    room: &mut Room,
) -> Result<DeleteRangeResponse, Fault> {
    let (span, mut response) =
        (Span { key: &delete.key, end: &delete.range_end }, DeleteRangeResponse::default());
    loop {
        let Some(old) = span.present(state)?.next().transpose()? else { break };
        if delete.prev_kv {
            room.spend(old.encoded_len())?;
            response.prev_kvs.push(old.clone());
        }
        response.deleted += 1;
        writer.delete(state, old)?;
    }
    Ok(DeleteRangeResponse { header: ResponseHeader::at(writer.revision()), ..response })
}
