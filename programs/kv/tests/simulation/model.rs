//! The store as a plain map. It takes from the real one only whether a call was done, and which way
//! a transaction went.

use std::collections::BTreeMap;

use hypernode_kv::Store;
use hypernode_kv::messages::{
    Command, PutRequest, Query, RangeRequest, RequestOp, TxnRequest, TxnResponse,
};
use hypernode_runner::{Call, Fault, Program, State};
use prost::Message;

/// Begins a call that only burns fuel: as much as its second byte says, in thousands.
pub const BURN: u8 = 0xff;

/// The store, with a call that costs fuel and no time.
pub struct TestStore;

impl Program for TestStore {
    const NAME: &'static str = Store::NAME;
    const BYTES_MAX: u64 = 2 << 20;
    const CALL_BYTES_MAX: usize = Store::CALL_BYTES_MAX;
    const HAS_PRICES: bool = true;

    fn run(&self, state: &mut State<'_>, call: &Call<'_>) -> Result<Vec<u8>, Fault> {
        match call.bytes {
            [BURN, thousands] => {
                state.spend_fuel(u64::from(*thousands) * 1_000).map(|()| Vec::new())
            }
            _ => Store.run(state, call),
        }
    }
}

#[derive(Default)]
pub struct Model {
    /// Maps each key to its value and lease.
    pub keys: BTreeMap<Vec<u8>, (Vec<u8>, i64)>,
}

impl Model {
    /// Applies a call that succeeded in the real store.
    pub fn apply(&mut self, call: &[u8], result: &[u8]) {
        match Command::decode(call).unwrap_or_default() {
            Command { txn: Some(txn), .. } => self.txn(&txn, &TxnResponse::decode(result).unwrap()),
            Command { put: Some(put), .. } => self.put(&put),
            _ => {}
        }
    }

    /// Deletes the keys of the leases that have ended.
    pub fn keep_leases(&mut self, leases: &[i64]) {
        self.keys.retain(|_, (_, lease)| *lease == 0 || leases.contains(lease));
    }

    fn put(&mut self, put: &PutRequest) {
        self.keys.insert(put.key.clone(), (put.value.clone(), put.lease));
    }

    fn txn(&mut self, txn: &TxnRequest, done: &TxnResponse) {
        for step in if done.succeeded { &txn.success } else { &txn.failure } {
            step.request_put.iter().for_each(|put| self.put(put));
            if let Some(delete) = &step.request_delete_range {
                self.keys.retain(|key, _| !(&delete.key..&delete.range_end).contains(&key));
            }
        }
    }
}

/// The keys from `key` on and below `end`.
pub fn keys_of(
    state: &mut State<'_>,
    key: &str,
    end: &str,
) -> Vec<hypernode_kv::messages::KeyValue> {
    let range = RangeRequest { key: key.into(), range_end: end.into(), ..RangeRequest::default() };
    let txn = Some(RequestOp { request_range: Some(range), ..RequestOp::default() }.into());
    let found = hypernode_kv::query(state, &Query { txn, ..Query::default() }, 0).unwrap().unwrap();
    found.txn.unwrap().responses.remove(0).response_range.unwrap().kvs
}

/// The ids of all leases.
pub fn leases_of(state: &mut State<'_>) -> Vec<i64> {
    hypernode_kv::next_expiries(state, usize::MAX).unwrap().iter().map(|it| it.id).collect()
}
