//! Creates a devnet's PoW ledger with the founders registered, and mines on it.

use std::path::Path;

use hypernode_cli_support::error::CommandError;
use hypernode_cli_support::exit::Exit;
use hypernode_cli_support::text::output::print_stderr;
use hypernode_core::types::clock::Timestamp;
use hypernode_core::types::hash::hash;
use hypernode_core::types::key::PublicKey;
use hypernode_core::types::network::Network;
use hypernode_core::types::pow::{COIN, PowAddress, RegistryRequestKind};
use hypernode_node::disk::ledger::{DummyError, DummyLedger, DummyTransaction};

/// The name of the ledger in the directory of a devnet.
pub const LEDGER_FILE: &str = "ledger.db";
/// The coins that each owner has beside its collateral.
const COINS_FOR_FEES: i128 = 100;
/// How many blocks are mined on top of the registrations. This must exceed the ledger's `depth`.
const CONFIRMATIONS: u64 = 4;
/// The time between the blocks that are mined before the devnet starts.
const PREMINED_BLOCK_GAP_MS: u64 = 1_000;
const BLOCKS_IN_SLOT: u64 = 2;
/// The fee of a transaction: a hundredth of a coin.
pub const FEE: i128 = COIN / 100;

/// Somebody who has coins when the devnet starts.
pub(super) struct Holder {
    pub owner: PowAddress,
    /// The weight for which the coins are enough.
    pub weight: u8,
    /// The data of the registration, if it is sent before round 0.
    pub registration: Option<String>,
}

pub(crate) struct Miner {
    ledger: DummyLedger,
    block_interval_ms: u64,
    next_block_at: Timestamp,
    /// Whether the last attempt failed, so that a lasting error is logged only once.
    is_failing: bool,
}

/// The PoW address that registers a node. It is derived from the node's public key.
pub(crate) fn owner_address(key: &PublicKey) -> PowAddress {
    let digest = hash("devnet-owner", &[&key.0]);
    PowAddress(*digest.0.first_chunk().expect("a digest has 32 bytes"))
}

/// Makes the ledger of a devnet: its founders are registered well before round 0.
pub(super) fn create_ledger(
    path: &Path,
    network: &Network,
    holders: &[Holder],
) -> Result<(), CommandError> {
    premine(path, network, holders).map_err(|error| ledger_failure(path, &error))
}

/// Creates the ledger, funds the holders, and mines and confirms their registrations.
fn premine(path: &Path, network: &Network, holders: &[Holder]) -> Result<(), DummyError> {
    let mut at = Timestamp(network.clock.origin.0 - (CONFIRMATIONS + 4) * PREMINED_BLOCK_GAP_MS);
    let mut ledger = DummyLedger::create(path, at)?;

    for holder in holders {
        let stake = i128::from(holder.weight) * i128::from(network.collateral());
        ledger.send(&DummyTransaction {
            sender: "faucet".to_owned(),
            recipient: holder.owner.to_string(),
            amount: (stake + COINS_FOR_FEES) * COIN,
            fee: 0,
            operation: String::new(),
            data: String::new(),
        })?;
    }
    at = at.plus(PREMINED_BLOCK_GAP_MS);
    ledger.mine("miner", at)?;

    for holder in holders {
        let Some(data) = holder.registration.clone() else { continue };
        let sender = holder.owner.to_string();
        ledger.send(&registry_transaction(sender, RegistryRequestKind::Register, data))?;
    }
    for _ in 0..=CONFIRMATIONS {
        at = at.plus(PREMINED_BLOCK_GAP_MS);
        ledger.mine("miner", at)?;
    }
    Ok(())
}

impl Miner {
    /// Opens the ledger of an existing devnet for mining.
    pub(crate) fn open(path: &Path, network: &Network) -> Result<Miner, CommandError> {
        let ledger = DummyLedger::open(path).map_err(|error| ledger_failure(path, &error))?;
        let block_interval_ms = network.clock.slot_ms / BLOCKS_IN_SLOT;
        Ok(Miner { ledger, block_interval_ms, next_block_at: Timestamp(0), is_failing: false })
    }

    /// Mines a block when it is time for one.
    pub(crate) fn mine_if_due(&mut self, now: Timestamp) {
        if now < self.next_block_at {
            return;
        }
        self.next_block_at = now.plus(self.block_interval_ms);
        let mined = self.ledger.mine("miner", now);
        if !self.is_failing
            && let Err(error) = &mined
        {
            print_stderr(format_args!("the PoW ledger stands still: {error}"));
        }
        self.is_failing = mined.is_err();
    }
}

/// Builds a transaction that registers or unregisters a member. The sender pays the fee.
pub fn registry_transaction(
    sender: String,
    kind: RegistryRequestKind,
    data: String,
) -> DummyTransaction {
    let operation = kind.operation().to_owned();
    DummyTransaction { recipient: sender.clone(), sender, amount: 0, fee: FEE, operation, data }
}

/// Converts an error of a dummy ledger into a failure with advice.
pub fn ledger_failure(file: &Path, error: &DummyError) -> CommandError {
    let (exit, code, action) = match error {
        DummyError::Exists => (Exit::Failed, "exists", "name another file, or remove it"),
        DummyError::Missing => {
            (Exit::Missing, "missing", "make one with `hypernode pow-ledger new FILE`")
        }
        DummyError::Foreign => {
            (Exit::Damaged, "foreign", "a real ledger is only read: use one of `pow-ledger new`")
        }
        DummyError::Disk(_) => (Exit::Storage, "disk", "make room, or look at the disk"),
        DummyError::Database(_) => (Exit::Failed, "database", "look at the file and its folder"),
    };
    let message = format!("ledger {}", file.display());
    CommandError::new(exit, code, message).with_cause(error).action(action)
}
