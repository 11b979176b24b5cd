//! Leases a range through etcd's API, from the network itself or from a real etcd, and publishes epochs there.

use std::time::Duration;

use hypernode_kv::Json;
use hypernode_kv::messages::{
    Compare, PutRequest, RangeRequest, RequestOp, TxnRequest, TxnResponse,
};
use hypernode_runner::Error;
use hypernode_runner::ranges::Epoch;
use serde_json::{Value, json};

use crate::servers::Servers;

/// etcd elects a new leader within a few seconds.
const ANSWER_TIME: Duration = Duration::from_secs(10);

pub(crate) struct Coordinator<'a> {
    pub servers: &'a Servers,
    /// Where they take a transaction in JSON.
    pub path: String,
    pub space: &'a str,
}

impl Coordinator<'_> {
    /// The range of a gateway is the revision in which its key was made. So no other gets it, and to ask again does no harm.
    pub async fn lease(&self, owner: u64) -> Result<u64, Error> {
        let key = self.key(&format!("gateways/{owner:016x}"));
        let read = RequestOp {
            request_range: Some(RangeRequest { key: key.clone(), ..RangeRequest::default() }),
            ..RequestOp::default()
        };
        let txn = TxnRequest {
            compare: vec![is_new(&key)],
            success: vec![put(&key, String::new()), read.clone()],
            failure: vec![read],
        };
        let found =
            self.run(txn).await?.responses.pop().and_then(|it| it.response_range?.kvs.pop());
        found
            .map(|it| it.create_revision.unsigned_abs())
            .ok_or_else(|| Error::Unavailable("the coordinator gives no range".to_owned()))
    }

    /// Publishes an epoch, unless a later one is there.
    pub async fn publish(&self, epoch: &Epoch) -> Result<(), Error> {
        // etcd compares values as bytes, so the height has a key of its own and a fixed length.
        let (key, height) = (self.key("height"), format!("{:020}", epoch.height));
        let success =
            vec![put(&key, height.clone()), put(&self.key("epoch"), json!(epoch).to_string())];
        let is_older = Compare {
            result: 2,
            target: 3,
            key: key.clone(),
            value: height.into_bytes(),
            ..Compare::default()
        };
        let later =
            TxnRequest { compare: vec![is_older], success: success.clone(), failure: Vec::new() };
        let failure = vec![RequestOp { request_txn: Some(later), ..RequestOp::default() }];
        self.run(TxnRequest { compare: vec![is_new(&key)], success, failure }).await.map(drop)
    }

    fn key(&self, name: &str) -> Vec<u8> {
        format!("hypernode/{}/{name}", self.space).into_bytes()
    }

    async fn run(&self, txn: TxnRequest) -> Result<TxnResponse, Error> {
        let (_, answer) = self
            .servers
            .ask(&self.path, Some(txn.to_json().to_string().into()), ANSWER_TIME)
            .await?;
        let answer: Value = serde_json::from_slice(&answer).unwrap_or_default();
        TxnResponse::from_json(&answer)
            .map_err(|why| Error::Unavailable(format!("the coordinator is not understood: {why}")))
    }
}

/// Holds for a key that is not there. It asks for a version below 1, since JSON leaves a 0 out.
fn is_new(key: &[u8]) -> Compare {
    Compare { result: 2, key: key.to_vec(), version: 1, ..Compare::default() }
}

fn put(key: &[u8], value: String) -> RequestOp {
    RequestOp {
        request_put: Some(PutRequest {
            key: key.to_vec(),
            value: value.into_bytes(),
            ..PutRequest::default()
        }),
        ..RequestOp::default()
    }
}
