//! Leases. The store has no clock: a lease ends by a call that a server writes when its timer has run out (`timers.rs`).

use std::collections::BTreeMap;

use hypernode_runner::{Fault, State};

use crate::answer::Room;
use crate::messages::{
    Expiry, LeaseGrantRequest, LeaseLeasesResponse, LeaseRequest, LeaseResponse,
    LeaseTimeToLiveResponse, ResponseHeader,
};
use crate::refusal::{self, require};
use crate::rows::{self, ATTACHED, ENDS, KEYS, LEASES, Writer, number, row};

/// The bounds of etcd, in seconds. A shorter lease is made longer.
const TTL_MIN: i64 = 2;
const TTL_MAX: i64 = 9_000_000_000;

/// A lease that has not ended.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Lease {
    ttl: i64,
    /// When it would end by the time of its last renewal. From the switch on each renewal changes it, and it serves as its name.
    pub ends_ms: u64,
}

impl Lease {
    fn decode(bytes: &[u8]) -> Result<Lease, Fault> {
        Ok(Lease { ttl: number(bytes)?, ends_ms: time(bytes.get(8..).unwrap_or_default())? })
    }

    pub fn ttl_ms(self) -> u64 {
        self.ttl.unsigned_abs() * 1000
    }
}

pub(crate) fn find(state: &State<'_>, id: i64) -> Result<Option<Lease>, Fault> {
    state.get(&row(LEASES, &[&id.to_be_bytes()]))?.map(Lease::decode).transpose()
}

/// So many leases from an id on, in the order of their ids' bytes.
pub(crate) fn page(
    state: &State<'_>,
    from: [u8; 8],
    count: usize,
) -> Result<BTreeMap<[u8; 8], Lease>, Fault> {
    let lease = |(key, value): (&[u8], &[u8])| {
        Ok((number(&key[1..])?.to_be_bytes(), Lease::decode(value)?))
    };
    state.range(&row(LEASES, &[&from]), &[LEASES + 1])?.take(count).map(|it| lease(it?)).collect()
}

pub(crate) fn grant(
    state: &mut State<'_>,
    request: &LeaseGrantRequest,
    now_ms: u64,
) -> Result<LeaseResponse, Fault> {
    rows::require_room(state)?;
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
    state.prepaid(|state| {
        loop {
            let Some(key) = keys(state, id)?.next().transpose()?.map(|it| row(KEYS, &[it])) else {
                return Ok(());
            };
            let old = state
                .get(&key)?
                .ok_or_else(|| Fault::Broken("a lease's key is missing".to_owned()))?;
            writer.delete(state, rows::decode(old)?)?;
        }
    })?;
    state.delete(&end_row(id, lease))?;
    state.delete(&row(LEASES, &[&id.to_be_bytes()]))
}

/// Does nothing if the lease was kept alive or ended since this call was written.
pub(crate) fn expire(state: &mut State<'_>, expiry: &Expiry, now_ms: u64) -> Result<(), Fault> {
    // One member's word is enough, since any member may revoke a lease anyway.
    let is_time = !state.is_before_switch() || expiry.at_ms <= now_ms;
    match find(state, expiry.id)? {
        Some(lease) if lease.ends_ms == expiry.at_ms && is_time => revoke(state, expiry.id),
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

/// How long a lease has left, which `left_ms` knows.
pub(crate) fn time_to_live(
    state: &State<'_>,
    request: &LeaseRequest,
    room: &mut Room,
    left_ms: impl Fn(i64, Lease) -> u64,
) -> Result<LeaseTimeToLiveResponse, Fault> {
    let (id, lease) = (request.id, find(state, request.id)?);
    let left = |it: Lease| i64::try_from(left_ms(id, it) / 1000).unwrap_or(it.ttl).min(it.ttl);
    let with_room = |key: Result<&[u8], Fault>| {
        key.and_then(|it| room.spend(it.len() + 2).map(|()| it.to_vec()))
    };
    let keys = keys(state, id)?.take_while(|_| request.keys).map(with_room);
    Ok(LeaseTimeToLiveResponse {
        header: ResponseHeader::at(rows::revision(state)?),
        id,
        ttl: lease.map_or(-1, left),
        granted_ttl: lease.map_or(0, |it| it.ttl),
        keys: keys.collect::<Result<_, _>>()?,
    })
}

/// All leases.
pub(crate) fn leases(state: &State<'_>, room: &mut Room) -> Result<LeaseLeasesResponse, Fault> {
    let mut leases = Vec::new();
    for row in state.range(&[ENDS], &[ENDS + 1])? {
        room.spend(size_of::<LeaseRequest>())?;
        leases.push(LeaseRequest { id: number(row?.0.get(9..).unwrap_or_default())?, keys: false });
    }
    Ok(LeaseLeasesResponse { header: ResponseHeader::at(rows::revision(state)?), leases })
}

fn extend(state: &mut State<'_>, id: i64, old: Lease, now_ms: u64) -> Result<LeaseResponse, Fault> {
    // A clock that is behind must not shorten it.
    let least_ms = old.ends_ms.wrapping_add(u64::from(!state.is_before_switch()));
    let new = Lease { ends_ms: now_ms.saturating_add(old.ttl_ms()).max(least_ms), ..old };
    state.delete(&end_row(id, old))?;
    state.put(&end_row(id, new), &[])?;
    state.put(
        &row(LEASES, &[&id.to_be_bytes()]),
        &[new.ttl.to_be_bytes(), new.ends_ms.to_be_bytes()].concat(),
    )?;
    Ok(LeaseResponse { header: ResponseHeader::at(rows::revision(state)?), id, ttl: new.ttl })
}

fn keys<'s>(
    state: &'s State<'_>,
    id: i64,
) -> Result<impl Iterator<Item = Result<&'s [u8], Fault>> + use<'s>, Fault> {
    let start = row(ATTACHED, &[&id.to_be_bytes()]);
    let rows = state.range(&start, &[ATTACHED + 1])?;
    Ok(rows.map_while(move |it| it.map(|(key, _)| key.strip_prefix(&start[..])).transpose()))
}

fn end_row(id: i64, lease: Lease) -> Vec<u8> {
    row(ENDS, &[&lease.ends_ms.to_be_bytes(), &id.to_be_bytes()])
}

fn time(bytes: &[u8]) -> Result<u64, Fault> {
    number(bytes).map(|it| u64::from_be_bytes(it.to_be_bytes()))
}
