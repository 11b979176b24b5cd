//! The answers for the holder of a node. Most of their content comes from the core. The node's
//! shares of the rewards are read from the database here.

use std::collections::BTreeSet;
use std::ops::RangeInclusive;

use hypernode_core::coin::registry::leavers::Departures;
use hypernode_core::coin::registry::ledger::LedgerExtract;
use hypernode_core::contract::event::IntendedRegistration;
use hypernode_core::contract::tables::DbView;
use hypernode_core::node::Node;
use hypernode_core::report::holder::HolderStatus;
use hypernode_core::report::turns::TurnOutcome;
use hypernode_core::types::clock::{DAY_MS, Round, Slot, Timestamp};
use hypernode_core::types::hash::Hash;
use hypernode_core::types::network::Network;
use hypernode_core::types::pow::PowAddress;
use hypernode_rewards::figures::FiguresDocument;
use hypernode_rewards::list::IncomeDocument;
use hypernode_rewards::payout::PayoutDocument;
use hypernode_rewards::plan::NextPayoutDocument;
use hypernode_rewards::tracker::PayoutTracker;
use hypernode_units::date::format_in_words;
use hypernode_units::number::format_count;
use serde::{Deserialize, Serialize};

use super::change::{ChangeDocument, OldBoard};
use super::wallet::{UNKNOWN_PAYEE, WalletDocument, describe_large_payees, wallet_text};
use super::{TurnsDocument, bis_link};

const NOTHING_MISSED: &str = "It missed nothing.";

/// `hypernode.masternode/1`.
#[derive(Debug, Serialize, Deserialize)]
pub struct MasternodeDocument {
    #[serde(flatten)]
    pub status: HolderStatus,
    pub given: GivenDocument,
    pub shares: SharesDocument,
    /// Null where wallets send an operation and data, as Bismuth's does.
    pub wallet: Option<WalletDocument>,
    /// A sentence about each reward address with more than a third of the registered weight.
    pub large_payees: Vec<String>,
    /// The `bis://` link of `transaction`, or else of `leave`, for Bismuth's wallets. Null on other
    /// coins, and until the owner is given.
    pub link: Option<String>,
    /// The change of the registration that is under way, or else one that the node proposes.
    pub change: Option<ChangeDocument>,
    /// The members that this node may be meant to replace.
    pub old_boards: Vec<OldBoard>,
}

/// What the operator has said that the registration should contain.
#[derive(Debug, Serialize, Deserialize)]
pub struct GivenDocument {
    #[serde(flatten)]
    pub intended: IntendedRegistration,
    /// Whether the configuration gives the addresses, so that the API cannot change them.
    pub configured: bool,
}

/// The body of `POST /v1/masternode`. An empty text clears a value, and null keeps it.
#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct GivenChange {
    pub owner: Option<String>,
    pub reward: Option<String>,
    pub ip: Option<String>,
}

/// This node's shares in the present UTC day, and in the last seven. A period is null if none of
/// its rounds is sealed, or if the node has no figures of it.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub struct SharesDocument {
    pub today: Option<PeriodShare>,
    pub week: Option<PeriodShare>,
    /// Null until a reader has reported a payout.
    pub last_payout: Option<PayoutDocument>,
    /// Null unless a reader has announced a plan.
    pub next_payout: Option<NextPayoutDocument>,
    /// The sum of the payouts that `/v1/payouts` lists. Null if the node cannot read its list.
    pub income: Option<IncomeDocument>,
}

/// What this node has earned and missed in some rounds, counted as `rewards` does.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub struct PeriodShare {
    pub from: Round,
    pub to: Round,
    pub shares: u64,
    pub all_shares: u64,
    pub percent: f64,
    /// The rounds in which the node was heard.
    pub rounds: u64,
    /// The rounds since it became a member in which it was not heard, or was not registered. Only these
    /// cost shares.
    pub missed_rounds: u64,
    pub blocks: u64,
    pub missed_slots: u64,
    /// The listed turns since `from` that were lost or missed. Unlike `missed_slots`, this includes
    /// rounds that have no block or no seal.
    pub failed_turns: u64,
    /// The reward addresses that get these shares. There are several if the node has registered
    /// again.
    pub paid_to: Vec<String>,
    pub message: String,
}

/// What the node has read in its PoW ledger (`hypernode.ledger/1`).
#[derive(Serialize, Deserialize)]
pub struct LedgerDocument {
    pub network_id: Hash,
    #[serde(flatten)]
    pub extract: LedgerExtract,
}

impl MasternodeDocument {
    /// Puts the holder's answers together. `shares` has reward addresses as the registry holds them.
    pub(crate) fn new(
        node: &Node,
        network: &Network,
        status: HolderStatus,
        given: GivenDocument,
        mut shares: SharesDocument,
    ) -> MasternodeDocument {
        let ledger = node.ledger().registry();
        let reward = given.intended.reward.as_deref().unwrap_or_default();
        let registered = status.registration.entry.as_ref().map_or("", |entry| &entry.reward);
        let guesses = [registered, reward, given.intended.owner.as_deref().unwrap_or_default()];
        let periods = shares.today.iter_mut().chain(&mut shares.week);
        for shown in periods.flat_map(|period| &mut period.paid_to) {
            if let Some(address) = PowAddress::from_shown(shown) {
                let text = wallet_text(network, ledger, &address, &guesses);
                *shown = text.unwrap_or_else(|| UNKNOWN_PAYEE.to_owned());
            }
        }

        let register = status.transaction.as_ref().and_then(|transaction| {
            let from = transaction.from.as_ref()?;
            let data = transaction.data.as_ref()?;
            Some(bis_link(from, &transaction.operation, data))
        });
        let leave =
            status.leave.as_ref().map(|leave| bis_link(&leave.from, &leave.operation, &leave.data));

        MasternodeDocument {
            wallet: WalletDocument::new(network, &status, reward),
            large_payees: describe_large_payees(network, &node.large_payees(), ledger),
            link: register.or(leave),
            change: None,
            old_boards: Vec::new(),
            status,
            given,
            shares,
        }
    }

    /// How to register on one of Bitcoin's relatives. There the collateral is an output, and each
    /// weight has a transaction of its own. `None` unless the network file names its coin.
    pub fn coin_wallet(&self) -> Option<&WalletDocument> {
        self.wallet.as_ref().filter(|wallet| wallet.coin.is_some())
    }

    /// Adds what the sealed chain says about the node's last turns.
    pub(crate) fn add_turns(&mut self, turns: &TurnsDocument, now: Timestamp) {
        let turn = &mut self.status.turn;
        let last_block = turns.recent.iter().rfind(|past| past.outcome == TurnOutcome::Forged);
        turn.last_block_at = last_block.map(|past| past.starts_at);
        if let Some(failure) = turns.describe_last_failure(now) {
            turn.message += &format!(" {failure}");
        }

        for period in self.shares.today.iter_mut().chain(&mut self.shares.week) {
            let failed =
                turns.recent.iter().filter(|past| past.has_failed() && past.round >= period.from);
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
    /// Reads the shares. `day` counts days since 1970. The next payout and the income are left out,
    /// since they change between seals.
    pub(crate) fn read(
        db: &dyn DbView,
        node: &Node,
        announced: &PayoutTracker,
        day: u64,
        departures: &mut Departures,
    ) -> Self {
        let week = PeriodShare::read(db, node, day.saturating_sub(6)..=day, None, departures);
        let today = PeriodShare::read(db, node, day..=day, week.as_ref(), departures);

        let last_report = announced.latest.all().last().cloned();
        let unit = announced.book.unit(node.network());
        let last_payout =
            last_report.map(|report| PayoutDocument::read(db, node, report, unit, departures));
        SharesDocument { today, week, last_payout, next_payout: None, income: None }
    }

    /// The reward addresses that get any of these shares.
    pub fn payees(&self) -> BTreeSet<&String> {
        self.periods().flat_map(|(_, period)| &period.paid_to).collect()
    }

    /// The periods that are known, with their names.
    pub fn periods(&self) -> impl Iterator<Item = (&'static str, &PeriodShare)> {
        let all = [("today", &self.today), ("week", &self.week)];
        all.into_iter().filter_map(|(name, period)| Some((name, period.as_ref()?)))
    }
}

/// The figures from the first of these days to the newest seal, and whether they begin with that
/// day. A node that has jumped to a recent seal has none from before that.
pub(super) fn read_days(
    db: &dyn DbView,
    node: &Node,
    network: &Network,
    days: RangeInclusive<u64>,
    departures: &mut Departures,
) -> Option<(FiguresDocument, bool)> {
    let state = node.sealed_state();
    let first = first_round_of_day(network, *days.start());
    let joined = state.figures.of(&node.address()).map(|figures| figures.since.next());
    let starts: BTreeSet<Round> =
        days.map(|day| first_round_of_day(network, day)).chain(joined).collect();

    let ledger = node.ledger().registry();
    for &from in starts.range(first..) {
        if from > state.round {
            break;
        }
        let Some(period) =
            FiguresDocument::read_with_leavers(db, network, ledger, from, state.round, departures)
        else {
            continue;
        };
        if period.from <= state.round {
            return Some((period, from == first));
        }
    }
    None
}

fn first_round_of_day(network: &Network, day: u64) -> Round {
    network.clock.first_round_from(Timestamp(day * DAY_MS)).max(network.first_round)
}

impl PeriodShare {
    /// Reads this node's share in these days. `longer` is as in [`PeriodShare::new`].
    fn read(
        db: &dyn DbView,
        node: &Node,
        days: RangeInclusive<u64>,
        longer: Option<&PeriodShare>,
        departures: &mut Departures,
    ) -> Option<PeriodShare> {
        let network = node.network();
        let (period, is_whole) = read_days(db, node, network, days, departures)?;
        let mut share = PeriodShare::new(period, &node.address().to_string(), longer);
        if !is_whole {
            let start = format_in_words(network.clock.start_of(share.from, Slot(0)));
            share.message += &format!(" This counts only from {start}.");
        }
        Some(share)
    }

    /// `longer` is a longer period with the same end. It shows whether the node was a member before
    /// `period` began.
    fn new(period: FiguresDocument, address: &str, longer: Option<&PeriodShare>) -> PeriodShare {
        let FiguresDocument { from, to, .. } = period;
        let in_longer = longer.map_or(0, |longer| longer.rounds + longer.missed_rounds);
        let possible_rounds = match period.rounds_since_joining.get(address) {
            Some(&rounds) => rounds.max(in_longer.min(period.rounds)),
            None => 0,
        };

        let mut share = PeriodShare { from, to, ..PeriodShare::default() };
        let mut slots: u64 = 0;
        for payee in period.into_payees() {
            share.all_shares += payee.shares;
            if payee.address != address {
                continue;
            }
            share.shares += payee.shares;
            share.rounds += payee.rounds;
            share.blocks += payee.blocks;
            slots += payee.slots;
            if payee.shares > 0 {
                share.paid_to.extend(payee.reward);
            }
        }

        share.percent = (1e5 * share.shares as f64 / share.all_shares.max(1) as f64).round() / 1e3;
        share.missed_rounds = possible_rounds.saturating_sub(share.rounds);
        share.missed_slots = slots.saturating_sub(share.blocks);
        share.message = share.describe();
        share
    }

    fn describe(&self) -> String {
        let PeriodShare { shares, all_shares, percent, missed_rounds, missed_slots, .. } = *self;
        let all_rounds = self.rounds + missed_rounds;
        if all_rounds == 0 {
            return "No shares, since it was not active.".to_owned();
        }

        let earned = format!("{percent} % of the rewards ({shares} of {all_shares} shares).");
        if missed_rounds == 0 && missed_slots == 0 {
            return format!("{earned} {NOTHING_MISSED}");
        }

        let all_slots = self.blocks + missed_slots;
        format!(
            "{earned} It missed {missed_rounds} of {all_rounds} rounds, and {missed_slots} of \
             {all_slots} turns."
        )
    }
}

#[cfg(test)]
mod tests {
    use hypernode_rewards::figures::FigureDocument;
    use serde_json::json;

    use super::*;

    /// A period of `rounds` in which the node has earned in `heard`.
    fn period(rounds: u64, since_joining: u64, heard: u64) -> FiguresDocument {
        let member = json!({
            "address": "own", "reward": "r", "rounds": heard, "of_rounds": heard, "shares": heard,
            "slots": 0, "blocks": 0, "tests_passed": 0, "tests_failed": 0, "tests_disputed": 0,
            "tests_disputed_as_tester": 0,
        });
        let member: FigureDocument = serde_json::from_str(&member.to_string()).unwrap();
        FiguresDocument {
            rounds,
            members: vec![member],
            rounds_since_joining: [("own".to_owned(), since_joining)].into(),
            ..FiguresDocument::default()
        }
    }

    #[test]
    fn gap_between_two_registrations_is_missed_on_each_day_that_it_touches() {
        let week = PeriodShare::new(period(150, 150, 146), "own", None);
        let today = PeriodShare::new(period(6, 3, 3), "own", Some(&week));

        assert_eq!([week.missed_rounds, today.missed_rounds], [4, 3]);
        assert!(today.message.contains("missed 3 of 6 rounds"), "{}", today.message);
    }

    #[test]
    fn rounds_before_the_first_registration_are_not_missed() {
        let week = PeriodShare::new(period(150, 3, 3), "own", None);
        let today = PeriodShare::new(period(6, 3, 3), "own", Some(&week));

        assert_eq!([week.missed_rounds, today.missed_rounds], [0, 0]);
    }
}
