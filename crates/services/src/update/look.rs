//! One look at the board, and whether it shows the board to be worse than before an update.
//!
//! An update must not be judged by whether the node is healthy. The network may stand still, or the
//! node may be broken and need just this update. So the board's state is noted first, as a
//! [`Baseline`], and each later look is compared with that.
//!
//! This program may be the old version, while the status comes from the version on trial. So these
//! fields of the status must keep their names in all versions:
//! `version`, `health`, `time`, `uptime_ms`, `round_ms`, `masternode`,
//! `peers.masternodes`, `peers.to_dial`, `seal.index`, `update.since`, `sign_state.vote.index`,
//! `beats.awaits_vote`, `round`, `holder.shares.week`, the `voting`, `stage` and `height` of
//! `holder.registration`, and the `code` and `health` of each reason.

use std::collections::BTreeSet;

use hypernode_core::report::health::Health;
use hypernode_core::report::reasons::{AlertKind, ReasonKind};
use hypernode_core::types::clock::SealIndex;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::earning::EarningReport;
use super::version::Version;

/// The reasons that say in different words that connections are missing. They count as one fault.
const CONNECTION_FAULTS: [&str; 6] =
    ["no_peers", "few_peers", "open_ports_missing", "line_down", "members_unreachable", "no_ipv4"];

/// What a look at the board has found.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Look {
    /// Nothing answers.
    Down,
    /// The node is still opening its database, which takes minutes on a slow card.
    Opening,
    /// The card has no node yet, and its set-up page has run for so long.
    SetupPage {
        uptime_ms: u64,
    },
    Running(NodeReport),
}

/// What the updater reads in a node's status.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct NodeReport {
    pub version: Option<Version>,
    /// A node whose storage has failed does not tell it.
    pub uptime_ms: Option<u64>,
    pub health: Health,
    /// The health without the reasons that say that the whole network stands still.
    pub own_health: Health,
    /// The codes of the node's own reasons for being degraded, or worse.
    pub faults: BTreeSet<String>,
    /// Whether another member is connected.
    pub has_members: bool,
    /// Whether the other members have been gone for long, so that the node seals alone.
    pub is_last_member: bool,
    /// Whether the node is too old for its network, and so follows no blocks.
    pub is_outdated: bool,
    /// `None` among friends.
    pub coin: Option<CoinReport>,
    /// `None` among friends.
    pub earning: Option<EarningReport>,
}

/// How a node on a coin's network takes part in the seals.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct CoinReport {
    pub round_ms: u64,
    pub is_voter: bool,
    pub newest_seal: SealIndex,
    /// The seal on which the node's key has last voted, or 0.
    pub last_vote: SealIndex,
    /// Whether the node says that it has not voted since its start.
    pub awaits_vote: bool,
}

/// How the board was before an update. The default is a healthy node.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Baseline {
    /// Whether nothing ran, or the node crashed again and again.
    pub was_down: bool,
    /// Whether the card had no node.
    had_no_node: bool,
    /// The node's health, unless it was healthy.
    health: Option<Health>,
    faults: BTreeSet<String>,
    /// Set if the node voted on a coin's seals.
    pub voting: Option<Voting>,
}

/// What is needed to find out whether a voter goes on voting.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Voting {
    pub round_ms: u64,
    last_vote: SealIndex,
}

impl Look {
    /// The uptime of the node or the set-up page. `None` if neither reports one.
    pub(super) fn uptime_ms(&self) -> Option<u64> {
        match self {
            Look::Down | Look::Opening => None,
            Look::SetupPage { uptime_ms } => Some(*uptime_ms),
            Look::Running(node) => node.uptime_ms,
        }
    }

    pub(super) fn node(&self) -> Option<&NodeReport> {
        match self {
            Look::Running(node) => Some(node),
            Look::Down | Look::Opening | Look::SetupPage { .. } => None,
        }
    }

    pub(super) fn has_run_for(&self, ms: u64) -> bool {
        match self {
            Look::Down | Look::Opening => false,
            Look::SetupPage { uptime_ms } => *uptime_ms >= ms,
            Look::Running(node) => node.uptime_ms.is_none_or(|uptime| uptime >= ms),
        }
    }
}

impl NodeReport {
    /// Reads what `hypernode status --json` has printed. `None` if no node has answered.
    pub(super) fn read(status: &Value) -> Option<NodeReport> {
        if !status["health"].is_string() {
            return None;
        }
        let health = read_health(&status["health"]);
        let reasons = status["reasons"].as_array().map_or(&[][..], Vec::as_slice);

        let mut own_health = if reasons.is_empty() { health } else { Health::Healthy };
        let mut faults = BTreeSet::new();
        for reason in reasons {
            let code = reason["code"].as_str().unwrap_or_default();
            // A standstill of the whole network says nothing about this node.
            if ReasonKind::of(code).alert == AlertKind::SealLate {
                continue;
            }
            let health = read_health(&reason["health"]);
            own_health = own_health.max(health);
            if health >= Health::Degraded {
                let is_about_connections = CONNECTION_FAULTS.contains(&code);
                faults.insert(if is_about_connections { "no_peers" } else { code }.to_owned());
            }
        }

        let outdated_since = status["update"]["since"].as_u64();
        let is_outdated = faults.contains("update_needed")
            && outdated_since.is_some_and(|since| Some(since) <= status["time"].as_u64());
        Some(NodeReport {
            version: status["version"].as_str().and_then(|version| version.parse().ok()),
            uptime_ms: status["uptime_ms"].as_u64(),
            health,
            own_health,
            faults,
            has_members: status["peers"]["masternodes"].as_u64().is_some_and(|count| count > 0),
            is_last_member: status["masternode"] == true && status["peers"]["to_dial"] == 0,
            is_outdated,
            coin: CoinReport::read(status),
            earning: EarningReport::read(status),
        })
    }

    /// Whether the node does its work. A friend who has unplugged their board does not change that.
    pub(super) fn is_well(&self) -> bool {
        let only_misses_others = self.is_last_member
            && !self.has_members
            && self.health == self.own_health
            && self.faults.iter().eq(["no_peers"]);
        self.health == Health::Healthy || only_misses_others
    }
}

/// A health that this version does not know counts as degraded.
fn read_health(name: &Value) -> Health {
    Health::deserialize(name).unwrap_or(Health::Degraded)
}

impl CoinReport {
    fn read(status: &Value) -> Option<CoinReport> {
        Some(CoinReport {
            is_voter: status["holder"]["registration"]["voting"].as_bool()?,
            round_ms: status["round_ms"].as_u64()?,
            newest_seal: SealIndex(status["seal"]["index"].as_u64()?),
            last_vote: SealIndex(status["sign_state"]["vote"]["index"].as_u64().unwrap_or(0)),
            awaits_vote: status["beats"]["awaits_vote"] == true,
        })
    }
}

impl Baseline {
    pub(super) fn of(look: &Look) -> Baseline {
        match look {
            Look::Down => Baseline { was_down: true, ..Baseline::default() },
            Look::Opening => Baseline::default(),
            Look::SetupPage { .. } => Baseline { had_no_node: true, ..Baseline::default() },
            Look::Running(node) => Baseline {
                health: (node.health != Health::Healthy).then_some(node.health),
                faults: node.faults.clone(),
                voting: Voting::of(node),
                ..Baseline::default()
            },
        }
    }

    /// What is known about the board when a version has been kept.
    pub(super) fn describe_success(&self) -> &'static str {
        if self.was_down {
            "and stays in any case, since the node did not run before. `hypernode status` says how it is now"
        } else if self.had_no_node {
            "and the page for the set-up runs"
        } else if self.health.is_some() {
            "and the node is no worse than before. `hypernode status` says how it is now"
        } else {
            "and the node is healthy"
        }
    }

    /// Whether a node has a worse `health` than before, or a fault that it did not have.
    pub(super) fn is_better_than(&self, node: &NodeReport, health: Health) -> bool {
        // A node that its owner has set up meanwhile has nothing to be compared with.
        if self.was_down || self.had_no_node {
            return false;
        }
        health > self.health.unwrap_or(Health::Healthy) || !node.faults.is_subset(&self.faults)
    }
}

impl Voting {
    /// `None` unless the node has voted on one of the last two seals, and seals still come.
    fn of(node: &NodeReport) -> Option<Voting> {
        let CoinReport { round_ms, is_voter, newest_seal, last_vote, .. } = node.coin?;
        let has_voted_lately = last_vote > SealIndex::GENESIS && last_vote + 1 >= newest_seal;
        let is_voting = is_voter && has_voted_lately && node.health == Health::Healthy;
        is_voting.then_some(Voting { round_ms, last_vote })
    }

    /// Whether the version that runs now has voted, or need not any more.
    pub(super) fn goes_on_with(&self, node: &NodeReport) -> bool {
        let Some(coin) = node.coin else { return false };
        // The version before may have cast a last vote after we had looked.
        !coin.is_voter || (coin.last_vote > self.last_vote && !coin.awaits_vote)
    }

    /// Whether the seal that the version before has voted on is still open. Then the seals had
    /// stopped before the update, and no further vote was due.
    pub(super) fn is_stalled(&self, node: &NodeReport) -> bool {
        node.coin.is_some_and(|coin| coin.newest_seal < self.last_vote)
    }
}
