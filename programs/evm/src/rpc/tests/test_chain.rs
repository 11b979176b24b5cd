//! A chain with its server, on a log in memory that seals each record at once.

use std::cell::Cell;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use alloy_consensus::TxEip1559;
use alloy_primitives::{Address, TxKind, U256};
use hypernode_http::timeout;
use hypernode_runner::{
    ChainStreamItem, Error, Log, News, Outlook, Report, Sealed, Snapshot, Space, now_ms,
};
use serde_json::{Value, json};
use smol::channel::{self, Receiver, Sender};
use smol::future::{FutureExt, pending};

use crate::blocks::BLOCK_GAS_LIMIT;
use crate::chain::{EvmProgram, Genesis, InitialBalance};
use crate::rpc::render::hex;
use crate::rpc::{Client, RpcServer};
use crate::test_key;

pub(super) const CHAIN_ID: u64 = 77;
pub(super) const FUNDS: u64 = 1_000_000;
pub(super) const NO_QUORUM: &str = "only 2 of 4 members answer";
const TEST_TIMEOUT: Duration = Duration::from_secs(120);

pub(super) struct TestChain {
    pub rpc: RpcServer,
    pub network: Arc<Network>,
    /// The account that has the funds, and signs all transactions.
    pub owner: Address,
    nonce: Cell<u64>,
}

/// What a test can change about the network.
pub(super) struct Network {
    pub has_quorum: AtomicBool,
    /// How far the time of new blocks is behind the clock.
    pub lag_ms: AtomicU64,
    has_switched: bool,
    height: Mutex<u64>,
    records: (Sender<Sealed>, Receiver<Sealed>),
}

struct MemoryLog(Arc<Network>);

/// Runs a test on a new chain, on a network that has made the switch or not.
pub(super) fn with_chain(has_switched: bool, test: impl AsyncFnOnce(&TestChain)) {
    let dir = tempfile::tempdir().unwrap();
    let network = Arc::new(Network {
        has_quorum: true.into(),
        lag_ms: 3_600_000.into(),
        has_switched,
        height: Mutex::new(0),
        records: channel::unbounded(),
    });
    let (program, log) = (EvmProgram::default(), MemoryLog(Arc::clone(&network)));
    let space = Space::open(dir.path(), "test", program.clone(), log).unwrap();
    let rpc = RpcServer::new(space, program);
    let owner = test_key::address();
    let chain = TestChain { rpc, network, owner, nonce: Cell::new(0) };
    let funds = vec![InitialBalance { address: owner, amount: U256::from(FUNDS) }];
    let run = async {
        chain.rpc.space.call(Genesis { chain_id: CHAIN_ID, funds }.to_call()).await.unwrap();
        chain.network.lag_ms.store(0, Ordering::Relaxed);
        test(&chain).await
    };
    smol::block_on(timeout(TEST_TIMEOUT, chain.rpc.run().or(run))).expect("the test hangs");
}

impl TestChain {
    /// Sends a request or a batch, and returns the whole answer.
    pub(super) async fn post(&self, body: &Value, client: &Client) -> Value {
        let answer = self.rpc.answer(body.to_string().as_bytes(), client).await;
        client.subscriptions.iter().for_each(|it| it.start(&answer.new_subscriptions));
        serde_json::from_str(&answer.text).unwrap()
    }

    /// The result of a request that must succeed.
    pub(super) async fn ask(&self, method: &str, params: Value) -> Value {
        let answer = self.post(&request(1, method, &params), &Client::new(None)).await;
        answer.get("result").unwrap_or_else(|| panic!("{method} {params}: {answer}")).clone()
    }

    /// The error of a request that must fail with these words.
    pub(super) async fn refuse(&self, method: &str, params: Value, words: &str) -> Value {
        let answer = self.post(&request(1, method, &params), &Client::new(None)).await;
        let message = answer["error"]["message"].as_str().unwrap_or_default();
        assert!(message.contains(words), "{method} {params}: expected {words:?} in {answer}");
        answer["error"].clone()
    }

    /// Signs the owner's next transaction.
    pub(super) fn sign(&self, to: TxKind, value: u64, input: &[u8], gas_limit: u64) -> Value {
        let tx = TxEip1559 {
            chain_id: CHAIN_ID,
            nonce: self.nonce.replace(self.nonce.get() + 1),
            gas_limit,
            to,
            value: U256::from(value),
            input: input.to_vec().into(),
            ..TxEip1559::default()
        };
        hex(test_key::sign(tx))
    }

    /// Sends a signed transaction, and returns its receipt.
    pub(super) async fn send_signed(&self, signed: Value) -> Value {
        let hash = self.ask("eth_sendRawTransaction", json!([signed])).await;
        self.ask("eth_getTransactionReceipt", json!([hash])).await
    }

    /// Sends a transaction that must succeed, and returns its receipt.
    pub(super) async fn send(&self, to: impl Into<TxKind>, value: u64, input: &[u8]) -> Value {
        let receipt = self.send_signed(self.sign(to.into(), value, input, BLOCK_GAS_LIMIT)).await;
        assert_eq!(receipt["status"], "0x1");
        receipt
    }

    /// Deploys a contract with this code, of less than 256 bytes.
    pub(super) async fn deploy(&self, code: &[u8]) -> Address {
        let length = u8::try_from(code.len()).unwrap();
        let init = [&[0x60, length, 0x80, 0x60, 9, 0x5f, 0x39, 0x5f, 0xf3], code].concat();
        let receipt = self.send(TxKind::Create, 0, &init).await;
        receipt["contractAddress"].as_str().unwrap().parse().unwrap()
    }
}

pub(super) fn request(id: usize, method: &str, params: &Value) -> Value {
    json!({ "jsonrpc": "2.0", "id": id, "method": method, "params": params })
}

impl Log for MemoryLog {
    async fn write(&self, _: &str, _: &str, texts: &[String]) -> Result<(), Error> {
        if self.check_quorum().await.is_err() {
            return pending().await;
        }
        let mut height = self.0.height.lock().unwrap();
        for text in texts {
            *height += 1;
            let time_ms = now_ms() - self.0.lag_ms.load(Ordering::Relaxed);
            let (id, sender, text) = (height.to_string(), "anna".to_owned(), text.clone());
            let record = Sealed { id, height: *height, sender, is_own: true, time_ms, text };
            self.0.records.0.try_send(record).unwrap();
        }
        Ok(())
    }

    async fn follow(&self, _: &str, _: Option<&str>, _: impl AsyncFnMut(News)) -> Error {
        pending().await
    }

    async fn follow_chain(
        &self,
        _: &str,
        _: Option<&str>,
        mut deliver: impl AsyncFnMut(ChainStreamItem),
    ) -> Error {
        if self.0.has_switched {
            deliver(ChainStreamItem::Switch(0)).await;
        }
        let mut height = 0;
        loop {
            deliver(ChainStreamItem::News(News::Through(height))).await;
            let record = self.0.records.1.recv().await.unwrap();
            height = record.height;
            deliver(ChainStreamItem::News(News::Record(record))).await;
        }
    }

    async fn fresh(&self) -> Result<u64, Error> {
        self.check_quorum().await.map(|()| *self.0.height.lock().unwrap())
    }

    async fn fresh_if_possible(&self) -> Result<Option<u64>, Error> {
        self.fresh().await.map(Some)
    }

    async fn check_quorum(&self) -> Result<(), Error> {
        let has_quorum = self.0.has_quorum.load(Ordering::Relaxed);
        has_quorum.then_some(()).ok_or_else(|| Error::Unavailable(NO_QUORUM.to_owned()))
    }

    async fn report(&self, _: &Report) -> Result<Outlook, Error> {
        Ok(Outlook::default())
    }

    async fn hold(&self, _: &Snapshot) -> Result<(), Error> {
        pending().await
    }

    async fn part(&self, _: &Snapshot, _: u32, _: usize) -> Result<Vec<u8>, Error> {
        pending().await
    }
}
