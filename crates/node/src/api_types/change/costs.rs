//! What a holder should know before a change: whether the old board still earns, a weight that rises
//! unasked, the fee, the shares that are lost, and the place in a full network.

use hypernode_core::types::clock::words;
use hypernode_core::types::pow::coins;

use super::LabelledText;
use super::situation::{Sender, Situation};
use super::steps::{new_weight, open_fees};
use crate::settings::change::{ChangeGoal, ChangeKind};

/// A node earns from this many rounds after the seal that admits it (`docs/protocol.md` §6).
const NEWCOMER_ROUNDS: u64 = 2;
const HOUR_MS: u64 = 3_600_000;

pub(super) fn list(situation: &Situation, goal: &ChangeGoal) -> Vec<LabelledText> {
    let mut costs = Vec::new();
    if goal.kind.replaces_board() {
        costs.push(LabelledText::new(
            "old_board",
            "Old board",
            describe_old_board(situation, goal),
        ));
    }
    if goal.kind != ChangeKind::Leave
        && let Some(reward) = situation.wanted_reward(goal)
    {
        costs.push(LabelledText::new("reward", "Rewards to", reward));
    }
    if let Some(text) = describe_higher_weight(situation, goal) {
        costs.push(LabelledText::new("weight", "Weight", text));
    }

    costs.push(LabelledText::new("fee", "Fee", describe_fee(situation, goal)));
    costs.push(LabelledText::new("shares", "Lost shares", describe_lost_shares(situation, goal)));
    costs.push(LabelledText::new("place", "Place in the network", describe_place(situation, goal)));
    costs
}

fn describe_old_board(situation: &Situation, goal: &ChangeGoal) -> String {
    let node = goal.old_node.as_deref().unwrap_or_default();
    let state = match situation.old_board(goal).filter(|old| old.is_registered) {
        _ if needs_new_key(situation, goal) => {
            "is this board's own address. Go on only if it comes from the stolen board's backup"
        }
        Some(old) if old.is_running => "still earns for you",
        Some(_) => "earns nothing, because it does not answer",
        None => "earns nothing at present",
    };
    format!("{node} {state}.")
}

/// `None` unless the ledger gives more weight than the holder has asked for, which ties up more coins.
fn describe_higher_weight(situation: &Situation, goal: &ChangeGoal) -> Option<String> {
    let weight = new_weight(situation, goal);
    if weight <= goal.weight {
        return None;
    }

    let held = coins(situation.collateral_units(weight));
    let unit = &situation.terms.unit;
    Some(format!(
        "It rises to {weight}, since your {unit} are enough for that. If you then keep less than \
         {held}, the registration ends."
    ))
}

fn describe_fee(situation: &Situation, goal: &ChangeGoal) -> String {
    let is_leaving = goal.kind == ChangeKind::Leave;
    match situation.terms.sender {
        Sender::Wallet if needs_new_key(situation, goal) => "That of two transactions.".to_owned(),
        Sender::Wallet => format!("{} coins in all.", coins(open_fees(situation, goal))),
        Sender::Relative(_) => "That of one or two ordinary transactions.".to_owned(),
        Sender::Program(_) if is_leaving => "That of one ordinary transaction.".to_owned(),
        Sender::Program(_) => "That of two ordinary transactions.".to_owned(),
    }
}

fn describe_lost_shares(situation: &Situation, goal: &ChangeGoal) -> String {
    let terms = &situation.terms;
    // A transaction must be deep enough when a round begins, which is half a round later on average.
    // It counts from that round's seal, which takes another round.
    let block_ms = situation.ledger.as_ref().map_or(0, |ledger| ledger.block_ms);
    let counts_after_ms =
        terms.blocks_to_count.saturating_mul(block_ms).saturating_add(terms.round_ms * 3 / 2);
    let newcomer_ms = NEWCOMER_ROUNDS * terms.round_ms;
    let counts_after = round_for_people(counts_after_ms);

    // A seal between two transactions drops the node for a round, and makes it a newcomer.
    let with_gap = round_for_people(newcomer_ms + terms.round_ms);
    let is_one_transaction = matches!(terms.sender, Sender::Relative(_));
    let old_board_earns = needs_new_key(situation, goal)
        || situation.old_board(goal).is_some_and(|old| old.is_running);

    match goal.kind {
        ChangeKind::Leave => format!(
            "This board stops earning about {counts_after} after the transaction. What it has \
             earned until then still counts for the next payout."
        ),
        ChangeKind::TopUp | ChangeKind::Reward if is_one_transaction => {
            format!(
                "None. The old registration earns until the new one counts, in about {counts_after}."
            )
        }
        ChangeKind::TopUp | ChangeKind::Reward => format!(
            "Usually none, if you send the second transaction as soon as it appears. Otherwise the \
             board earns nothing for about {with_gap}. The change counts after about {counts_after}."
        ),
        ChangeKind::NewBoard | ChangeKind::Stolen if !old_board_earns => format!(
            "None by this change. This board earns about {} after the last transaction.",
            round_for_people(counts_after_ms.saturating_add(newcomer_ms))
        ),
        ChangeKind::NewBoard | ChangeKind::Stolen => {
            let least = round_for_people(newcomer_ms);
            let gap = if is_one_transaction { least } else { format!("{least} to {with_gap}") };
            format!(
                "Those of about {gap}, in which neither board earns. The old one stops about \
                 {counts_after} after you send."
            )
        }
    }
}

fn describe_place(situation: &Situation, goal: &ChangeGoal) -> &'static str {
    match (situation.terms.is_full, goal.kind) {
        (false, ChangeKind::Leave) => "The network has room, so you could come back.",
        (false, _) => "The network has room, so you need not wait for one.",
        (true, ChangeKind::Leave) => "The network is full. To come back, you may have to wait.",
        (true, _) => {
            "You may lose it. The network is full, and your new registration goes behind all that \
             are waiting. It earns nothing until enough members have left."
        }
    }
}

fn needs_new_key(situation: &Situation, goal: &ChangeGoal) -> bool {
    goal.old_node.as_ref() == Some(&situation.node)
}

/// Writes a duration in words, rounded to whole hours if it is two hours or more.
fn round_for_people(ms: u64) -> String {
    if ms < 2 * HOUR_MS {
        return words(ms);
    }
    format!("{} hours", ms.saturating_add(HOUR_MS / 2) / HOUR_MS)
}
