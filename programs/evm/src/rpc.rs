//! Ethereum's JSON-RPC: requests, batches, and which part answers each method (`docs/use/evm.md`).

mod dry_run;
mod filters;
mod params;
mod reads;
mod render;
mod sending;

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

use crate::chain::EvmProgram;
use filters::Filters;
use params::Params;
use render::hex;
use sending::PendingNonces;

/// The most requests in one JSON-RPC batch.
const REQUESTS_PER_BATCH_MAX: usize = 1_000;
const ANSWER_BYTES_MAX: usize = 16 * 1024 * 1024;
/// The limit for answers that clients have not read yet. Above it, only short answers are given.
const UNSENT_BYTES_MAX: usize = 64 * 1024 * 1024;
const SHORT_ANSWER_BYTES: usize = 1024;
/// How many reads of one batch may be queued at once. Other members' transactions wait behind them.
const QUEUED_READS_PER_BATCH_MAX: usize = 2;
/// The timeout of a request. It is long because a call may wait out the slot of a dead member.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(30);

/// The JSON-RPC server of one chain, with its clients' pending transactions and filters.
pub(crate) struct RpcServer {
    pub space: Space,
    chain: EvmProgram,
    nonces: RefCell<PendingNonces>,
    filters: RefCell<Filters>,
    unsent_bytes: Arc<AtomicUsize>,
}

/// The error codes of JSON-RPC, and those that Ethereum's servers add.
#[derive(Debug, Clone, Copy)]
enum Code {
    ParseError = -32700,
    InvalidRequest = -32600,
    MethodNotFound = -32601,
    InvalidParams = -32602,
    Internal = -32603,
    Rejected = -32000,
    LimitExceeded = -32005,
    PrunedHistory = 4444,
    Reverted = 3,
}

/// The error object of a JSON-RPC response.
#[derive(Debug, Clone)]
pub(crate) struct RpcError {
    code: Code,
    message: String,
    /// What a contract has reverted with.
    data: Option<Bytes>,
}

/// What the requests of one batch share: one catch-up with the network, and their limits.
struct BatchContext {
    catch_up_result: OnceCell<Result<(), Error>>,
    read_permits: Semaphore,
    unsent: RefCell<PendingAnswer>,
}

/// The text of an answer. It counts against `UNSENT_BYTES_MAX` until it is dropped.
pub(crate) struct PendingAnswer {
    text: String,
    reserved_bytes: usize,
    total_unsent_bytes: Arc<AtomicUsize>,
}

impl PendingAnswer {
    /// Reserves memory for one long result, or says which limit is exceeded.
    fn reserve_bytes(&mut self, bytes: usize) -> Result<(), &'static str> {
        if self.reserved_bytes > ANSWER_BYTES_MAX {
            return Err("the answers are too long: send a shorter batch");
        }
        if self.total_unsent_bytes.load(Ordering::Relaxed) > UNSENT_BYTES_MAX {
            return Err("too many long answers are under way: try again");
        }
        self.reserved_bytes += bytes;
        self.total_unsent_bytes.fetch_add(bytes, Ordering::Relaxed);
        Ok(())
    }
}

impl AsRef<[u8]> for PendingAnswer {
    fn as_ref(&self) -> &[u8] {
        self.text.as_bytes()
    }
}

impl Drop for PendingAnswer {
    fn drop(&mut self) {
        self.total_unsent_bytes.fetch_sub(self.reserved_bytes, Ordering::Relaxed);
    }
}

type RpcResult = Result<Value, RpcError>;

impl RpcServer {
    /// `chain` must be a clone of the program that `space` runs, to share its cache of senders.
    pub(crate) fn new(space: Space, chain: EvmProgram) -> RpcServer {
        RpcServer {
            space,
            chain,
            nonces: RefCell::default(),
            filters: RefCell::default(),
            unsent_bytes: Arc::default(),
        }
    }

    /// Answers a request or a batch. The answer is empty if there were only notifications.
    pub(crate) async fn answer(&self, body: &[u8]) -> PendingAnswer {
        let unsent = PendingAnswer {
            text: String::new(),
            reserved_bytes: 0,
            total_unsent_bytes: Arc::clone(&self.unsent_bytes),
        };
        let batch = BatchContext {
            catch_up_result: OnceCell::new(),
            read_permits: Semaphore::new(QUEUED_READS_PER_BATCH_MAX),
            unsent: RefCell::new(unsent),
        };
        let text = self.answer_text(body, &batch).await;
        let mut unsent = batch.unsent.into_inner();
        unsent.text = text;
        unsent
    }

    async fn answer_text(&self, body: &[u8], batch: &BatchContext) -> String {
        let executor = LocalExecutor::new();
        let body = body.strip_prefix("\u{feff}".as_bytes()).unwrap_or(body);
        let fail =
            |code, message: String| response(&Value::Null, Err(RpcError::new(code, message)));
        let requests = match serde_json::from_slice(body) {
            Err(error) => return fail(Code::ParseError, format!("parse error: {error}")),
            Ok(Value::Array(list)) if (1..=REQUESTS_PER_BATCH_MAX).contains(&list.len()) => list,
            Ok(Value::Array(_)) => {
                let message = format!("a batch has 1 to {REQUESTS_PER_BATCH_MAX} requests");
                return fail(Code::InvalidRequest, message);
            }
            Ok(request) => return self.answer_request(request, batch).await.unwrap_or_default(),
        };
        // The requests run concurrently, so that their transactions share a seal.
        let spawn = |request| executor.spawn(self.answer_request(request, batch));
        let tasks: Vec<_> = requests.into_iter().map(spawn).collect();
        let mut answers = Vec::new();
        for task in tasks {
            answers.extend(executor.run(task).await);
        }
        if answers.is_empty() { String::new() } else { format!("[{}]", answers.join(",")) }
    }

    async fn answer_request(&self, mut request: Value, batch: &BatchContext) -> Option<String> {
        let Some(method) = request["method"].as_str().map(str::to_owned) else {
            let error = RpcError::new(Code::InvalidRequest, "invalid request: it names no method");
            return Some(response(&request["id"], Err(error)));
        };
        let _turn = match method.as_str() {
            "eth_sendRawTransaction" => None,
            _ => Some(batch.read_permits.acquire().await),
        };
        let answer = match request["params"].take() {
            Value::Null => self.dispatch(method, Params(Vec::new()), batch).await,
            Value::Array(list) => self.dispatch(method, Params(list), batch).await,
            _ => Err(params::invalid_params_error("expected a list")),
        };
        let text = response(request.get("id")?, answer);
        match (text.len() > SHORT_ANSWER_BYTES)
            .then(|| batch.unsent.borrow_mut().reserve_bytes(text.len()))
        {
            Some(Err(why)) => {
                Some(response(&request["id"], Err(RpcError::new(Code::LimitExceeded, why))))
            }
            Some(Ok(())) | None => Some(text),
        }
    }

    async fn dispatch(&self, method: String, params: Params, batch: &BatchContext) -> RpcResult {
        Ok(match method.as_str() {
            "web3_clientVersion" => concat!("hypernode-evm/", env!("CARGO_PKG_VERSION")).into(),
            "web3_sha3" => hex(keccak256(params.parse_required::<Bytes>(0)?)),
            "net_listening" => true.into(),
            "eth_syncing" | "eth_mining" => false.into(),
            "eth_accounts" => json!([]),
            "eth_gasPrice" | "eth_maxPriorityFeePerGas" => "0x0".into(),
            "eth_sendRawTransaction" => {
                hex(self.send_raw_transaction(params.parse_required(0)?).await?)
            }
            "eth_sendTransaction" | "eth_sign" => {
                let message = "this server has no keys: sign in a wallet";
                return Err(RpcError::new(Code::MethodNotFound, message));
            }
            "eth_uninstallFilter" => self.filters.borrow_mut().remove(&params)?.into(),
            "eth_newFilter" | "eth_newBlockFilter" | "eth_newPendingTransactionFilter" => {
                self.catch_up(batch).await?;
                self.new_filter(&method, &params).await?
            }
            "eth_getFilterChanges" | "eth_getFilterLogs" => {
                self.catch_up(batch).await?;
                self.poll_filter(&params, method == "eth_getFilterChanges").await?
            }
            name => {
                let read = reads::find_method(name).ok_or_else(|| {
                    RpcError::new(
                        Code::MethodNotFound,
                        format_args!("the method {name:.60} does not exist"),
                    )
                })?;
                self.catch_up(batch).await?;
                self.read(move |state| read(state, &params)).await?
            }
        })
    }

    /// Waits until reads see every transaction that has a receipt on any member.
    async fn catch_up(&self, batch: &BatchContext) -> Result<(), RpcError> {
        Ok(batch
            .catch_up_result
            .get_or_init(|| within(REQUEST_TIMEOUT, self.space.catch_up()))
            .await
            .clone()?)
    }

    async fn read<T: Send + 'static>(
        &self,
        read: impl Fn(&State<'_>) -> Result<T, RpcError> + Send + 'static,
    ) -> Result<T, RpcError> {
        within(REQUEST_TIMEOUT, self.space.read(move |state| Ok(read(state)))).await?
    }
}

fn response(id: &Value, answer: RpcResult) -> String {
    let (name, value) = match answer {
        Ok(result) => ("result", result),
        Err(RpcError { code, message, data: None }) => {
            ("error", json!({ "code": code as i32, "message": message }))
        }
        Err(RpcError { code, message, data: Some(data) }) => {
            ("error", json!({ "code": code as i32, "message": message, "data": hex(data) }))
        }
    };
    format!(r#"{{"jsonrpc":"2.0","id":{id},"{name}":{value}}}"#)
}

impl RpcError {
    fn new(code: Code, message: impl ToString) -> RpcError {
        RpcError { code, message: message.to_string(), data: None }
    }
}

impl From<Error> for RpcError {
    fn from(error: Error) -> RpcError {
        match error {
            Error::Refused(why) => RpcError::new(Code::Rejected, String::from_utf8_lossy(&why)),
            Error::TooLong => {
                RpcError::new(Code::Rejected, format_args!("oversized data: {error}"))
            }
            error => RpcError::new(Code::Internal, error),
        }
    }
}

impl From<Fault> for RpcError {
    fn from(fault: Fault) -> RpcError {
        Error::from(fault).into()
    }
}
