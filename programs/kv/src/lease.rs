//! Leases. The store has no clock: a lease ends by a call that servers write when their clocks say so, and the first counts.

use hypernode_runner::{Fault, State};

use crate::messages::{
    Expiry, LeaseGrantRequest, LeaseLeasesResponse, LeaseRequest, LeaseResponse,
    LeaseTimeToLiveResponse, ResponseHeader,
};
use crate::refusal::{self, require};
use crate::rows::{self, ATTACHED, ENDS, KEYS, LEASES, PUT_BYTES_MAX, Writer, number, row};

/// The bounds of etcd, in seconds. A shorter lease is made longer.
const TTL_MIN: i64 = 2;
const TTL_MAX: i64 = 9_000_000_000;

/// A lease that has not ended.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Lease {
    ttl: i64,
    ends_ms: u64,
}

pub(crate) fn find(state: &State<'_>, id: i64) -> Result<Option<Lease>, Fault> {
    let Some(bytes) = state.get(&row(LEASES, &[&id.to_be_bytes()]))? else { return Ok(None) };
    Ok(Some(Lease { ttl: number(bytes)?, ends_ms: time(bytes.get(8..).unwrap_or_default())? }))
}

pub(crate) fn grant(
    state: &mut State<'_>,
    request: &LeaseGrantRequest,
    now_ms: u64,
) -> Result<LeaseResponse, Fault> {
    require(state.bytes() < PUT_BYTES_MAX, refusal::NO_SPACE)?;
    require(request.id != 0, refusal::LEASE_NOT_FOUND)?;
    require(request.ttl <= TTL_MAX, refusal::TTL_TOO_LARGE)?;
    require(find(state, request.id)?.is_none(), refusal::LEASE_EXISTS)?;
    extend(state, request.id, Lease { ttl: request.ttl.max(TTL_MIN), ends_ms: 0 }, now_ms)
}

pub(crate) fn keep_alive(
    state: &mut State<'_>,
    id: i64,
    now_ms: u64,
) -> Result<LeaseResponse, Fault> {
    match find(state, id)? {
        Some(lease) => extend(state, id, lease, now_ms),
        None => {
            Ok(LeaseResponse { header: ResponseHeader::at(rows::revision(state)?), id, ttl: 0 })
        }
    }
}

/// Ends a lease, and deletes its keys in one revision.
pub(crate) fn revoke(state: &mut State<'_>, id: i64) -> Result<(), Fault> {
    let lease = find(state, id)?.ok_or_else(|| refusal::fault(refusal::LEASE_NOT_FOUND))?;
    let mut writer = Writer::new(state)?;
    for key in keys(state, id)? {
        let old = rows::decode(state.get(&row(KEYS, &[&key]))?.unwrap_or_default())?;
        writer.delete(state, old)?;
    }
    state.delete(&end_row(id, lease))?;
    state.delete(&row(LEASES, &[&id.to_be_bytes()]))
}

/// Does nothing if the lease was kept alive or ended since this call was written.
pub(crate) fn expire(state: &mut State<'_>, expiry: &Expiry, now_ms: u64) -> Result<(), Fault> {
    match find(state, expiry.id)? {
        Some(lease) if lease.ends_ms == expiry.at_ms && expiry.at_ms <= now_ms => {
            revoke(state, expiry.id)
        }
        Some(_) | None => Ok(()),
    }
}

/// The first so many leases that end, and when.
pub fn next_expiries(state: &State<'_>, count: usize) -> Result<Vec<Expiry>, Fault> {
    let expiry = |key: &[u8]| {
        Ok(Expiry { at_ms: time(&key[1..])?, id: number(key.get(9..).unwrap_or_default())? })
    };
    state.range(&[ENDS], &[ENDS + 1])?.take(count).map(|it| expiry(it?.0)).collect()
}

/// How long a lease has left at a time.
pub(crate) fn time_to_live(
    state: &State<'_>,
    request: &LeaseRequest,
    now_ms: u64,
) -> Result<LeaseTimeToLiveResponse, Fault> {
    let (id, lease) = (request.id, find(state, request.id)?);
    let left = |it: Lease| {
        i64::try_from(it.ends_ms.saturating_sub(now_ms) / 1000).unwrap_or(it.ttl).min(it.ttl)
    };
    Ok(LeaseTimeToLiveResponse {
        header: ResponseHeader::at(rows::revision(state)?),
        id,
        ttl: lease.map_or(-1, left),
        granted_ttl: lease.map_or(0, |it| it.ttl),
        keys: if request.keys { keys(state, id)? } else { Vec::new() },
    })
}

/// All leases.
pub(crate) fn leases(state: &State<'_>) -> Result<LeaseLeasesResponse, Fault> {
    let leases = next_expiries(state, usize::MAX)?
        .into_iter()
        .map(|it| LeaseRequest { id: it.id, keys: false });
    Ok(LeaseLeasesResponse {
        header: ResponseHeader::at(rows::revision(state)?),
        leases: leases.collect(),
    })
}

fn extend(state: &mut State<'_>, id: i64, old: Lease, now_ms: u64) -> Result<LeaseResponse, Fault> {
    // A server whose clock is behind must not shorten it.
    let new = Lease {
        ends_ms: now_ms.saturating_add(old.ttl.unsigned_abs() * 1000).max(old.ends_ms),
        ..old
    };
    state.delete(&end_row(id, old))?;
    state.put(&end_row(id, new), &[])?;
    state.put(
        &row(LEASES, &[&id.to_be_bytes()]),
        &[new.ttl.to_be_bytes(), new.ends_ms.to_be_bytes()].concat(),
    )?;
    Ok(LeaseResponse { header: ResponseHeader::at(rows::revision(state)?), id, ttl: new.ttl })
}

fn keys(state: &State<'_>, id: i64) -> Result<Vec<Vec<u8>>, Fault> {
    let start = row(ATTACHED, &[&id.to_be_bytes()]);
    let rows = state.range(&start, &[ATTACHED + 1])?;
    rows.map_while(|it| {
        it.map(|(key, _)| key.strip_prefix(&start[..]).map(<[u8]>::to_vec)).transpose()
    })
    .collect()
}

fn end_row(id: i64, lease: Lease) -> Vec<u8> {
    row(ENDS, &[&lease.ends_ms.to_be_bytes(), &id.to_be_bytes()])
}

fn time(bytes: &[u8]) -> Result<u64, Fault> {
    number(bytes).map(|it| u64::from_be_bytes(it.to_be_bytes()))
}
