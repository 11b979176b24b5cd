//! What is owed to the holders, when they are paid next, and how long the paying wallet lasts.
//!
//! Each reader computes the amount owed and the next payout from the announced plan and the reports
//! of payouts. A node has no access to a wallet, so it knows the balance, and what a share of the
//! block rewards comes to, only from the timer that pays from its own machine.

use hypernode_core::types::clock::{Round, Timestamp};
use hypernode_core::types::pow::{coins, units_of_decimal};
use hypernode_rewards::plan::{ExpectedPayout, NextPayoutDocument};
use hypernode_units::date::format_in_words;
use hypernode_units::number::format_count;
use serde::{Deserialize, Serialize};

use super::READING_AGE_MS_MAX;
use super::earnings::TimerEarnings;

/// What the holders have earned since the last reported payout, by the announced plan.
#[derive(Debug, Default, Serialize, Deserialize)]
pub struct OwedDocument {
    /// Null if it is unknown. A plan that pays each round pays less if some rounds had no blocks.
    pub amount: Option<String>,
    /// How many periods are over, and not reported as paid. Null if that is unknown.
    pub ended_periods: Option<u64>,
    pub message: String,
}

/// The next payout. Its figures are null if nothing is announced.
#[derive(Debug, Default, Serialize, Deserialize)]
pub struct PlannedPayoutDocument {
    /// When its period ends. Sending takes some time after that.
    pub due_at: Option<Timestamp>,
    pub is_overdue: Option<bool>,
    /// Whether it is due, and waits because no rounds are sealed.
    #[serde(default)]
    pub is_delayed: bool,
    /// With a share of the block rewards, only the paying server knows it, once the period is over.
    pub amount: Option<String>,
    pub message: String,
}

/// The wallet from which this machine's timer pays. Only the node's owner gets its figures.
#[derive(Debug, Default, Serialize, Deserialize)]
pub struct TreasuryDocument {
    /// What it may spend. Null if that is unknown or hidden.
    pub balance: Option<String>,
    /// How many whole payouts that covers, with their highest fees, if no coins come in. Null without
    /// a balance, and if it lasts as far as the plan has fixed amounts.
    pub periods: Option<u64>,
    pub message: String,
}

/// What the readers have announced.
pub(crate) struct PayoutFacts {
    pub unit: String,
    /// `None` without a plan.
    pub planned: Option<NextPayoutDocument>,
    /// By the plan, or else by the last payout.
    pub expected: Option<ExpectedPayout>,
    pub first_unpaid_round: Option<Round>,
    /// `None` before the first seal.
    pub sealed_round: Option<Round>,
    /// Whether the node still fetches blocks or records, and so may lack the newest reports.
    pub is_behind: bool,
    /// `None` unless a timer on this machine has counted them.
    pub earnings: Option<TimerEarnings>,
}

/// What a client may learn about the wallet of this machine's timer.
pub(crate) enum TimerWallet {
    Hidden,
    NoTimer,
    /// The timer has left no balance, since it fails early or is of an earlier release.
    Unread,
    Read(WalletReading),
}

/// The key `wallet` of the timer's status file.
#[derive(Deserialize)]
pub(crate) struct WalletReading {
    pub balance: String,
    pub periods: Option<u64>,
    /// In Unix seconds.
    pub read_at: u64,
}

impl OwedDocument {
    fn unknown(why: &str) -> OwedDocument {
        OwedDocument { message: why.to_owned(), ..Default::default() }
    }
}

impl PlannedPayoutDocument {
    fn unknown(why: &str) -> PlannedPayoutDocument {
        PlannedPayoutDocument { message: why.to_owned(), ..Default::default() }
    }
}

impl TreasuryDocument {
    fn unknown(why: &str) -> TreasuryDocument {
        TreasuryDocument { message: why.to_owned(), ..Default::default() }
    }
}

impl PayoutFacts {
    pub(super) fn describe_owed(&self, now: Timestamp) -> OwedDocument {
        if self.is_behind {
            return OwedDocument::unknown(
                "This node is still catching up, and may lack the newest reports.",
            );
        }
        let (Some(planned), Some(from)) = (&self.planned, self.first_unpaid_round) else {
            return OwedDocument::unknown("No plan is announced.");
        };
        let Some(to) = self.sealed_round.filter(|round| *round >= from) else {
            let message = format!("No round from {from} on is sealed yet.");
            return OwedDocument { amount: Some(coins(0)), ended_periods: Some(0), message };
        };

        let ended_periods = match to.0.checked_sub(planned.to.0) {
            Some(rounds_after) => 1 + rounds_after / planned.plan.rounds,
            None => 0,
        };
        let (amount, rounds) = match planned.plan.units_for(from, to) {
            Some(units) => {
                (Some(coins(units.into())), format!("By the plan, for {}.", name_rounds(from, to)))
            }
            None => self.describe_shared_rewards(from, to, now),
        };
        let state = match ended_periods {
            0 if planned.due_at <= now => {
                "Their period is over, but not sealed to its end.".to_owned()
            }
            0 => "Their period is not over yet.".to_owned(),
            1 => "One period is over, and not reported as paid.".to_owned(),
            count => format!("Of those, {count} periods are over, and not reported as paid."),
        };
        let message = format!("{rounds} {state}");
        OwedDocument { amount, ended_periods: Some(ended_periods), message }
    }

    /// What is owed by a plan that shares the block rewards, and a sentence about it.
    fn describe_shared_rewards(
        &self,
        from: Round,
        to: Round,
        now: Timestamp,
    ) -> (Option<String>, String) {
        let doubt = format!("It depends on the block rewards of {}", name_rounds(from, to));
        let Some(earnings) = &self.earnings else {
            return (None, format!("{doubt}, which the timer on the paying server counts."));
        };
        let Some(sum) = earnings.add_up(from, to, now) else {
            return (None, format!("{doubt}, which the timer has not counted yet."));
        };

        let counted = name_rounds(from, sum.last_round);
        let rest = if sum.last_round < to { " Later rounds are not counted yet." } else { "" };
        (Some(coins(sum.units)), format!("By the plan and the block rewards, for {counted}.{rest}"))
    }

    /// What the next payout shares of the block rewards, if the timer has counted all its rounds.
    fn count_next_shared_rewards(&self, now: Timestamp) -> Option<String> {
        let to = self.planned.as_ref()?.to;
        let sum = self.earnings.as_ref()?.add_up(self.first_unpaid_round?, to, now)?;
        (sum.last_round == to).then(|| coins(sum.units))
    }

    pub(super) fn describe_next(
        &self,
        now: Timestamp,
        have_seals_stopped: bool,
    ) -> PlannedPayoutDocument {
        if self.is_behind {
            return PlannedPayoutDocument::unknown("It is known once this node has caught up.");
        }
        let Some(next) = &self.expected else {
            return PlannedPayoutDocument::unknown("No plan is announced.");
        };

        let due = format_in_words(next.due_at);
        let is_delayed = have_seals_stopped && next.due_at <= now;
        let time = if is_delayed {
            format!("It is delayed until seals go on. It was due after {due}.")
        } else if have_seals_stopped {
            format!("It is due after {due}, if seals go on by then.")
        } else if next.is_overdue {
            format!("It is overdue since {due}.")
        } else {
            format!("It is due after {due}.")
        };
        let basis = match &self.planned {
            Some(planned) => format!("The plan is {}.", planned.plan.describe(&self.unit)),
            None => "That assumes that you pay as last time.".to_owned(),
        };
        PlannedPayoutDocument {
            due_at: Some(next.due_at),
            is_overdue: Some(next.is_overdue),
            is_delayed,
            amount: next.amount.clone().or_else(|| self.count_next_shared_rewards(now)),
            message: format!("{time} {basis}"),
        }
    }
}

fn name_rounds(from: Round, to: Round) -> String {
    if from == to { format!("round {to}") } else { format!("rounds {from} to {to}") }
}

impl TimerWallet {
    pub(super) fn describe(&self, unit: &str, now: Timestamp) -> TreasuryDocument {
        let reading = match self {
            TimerWallet::Hidden => {
                return TreasuryDocument::unknown("Only this node's owner may see it.");
            }
            TimerWallet::NoTimer => {
                return TreasuryDocument::unknown(
                    "No timer pays from this machine. Look on the server that pays.",
                );
            }
            TimerWallet::Unread => {
                return TreasuryDocument::unknown("The timer has not read its wallet yet.");
            }
            TimerWallet::Read(reading) => reading,
        };

        let Some(units) = units_of_decimal(&reading.balance) else {
            return TreasuryDocument::unknown(
                "The timer's status is damaged. Its next run replaces it.",
            );
        };
        let read_at = Timestamp::from_secs(reading.read_at);
        if now.since(read_at) > READING_AGE_MS_MAX {
            let since = format_in_words(read_at);
            return TreasuryDocument::unknown(&format!(
                "The timer has not read its wallet since {since}."
            ));
        }

        let message = match reading.periods {
            Some(0) => format!("That is too little for a payout and its fees. Add {unit}."),
            Some(count) => format!(
                "That lasts for {} with fees, if nothing comes in.",
                format_count(count, "period")
            ),
            None => {
                "That covers all fixed amounts of the plan. Block rewards pay the rest.".to_owned()
            }
        };
        TreasuryDocument { balance: Some(coins(units)), periods: reading.periods, message }
    }
}
