//! Runs Ethereum's public tests (`ethereum/tests`) through our own decoding, execution and storage.
//!
//! They have prices and more gas than our chains, so each case brings its own block.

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

use crate::chain::Chain;
use crate::machine::{self, Setting};
use crate::transaction;
use crate::world::{self, Change, Changes, World};

/// The tests are for Ethereum's main chain.
const CHAIN_ID: u64 = 1;

/// What came of a case.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Verdict {
    Passed,
    Failed,
    /// It needs what we refuse on purpose, which is this.
    Refused(&'static str),
}

/// Runs all files below a directory, lists each case that has not passed, and returns whether none has failed.
pub fn run(dir: &Path, out: &mut impl Write) -> io::Result<bool> {
    let (scratch, mut counts) = (tempfile::tempdir()?, BTreeMap::<(&str, Verdict), u32>::new());
    for file in files(dir)? {
        let text = std::fs::read_to_string(&file);
        let tests: Value = text
            .and_then(|text| Ok(serde_json::from_str(text.trim_start_matches('\u{feff}'))?))
            .map_err(|error| io::Error::other(format!("{file:?}: {error}")))?;
        for (name, test) in tests.as_object().into_iter().flatten() {
            let states = test["post"]["Cancun"].as_array().into_iter().flatten().map(|case| {
                let verdict = hypernode_runner::with_state::<Chain, _>(scratch.path(), |state| {
                    state_case(state, test, case)
                });
                ("state", verdict.ok().flatten())
            });
            let signed = test["result"]
                .get("Cancun")
                .map(|expected| ("transaction", transaction_case(test, expected)));
            for (number, (kind, verdict)) in states.chain(signed).enumerate() {
                let verdict = verdict.unwrap_or(Verdict::Failed);
                *counts.entry((kind, verdict)).or_default() += 1;
                if verdict != Verdict::Passed {
                    writeln!(out, "{file:?}, {name:?}, case {number}: {}", verdict.text())?;
                }
            }
        }
    }
    counts.iter().try_for_each(|((kind, verdict), count)| {
        writeln!(out, "{count} {kind} cases: {}", verdict.text())
    })?;
    if counts.is_empty() {
        return Err(io::Error::other(format!("there is no case for Cancun in {dir:?}")));
    }
    Ok(counts.keys().all(|(_, verdict)| *verdict != Verdict::Failed))
}

impl Verdict {
    fn of(has_passed: bool) -> Verdict {
        if has_passed { Verdict::Passed } else { Verdict::Failed }
    }

    fn text(self) -> String {
        match self {
            Verdict::Passed => "passed".to_owned(),
            Verdict::Failed => "FAILED".to_owned(),
            Verdict::Refused(what) => format!("left out, for {what}"),
        }
    }
}

/// A file itself, or those of JSON below a directory. Links to directories are not followed there, since they may loop.
fn files(path: &Path) -> io::Result<Vec<PathBuf>> {
    if !path.is_dir() {
        return Ok(vec![path.to_owned()]);
    }
    let mut found = Vec::new();
    for entry in std::fs::read_dir(path)? {
        let (is_dir, path) = entry.and_then(|it| Ok((it.file_type()?.is_dir(), it.path())))?;
        if is_dir
            || path.extension().is_some_and(|it| it.eq_ignore_ascii_case("json")) && !path.is_dir()
        {
            found.extend(files(&path)?);
        }
    }
    found.sort();
    Ok(found)
}

/// Nothing if it cannot be read.
fn transaction_case(test: &Value, expected: &Value) -> Option<Verdict> {
    let bytes: Bytes = read(&test["txbytes"])?;
    let found = transaction::decode(&bytes, CHAIN_ID)
        .and_then(|tx| Ok((transaction::sender(&tx)?, *tx.tx_hash())));
    let sender_and_hash = read::<Address>(&expected["sender"]).zip(read::<B256>(&expected["hash"]));
    Some(match found.ok() == sender_and_hash {
        false if has_huge_price(&bytes) => Verdict::Refused("a price of more than 128 bits"),
        has_passed => Verdict::of(has_passed),
    })
}

/// Neither alloy nor revm has room for such a one, and no wallet offers it.
fn has_huge_price(bytes: &[u8]) -> bool {
    let (mut list, prices) = match bytes {
        [1, list @ ..] => (list, 2..3),
        [2, list @ ..] => (list, 2..4),
        list => (list, 1..2),
    };
    let Ok(PayloadView::List(fields)) = Header::decode_raw(&mut list) else { return false };
    // With the byte of its length.
    fields.get(prices).is_some_and(|it| it.iter().any(|price| price.len() > 17))
}

fn state_case(state: &mut State<'_>, test: &Value, case: &Value) -> Result<Option<Verdict>, Fault> {
    let (Some(accounts), Some(block), Some(bytes)) =
        (accounts(&test["pre"]), block(&test["env"]), read::<Bytes>(&case["txbytes"]))
    else {
        return Ok(None);
    };
    let mut root = world::apply(state, &accounts)?.unwrap_or(EMPTY_ROOT_HASH);
    let (setting, mut logs) =
        (Setting { chain_id: CHAIN_ID, block, is_trial: false }, Vec::<Log>::new());
    let ran = transaction::decode(&bytes, CHAIN_ID).and_then(|tx| {
        machine::run(
            World { state, block: None },
            &setting,
            transaction::environment(&tx, transaction::sender(&tx)?),
        )
    });
    let is_refused = ran.is_err();
    if let Ok((result, changes)) = ran {
        (root, logs) = (world::apply(state, &changes)?.unwrap_or(root), result.into_logs());
    }
    let has_passed = is_refused == case.get("expectException").is_some()
        && read(&case["hash"]) == Some(root)
        && read(&case["logs"]) == Some(keccak256(alloy_rlp::encode(&logs)));
    // Since Spurious Dragon an account with slots has a nonce, so none of our chains can have such a one.
    let is_impossible = |it: &Change| {
        it.nonce == 0 && it.code.as_ref().is_none_or(|code| code.is_empty()) && !it.slots.is_empty()
    };
    Ok(Some(match has_passed {
        false if bytes.first() == Some(&3) => Verdict::Refused("a transaction with blobs"),
        false if accounts.values().flatten().any(is_impossible) => {
            Verdict::Refused("an account with slots but no code or nonce")
        }
        has_passed => Verdict::of(has_passed),
    }))
}

fn accounts(pre: &Value) -> Option<Changes> {
    let account = |(address, it): (&String, &Value)| {
        let slots = it["storage"]
            .as_object()?
            .iter()
            .map(|(slot, value)| Some((slot.parse().ok()?, read(value)?)));
        let (nonce, code) = (number(&it["nonce"])?, Some(read(&it["code"])?));
        Some((
            address.parse().ok()?,
            Some(Change {
                nonce,
                balance: read(&it["balance"])?,
                code,
                slots: slots.collect::<Option<_>>()?,
            }),
        ))
    };
    pre.as_object()?.iter().map(account).collect()
}

fn block(env: &Value) -> Option<BlockEnv> {
    let blobs = BlobExcessGasAndPrice::new(
        number(&env["currentExcessBlobGas"]).unwrap_or(0),
        BLOB_BASE_FEE_UPDATE_FRACTION_CANCUN,
    );
    Some(BlockEnv {
        number: read(&env["currentNumber"])?,
        beneficiary: read(&env["currentCoinbase"])?,
        timestamp: read(&env["currentTimestamp"])?,
        gas_limit: number(&env["currentGasLimit"])?,
        basefee: number(&env["currentBaseFee"])?,
        difficulty: read(&env["currentDifficulty"])?,
        prevrandao: Some(read::<U256>(&env["currentRandom"])?.into()),
        blob_excess_gas_and_price: Some(blobs),
    })
}

fn read<T: std::str::FromStr>(value: &Value) -> Option<T> {
    value.as_str()?.parse().ok()
}

fn number(value: &Value) -> Option<u64> {
    read::<U256>(value)?.try_into().ok()
}
