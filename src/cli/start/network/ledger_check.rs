//! Compares a network file with the coin's ledger, to find what would go wrong at the launch.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::rc::Rc;
use std::time::Duration;

use hypernode_cli_support::text::output::{escape_path, shell_quote};
use hypernode_cli_support::text::progress::Progress;
use hypernode_core::coin::registry::leavers::find_entry;
use hypernode_core::coin::registry::ledger::LedgerFollower;
use hypernode_core::coin::registry::payees::LargePayee;
use hypernode_core::contract::ledger_news::{LedgerError, LedgerNews};
use hypernode_core::types::checkpoint::Registered;
use hypernode_core::types::clock::Timestamp;
use hypernode_core::types::network::{Founder, Network};
use hypernode_core::types::pow::Coin;
use hypernode_node::api_types::wallet::describe_large_payees;
use hypernode_node::disk::ledger::LedgerFile;
use hypernode_units::date;
use hypernode_units::duration::words;

use super::launch_check::{Risk, founder_title, launch_time, registration_data};

/// The time between blocks is averaged over this many of the newest ones.
const SAMPLE_BLOCKS: u64 = 100;
/// A registry is known only after a block that is newer than the round's start. Blocks come at
/// random, and median times lag by six of them, so a round should see this many.
const ADVISED_BLOCKS_PER_ROUND_MIN: u64 = 10;
/// A node remembers this many blocks after the last one that was mined before the round.
const BLOCKS_PER_ROUND_MAX: u64 = 4_096;
/// Ordinary reorganisations should be shorter than `depth`, both in blocks and in time.
const ADVISED_DEPTH_MIN: u64 = 6;
const ADVISED_DEPTH_MS_MIN: u64 = 10 * 60_000;
/// The longest that a registration or a sale should wait for its depth.
const ADVISED_DELAY_MS_MAX: u64 = 24 * 3_600_000;
/// A PoW node locks its ledger while it writes a block. The check waits for 5 s at most.
const LOCK_TRIES: usize = 100;
const LOCK_PAUSE: Duration = Duration::from_millis(50);
const PROGRESS_INTERVAL: Duration = Duration::from_millis(500);

/// What the checks need of a ledger.
struct Ledger {
    /// Sorted by address.
    registered: Vec<Registered>,
    /// A sentence about each reward address with more than a third of the weight.
    large_payees: Vec<String>,
    height: u64,
    newest_mined_at: Timestamp,
    /// The mean time between blocks. It is above 0.
    block_ms: u64,
}

/// Reads the whole ledger. Returns the risks of launching the network on it, and notes.
pub(super) fn find_risks_and_notes(
    network: &Network,
    network_file: &Path,
    path: &Path,
    now: Timestamp,
) -> (Vec<Risk>, Vec<String>) {
    let ledger = match read(network, path) {
        Ok(ledger) => ledger,
        Err(risk) => return (vec![risk], Vec::new()),
    };
    let explain_command = format!(
        "hypernode registry explain --network {} --ledger {}",
        shell_quote(network_file),
        shell_quote(path)
    );

    let mut risks = check_progress(network, &ledger, now);
    risks.extend(check_block_time(network, ledger.block_ms));
    for (item, founder) in network.founders.iter().enumerate() {
        let risk = check_founder(network, &ledger, founder, &explain_command, now);
        risks.extend(risk.map(|risk| Risk { item: Some(item), ..risk }));
    }
    if now < launch_time(network) {
        risks.extend(check_strangers(network, &ledger, &explain_command));
    }
    (risks, ledger.large_payees)
}

#[allow(clippy::disallowed_methods, reason = "the command does nothing else while it waits")]
fn read(network: &Network, path: &Path) -> Result<Ledger, Risk> {
    let mut file = LedgerFile::new(path);
    let mut progress = Progress::new();
    let mut follower = LedgerFollower::new(Rc::new(network.clone()));
    // `times` says when each of the newest blocks was mined, by height.
    let mut times = BTreeMap::new();
    let mut tries = 0;
    while !follower.is_current() {
        let news = file.read(follower.tip(), PROGRESS_INTERVAL);
        match &news {
            LedgerNews::Blocks { blocks, .. } => {
                times.extend(
                    blocks.iter().filter_map(|block| Some((block.height, block.mined_at?))),
                );
                tries = 0;
            }
            LedgerNews::Fault(LedgerError::Locked) if tries < LOCK_TRIES => {
                std::thread::sleep(LOCK_PAUSE);
                tries += 1;
            }
            LedgerNews::Fault(fault) => return Err(unreadable(path, fault)),
            LedgerNews::Anew | LedgerNews::Gone { .. } => {}
        }

        follower.receive(&news);
        let tip = follower.tip().map_or(0, |tip| tip.height);
        // This also drops the blocks above the tip, which have been rolled back.
        times.retain(|height, _| tip.checked_sub(*height).is_some_and(|age| age < SAMPLE_BLOCKS));
        progress.show(format_args!("reading the ledger: block {tip} "));
    }

    if let Some((height, what)) = follower.damage() {
        return Err(unreadable(
            path,
            &LedgerError::Damaged(format!("from block {height} on: {what}")),
        ));
    }
    let (Some((first, oldest)), Some((height, newest))) = (times.pop_first(), times.pop_last())
    else {
        let message = "it has fewer than two recent blocks with a reward and a time";
        let action = "wait for the PoW node; a program that writes the ledger must give each block a reward row";
        return Err(Risk::new("ledger_empty", "ledger", message, action));
    };

    let mut registered = Vec::from_iter(follower.registry().by_owner().copied());
    registered.sort_by_key(|entry| entry.address);
    Ok(Ledger {
        large_payees: describe_large_payees(
            network,
            &LargePayee::find(&registered),
            follower.registry(),
        ),
        registered,
        height,
        newest_mined_at: newest,
        block_ms: (newest.since(oldest) / (height - first)).max(1),
    })
}

fn unreadable(path: &Path, fault: &LedgerError) -> Risk {
    let message = format!("{}: {fault}", escape_path(path));
    Risk::new("ledger_unreadable", "ledger", message, fault.action())
}

/// Checks where the ledger and the clock stand today.
fn check_progress(network: &Network, ledger: &Ledger, now: Timestamp) -> Vec<Risk> {
    let mut risks = Vec::new();
    let height = ledger.height;
    let round_ms = network.clock.round_ms();

    let age_ms = now.since(ledger.newest_mined_at);
    let ahead_ms = ledger.newest_mined_at.since(now);
    if age_ms > round_ms {
        let message = format!(
            "its newest block, {height}, is {} old, so nobody could join or leave",
            words(age_ms)
        );
        let action = "see whether the PoW node runs and is in sync, and whether the coin is mined";
        risks.push(Risk::new("ledger_stale", "ledger", message, action));
    } else if ahead_ms > round_ms {
        let message = format!(
            "its newest block, {height}, is dated {} from now, so it would count late",
            words(ahead_ms)
        );
        let action = "check this machine's clock, and that the ledger's times are Unix seconds";
        risks.push(Risk::new("ledger_ahead", "ledger", message, action));
    }

    let first = network.ledger.first_height;
    if first > height + 1 {
        let wait = words((first - height).saturating_mul(ledger.block_ms));
        let message = format!(
            "the ledger is at block {height}, so registrations are ignored for about {wait}"
        );
        let action = format!("lower it to {height}, or let nobody register before block {first}");
        risks.push(Risk::new("first_height_ahead", "ledger.first_height", message, action));
    }

    if now >= launch_time(network) {
        let began = date::format_to_second(launch_time(network));
        let message = format!(
            "the first round began on {began}, and founders that start late must listen before they sign"
        );
        let action =
            "unless the network runs already, choose a time by which all founders are ready";
        risks.push(Risk::new("origin_passed", "origin", message, action));
    }
    risks
}

/// Checks the length of rounds, the depth and the step against the time between the coin's blocks.
fn check_block_time(network: &Network, block_ms: u64) -> Vec<Risk> {
    let mut risks = Vec::new();
    let pace = format!("with a block every {}", words(block_ms));
    let clock = network.clock;
    let rules = &network.ledger;

    let blocks_per_round = clock.slot_ms * u64::from(clock.slots) / block_ms;
    if blocks_per_round < ADVISED_BLOCKS_PER_ROUND_MIN {
        let message = format!(
            "{pace}, rounds can end before their registry is known, and then nobody joins or leaves"
        );
        let needed_ms = block_ms.saturating_mul(ADVISED_BLOCKS_PER_ROUND_MIN);
        let action =
            format!("set it to at least {}", needed_ms.div_ceil(1000 * u64::from(clock.slots)));
        risks.push(Risk::new("round_short", "slot_seconds", message, action));
    } else if blocks_per_round > BLOCKS_PER_ROUND_MAX {
        let message = format!("{pace}, a round can have more blocks than a node remembers");
        let action = format!("keep rounds below {}", words(BLOCKS_PER_ROUND_MAX * block_ms));
        risks.push(Risk::new("round_long", "slot_seconds", message, action));
    }

    let advised = ADVISED_DEPTH_MIN.max(ADVISED_DEPTH_MS_MIN.div_ceil(block_ms.max(1000)));
    if rules.depth < advised {
        let message = format!(
            "{pace}, an ordinary reorganisation can undo a registration that already counts"
        );
        risks.push(Risk::new(
            "depth_shallow",
            "ledger.depth",
            message,
            format!("set it to at least {advised}"),
        ));
    }

    let delay_ms = (rules.depth + rules.step).saturating_mul(block_ms);
    if delay_ms > ADVISED_DELAY_MS_MAX {
        let message = format!(
            "{pace}, a newcomer waits up to {}, and a seller earns for as long",
            words(delay_ms)
        );
        let action =
            format!("keep depth and step together within {}", ADVISED_DELAY_MS_MAX / block_ms);
        risks.push(Risk::new("changes_slow", "ledger.step", message, action));
    }
    risks
}

fn check_founder(
    network: &Network,
    ledger: &Ledger,
    founder: &Founder,
    explain_command: &str,
    now: Timestamp,
) -> Option<Risk> {
    let who = founder_title(network, founder);
    let address = network.address_of(&founder.public_key);
    let Some(entry) = find_entry(&ledger.registered, &address) else {
        let message = format!(
            "{who} is not registered: it earns nothing, and the first four who register take its vote"
        );
        let how = match Coin::of(network) {
            Some(_) => "with `hypernode-wallet register`, from a wallet",
            None => "from an address of its own",
        };
        let action = format!(
            "register {} {how} that holds {} coins plus the fee; if you have, wait until it is mined; \
             after that, `{explain_command}` says why it does not count",
            registration_data(network, founder),
            network.collateral()
        );
        return Some(Risk::new("founder_unregistered", "founders", message, action));
    };

    if let Some(listed) = founder.endpoint
        && listed.ip.is_ipv4()
        && !entry.ip.is_unspecified()
        && listed != entry.endpoint()
    {
        let message = format!("{who} is registered at {}, not at {listed}", entry.endpoint());
        let action = format!(
            "correct the endpoint, and see in `{explain_command}` that the owner is the right one"
        );
        return Some(Risk::new("founder_differs", "founders.endpoint", message, action));
    }

    // Nodes count the ledger without its newest `depth` blocks, and only in whole steps. So the
    // registration counts once the ledger has the height `needed`.
    let rules = &network.ledger;
    let needed = entry.since.next_multiple_of(rules.step) + rules.depth;
    let wait_ms = needed.saturating_sub(ledger.height).saturating_mul(ledger.block_ms);

    // The wait runs from the newest block. Once the launch has passed, it is too late to move it.
    let launch = launch_time(network);
    let counts_too_late = now < launch && wait_ms > launch.since(ledger.newest_mined_at);
    if !counts_too_late {
        return None;
    }

    let message = format!(
        "the registration of {who} counts from block {needed}, which is expected after the launch"
    );
    let action = format!("move `origin` to more than {} from now", words(wait_ms));
    Some(Risk::new("founder_late", "founders", message, action))
}

/// Warns if others than the founders could stop the seals from the first day.
fn check_strangers(network: &Network, ledger: &Ledger, explain_command: &str) -> Option<Risk> {
    let founders: BTreeSet<_> =
        network.founders.iter().map(|founder| network.address_of(&founder.public_key)).collect();
    let total_weight: u64 = ledger.registered.iter().map(|entry| u64::from(entry.weight)).sum();
    let strangers = ledger.registered.iter().filter(|entry| !founders.contains(&entry.address));
    let stranger_weight: u64 = strangers.map(|entry| u64::from(entry.weight)).sum();
    if stranger_weight == 0 || 3 * stranger_weight < total_weight {
        return None;
    }

    let message = format!(
        "others than the founders hold {stranger_weight} of the registered weight of {total_weight}, enough to stop the seals"
    );
    let action = format!(
        "see who they are in `{explain_command}`; if they belong to another network, choose another prefix or first height"
    );
    Some(Risk::new("strangers_registered", "ledger.first_height", message, action))
}
