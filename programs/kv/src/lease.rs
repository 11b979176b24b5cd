//! Leases. The store has no clock: a lease ends by a call that a server writes when its timer has
//! run out (`timers.rs`).

use std::collections::BTreeMap;

use hypernode_runner::{Fault, State};

use crate::answer::AnswerBudget;
use crate::messages::{
    Expiry, LeaseGrantRequest, LeaseLeasesResponse, LeaseRequest, LeaseResponse,
    LeaseTimeToLiveResponse, ResponseHeader,
};
use crate::refusal::{self, require};
use crate::rows::{
    self, KEY_VALUE_PREFIX, LEASE_ATTACHMENT_PREFIX, LEASE_EXPIRY_PREFIX, LEASE_PREFIX,
    RevisionWriter, decode_i64, row_key,
};

/// etcd's shortest time to live, in seconds. A shorter lease is extended to this.
const TTL_SECONDS_MIN: i64 = 2;
const TTL_SECONDS_MAX: i64 = 9_000_000_000;

/// A lease that has not ended.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Lease {
    ttl_seconds: i64,
    /// The nominal expiry time. After the switch each renewal changes it, so it identifies one.
    pub expires_ms: u64,
}

impl Lease {
    fn decode(bytes: &[u8]) -> Result<Lease, Fault> {
        Ok(Lease {
            ttl_seconds: decode_i64(bytes)?,
            expires_ms: decode_u64(bytes.get(8..).unwrap_or_default())?,
        })
    }

    pub(crate) fn ttl_ms(self) -> u64 {
        self.ttl_seconds.unsigned_abs() * 1000
    }
}

pub(crate) fn find(state: &State<'_>, id: i64) -> Result<Option<Lease>, Fault> {
    state.get(&row_key(LEASE_PREFIX, &[&id.to_be_bytes()]))?.map(Lease::decode).transpose()
}

/// Reads up to `count` leases, starting at the id `from`, in the order of the ids' bytes.
pub(crate) fn read_page(
    state: &State<'_>,
    from: [u8; 8],
    count: usize,
) -> Result<BTreeMap<[u8; 8], Lease>, Fault> {
    let mut page = BTreeMap::new();
    for row in state.range(&row_key(LEASE_PREFIX, &[&from]), &[LEASE_PREFIX + 1])?.take(count) {
        let (key, value) = row?;
        page.insert(decode_i64(&key[1..])?.to_be_bytes(), Lease::decode(value)?);
    }
    Ok(page)
}

pub(crate) fn grant(
    state: &mut State<'_>,
    request: &LeaseGrantRequest,
    now_ms: u64,
) -> Result<LeaseResponse, Fault> {
    rows::require_free_space(state)?;
    require(request.id != 0, refusal::LEASE_NOT_FOUND)?;
    require(request.ttl <= TTL_SECONDS_MAX, refusal::TTL_TOO_LARGE)?;
    require(find(state, request.id)?.is_none(), refusal::LEASE_EXISTS)?;
    let lease = Lease { ttl_seconds: request.ttl.max(TTL_SECONDS_MIN), expires_ms: 0 };
    renew(state, request.id, lease, now_ms)
}

pub(crate) fn keep_alive(
    state: &mut State<'_>,
    id: i64,
    now_ms: u64,
) -> Result<LeaseResponse, Fault> {
    match find(state, id)? {
        Some(lease) => renew(state, id, lease, now_ms),
        None => {
            Ok(LeaseResponse { header: ResponseHeader::at(rows::revision(state)?), id, ttl: 0 })
        }
    }
}

/// Ends a lease, and deletes its keys in one revision.
pub(crate) fn revoke(state: &mut State<'_>, id: i64) -> Result<(), Fault> {
    let lease = find(state, id)?.ok_or_else(|| refusal::fault(refusal::LEASE_NOT_FOUND))?;
    let mut writer = RevisionWriter::new(state)?;
    state.run_prepaid(|state| {
        loop {
            let Some(attached) = attached_keys(state, id)?.next() else { return Ok(()) };
            let key = row_key(KEY_VALUE_PREFIX, &[attached?]);
            let old = state
                .get(&key)?
                .ok_or_else(|| Fault::Broken("a lease's key is missing".to_owned()))?;
            writer.delete(state, rows::decode(old)?)?;
        }
    })?;
    state.delete(&expiry_row_key(id, lease))?;
    state.delete(&row_key(LEASE_PREFIX, &[&id.to_be_bytes()]))
}

/// Revokes an expired lease, unless it was renewed or revoked since this call was written.
pub(crate) fn expire(state: &mut State<'_>, expiry: &Expiry, now_ms: u64) -> Result<(), Fault> {
    // We trust one member's timer, since any member may revoke a lease anyway.
    let may_expire = !state.is_before_rules_switch() || expiry.at_ms <= now_ms;
    match find(state, expiry.id)? {
        Some(lease) if lease.expires_ms == expiry.at_ms && may_expire => revoke(state, expiry.id),
        Some(_) | None => Ok(()),
    }
}

/// The ids and expiry times of the `count` leases that expire first.
pub fn next_expiries(state: &State<'_>, count: usize) -> Result<Vec<Expiry>, Fault> {
    let mut expiries = Vec::new();
    for row in state.range(&[LEASE_EXPIRY_PREFIX], &[LEASE_EXPIRY_PREFIX + 1])?.take(count) {
        let (key, _) = row?;
        expiries.push(Expiry {
            at_ms: decode_u64(&key[1..])?,
            id: decode_i64(key.get(9..).unwrap_or_default())?,
        });
    }
    Ok(expiries)
}

/// Answers a request for a lease's remaining time, which it gets from `left_ms`.
pub(crate) fn time_to_live(
    state: &State<'_>,
    request: &LeaseRequest,
    budget: &mut AnswerBudget,
    left_ms: impl Fn(i64, Lease) -> u64,
) -> Result<LeaseTimeToLiveResponse, Fault> {
    let id = request.id;
    let lease = find(state, id)?;
    let attached = attached_keys(state, id)?;
    let header = ResponseHeader::at(rows::revision(state)?);
    let granted_ttl = lease.map_or(0, |lease| lease.ttl_seconds);
    let ttl = match lease {
        Some(lease) => {
            i64::try_from(left_ms(id, lease) / 1000).unwrap_or(granted_ttl).min(granted_ttl)
        }
        None => -1,
    };

    // The first row is read even if the request asks for no keys.
    let mut keys = Vec::new();
    for key in attached.take_while(|_| request.keys) {
        let key = key?;
        budget.spend(key.len() + 2)?;
        keys.push(key.to_vec());
    }
    Ok(LeaseTimeToLiveResponse { header, id, ttl, granted_ttl, keys })
}

pub(crate) fn list_leases(
    state: &State<'_>,
    budget: &mut AnswerBudget,
) -> Result<LeaseLeasesResponse, Fault> {
    let mut leases = Vec::new();
    for row in state.range(&[LEASE_EXPIRY_PREFIX], &[LEASE_EXPIRY_PREFIX + 1])? {
        budget.spend(size_of::<LeaseRequest>())?;
        leases.push(LeaseRequest {
            id: decode_i64(row?.0.get(9..).unwrap_or_default())?,
            keys: false,
        });
    }
    Ok(LeaseLeasesResponse { header: ResponseHeader::at(rows::revision(state)?), leases })
}

fn renew(state: &mut State<'_>, id: i64, old: Lease, now_ms: u64) -> Result<LeaseResponse, Fault> {
    // A clock that is behind must not shorten the lease. After the switch, each renewal must also
    // change the expiry time, since that identifies the renewal.
    let least_ms = if state.is_before_rules_switch() {
        old.expires_ms
    } else {
        old.expires_ms.wrapping_add(1)
    };
    let new = Lease { expires_ms: now_ms.saturating_add(old.ttl_ms()).max(least_ms), ..old };
    state.delete(&expiry_row_key(id, old))?;
    state.put(&expiry_row_key(id, new), &[])?;
    let value = [new.ttl_seconds.to_be_bytes(), new.expires_ms.to_be_bytes()].concat();
    state.put(&row_key(LEASE_PREFIX, &[&id.to_be_bytes()]), &value)?;
    Ok(LeaseResponse {
        header: ResponseHeader::at(rows::revision(state)?),
        id,
        ttl: new.ttl_seconds,
    })
}

fn attached_keys<'s>(
    state: &'s State<'_>,
    id: i64,
) -> Result<impl Iterator<Item = Result<&'s [u8], Fault>> + use<'s>, Fault> {
    let start = row_key(LEASE_ATTACHMENT_PREFIX, &[&id.to_be_bytes()]);
    let rows = state.range(&start, &[LEASE_ATTACHMENT_PREFIX + 1])?;
    Ok(rows.map_while(move |row| row.map(|(key, _)| key.strip_prefix(&start[..])).transpose()))
}

fn expiry_row_key(id: i64, lease: Lease) -> Vec<u8> {
    row_key(LEASE_EXPIRY_PREFIX, &[&lease.expires_ms.to_be_bytes(), &id.to_be_bytes()])
}

fn decode_u64(bytes: &[u8]) -> Result<u64, Fault> {
    decode_i64(bytes).map(|signed| u64::from_be_bytes(signed.to_be_bytes()))
}
