//! What clients get from the server, without a node or a socket.

mod test_chain;

use std::cell::RefCell;
use std::sync::atomic::Ordering;

use alloy_primitives::{Address, B256, TxKind, hex};
use hypernode_runner::now_ms;

use super::render::{hex as to_hex, quantity};
use super::*;
use crate::chain::empty_block_call;
use crate::predeploys::PREDEPLOYS;
use test_chain::{FUNDS, NO_QUORUM, TestChain, request, with_chain};

const OTHER: Address = Address::repeat_byte(0xee);
/// Code that returns the block's number, the block's time, or storage slot 0.
const RETURN_NUMBER: &str = "0x435f5260205ff3";
const RETURN_TIME: &str = "0x425f5260205ff3";
const RETURN_SLOT: &str = "0x5f545f5260205ff3";
/// Adds one to slot 0, and returns the sum.
const COUNTER: [u8; 14] = hex!("5f54600101805f555f5260205ff3");
/// Writes as many logs as the transaction has wei.
const LOGGER: [u8; 14] = hex!("345b5f5fa0600190038060015700");

fn number(value: &Value) -> u64 {
    u64::from_json(value).unwrap_or_else(|| panic!("{value} is no number"))
}

fn length(list: &Value) -> usize {
    list.as_array().unwrap().len()
}

async fn call(chain: &TestChain, params: Value) -> u64 {
    number(&chain.ask("eth_call", params).await)
}

#[test]
fn call_sees_the_next_block_unless_it_names_one() {
    with_chain(false, async |chain| {
        let now = now_ms() / 1000;
        for tag in [Value::Null, "latest".into(), "pending".into()] {
            assert_eq!(call(chain, json!([{ "data": RETURN_NUMBER }, tag])).await, 1);
            assert!(call(chain, json!([{ "data": RETURN_TIME }, tag])).await >= now);
        }
        assert_eq!(call(chain, json!([{ "data": RETURN_NUMBER }, "0x0"])).await, 0);
        assert!(call(chain, json!([{ "data": RETURN_TIME }, "0x0"])).await <= now - 3_600);
    });
}

#[test]
fn estimate_covers_work_that_only_a_later_block_does() {
    with_chain(true, async |chain| {
        let plain = json!([{ "from": to_hex(chain.owner), "to": to_hex(OTHER), "value": "0x1" }]);
        assert_eq!(number(&chain.ask("eth_estimateGas", plain).await), 21_000);
        // From block 3 on, this fills three slots. That is more than the margin covers.
        let late = chain.deploy(&hex!("60034310601557 60015f55 6001600155 6001600255 5b00")).await;
        let gas = number(&chain.ask("eth_estimateGas", json!([{ "to": to_hex(late) }])).await);
        chain.send(OTHER, 0, &[]).await;
        let receipt = chain.send_signed(chain.sign(late.into(), 0, &[], gas)).await;
        assert_eq!(receipt["status"], "0x1");
        assert!((87_000..gas).contains(&number(&receipt["gasUsed"])), "{receipt}");
    });
}

#[test]
fn old_newest_block_is_replaced_once_and_only_after_the_switch() {
    for has_switched in [false, true] {
        with_chain(has_switched, async |chain| {
            assert_eq!(chain.ask("eth_blockNumber", json!([])).await, "0x0");
            // The new block is already too old when the client asks again.
            chain.network.lag_ms.store(100_000, Ordering::Relaxed);
            for _ in 0..2 {
                let block = chain.ask("eth_getBlockByNumber", json!(["latest", true])).await;
                let is_recent = number(&block["timestamp"]) + 600 > now_ms() / 1000;
                assert_eq!(
                    (number(&block["number"]), is_recent),
                    (has_switched.into(), has_switched)
                );
                assert_eq!(block["transactions"], json!([]));
            }
            // Another member asks for the same block.
            chain.rpc.space.call(empty_block_call(0)).await.unwrap_err();
            let next = number(&chain.send(OTHER, 1, &[]).await["blockNumber"]);
            assert_eq!(next, 1 + u64::from(has_switched));
        });
    }
}

#[test]
fn state_is_right_at_every_block_of_the_last_minutes() {
    with_chain(true, async |chain| {
        let counter = chain.deploy(&COUNTER).await;
        for _ in 0..100 {
            chain.send(counter, 1, &[]).await;
        }
        let (counter, owner) = (to_hex(counter), to_hex(chain.owner));
        for block in 0..=101_u64 {
            let (count, at) = (block.saturating_sub(1), quantity(block));
            let expected = [
                ("eth_getBalance", json!([owner, at]), FUNDS - count),
                ("eth_getBalance", json!([counter, at]), count),
                ("eth_getTransactionCount", json!([owner, at]), block),
                ("eth_getStorageAt", json!([counter, "0x0", at]), count),
            ];
            for (method, params, value) in expected {
                assert_eq!(number(&chain.ask(method, params).await), value, "{method} at {block}");
            }
        }
        assert_eq!(chain.ask("eth_getCode", json!([counter, "0x0"])).await, "0x");
        assert_eq!(call(chain, json!([{ "to": counter }, "0x5"])).await, 5);
        // A restart leaves the 64 blocks that the rows hold.
        *chain.rpc.chain.history() = Default::default();
        chain.refuse("eth_getBalance", json!([owner, "0x24"]), "with a state is 0x25").await;
        assert_eq!(number(&chain.ask("eth_getBalance", json!([counter, "0x25"])).await), 36);
    });
}

#[test]
fn logs_beyond_the_limit_are_fetched_in_parts() {
    with_chain(false, async |chain| {
        let logger = chain.deploy(&LOGGER).await;
        let filter = chain.ask("eth_newFilter", json!([{}])).await;
        // The second block alone has more logs than an answer.
        for count in [6_000, 11_000, 0, 3_000, 3_000] {
            chain.send(if count == 0 { OTHER } else { logger }, count, &[]).await;
        }
        for (from, to, count) in [("0x0", "0x2", 6_000), ("0x3", "0x4", 11_000)] {
            let words = format!("Try with this block range [{from}, {to}]");
            let error = chain.refuse("eth_getLogs", json!([{ "fromBlock": from }]), &words).await;
            assert_eq!((&error["code"], &error["data"]["to"]), (&json!(-32005), &json!(to)));
            let part =
                chain.ask("eth_getLogs", json!([{ "fromBlock": from, "toBlock": to }])).await;
            assert_eq!(length(&part), count);
        }
        for count in [6_000, 11_000, 6_000, 0] {
            assert_eq!(length(&chain.ask("eth_getFilterChanges", json!([filter])).await), count);
        }
    });
}

#[test]
fn each_request_beyond_the_limits_of_a_batch_gets_its_own_error_and_loses_nothing() {
    with_chain(false, async |chain| {
        let client = Client::new(None);
        let many = (0..1_002).map(|id| request(id, "eth_chainId", &json!([]))).collect();
        let answers = chain.post(&many, &client).await;
        assert_eq!((length(&answers), &answers[999]["result"]), (1_002, &json!("0x4d")));
        assert_eq!([&answers[1_001]["id"], &answers[1_001]["error"]["code"]], [1_001, -32005]);

        let filter = json!([chain.ask("eth_newBlockFilter", json!([])).await]);
        chain.send(OTHER, 1, &[]).await;
        // Each of these calls returns 1 MiB, which is 2 MiB in hex.
        let overrides = json!({ OTHER.to_string(): { "code": "0x621000005ff3" } });
        let params = json!([{ "to": to_hex(OTHER) }, "0x1", overrides]);
        let long = (0..12).map(|id| request(id, "eth_call", &params));
        let batch = long.chain([request(12, "eth_getFilterChanges", &filter)]).collect();
        let answers = chain.post(&batch, &client).await;
        let calls = &answers.as_array().unwrap()[..12];
        assert_eq!(calls.iter().filter(|it| it["error"]["code"] == -32005).count(), 4);
        // Whether or not that poll found room, the block comes exactly once.
        let polled = answers[12]["result"].as_array().map_or(0, Vec::len);
        assert_eq!(polled + length(&chain.ask("eth_getFilterChanges", filter).await), 1);
    });
}

#[test]
fn without_a_quorum_final_things_are_answered_and_the_rest_names_the_cause() {
    with_chain(true, async |chain| {
        let signed = chain.sign(OTHER.into(), 5, &[], 21_000);
        let receipt = chain.send_signed(signed.clone()).await;
        let (other, unknown) = (to_hex(OTHER), to_hex(B256::repeat_byte(1)));
        chain.network.has_quorum.store(false, Ordering::Relaxed);
        for (method, params) in [
            ("eth_chainId", json!([])),
            ("net_version", json!([])),
            ("eth_getTransactionReceipt", json!([receipt["transactionHash"]])),
            ("eth_getBlockByHash", json!([receipt["blockHash"], true])),
            ("eth_getBlockByNumber", json!(["finalized", false])),
            ("eth_getBalance", json!([other, "0x1"])),
            ("eth_call", json!([{ "data": RETURN_TIME }, "0x1"])),
            ("eth_getLogs", json!([{ "fromBlock": "earliest", "toBlock": "0x1" }])),
            ("eth_sendRawTransaction", json!([signed])),
        ] {
            assert!(!chain.ask(method, params).await.is_null(), "{method}");
        }
        for (method, params) in [
            ("eth_blockNumber", json!([])),
            ("eth_getBalance", json!([other, "latest"])),
            ("eth_getBlockByNumber", json!(["0x2", false])),
            ("eth_getTransactionReceipt", json!([unknown])),
            ("eth_getLogs", json!([{ "fromBlock": "0x0" }])),
            ("eth_sendRawTransaction", json!([chain.sign(OTHER.into(), 1, &[], 21_000)])),
        ] {
            chain.refuse(method, params, NO_QUORUM).await;
        }
    });
}

#[test]
fn what_cannot_be_served_is_an_error() {
    let (to, hash) = (to_hex(OTHER), to_hex(B256::repeat_byte(1)));
    let overriding = |account: Value| json!([{}, "latest", { OTHER.to_string(): account }]);
    let cases = [
        ("eth_blockNumber", json!(["latest"]), "too many arguments"),
        ("eth_gasPrice", json!([1]), "too many arguments"),
        ("eth_getBalance", json!([to, "10"]), "a block's number in hex"),
        ("eth_getBalance", json!([to, "0x9"]), "header not found"),
        ("eth_getBalance", json!([to, { "blockHash": hash }]), "header not found"),
        ("eth_getBalance", json!([to, { "blockHash": hash, "blockNumber": "0x0" }]), "a block's"),
        ("eth_getStorageAt", json!([to, "0xasdf"]), "a number in hex"),
        ("eth_getBlockByNumber", json!([]), "parameter 1 is missing"),
        ("eth_getBlockByNumber", json!([hash, false]), "a block's number"),
        ("eth_getBlockByNumber", json!(["0x0", "true"]), "true or false"),
        ("eth_getBlockByHash", json!(["0x0", false]), "a hash of 32 bytes"),
        ("eth_getTransactionByBlockNumberAndIndex", json!(["0x0"]), "parameter 2 is missing"),
        ("eth_feeHistory", json!(["0x1", "0x9", []]), "beyond head block"),
        ("eth_feeHistory", json!(["0x1", "latest", [60, 50]]), "rising percentiles"),
        ("eth_getLogs", json!([{ "blockHash": hash }]), "unknown block"),
        ("eth_getLogs", json!([{ "blockHash": hash, "toBlock": "0x0" }]), "either blockHash"),
        ("eth_getLogs", json!([{ "fromBlock": "0x0", "toBlock": "0x9" }]), "beyond current head"),
        ("eth_getLogs", json!([{ "fromBlock": "0x9" }]), "invalid block range"),
        ("eth_getLogs", json!([{ "topics": hash }]), "a list for topics"),
        ("eth_getLogs", json!([{ "address": [null] }]), "an address"),
        ("eth_getLogs", json!([{ "addresses": [to] }]), "\"addresses\" is not supported"),
        ("eth_newFilter", json!([{ "fromBlock": "soon" }]), "for fromBlock"),
        ("eth_call", json!([{ "valeu": "0x1" }]), "\"valeu\" is not supported"),
        ("eth_call", json!([{ "value": "10" }]), "a number in hex"),
        ("eth_call", json!([{ "data": 1234 }]), "bytes in hex"),
        ("eth_call", json!([{ "data": "0x00", "input": "0x01" }]), "they differ"),
        ("eth_call", json!([{ "chainId": "0x1" }]), "this chain has 77"),
        ("eth_call", json!([{ "accessList": [{ "storageKeys": [] }] }]), "an address"),
        ("eth_call", json!([{ "maxFeePerGas": "0x1", "maxPriorityFeePerGas": "0x2" }]), "higher"),
        ("eth_call", overriding(json!({ "movePrecompileToAddress": to })), "not supported"),
        ("eth_call", overriding(json!({ "state": {}, "stateDiff": {} })), "has both"),
        ("eth_call", json!([{}, "latest", {}, { "baseFeePerGas": "0x1" }]), "base fee"),
        ("eth_call", json!([{}, "latest", {}, { "timestamp": "0x1" }]), "not supported"),
        ("eth_estimateGas", json!([{ "type": "0x4" }]), "type 4 is not supported"),
        ("eth_estimateGas", json!([{ "authorizationList": [{}] }]), "not supported"),
        ("eth_estimateGas", json!([{ "blobVersionedHashes": [hash] }]), "not supported"),
        ("eth_estimateGas", json!([{ "data": "0x5b5f56", "gas": "0xffff" }]), "allowance (65535)"),
        ("eth_subscribe", json!(["newHeads"]), "connect with ws://"),
    ];
    with_chain(false, async |chain| {
        for (method, params, words) in cases {
            chain.refuse(method, params, words).await;
        }
    });
}

#[test]
fn overrides_hold_for_one_call() {
    with_chain(false, async |chain| {
        let counter = chain.deploy(&COUNTER).await;
        let receipt = chain.send(counter, 0, &[]).await;
        let tx = json!({ "to": to_hex(counter) });
        for (account, result) in [
            (json!({ "stateDiff": { "0x0": "0x7" } }), 8),
            (json!({ "stateDiff": { "0x1": "0x7" } }), 2),
            (json!({ "state": { "0x1": "0x7" } }), 1),
            (json!({ "code": RETURN_SLOT }), 1),
            (json!({ "code": "0x475f5260205ff3", "balance": "0x9" }), 9),
            (json!({}), 2),
        ] {
            let overrides = json!({ counter.to_string(): account });
            assert_eq!(call(chain, json!([tx, "latest", overrides])).await, result, "{overrides}");
        }
        let block = json!({ "time": "0x7", "number": "0x8" });
        for (code, result) in [(RETURN_TIME, 7), (RETURN_NUMBER, 8)] {
            assert_eq!(call(chain, json!([{ "data": code }, "latest", null, block])).await, result);
        }
        // A client may send back a transaction that it has fetched.
        let sent = chain.ask("eth_getTransactionByHash", json!([receipt["transactionHash"]])).await;
        assert_eq!(call(chain, json!([sent, "0x1"])).await, 1);
    });
}

#[test]
fn access_list_names_what_a_transaction_touches() {
    with_chain(false, async |chain| {
        // This reads slot 5 and the balances of a precompile and of another account, and reverts.
        let code = [&hex!("600554 600131 73")[..], OTHER.as_slice(), &hex!("31 5f5ffd")].concat();
        let contract = to_hex(chain.deploy(&code).await);
        let answer = chain.ask("eth_createAccessList", json!([{ "to": contract }])).await;
        let list = json!([
            { "address": contract, "storageKeys": [to_hex(B256::with_last_byte(5))] },
            { "address": to_hex(OTHER), "storageKeys": [] },
        ]);
        let gas = quantity(21_000 + 2 * 2_400 + 1_900 + 3 * 103 + 4);
        assert_eq!(
            answer,
            json!({ "accessList": list, "gasUsed": gas, "error": "execution reverted" })
        );
        let plain = chain.ask("eth_createAccessList", json!([{ "to": to_hex(OTHER) }])).await;
        assert_eq!(plain, json!({ "accessList": [], "gasUsed": "0x5208" }));
    });
}

#[test]
fn well_known_contracts_are_deployed_before_and_after_the_switch() {
    for has_switched in [false, true] {
        with_chain(has_switched, async |chain| {
            for contract in &PREDEPLOYS {
                let receipt = chain.send_signed(to_hex(contract.transaction())).await;
                assert_eq!(receipt["contractAddress"], to_hex(contract.address));
                let tx = chain
                    .ask("eth_getTransactionByHash", json!([receipt["transactionHash"]]))
                    .await;
                assert!(tx.get("chainId").is_none() && tx["blockTimestamp"].is_string(), "{tx}");
            }
            // This is Multicall3's `getChainId()`.
            let multicall = to_hex(PREDEPLOYS[1].address);
            assert_eq!(call(chain, json!([{ "to": multicall, "data": "0x3408e470" }])).await, 77);
        });
    }
}

#[test]
fn subscriptions_get_everything_in_order_until_they_end() {
    with_chain(false, async |chain| {
        let logger = chain.deploy(&LOGGER).await;
        let client = Client::new(Some(Subscriptions::new(&chain.rpc)));
        let ask = async |method, params| chain.post(&request(1, method, &params), &client).await;
        let mut ids = Vec::new();
        for params in [json!(["newHeads"]), json!(["logs", {}]), json!(["newPendingTransactions"])]
        {
            ids.push(ask("eth_subscribe", params).await["result"].take());
        }
        // The client takes nothing meanwhile, and the logs need several parts.
        let mut hashes = Vec::new();
        for _ in 0..3 {
            hashes.push(chain.send(logger, 200, &[]).await["transactionHash"].take());
        }
        let got = RefCell::new(Vec::<Value>::new());
        let receive = async |count: usize| {
            let take = async |text: &str| {
                got.borrow_mut()
                    .push(serde_json::from_str::<Value>(text).unwrap()["params"].take());
                got.borrow().len() < count
            };
            client.subscriptions.as_ref().unwrap().notify(&chain.rpc, take).await;
            got.take()
        };
        let all = receive(606).await;
        let of = |id| all.iter().filter(move |it| it["subscription"] == id).map(|it| &it["result"]);
        assert!(of(ids[0].clone()).map(|it| number(&it["number"])).eq(2..5));
        let logs =
            of(ids[1].clone()).map(|it| (number(&it["blockNumber"]), number(&it["logIndex"])));
        assert!(logs.eq((2..5).flat_map(|block| (0..200).map(move |index| (block, index)))));
        assert!(of(ids[2].clone()).eq(&hashes));

        for (id, existed) in [(&ids[0], true), (&ids[0], false), (&ids[1], true)] {
            assert_eq!(ask("eth_unsubscribe", json!([id])).await["result"], existed);
        }
        chain.send(TxKind::Call(logger), 1, &[]).await;
        assert_eq!(receive(1).await[0]["subscription"], ids[2]);
        let many = (0..256).map(|id| request(id, "eth_subscribe", &json!(["newHeads"]))).collect();
        let answers = chain.post(&many, &client).await;
        assert_eq!(
            answers.as_array().unwrap().iter().filter(|it| it["error"].is_object()).count(),
            1
        );
    });
}

#[test]
fn dry_run_ignores_its_nonce_and_names_a_failed_precompile_without_details() {
    with_chain(true, async |chain| {
        let highest_nonce = json!({ "to": to_hex(chain.owner), "nonce": quantity(u64::MAX) });
        assert_eq!(chain.ask("eth_call", json!([highest_nonce])).await, "0x");
        let blob_proof = json!({ "to": to_hex(Address::with_last_byte(10)) });
        let error = chain.refuse("eth_call", json!([blob_proof]), "halted").await;
        assert_eq!(error["message"], "execution halted after 8000000 gas: PrecompileError");
    });
}
