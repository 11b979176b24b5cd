//! `pow-ledger new|mine|pay|register|unregister|rollback`: a PoW ledger for private networks,
//! without a PoW node.

use std::path::{Path, PathBuf};
use std::time::Duration;

use argh::{ArgsInfo, FromArgs};
use hypernode_cli_support::error::{CommandError, CommandResult};
use hypernode_cli_support::global_options::GlobalOptions;
use hypernode_cli_support::input::period;
use hypernode_cli_support::text::output::Output;
use hypernode_core::types::clock::Timestamp;
use hypernode_core::types::pow::{RegistryRequestKind, units_of_decimal};
use hypernode_node::disk::ledger::{DummyError, DummyLedger, DummyTransaction};
use hypernode_node::host::clock::SystemClock;
use hypernode_services::devnet::ledger::{FEE, ledger_failure, registry_transaction};
use hypernode_units::duration;
use hypernode_units::number::{format_count, parse_positive};
use serde::Serialize;

/// The most blocks that one command may mine.
const POW_BLOCKS_PER_COMMAND_MAX: u64 = 100_000;

/// Write a PoW ledger for a private network, without a PoW node: `devnet --ledger` makes one and
/// mines on it.
#[derive(FromArgs, ArgsInfo, Debug)]
#[argh(subcommand, name = "pow-ledger")]
pub(crate) struct PowLedger {
    #[argh(subcommand)]
    pub action: Action,
}

#[derive(FromArgs, ArgsInfo, Debug)]
#[argh(subcommand)]
pub(crate) enum Action {
    New(New),
    Mine(Mine),
    Pay(Pay),
    Register(Register),
    Unregister(Unregister),
    Rollback(Rollback),
}

/// Make a new ledger with one block.
#[derive(FromArgs, ArgsInfo, Debug)]
#[argh(subcommand, name = "new")]
pub(crate) struct New {
    /// time of its block: a day or time in UTC, Unix seconds, or 7d for a week ago; now otherwise
    #[argh(option, from_str_fn(period::parse_time_or_seconds))]
    pub at: Option<u64>,

    /// the file to make
    #[argh(positional)]
    pub file: PathBuf,
}

/// Mine blocks; what waits goes into the first of them.
#[derive(FromArgs, ArgsInfo, Debug)]
#[argh(subcommand, name = "mine")]
pub(crate) struct Mine {
    /// how many; 1 otherwise
    #[argh(option, from_str_fn(parse_positive), default = "1")]
    pub blocks: u64,

    /// time of the first: a day or time in UTC, Unix seconds, or 7d for a week ago; now otherwise
    #[argh(option, from_str_fn(period::parse_time_or_seconds))]
    pub at: Option<u64>,

    /// time between two of them, such as 1s or 1m; none otherwise
    #[argh(option, from_str_fn(duration::parse))]
    pub spacing: Option<Duration>,

    /// who gets the reward
    #[argh(option, default = "\"miner\".to_owned()")]
    pub miner: String,

    /// the ledger
    #[argh(positional)]
    pub file: PathBuf,
}

/// Pay coins; those of the faucet cost nothing.
#[derive(FromArgs, ArgsInfo, Debug)]
#[argh(subcommand, name = "pay")]
pub(crate) struct Pay {
    /// who pays; a faucet without end otherwise
    #[argh(option, default = "\"faucet\".to_owned()")]
    pub from: String,

    /// who is paid
    #[argh(option)]
    pub to: String,

    /// coins, such as 10000 or 12.5
    #[argh(option)]
    pub amount: String,

    /// the ledger
    #[argh(positional)]
    pub file: PathBuf,
}

/// Register a member: whatever is given is sent, right or wrong.
#[derive(FromArgs, ArgsInfo, Debug)]
#[argh(subcommand, name = "register")]
pub(crate) struct Register {
    /// who sends it and holds the collateral
    #[argh(option)]
    pub owner: String,

    /// data field, `ip:port:address[,key=value]`: see `hypernode registry register`
    #[argh(option)]
    pub data: String,

    /// the ledger
    #[argh(positional)]
    pub file: PathBuf,
}

/// Unregister a member, as its owner or as the controller.
#[derive(FromArgs, ArgsInfo, Debug)]
#[argh(subcommand, name = "unregister")]
pub(crate) struct Unregister {
    /// who sends it
    #[argh(option)]
    pub sender: String,

    /// data field, as it was registered
    #[argh(option)]
    pub data: String,

    /// the ledger
    #[argh(positional)]
    pub file: PathBuf,
}

/// Take the newest blocks away, as when another chain wins.
#[derive(FromArgs, ArgsInfo, Debug)]
#[argh(subcommand, name = "rollback")]
pub(crate) struct Rollback {
    /// how many
    #[argh(option, from_str_fn(parse_positive))]
    pub blocks: u64,

    /// the ledger
    #[argh(positional)]
    pub file: PathBuf,
}

#[derive(Serialize)]
struct LedgerSummary {
    height: i64,
    /// The number of transactions that wait for a block.
    waiting: u64,
}

impl PowLedger {
    pub(crate) fn run(self, global: &GlobalOptions, out: &mut Output) -> CommandResult {
        let (ledger, file) = match self.action {
            Action::New(New { at, file }) => (DummyLedger::create(&file, time_or_now(at)), file),
            Action::Mine(mine) if mine.blocks > POW_BLOCKS_PER_COMMAND_MAX => {
                let message = format!("--blocks: at most {POW_BLOCKS_PER_COMMAND_MAX} at once");
                return Err(CommandError::usage(message));
            }
            Action::Mine(mine) => (mine.run(), mine.file),
            Action::Pay(Pay { from, to, amount, file }) => {
                (send(&file, &payment(from, to, &amount)?), file)
            }
            Action::Register(Register { owner, data, file }) => {
                let transaction = registry_transaction(owner, RegistryRequestKind::Register, data);
                (send(&file, &transaction), file)
            }
            Action::Unregister(Unregister { sender, data, file }) => {
                let transaction =
                    registry_transaction(sender, RegistryRequestKind::Unregister, data);
                (send(&file, &transaction), file)
            }
            Action::Rollback(Rollback { blocks, file }) => (roll_back(&file, blocks), file),
        };

        let report = ledger
            .and_then(|ledger| {
                Ok(LedgerSummary { height: ledger.height()?, waiting: ledger.waiting()? })
            })
            .map_err(|error| ledger_failure(&file, &error))?;

        let mut text = format!("{}: block {}", file.display(), report.height);
        if report.waiting > 0 {
            text +=
                &format!(", {} for the next block", format_count(report.waiting, "transaction"));
        }
        out.report(global.json, "pow-ledger", &report, &text)
    }
}

impl Mine {
    fn run(&self) -> Result<DummyLedger, DummyError> {
        let mut ledger = DummyLedger::open(&self.file)?;
        let mut at = time_or_now(self.at);
        let spacing = self.spacing.unwrap_or_default().as_millis();
        let spacing = u64::try_from(spacing).unwrap_or(u64::MAX);
        for _ in 0..self.blocks {
            ledger.mine(&self.miner, at)?;
            at = at.plus(spacing);
        }
        Ok(ledger)
    }
}

fn roll_back(file: &Path, blocks: u64) -> Result<DummyLedger, DummyError> {
    let mut ledger = DummyLedger::open(file)?;
    ledger.roll_back(blocks)?;
    Ok(ledger)
}

fn send(file: &Path, sent: &DummyTransaction) -> Result<DummyLedger, DummyError> {
    let ledger = DummyLedger::open(file)?;
    ledger.send(sent)?;
    Ok(ledger)
}

fn payment(
    sender: String,
    recipient: String,
    coins: &str,
) -> Result<DummyTransaction, CommandError> {
    let amount = units_of_decimal(coins).filter(|units| *units >= 0).ok_or_else(|| {
        CommandError::usage(format!("--amount: {coins:?} is no amount of coins, such as 12.5"))
    })?;
    Ok(DummyTransaction {
        sender,
        recipient,
        amount,
        fee: FEE,
        operation: String::new(),
        data: String::new(),
    })
}

fn time_or_now(at: Option<u64>) -> Timestamp {
    at.map_or_else(|| SystemClock::start().now().wall, Timestamp)
}
