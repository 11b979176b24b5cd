//! Ethereum's JSON-RPC: requests, batches, and which part answers each method (`docs/use/evm.md`).

mod filters;
mod params;
mod reads;
mod sending;
mod shapes;
mod trials;

use std::cell::RefCell;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use alloy_primitives::{Bytes, keccak256};
use hypernode_runner::http::within;
use hypernode_runner::{Error, Fault, Space, State};
use serde_json::{Value, json};
use smol::LocalExecutor;
use smol::lock::{OnceCell, Semaphore};

use crate::chain::Chain;
use filters::Filters;
use params::Params;
use sending::Nonces;
use shapes::hex;

/// Requests in a batch, and the bytes of their answers. Further ones get an error.
const BATCH_MAX: usize = 1_000;
const ANSWER_BYTES_MAX: usize = 16 * 1024 * 1024;
/// The answers that all clients together have not taken yet. Beyond that only short ones are given.
const UNSENT_BYTES_MAX: usize = 64 * 1024 * 1024;
const SHORT_BYTES: usize = 1024;
/// So many reads of one batch wait for the chain's thread at a time. Transactions of other members queue behind them.
const BATCH_READS_MAX: usize = 2;
/// A request may wait for the slot of a dead member.
const TIMEOUT: Duration = Duration::from_secs(30);

/// One chain, and what its server remembers of clients.
pub struct Rpc {
    pub space: Space,
    chain: Chain,
    nonces: RefCell<Nonces>,
    filters: RefCell<Filters>,
    unsent_bytes: Arc<AtomicUsize>,
}

/// Why a request has no result.
#[derive(Debug, Clone)]
pub struct Failure {
    code: i32,
    message: String,
    /// What a contract has reverted with.
    data: Option<Bytes>,
}

/// The requests of one batch share the wait for what is final elsewhere, and the room for their answers.
struct Batch {
    caught_up: OnceCell<Result<(), Error>>,
    reads: Semaphore,
    unsent: RefCell<Unsent>,
}

/// The text of an answer. Its long parts count among the unsent bytes until it is dropped.
pub struct Unsent {
    text: String,
    bytes: usize,
    all: Arc<AtomicUsize>,
}

impl Unsent {
    /// Counts a part. Returns what is wrong if there is no room for it.
    fn add(&mut self, bytes: usize) -> Result<(), &'static str> {
        if self.bytes > ANSWER_BYTES_MAX {
            return Err("the answers are too long: send a shorter batch");
        }
        if self.all.load(Ordering::Relaxed) > UNSENT_BYTES_MAX {
            return Err("too many long answers are under way: try again");
        }
        self.bytes += bytes;
        self.all.fetch_add(bytes, Ordering::Relaxed);
        Ok(())
    }
}

impl AsRef<[u8]> for Unsent {
    fn as_ref(&self) -> &[u8] {
        self.text.as_bytes()
    }
}

impl Drop for Unsent {
    fn drop(&mut self) {
        self.all.fetch_sub(self.bytes, Ordering::Relaxed);
    }
}

type Answer = Result<Value, Failure>;

impl Rpc {
    /// `chain` is a copy of the program that the space runs.
    pub fn new(space: Space, chain: Chain) -> Rpc {
        Rpc {
            space,
            chain,
            nonces: RefCell::default(),
            filters: RefCell::default(),
            unsent_bytes: Arc::default(),
        }
    }

    /// The JSON that answers a body. It is empty if that has only notifications.
    pub async fn answer(&self, body: &[u8]) -> Unsent {
        let unsent = Unsent { text: String::new(), bytes: 0, all: Arc::clone(&self.unsent_bytes) };
        let batch = Batch {
            caught_up: OnceCell::new(),
            reads: Semaphore::new(BATCH_READS_MAX),
            unsent: RefCell::new(unsent),
        };
        let text = self.answer_text(body, &batch).await;
        let mut unsent = batch.unsent.into_inner();
        unsent.text = text;
        unsent
    }

    async fn answer_text(&self, body: &[u8], batch: &Batch) -> String {
        let executor = LocalExecutor::new();
        let requests = match serde_json::from_slice(
            body.strip_prefix("\u{feff}".as_bytes()).unwrap_or(body),
        ) {
            Err(error) => {
                return response(
                    &Value::Null,
                    Err(Failure::new(-32700, format_args!("parse error: {error}"))),
                );
            }
            Ok(Value::Array(list)) if (1..=BATCH_MAX).contains(&list.len()) => list,
            Ok(Value::Array(_)) => {
                return response(
                    &Value::Null,
                    Err(Failure::new(
                        -32600,
                        format_args!("a batch has 1 to {BATCH_MAX} requests"),
                    )),
                );
            }
            Ok(request) => return self.one(request, batch).await.unwrap_or_default(),
        };
        // Side by side, so that transactions share a seal.
        let tasks: Vec<_> =
            requests.into_iter().map(|request| executor.spawn(self.one(request, batch))).collect();
        let mut answers = Vec::new();
        for task in tasks {
            answers.extend(executor.run(task).await);
        }
        if answers.is_empty() { String::new() } else { format!("[{}]", answers.join(",")) }
    }

    async fn one(&self, mut request: Value, batch: &Batch) -> Option<String> {
        let Some(method) = request["method"].as_str().map(str::to_owned) else {
            return Some(response(
                &request["id"],
                Err(Failure::new(-32600, "invalid request: it names no method")),
            ));
        };
        let _turn = match method.as_str() {
            "eth_sendRawTransaction" => None,
            _ => Some(batch.reads.acquire().await),
        };
        let answer = match request["params"].take() {
            Value::Null => self.method(method, Params(Vec::new()), batch).await,
            Value::Array(list) => self.method(method, Params(list), batch).await,
            _ => Err(params::invalid("expected a list")),
        };
        let text = response(request.get("id")?, answer);
        match (text.len() > SHORT_BYTES).then(|| batch.unsent.borrow_mut().add(text.len())) {
            Some(Err(why)) => Some(response(&request["id"], Err(Failure::new(-32005, why)))),
            Some(Ok(())) | None => Some(text),
        }
    }

    async fn method(&self, method: String, params: Params, batch: &Batch) -> Answer {
        Ok(match method.as_str() {
            "web3_clientVersion" => concat!("hypernode-evm/", env!("CARGO_PKG_VERSION")).into(),
            "web3_sha3" => hex(keccak256(params.read::<Bytes>(0)?)),
            "net_listening" => true.into(),
            "eth_syncing" | "eth_mining" => false.into(),
            "eth_accounts" => json!([]),
            "eth_gasPrice" | "eth_maxPriorityFeePerGas" => "0x0".into(),
            "eth_sendRawTransaction" => hex(self.send(params.read(0)?).await?),
            "eth_sendTransaction" | "eth_sign" => {
                return Err(Failure::new(-32601, "this server has no keys: sign in a wallet"));
            }
            "eth_uninstallFilter" => self.filters.borrow_mut().remove(&params)?.into(),
            "eth_newFilter" | "eth_newBlockFilter" | "eth_newPendingTransactionFilter" => {
                self.catch_up(batch).await?;
                self.new_filter(&method, &params).await?
            }
            "eth_getFilterChanges" | "eth_getFilterLogs" => {
                self.catch_up(batch).await?;
                self.filtered(&params, method == "eth_getFilterChanges").await?
            }
            name => {
                let read = reads::method(name).ok_or_else(|| {
                    Failure::new(-32601, format_args!("the method {name:.60} does not exist"))
                })?;
                self.catch_up(batch).await?;
                self.read(move |state| read(state, &params)).await?
            }
        })
    }

    /// After this, a read sees each transaction that has a receipt at any member.
    async fn catch_up(&self, batch: &Batch) -> Result<(), Failure> {
        Ok(batch.caught_up.get_or_init(|| within(TIMEOUT, self.space.catch_up())).await.clone()?)
    }

    async fn read<T: Send + 'static>(
        &self,
        read: impl Fn(&State<'_>) -> Result<T, Failure> + Send + 'static,
    ) -> Result<T, Failure> {
        within(TIMEOUT, self.space.read(move |state| Ok(read(state)))).await?
    }
}

fn response(id: &Value, answer: Answer) -> String {
    let (name, value) = match answer {
        Ok(result) => ("result", result),
        Err(Failure { code, message, data: None }) => {
            ("error", json!({ "code": code, "message": message }))
        }
        Err(Failure { code, message, data: Some(data) }) => {
            ("error", json!({ "code": code, "message": message, "data": hex(data) }))
        }
    };
    format!(r#"{{"jsonrpc":"2.0","id":{id},"{name}":{value}}}"#)
}

impl Failure {
    fn new(code: i32, message: impl ToString) -> Failure {
        Failure { code, message: message.to_string(), data: None }
    }
}

impl From<Error> for Failure {
    fn from(error: Error) -> Failure {
        match error {
            Error::Refused(why) => Failure::new(-32000, String::from_utf8_lossy(&why)),
            Error::TooLong => Failure::new(-32000, format_args!("oversized data: {error}")),
            error => Failure::new(-32603, error),
        }
    }
}

impl From<Fault> for Failure {
    fn from(fault: Fault) -> Failure {
        Error::from(fault).into()
    }
}
