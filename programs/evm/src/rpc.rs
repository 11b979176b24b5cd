//! Ethereum's JSON-RPC: requests, batches, and which part answers each method
//! (`docs/programs/evm.md`). `reader.rs` explains which requests need a quorum.
//!
//! Answers follow the schemas of `ethereum/execution-apis`. An unknown block or transaction gets
//! `null`, and so does a pruned one that is asked for by its hash. The tag `earliest` names the
//! oldest block that is kept.
//!
//! Dry runs take state overrides as their third parameter, except for precompiles. `eth_call` and
//! `eth_estimateGas` take block overrides as their fourth. Prices and the nonce are ignored there.
//!
//! Subscriptions are `newHeads`, `logs` and `newPendingTransactions`, which reports a transaction
//! when it is final. Notifications come in order and without gaps. A connection is closed if its
//! client takes nothing for 30 seconds, or falls behind the oldest block that is kept.

mod accounts;
mod answers;
mod dry_run;
mod empty_blocks;
mod feed;
mod filters;
mod logs;
mod params;
mod reader;
mod reads;
mod render;
mod sending;
mod subscriptions;
mod unsigned;

use std::cell::{Cell, RefCell};
use std::sync::Arc;
use std::sync::atomic::AtomicUsize;
use std::time::Duration;

use alloy_primitives::{Bytes, U256, keccak256};
use hypernode_runner::http::within;
use hypernode_runner::{Error, Fault, Space, State};
use serde_json::{Value, json};
use smol::future::FutureExt;
use smol::lock::{Mutex, OnceCell, Semaphore};
use smol::{LocalExecutor, Timer};

use crate::blocks;
use crate::chain::EvmProgram;
use answers::{PendingAnswer, SHORT_ANSWER_BYTES};
use empty_blocks::{Demand, NewestBlock};
use filters::Filters;
use params::{BlockName, Param, Params};
use reader::{ChainView, Freshness};
use render::hex;
use sending::PendingNonces;
use subscriptions::Subscribers;
pub(crate) use subscriptions::Subscriptions;

/// The most requests of one JSON-RPC batch that are carried out. Each further one gets an error.
const REQUESTS_PER_BATCH_MAX: usize = 1_000;
/// How many reads of one client may be queued at once. Other members' transactions wait behind
/// them.
const QUEUED_READS_PER_CLIENT_MAX: usize = 2;
/// The timeout of a request. It is long because a call may wait out the slot of a dead member.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(30);
/// The pause before we look for the newest block again, if the node is behind the state.
const FOLLOW_RETRY_PAUSE: Duration = Duration::from_secs(1);

/// The JSON-RPC server of one chain, with its clients' transactions, filters and subscriptions.
pub(crate) struct RpcServer {
    pub space: Space,
    /// Whether this member writes empty blocks for clients that wait.
    pub makes_empty_blocks: bool,
    chain: EvmProgram,
    nonces: RefCell<PendingNonces>,
    filters: RefCell<Filters>,
    subscribers: Subscribers,
    unsent_bytes: Arc<AtomicUsize>,
    /// Kept up to date by [`RpcServer::run`].
    newest: Cell<NewestBlock>,
    demand: RefCell<Demand>,
    /// When we last tried to replace an old newest block, in Unix seconds.
    refreshed_at: Mutex<u64>,
    issued_ids: Cell<u64>,
}

/// One HTTP request, or one WebSocket connection.
pub(crate) struct Client {
    /// `None` over HTTP.
    pub subscriptions: Option<Subscriptions>,
    read_permits: Semaphore,
}

/// The error codes of JSON-RPC, and those that Ethereum's servers add.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Code {
    ParseError = -32700,
    InvalidRequest = -32600,
    MethodNotFound = -32601,
    InvalidParams = -32602,
    Internal = -32603,
    Rejected = -32000,
    /// The request must be tried again after we have asked the voters (`reader.rs`).
    NotCaughtUp = -32002,
    LimitExceeded = -32005,
    PrunedHistory = 4444,
    Reverted = 3,
}

/// The error object of a JSON-RPC response.
#[derive(Debug, Clone)]
pub(crate) struct RpcError {
    code: Code,
    message: String,
    /// What a contract has reverted with, or a range of blocks that works.
    data: Option<Value>,
}

/// What the requests of one batch share: one catch-up with the network, and their limits.
struct BatchContext<'a> {
    client: &'a Client,
    catch_up_result: OnceCell<Result<(), Error>>,
    unsent: RefCell<PendingAnswer>,
}

type RpcResult = Result<Value, RpcError>;

impl Client {
    pub(crate) fn new(subscriptions: Option<Subscriptions>) -> Client {
        Client { subscriptions, read_permits: Semaphore::new(QUEUED_READS_PER_CLIENT_MAX) }
    }
}

impl RpcServer {
    /// `chain` must be a clone of the program that `space` runs, to share its senders and history.
    pub(crate) fn new(space: Space, chain: EvmProgram) -> RpcServer {
        RpcServer {
            space,
            makes_empty_blocks: true,
            chain,
            nonces: RefCell::default(),
            filters: RefCell::default(),
            subscribers: Subscribers::default(),
            unsent_bytes: Arc::default(),
            newest: Cell::default(),
            demand: RefCell::default(),
            refreshed_at: Mutex::new(0),
            issued_ids: Cell::new(0),
        }
    }

    /// Follows the chain for subscriptions, and makes empty blocks. It never returns.
    pub(crate) async fn run(&self) {
        self.follow_newest_block().or(self.confirm_transactions()).await
    }

    /// Answers a request or a batch. The answer is empty if there were only notifications.
    pub(crate) async fn answer(&self, body: &[u8], client: &Client) -> PendingAnswer {
        let unsent = RefCell::new(PendingAnswer::new(&self.unsent_bytes));
        let batch = BatchContext { client, catch_up_result: OnceCell::new(), unsent };
        let text = self.answer_text(body, &batch).await;
        let mut unsent = batch.unsent.into_inner();
        unsent.text = text;
        unsent
    }

    async fn answer_text(&self, body: &[u8], batch: &BatchContext<'_>) -> String {
        let executor = LocalExecutor::new();
        let text = hypernode_http::text::decode(body);
        let mut requests = match text.and_then(|text| Ok(serde_json::from_str::<Value>(&text)?)) {
            Err(error) => {
                let error = RpcError::new(Code::ParseError, format!("parse error: {error}"));
                return response(&Value::Null, Err(error));
            }
            Ok(Value::Array(list)) if list.is_empty() => {
                let error =
                    RpcError::new(Code::InvalidRequest, "invalid request: the batch is empty");
                return response(&Value::Null, Err(error));
            }
            Ok(Value::Array(list)) => list,
            Ok(request) => return self.answer_request(request, batch).await.unwrap_or_default(),
        };
        let excess = requests.split_off(requests.len().min(REQUESTS_PER_BATCH_MAX));
        let refusals = match refuse_excess(excess, batch) {
            Ok(refusals) => refusals,
            Err(error) => return response(&Value::Null, Err(error)),
        };
        // The requests run concurrently, so that their transactions share a seal.
        let tasks: Vec<_> = requests
            .into_iter()
            .map(|request| executor.spawn(self.answer_request(request, batch)))
            .collect();
        let mut answers = Vec::new();
        for task in tasks {
            answers.extend(executor.run(task).await);
        }
        answers.extend(refusals);
        if answers.is_empty() { String::new() } else { format!("[{}]", answers.join(",")) }
    }

    async fn answer_request(&self, mut request: Value, batch: &BatchContext<'_>) -> Option<String> {
        let Some(method) = request["method"].as_str().map(str::to_owned) else {
            let error = RpcError::new(Code::InvalidRequest, "invalid request: it names no method");
            return Some(response(&request["id"], Err(error)));
        };
        let answer = match request["params"].take() {
            Value::Null => self.dispatch(&method, Params(Vec::new()), batch).await,
            Value::Array(list) => self.dispatch(&method, Params(list), batch).await,
            _ => Err(params::invalid_params_error("expected a list")),
        };
        let text = response(request.get("id")?, answer);
        if text.len() > SHORT_ANSWER_BYTES {
            let mut unsent = batch.unsent.borrow_mut();
            // A filter's changes cannot be fetched twice, so their room is checked beforehand.
            match unsent.require_room() {
                Err(error) if method != "eth_getFilterChanges" => {
                    return Some(response(&request["id"], Err(error)));
                }
                Ok(()) | Err(_) => unsent.reserve(text.len()),
            }
        }
        Some(text)
    }

    async fn dispatch(&self, method: &str, params: Params, batch: &BatchContext<'_>) -> RpcResult {
        if let Some(answer) = constant_answer(method) {
            params.require_at_most(0)?;
            return Ok(answer);
        }
        match method {
            "web3_sha3" => Ok(hex(keccak256(params.at_most(1)?.required::<Bytes>(0)?))),
            "eth_sendRawTransaction" => {
                let hash =
                    self.send_raw_transaction(params.at_most(1)?.required(0)?, batch).await?;
                self.demand.borrow_mut().note_sent_transaction();
                Ok(hex(hash))
            }
            "eth_sendTransaction" | "eth_sign" | "eth_signTransaction" => Err(RpcError::new(
                Code::MethodNotFound,
                "this server has no keys: sign in a wallet",
            )),
            "eth_newBlockFilter" => self.new_filter(method, params.at_most(0)?, batch).await,
            "eth_newFilter" | "eth_newPendingTransactionFilter" => {
                self.new_filter(method, params.at_most(1)?, batch).await
            }
            "eth_getFilterChanges" => {
                self.filter_changes(params.at_most(1)?.required(0)?, batch).await
            }
            "eth_getFilterLogs" => self.filter_logs(params.at_most(1)?.required(0)?, batch).await,
            "eth_uninstallFilter" => {
                let id = params.at_most(1)?.required(0)?;
                Ok(self.filters.borrow_mut().remove(id).into())
            }
            "eth_subscribe" => self.subscribe(params.at_most(2)?, batch).await,
            "eth_unsubscribe" => subscriptions::unsubscribe(params.at_most(1)?, batch),
            _ => self.answer_read(method, params, batch).await,
        }
    }

    /// Answers a method of `reads.rs`, and notes what it says about a client that waits for blocks.
    async fn answer_read(
        &self,
        method: &str,
        params: Params,
        batch: &BatchContext<'_>,
    ) -> RpcResult {
        let (params_max, read) = reads::find_method(method).ok_or_else(|| {
            let message = format!("the method {method:.60} does not exist");
            RpcError::new(Code::MethodNotFound, message)
        })?;
        params.require_at_most(params_max)?;
        let is_for_block = method == "eth_getBlockByNumber";
        let is_for_newest_block = is_for_block
            && matches!(
                BlockName::from_json(params.at(0)),
                Some(BlockName::Latest | BlockName::Finalized)
            );
        if is_for_newest_block {
            self.refresh_time(batch).await;
        }
        let answer =
            self.read_with_quorum_if_needed(batch, move |view| read(view, &params)).await?;
        let mut demand = self.demand.borrow_mut();
        if method == "eth_blockNumber" || is_for_newest_block || (is_for_block && answer.is_null())
        {
            demand.note_poll();
        }
        if matches!(method, "eth_getTransactionReceipt" | "eth_getTransactionByHash")
            && let Some(number) = u64::from_json(&answer["blockNumber"])
        {
            demand.note_lookup(number, self.newest.get().number);
        }
        Ok(answer)
    }

    /// Reads this member's state, and asks the voters first only if the answer depends on them.
    async fn read_with_quorum_if_needed<T: Send + 'static>(
        &self,
        batch: &BatchContext<'_>,
        read: impl Fn(&ChainView<'_, '_>) -> Result<T, RpcError> + Send + Sync + 'static,
    ) -> Result<T, RpcError> {
        let read = Arc::new(read);
        let attempt = async |freshness| {
            let _turn = batch.client.read_permits.acquire().await;
            let read = Arc::clone(&read);
            batch.unsent.borrow().require_room_in_batch()?;
            self.read(freshness, move |view| read(view)).await
        };
        if !batch.catch_up_result.is_initialized() {
            let result = attempt(Freshness::Unchecked).await;
            if !needs_quorum(&result) {
                return result;
            }
        }
        let Err(cause) = self.catch_up(batch).await else {
            return attempt(Freshness::CaughtUp).await;
        };
        let result = attempt(Freshness::Unknowable).await;
        if needs_quorum(&result) { Err(cause) } else { result }
    }

    /// Waits until reads see every transaction that has a receipt on any member.
    async fn catch_up(&self, batch: &BatchContext<'_>) -> Result<(), RpcError> {
        let result = batch.catch_up_result.get_or_init(|| {
            within(REQUEST_TIMEOUT, self.space.quorum().guard(self.space.catch_up()))
        });
        Ok(result.await.clone()?)
    }

    async fn read<T: Send + 'static>(
        &self,
        freshness: Freshness,
        read: impl Fn(&ChainView<'_, '_>) -> Result<T, RpcError> + Send + 'static,
    ) -> Result<T, RpcError> {
        let chain = self.chain.clone();
        let result = self.space.read(move |state: &mut State<'_>| {
            Ok(read(&ChainView { state, history: &chain.history(), freshness }))
        });
        within(REQUEST_TIMEOUT, result).await?
    }

    /// Keeps `newest` up to date, and wakes the subscriptions when it changes.
    async fn follow_newest_block(&self) {
        let mut known = None;
        loop {
            let changed = self.space.wait_for(move |state| match blocks::head(state) {
                Ok(head) if Some(head.newest) != known => blocks::newest(state).map(Some),
                Ok(_) | Err(Fault::Refused(_)) => Ok(None),
                Err(broken) => Err(broken),
            });
            let Ok(block) = changed.await else {
                Timer::after(FOLLOW_RETRY_PAUSE).await;
                continue;
            };
            known = Some(block.number);
            let is_empty = block.bytes.is_empty();
            self.newest.set(NewestBlock { number: block.number, time: block.time, is_empty });
            self.subscribers.wake_all();
        }
    }

    /// An id for a filter or a subscription. It holds the time, so a restart does not reuse it.
    fn new_id(&self) -> U256 {
        let count = self.issued_ids.get();
        self.issued_ids.set(count + 1);
        U256::from(hypernode_runner::now_ms()) << 64 | U256::from(count)
    }
}

fn needs_quorum<T>(result: &Result<T, RpcError>) -> bool {
    matches!(result, Err(error) if error.code == Code::NotCaughtUp)
}

/// The answer of a method that takes no parameters and needs no chain.
fn constant_answer(method: &str) -> Option<Value> {
    Some(match method {
        "web3_clientVersion" => concat!("hypernode-evm/", env!("CARGO_PKG_VERSION")).into(),
        "net_listening" => true.into(),
        // Each transaction gets its block at once. Hardhat Ignition then waits for no
        // confirmations.
        "hardhat_getAutomine" => true.into(),
        "eth_syncing" | "eth_mining" => false.into(),
        "eth_accounts" => json!([]),
        "eth_gasPrice" | "eth_maxPriorityFeePerGas" => "0x0".into(),
        "eth_blobBaseFee" => "0x1".into(),
        _ => return None,
    })
}

/// Makes an error for each request beyond the limit of a batch, so that its client can resend it.
fn refuse_excess(excess: Vec<Value>, batch: &BatchContext<'_>) -> Result<Vec<String>, RpcError> {
    let message = format!("batch too large: send requests beyond {REQUESTS_PER_BATCH_MAX} again");
    let refusals: Vec<String> = excess
        .iter()
        .filter_map(|request| request.get("id"))
        .map(|id| response(id, Err(RpcError::new(Code::LimitExceeded, &message))))
        .collect();
    if !refusals.is_empty() {
        let mut unsent = batch.unsent.borrow_mut();
        unsent.require_room()?;
        unsent.reserve(refusals.iter().map(String::len).sum());
    }
    Ok(refusals)
}

fn response(id: &Value, answer: RpcResult) -> String {
    let (name, value) = match answer {
        Ok(result) => ("result", result),
        Err(RpcError { code, message, data: None }) => {
            ("error", json!({ "code": code as i32, "message": message }))
        }
        Err(RpcError { code, message, data: Some(data) }) => {
            ("error", json!({ "code": code as i32, "message": message, "data": data }))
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

#[cfg(test)]
mod tests;
