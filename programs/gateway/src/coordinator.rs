//! Leases a range through etcd's API, from the network itself or from a real etcd, and publishes
//! epochs there.
//!
//! A range is noted below the key `hypernode/SPACE/gateways/`, and is never freed. At most 512
//! gateways can make their first write through the same member.
//!
//! A real etcd gets the epochs under the key `hypernode/SPACE/epoch`. An epoch names a sealed
//! height, and how many writes of each range had run up to it:
//! `{"height": 4711, "ranges": {"2": 10000, "3": 9941}}`. The height never goes down. Writes do not
//! wait for etcd, so some epochs are skipped while etcd is slow or unreachable.

use std::time::Duration;

use hypernode_kv::Json;
use hypernode_kv::messages::{
    Compare, CompareResult, CompareTarget, PutRequest, RangeRequest, RequestOp, TxnRequest,
    TxnResponse,
};
use hypernode_runner::Error;
use hypernode_runner::ranges::Epoch;
use serde_json::{Value, json};

use crate::servers::FailoverServers;

/// How long a coordinator may take to answer. etcd elects a new leader within a few seconds.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(10);

pub(crate) struct CoordinatorClient<'a> {
    pub servers: &'a FailoverServers,
    /// The URL path at which the servers accept a transaction in JSON.
    pub path: String,
    pub space: &'a str,
}

impl CoordinatorClient<'_> {
    /// Creates a key for `owner` unless it exists, and returns its creation revision as the range.
    /// So no two gateways get the same range, and asking again is harmless.
    pub(crate) async fn allocate_range_id(&self, owner: u64) -> Result<u64, Error> {
        let key = self.key(&format!("gateways/{owner:016x}"));
        let read = RequestOp {
            request_range: Some(RangeRequest { key: key.clone(), ..RangeRequest::default() }),
            ..RequestOp::default()
        };
        let txn = TxnRequest {
            compare: vec![absent_key_condition(&key)],
            success: vec![put_op(&key, String::new()), read.clone()],
            failure: vec![read],
        };
        let mut done = self.run_txn(txn).await?;
        let found = done.responses.pop().and_then(|response| response.response_range?.kvs.pop());
        let Some(kv) = found else {
            return Err(Error::Unavailable("the coordinator gives no range".to_owned()));
        };
        Ok(kv.create_revision.unsigned_abs())
    }

    /// Publishes an epoch, unless a later one is there.
    pub(crate) async fn publish(&self, epoch: &Epoch) -> Result<(), Error> {
        // etcd compares values as bytes, so the height has a key of its own and a fixed length.
        let key = self.key("height");
        let height = format!("{:020}", epoch.height);
        let success = vec![
            put_op(&key, height.clone()),
            put_op(&self.key("epoch"), json!(epoch).to_string()),
        ];
        let is_older = Compare {
            result: CompareResult::Less.into(),
            target: CompareTarget::Value.into(),
            key: key.clone(),
            value: height.into_bytes(),
            ..Compare::default()
        };
        let replace_older =
            TxnRequest { compare: vec![is_older], success: success.clone(), failure: Vec::new() };
        let failure = vec![RequestOp { request_txn: Some(replace_older), ..RequestOp::default() }];
        self.run_txn(TxnRequest { compare: vec![absent_key_condition(&key)], success, failure })
            .await
            .map(drop)
    }

    fn key(&self, name: &str) -> Vec<u8> {
        format!("hypernode/{}/{name}", self.space).into_bytes()
    }

    async fn run_txn(&self, txn: TxnRequest) -> Result<TxnResponse, Error> {
        let body = Some(txn.to_json().to_string().into());
        let (_, answer) = self.servers.ask(&self.path, body, ANSWER_TIMEOUT).await?;
        let answer: Value = serde_json::from_slice(&answer).unwrap_or_default();
        TxnResponse::from_json(&answer)
            .map_err(|why| Error::Unavailable(format!("the coordinator is not understood: {why}")))
    }
}

/// A comparison that holds if `key` is absent. It tests `version < 1`, since JSON omits a 0.
fn absent_key_condition(key: &[u8]) -> Compare {
    let target = CompareTarget::Version.into();
    let result = CompareResult::Less.into();
    Compare { target, result, key: key.to_vec(), version: 1, ..Compare::default() }
}

fn put_op(key: &[u8], value: String) -> RequestOp {
    let put = PutRequest { key: key.to_vec(), value: value.into_bytes(), ..PutRequest::default() };
    RequestOp { request_put: Some(put), ..RequestOp::default() }
}
