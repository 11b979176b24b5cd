//! Reads a PoW ledger from its start and builds the registry from it, for a command.

use std::path::Path;
use std::time::Duration;

use hypernode_cli_support::error::CommandError;
use hypernode_cli_support::exit::Exit;
use hypernode_cli_support::text::output::print_stderr;
use hypernode_cli_support::text::progress::Progress;
use hypernode_core::coin::registry::ledger::PowBlockRef;
use hypernode_core::contract::ledger_news::{LedgerError, LedgerNews};
use hypernode_core::rules::registration::Verdict;
use hypernode_core::rules::registry::{Change, Registry};
use hypernode_core::rules::registry_cutoff::RegistryCutoff;
use hypernode_core::types::checkpoint::Registered;
use hypernode_core::types::clock::Round;
use hypernode_core::types::network::Network;
use hypernode_core::types::pow::{LedgerTip, PowBlock, RegistryRequest};
use hypernode_node::disk::ledger::LedgerFile;
use hypernode_node::host::clock::SystemClock;
use hypernode_rewards::registrations::RegistrationSpan;

use super::failure;

/// The time between two updates of the progress line.
const PROGRESS_INTERVAL: Duration = Duration::from_millis(500);
/// How often to start over if the ledger rolls back while it is read.
const REPLAY_ATTEMPTS_MAX: usize = 3;
/// The PoW node locks its ledger while it writes a block, which takes milliseconds. A command waits
/// for 5 s at most.
const LOCK_TRIES: usize = 100;
const LOCK_PAUSE: Duration = Duration::from_millis(50);

/// How much of the ledger to replay.
#[derive(Debug, Clone, Copy)]
pub(crate) enum ReplayExtent {
    Everything,
    Height(u64),
    /// Up to the last block that counts for this round's registry.
    Round(Round),
}

/// The result of replaying a ledger.
pub(crate) struct Replay {
    pub registry: Registry,
    /// Rows with a verdict, in ledger order.
    pub rows: Vec<(RegistryRequest, Verdict)>,
    /// Members that were dropped for lack of collateral, each with the height of the block.
    pub dropped: Vec<(u64, Registered)>,
    /// The last block of the ledger that the registry takes into account.
    pub height: u64,
    /// Whether future blocks of the ledger may still change the registry of the requested round.
    pub registry_may_change: bool,
}

impl ReplayExtent {
    /// What `--height` and `--round` mean together.
    pub(crate) fn from_args(height: Option<u64>, round: Option<u64>) -> Result<Self, CommandError> {
        match (height, round) {
            (Some(_), Some(_)) => {
                Err(CommandError::usage("--height and --round exclude each other"))
            }
            (Some(height), None) => Ok(ReplayExtent::Height(height)),
            (None, Some(round)) => Ok(ReplayExtent::Round(Round(round))),
            (None, None) => Ok(ReplayExtent::Everything),
        }
    }
}

/// Replays a ledger up to `extent`. It stops at a damaged block, with a warning.
pub(crate) fn replay(
    path: &Path,
    network: &Network,
    extent: ReplayExtent,
) -> Result<Replay, CommandError> {
    retry_from_start(path, |file| try_replay(file, network, extent))
}

/// All registrations that a ledger has ever had.
pub(crate) fn replay_registrations(
    path: &Path,
    network: &Network,
) -> Result<Vec<RegistrationSpan>, CommandError> {
    retry_from_start(path, |file| {
        let mut registry = Registry::of(network);
        let mut spans = Vec::new();
        let mut damage = None;
        let is_read = read_blocks_while(file, |block| {
            for change in registry.apply(block).0.changes {
                if let Change::Removed(entry) = change {
                    spans.push(RegistrationSpan::new(&entry, Some(block.height)));
                }
            }
            damage.clone_from(&block.damage);
            damage.is_none()
        })?;
        if let Some(what) = damage {
            return Err(failure(path, &LedgerError::Damaged(what)));
        }

        spans.extend(registry.by_owner().map(|entry| RegistrationSpan::new(entry, None)));
        Ok(is_read.then_some(spans))
    })
}

/// Repeats `read` while it returns `None`, which says that the ledger has changed under it.
fn retry_from_start<T>(
    path: &Path,
    read: impl Fn(&mut LedgerFile) -> Result<Option<T>, CommandError>,
) -> Result<T, CommandError> {
    for _ in 0..REPLAY_ATTEMPTS_MAX {
        let mut file = LedgerFile::new(path);
        // The first pass may find that rows are out of order. `file` remembers that, so a second
        // pass can succeed.
        for _ in 0..2 {
            if let Some(found) = read(&mut file)? {
                return Ok(found);
            }
        }
    }
    let message = format!("ledger {} changes while it is read", path.display());
    Err(CommandError::new(Exit::Later, "ledger_moves", message).action("try again"))
}

/// The ledger's newest block, found without reading all of it.
pub(super) fn newest_block(path: &Path) -> Option<LedgerTip> {
    retry_while_locked(|| LedgerFile::new(path).newest_block()).ok()?
}

/// A warning if an answer about the present rests on a ledger that has stopped growing.
pub(super) fn stale_warning(
    path: &Path,
    network: &Network,
    extent: ReplayExtent,
) -> Option<String> {
    let tip = newest_block(path)?;
    let now = SystemClock::start().now().wall;
    if tip.is_fresh(now, network.clock.round_ms()) || !matches!(extent, ReplayExtent::Everything) {
        return None;
    }
    Some(format!("the ledger is stale: {}; check that the PoW node runs", tip.describe_age(now)))
}

/// One attempt; `None` when the ledger has to be read from the start again.
fn try_replay(
    file: &mut LedgerFile,
    network: &Network,
    extent: ReplayExtent,
) -> Result<Option<Replay>, CommandError> {
    let (height, registry_may_change) = match extent {
        ReplayExtent::Everything => (u64::MAX, false),
        ReplayExtent::Height(height) => (height, false),
        // For a round, a first pass over the ledger finds the last block that counts.
        ReplayExtent::Round(round) => {
            let mut cutoff = RegistryCutoff::new(network, round);
            let is_read = read_blocks_while(file, |block| {
                if block.damage.is_some() {
                    return false;
                }
                cutoff.observe(block.height, block.mined_at);
                true
            })?;
            if !is_read {
                return Ok(None);
            }
            (cutoff.height(&network.ledger), !cutoff.is_settled())
        }
    };

    let registry = Registry::of(network);
    let mut replay =
        Replay { registry, rows: Vec::new(), dropped: Vec::new(), height, registry_may_change };
    let mut last_applied = 0;
    let mut damage = None;
    let is_read = read_blocks_while(file, |block| {
        if block.height > height {
            return false;
        }
        if let Some(what) = &block.damage {
            damage = Some((block.height, what.clone()));
            return false;
        }

        let (_, applied) = replay.registry.apply(block);
        let requests = replay.registry.orders(block).cloned();
        replay.rows.extend(requests.zip(applied.verdicts));
        replay.dropped.extend(applied.dropped.into_iter().map(|member| (block.height, member)));
        last_applied = block.height;
        true
    })?;

    if let Some((at, what)) = damage {
        print_stderr(format_args!(
            "the ledger is damaged from block {at} on, which does not count: {what}"
        ));
    }

    // A ledger that ends before the first block that counts may belong to another network.
    let first = network.ledger.first_height;
    let ends_before_first = last_applied > 0 && last_applied < first;
    if is_read && ends_before_first && height >= first {
        let name = &network.name;
        print_stderr(format_args!(
            "network {name} counts registrations from block {first} on; is --network missing?"
        ));
    }

    if matches!(extent, ReplayExtent::Everything) {
        replay.height = last_applied;
    }
    Ok(is_read.then_some(replay))
}

/// Calls `ask` again while the PoW node has the ledger locked.
#[allow(clippy::disallowed_methods, reason = "the command does nothing else")]
pub(crate) fn retry_while_locked<T>(
    mut ask: impl FnMut() -> Result<T, LedgerError>,
) -> Result<T, LedgerError> {
    for _ in 0..LOCK_TRIES {
        match ask() {
            Err(LedgerError::Locked) => std::thread::sleep(LOCK_PAUSE),
            other => return other,
        }
    }
    ask()
}

/// Passes each block to `visit`, until that returns false or the ledger ends. Returns false if
/// reading must start over.
fn read_blocks_while(
    file: &mut LedgerFile,
    mut visit: impl FnMut(&PowBlock) -> bool,
) -> Result<bool, CommandError> {
    let mut tip: Option<PowBlockRef> = None;
    let mut progress = Progress::new();
    loop {
        let news = retry_while_locked(|| match file.read(tip, PROGRESS_INTERVAL) {
            LedgerNews::Fault(fault) => Err(fault),
            news => Ok(news),
        });
        match news.unwrap_or_else(LedgerNews::Fault) {
            LedgerNews::Blocks { blocks, end, .. } => {
                let wants_more = blocks.iter().all(&mut visit);
                if !wants_more || end {
                    return Ok(true);
                }
                if let Some(last) = blocks.last() {
                    tip = Some(last.block_ref());
                    progress.show(format_args!("reading the ledger: block {} ", last.height));
                }
            }
            LedgerNews::Anew | LedgerNews::Gone { .. } => return Ok(false),
            LedgerNews::Fault(fault) => return Err(failure(file.path(), &fault)),
        }
    }
}
