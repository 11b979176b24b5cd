//! Runs Ethereum's public tests (`ethereum/tests`) through our own decoding, execution and storage.
//!
//! They have prices and more gas than our chains, so each case brings its own block.
//!
//! `hypernode-evm fixtures DIRECTORY` runs the state and transaction tests for Cancun. It lists
//! cases as left out if they need something that we refuse, such as blobs or the precompile `0x0a`,
//! or an account that cannot exist on our chains.

use std::collections::BTreeMap;
use std::io::{self, Write};
use std::path::{Path, PathBuf};

use alloy_consensus::EMPTY_ROOT_HASH;
use alloy_primitives::{Address, B256, Bytes, Log, U256, keccak256};
use alloy_rlp::{Header, PayloadView};
use hypernode_runner::{Fault, State};
use revm::context::BlockEnv;
use revm::context_interface::block::BlobExcessGasAndPrice;
use revm::primitives::eip4844::BLOB_BASE_FEE_UPDATE_FRACTION_CANCUN;
use serde_json::Value;

use crate::chain::EvmProgram;
use crate::machine::{self, Environment};
use crate::transaction;
use crate::world::{self, AccountChange, Changes, WorldState};

/// The tests are for Ethereum's main chain.
const CHAIN_ID: u64 = 1;

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum CaseResult {
    Passed,
    Failed,
    /// The case needs this feature, which we deliberately do not support.
    Unsupported(&'static str),
}

/// Runs all files below a directory, lists each case that has not passed, and returns whether none
/// has failed.
pub(crate) fn run(dir: &Path, out: &mut impl Write) -> io::Result<bool> {
    let scratch = tempfile::tempdir()?;
    let mut counts = BTreeMap::<(&str, CaseResult), u32>::new();
    for file in list_json_files(dir)? {
        let tests: Value = std::fs::read(&file)
            .and_then(|bytes| Ok(serde_json::from_str(&hypernode_http::text::decode(&bytes)?)?))
            .map_err(|error| io::Error::other(format!("{file:?}: {error}")))?;
        for (name, test) in tests.as_object().into_iter().flatten() {
            let states = test["post"]["Cancun"].as_array().into_iter().flatten().map(|case| {
                let result =
                    hypernode_runner::with_state::<EvmProgram, _>(scratch.path(), |state| {
                        run_state_case(state, test, case)
                    });
                ("state", result.ok().flatten())
            });
            let signed = test["result"]
                .get("Cancun")
                .map(|expected| ("transaction", run_transaction_case(test, expected)));
            for (number, (kind, result)) in states.chain(signed).enumerate() {
                let result = result.unwrap_or(CaseResult::Failed);
                *counts.entry((kind, result)).or_default() += 1;
                if result != CaseResult::Passed {
                    writeln!(out, "{file:?}, {name:?}, case {number}: {}", result.text())?;
                }
            }
        }
    }
    for ((kind, result), count) in &counts {
        writeln!(out, "{count} {kind} cases: {}", result.text())?;
    }
    if counts.is_empty() {
        return Err(io::Error::other(format!("there is no case for Cancun in {dir:?}")));
    }
    Ok(counts.keys().all(|(_, result)| *result != CaseResult::Failed))
}

impl CaseResult {
    fn text(self) -> String {
        match self {
            CaseResult::Passed => "passed".to_owned(),
            CaseResult::Failed => "FAILED".to_owned(),
            CaseResult::Unsupported(what) => format!("left out, for {what}"),
        }
    }
}

/// Lists the JSON files below `path`, or `path` itself. Links to directories may loop: skip them.
fn list_json_files(path: &Path) -> io::Result<Vec<PathBuf>> {
    if !path.is_dir() {
        return Ok(vec![path.to_owned()]);
    }
    let mut found = Vec::new();
    for entry in std::fs::read_dir(path)? {
        let entry = entry?;
        let is_dir = entry.file_type()?.is_dir();
        let path = entry.path();
        let is_json =
            path.extension().is_some_and(|extension| extension.eq_ignore_ascii_case("json"));
        if is_dir || (is_json && !path.is_dir()) {
            found.extend(list_json_files(&path)?);
        }
    }
    found.sort();
    Ok(found)
}

/// Checks the sender and hash of one transaction. Returns `None` if the case is malformed.
fn run_transaction_case(test: &Value, expected: &Value) -> Option<CaseResult> {
    let bytes: Bytes = parse(&test["txbytes"])?;
    let found = transaction::decode(&bytes, CHAIN_ID)
        .and_then(|tx| Ok((transaction::recover_sender(&tx)?, *tx.tx_hash())));
    let sender_and_hash =
        parse::<Address>(&expected["sender"]).zip(parse::<B256>(&expected["hash"]));
    Some(if found.ok() == sender_and_hash {
        CaseResult::Passed
    } else if has_oversized_gas_price(&bytes) {
        CaseResult::Unsupported("a price of more than 128 bits")
    } else {
        CaseResult::Failed
    })
}

/// Whether a transaction has a gas price above 128 bits, which alloy and revm cannot represent.
fn has_oversized_gas_price(bytes: &[u8]) -> bool {
    let (mut list, prices) = match bytes {
        [1, list @ ..] => (list, 2..3),
        [2, list @ ..] => (list, 2..4),
        list => (list, 1..2),
    };
    let Ok(PayloadView::List(fields)) = Header::decode_raw(&mut list) else { return false };
    // A price of 128 bits takes 16 bytes, plus one for its RLP length.
    fields.get(prices).is_some_and(|prices| prices.iter().any(|price| price.len() > 17))
}

fn run_state_case(
    state: &mut State<'_>,
    test: &Value,
    case: &Value,
) -> Result<Option<CaseResult>, Fault> {
    let (Some(accounts), Some(block), Some(bytes)) = (
        parse_accounts(&test["pre"]),
        parse_block_env(&test["env"]),
        parse::<Bytes>(&case["txbytes"]),
    ) else {
        return Ok(None);
    };
    let mut root = world::apply(state, &accounts)?.unwrap_or(EMPTY_ROOT_HASH);
    let env = Environment { chain_id: CHAIN_ID, block, is_dry_run: false };
    let mut logs = Vec::<Log>::new();
    // Reset the flag, which an earlier case may have set.
    machine::take_has_called_blob_precompile();
    let ran = transaction::decode(&bytes, CHAIN_ID).and_then(|tx| {
        let tx = transaction::to_tx_env(&tx, transaction::recover_sender(&tx)?);
        machine::run(WorldState { state, block: None }, &env, tx)
    });
    let is_refused = ran.is_err();
    if let Ok((result, changes)) = ran {
        root = world::apply(state, &changes)?.unwrap_or(root);
        logs = result.into_logs();
    }
    let has_passed = is_refused == case.get("expectException").is_some()
        && parse(&case["hash"]) == Some(root)
        && parse(&case["logs"]) == Some(keccak256(alloy_rlp::encode(&logs)));
    Ok(Some(if has_passed {
        CaseResult::Passed
    } else if bytes.first() == Some(&3) {
        CaseResult::Unsupported("a transaction with blobs")
    } else if machine::take_has_called_blob_precompile() {
        CaseResult::Unsupported("the precompile 0x0a")
    } else if accounts.values().flatten().any(is_impossible) {
        CaseResult::Unsupported("an account with slots but no code or nonce")
    } else {
        CaseResult::Failed
    }))
}

/// Whether an account has slots but no nonce or code. Since Spurious Dragon an account with slots
/// has a nonce, so our chains cannot have such an account.
fn is_impossible(account: &AccountChange) -> bool {
    account.nonce == 0
        && account.code.as_ref().is_none_or(|code| code.is_empty())
        && !account.slots.is_empty()
}

fn parse_accounts(pre: &Value) -> Option<Changes> {
    let mut changes = Changes::new();
    for (address, account) in pre.as_object()? {
        let storage = account["storage"].as_object()?;
        let slots = storage.iter().map(|(slot, value)| Some((slot.parse().ok()?, parse(value)?)));
        let change = AccountChange {
            nonce: parse_u64(&account["nonce"])?,
            balance: parse(&account["balance"])?,
            code: Some(parse(&account["code"])?),
            slots: slots.collect::<Option<_>>()?,
        };
        changes.insert(address.parse().ok()?, Some(change));
    }
    Some(changes)
}

fn parse_block_env(env: &Value) -> Option<BlockEnv> {
    let excess_gas = parse_u64(&env["currentExcessBlobGas"]).unwrap_or(0);
    let blobs = BlobExcessGasAndPrice::new(excess_gas, BLOB_BASE_FEE_UPDATE_FRACTION_CANCUN);
    Some(BlockEnv {
        number: parse(&env["currentNumber"])?,
        beneficiary: parse(&env["currentCoinbase"])?,
        timestamp: parse(&env["currentTimestamp"])?,
        gas_limit: parse_u64(&env["currentGasLimit"])?,
        basefee: parse_u64(&env["currentBaseFee"])?,
        difficulty: parse(&env["currentDifficulty"])?,
        prevrandao: Some(parse::<U256>(&env["currentRandom"])?.into()),
        blob_excess_gas_and_price: Some(blobs),
        slot_num: 0,
    })
}

fn parse<T: std::str::FromStr>(value: &Value) -> Option<T> {
    value.as_str()?.parse().ok()
}

fn parse_u64(value: &Value) -> Option<u64> {
    parse::<U256>(value)?.try_into().ok()
}
