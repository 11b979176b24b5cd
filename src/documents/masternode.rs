//! The answers for the holder of a node. The core makes all but the shares, which are read from the
//! database.

use std::collections::BTreeSet;

use hypernode_core::contract::event::step::IntendedRegistration;
use hypernode_core::contract::tables::Reader;
use hypernode_core::internal::registry::leavers::Departures;
use hypernode_core::internal::registry::ledger::LedgerExtract;
use hypernode_core::internal::report::holder::HolderStatus;
use hypernode_core::internal::report::turns::TurnOutcome;
use hypernode_core::node::Node;
use hypernode_core::types::clock::{DAY_MS, Round, Timestamp};
use hypernode_core::types::compact::CollectTree;
use hypernode_core::types::hash::Hash;
use hypernode_core::types::network::Network;
use serde::{Deserialize, Serialize};

use super::payout::PayoutDocument;
use super::wallet::WalletDocument;
use super::{FigureDocument, PeriodDocument, TurnsDocument};
use crate::units::number::format_count;

const NOTHING_MISSED: &str = "It missed nothing.";

/// `hypernode.masternode/1`.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct MasternodeDocument {
    #[serde(flatten)]
    pub status: HolderStatus,
    pub given: GivenDocument,
    pub shares: SharesDocument,
    /// Null where wallets send an operation and data, as Bismuth's does.
    #[serde(default)]
    pub wallet: Option<WalletDocument>,
    /// A sentence about each reward address with more than a third of the registered weight.
    #[serde(default)]
    pub large_payees: Vec<String>,
}

/// What the operator has said that the registration should contain.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct GivenDocument {
    #[serde(flatten)]
    pub intended: IntendedRegistration,
    /// Whether the configuration gives the addresses, so that the API cannot change them.
    pub configured: bool,
}

/// The body of `POST /v1/masternode`. An empty text clears a value, and null keeps it.
#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct GivenChange {
    pub owner: Option<String>,
    pub reward: Option<String>,
    pub ip: Option<String>,
}

/// This node's shares in the present UTC day, and in the last seven. A period is null if none of
/// its rounds is sealed, or if the node has no figures of it.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub(crate) struct SharesDocument {
    pub today: Option<PeriodShare>,
    pub week: Option<PeriodShare>,
    /// Null until a reader has reported a payout.
    #[serde(default)]
    pub last_payout: Option<PayoutDocument>,
}

/// What this node has earned and missed in some rounds, counted as `rewards` does.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) struct PeriodShare {
    pub from: Round,
    pub to: Round,
    pub shares: u64,
    pub all_shares: u64,
    pub percent: f64,
    /// The rounds in which the node was heard.
    pub rounds: u64,
    /// The rounds in which it was a member, and was not heard. Only these cost shares.
    pub missed_rounds: u64,
    pub blocks: u64,
    pub missed_slots: u64,
    /// The listed turns since `from` that were lost or missed. Unlike `missed_slots`, this includes
    /// rounds that have no block or no seal.
    #[serde(default)]
    pub failed_turns: u64,
    pub message: String,
}

/// What the node has read in its PoW ledger (`hypernode.ledger/1`).
#[derive(Serialize, Deserialize)]
pub(crate) struct LedgerDocument {
    pub network_id: Hash,
    #[serde(flatten)]
    pub extract: LedgerExtract,
}

impl MasternodeDocument {
    /// Adds what the sealed chain says about the node's last turns.
    pub(crate) fn add_turns(&mut self, turns: &TurnsDocument, now: Timestamp) {
        let turn = &mut self.status.turn;
        let last_block = turns.recent.iter().rfind(|it| it.outcome == TurnOutcome::Forged);
        turn.last_block_at = last_block.map(|it| it.starts_at);
        turn.message.extend(turns.describe_last_failure(now).map(|it| format!(" {it}")));
        for period in self.shares.today.iter_mut().chain(&mut self.shares.week) {
            let failed =
                turns.recent.iter().filter(|it| it.has_failed() && it.round >= period.from);
            period.failed_turns = failed.count() as u64;
            if period.failed_turns > 0 {
                let text =
                    format!("It missed or lost {}.", format_count(period.failed_turns, "turn"));
                period.message = period.message.replace(NOTHING_MISSED, &text);
            }
        }
    }
}

impl SharesDocument {
    /// Reads the shares. `day` counts days since 1970.
    pub(crate) fn read(
        db: &dyn Reader,
        (node, network): (&Node, &Network),
        day: u64,
        departures: &mut Departures,
    ) -> Self {
        let start_of = |day: u64| {
            network.clock.first_round_from(Timestamp(day * DAY_MS)).max(network.first_round)
        };
        let mut read = |from| PeriodShare::read(db, (node, network), from, departures);
        let joined = node.sealed_state().figures.of(&node.address()).map(|it| it.since.next());
        let mut since = |first_day: u64| {
            read(start_of(first_day)).or_else(|| {
                // A node that has jumped to a recent seal has no figures from before that.
                let later: BTreeSet<Round> =
                    (first_day..=day).map(start_of).chain(joined).collect_tree();
                let mut share =
                    later.range(start_of(first_day).next()..).copied().find_map(&mut read)?;
                share.message += &format!(" This counts only from round {}.", share.from);
                Some(share)
            })
        };
        let (today, week) = (since(day), since(day.saturating_sub(6)));
        let last_payout = PayoutDocument::read(db, (node, network), departures);
        SharesDocument { today, week, last_payout }
    }

    /// The periods that are known, with their names.
    pub(crate) fn periods(&self) -> impl Iterator<Item = (&'static str, &PeriodShare)> {
        let all = [("today", &self.today), ("week", &self.week)];
        all.into_iter().filter_map(|(name, period)| Some((name, period.as_ref()?)))
    }
}

impl PeriodShare {
    fn read(
        db: &dyn Reader,
        (node, network): (&Node, &Network),
        from: Round,
        departures: &mut Departures,
    ) -> Option<PeriodShare> {
        let to = Some(node.sealed_state().round).filter(|to| from <= *to)?;
        let ledger = node.ledger().registry();
        let period = PeriodDocument::read(db, (network, ledger), (from, to), departures)?;
        let from = Some(period.figures.from).filter(|from| *from <= to)?;
        let (payees, address) = (period.into_payees(), node.address().to_string());
        let own = |count: fn(&FigureDocument) -> u64| -> u64 {
            payees.iter().filter(|it| it.address == address).map(count).sum()
        };
        let (shares, all_shares) = (own(|it| it.shares), payees.iter().map(|it| it.shares).sum());
        let percent = (1e5 * shares as f64 / u64::max(all_shares, 1) as f64).round() / 1e3;
        let (rounds, blocks) = (own(|it| it.rounds), own(|it| it.blocks));
        // A node has an entry for each of its reward addresses, and their periods overlap.
        let as_member = payees.iter().filter(|it| it.address == address).map(|it| it.of_rounds);
        let missed_rounds = as_member.max().unwrap_or_default().saturating_sub(rounds);
        let missed_slots = own(|it| it.slots).saturating_sub(blocks);
        let (all_rounds, all_slots) = (rounds + missed_rounds, blocks + missed_slots);
        let earned = format!("{percent} % of the rewards ({shares} of {all_shares} shares).");
        let message = match missed_rounds + missed_slots {
            _ if all_rounds == 0 => "No shares, since it was not active.".to_owned(),
            0 => format!("{earned} {NOTHING_MISSED}"),
            _ => format!(
                "{earned} It missed {missed_rounds} of {all_rounds} rounds, and {missed_slots} of \
                 {all_slots} turns."
            ),
        };
        Some(PeriodShare {
            from,
            to,
            shares,
            all_shares,
            percent,
            rounds,
            missed_rounds,
            blocks,
            missed_slots,
            failed_turns: 0,
            message,
        })
    }
}
