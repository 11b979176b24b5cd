//! Guides a holder through a change of the registration: a new board, a stolen one, more coins, a
//! new reward address, or leaving.
//!
//! The ledger has no transaction that changes a registration. It can only end one and take another,
//! and a transaction in the wrong order is refused and still costs its fee. So [`plan`] compares the
//! ledger with the holder's goal, and lists the steps that are left. It remembers nothing. A rollback,
//! a restart, or a transaction that was sent without it just gives the next plan.
//!
//! | question | file |
//! |---|---|
//! | What do the ledger and the newest seal say? | `change/situation.rs` |
//! | What does the holder want, or what should we propose? | `change/goal.rs` |
//! | Which transactions get there? | `change/steps.rs` |
//! | What does it cost? | `change/costs.rs` |

use hypernode_core::report::holder::{HolderStatus, Stage};
use hypernode_core::types::clock::Timestamp;
use hypernode_core::types::network::Network;
use serde::{Deserialize, Serialize};

use super::labelled_text::LabelledText;
use super::wallet::{Recipe, read_wallet_text};
use crate::settings::change::{ChangeGoal, ChangeKind};
pub(crate) use goal::{ChangeRefusal, ChangeRequest};
pub(crate) use situation::{OldBoard, Situation};

mod costs;
mod goal;
mod situation;
mod steps;

/// The way from what the ledger has to what the holder wants.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct ChangeDocument {
    pub kind: ChangeKind,
    /// False for a preview, and for a change that the node proposes.
    pub is_begun: bool,
    pub is_done: bool,
    pub headline: String,
    pub summary: String,
    /// The weight of the new registration.
    pub weight: u8,
    /// Who gets its rewards, if that is known.
    pub reward: Option<String>,
    /// The address of the node that this one replaces.
    pub old_node: Option<String>,
    /// What to know before the first step: whether the old board earns, and what the change costs.
    pub costs: Vec<LabelledText>,
    /// In order. Only the first one that is not done may be carried out.
    pub steps: Vec<ChangeStep>,
    /// The message for the phone, once the board that was replaced is no longer needed.
    pub old_board_notice: Option<String>,
}

/// A transaction to send, or something to wait for.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub struct ChangeStep {
    /// `new_key`, `add_coins`, `end`, `register`, `replace`, `earn` or `switch_off`.
    pub id: String,
    pub title: String,
    pub is_done: bool,
    pub text: String,
    /// Why the step must wait. Its transaction is then left out.
    pub obstacle: Option<String>,
    /// What went wrong with an earlier attempt.
    pub refusal: Option<String>,
    pub expected_at: Option<Timestamp>,
    /// What to copy into a wallet or a terminal.
    pub fields: Vec<LabelledText>,
    /// What a wallet can scan in place of that.
    pub qr: Option<String>,
    /// How to do without the command, with another wallet.
    pub by_hand: Option<String>,
    /// The steps in each wallet, which say more than `fields` and `by_hand`. Empty on Bismuth.
    #[serde(default)]
    pub recipes: Vec<Recipe>,
}

impl ChangeDocument {
    /// The change that is under way, or else one that the holder probably wants.
    pub(crate) fn find(situation: &Situation, begun: Option<&ChangeGoal>) -> Option<Self> {
        let begun = begun
            .filter(|goal| !situation.has_outlived(goal))
            .map(|goal| plan(situation, goal).into_begun());
        if begun.as_ref().is_some_and(|change| !change.is_done) {
            return begun;
        }

        let proposed = situation.propose().map(|goal| plan(situation, &goal));
        proposed.or(begun)
    }

    /// The one step that may be taken now.
    pub fn next_step(&self) -> Option<&ChangeStep> {
        self.steps.iter().find(|step| !step.is_done)
    }

    fn into_begun(self) -> ChangeDocument {
        let (headline, summary) = match self.next_step() {
            Some(step) => (progress_title(self.kind), format!("Next step: {}.", step.title)),
            None => ("The change is complete", describe_result(&self)),
        };
        ChangeDocument { is_begun: true, headline: headline.to_owned(), summary, ..self }
    }
}

/// Compares the ledger with a goal, and gives the transactions that get there, in order.
pub(crate) fn plan(situation: &Situation, goal: &ChangeGoal) -> ChangeDocument {
    let steps = steps::list(situation, goal);
    let is_done = steps.iter().all(|step| step.is_done);
    let (headline, summary) = situation.introduce(goal);

    let is_old_board_gone = situation.old_board(goal).is_none();
    let old_board_notice = match &goal.old_node {
        Some(node) if is_done && is_old_board_gone => {
            Some(describe_replaced_board(goal.kind, node))
        }
        _ => None,
    };

    ChangeDocument {
        kind: goal.kind,
        is_begun: false,
        is_done,
        headline,
        summary,
        weight: steps::new_weight(situation, goal),
        reward: situation.wanted_reward(goal).cloned(),
        old_node: goal.old_node.clone(),
        costs: costs::list(situation, goal),
        steps,
        old_board_notice,
    }
}

fn describe_replaced_board(kind: ChangeKind, node: &str) -> String {
    match kind {
        ChangeKind::Stolen => format!("Your new board earns. The stolen one, {node}, is shut out."),
        _ => format!("Your new board earns. The old one, {node}, may be switched off."),
    }
}

/// Removes the core's warnings about a state that the holder has chosen. The core would warn that
/// the old registration pays another address, and between the two transactions of a change it would
/// advise switching the board off.
pub(crate) fn drop_expected_warnings(
    holder: &mut HolderStatus,
    goal: &ChangeGoal,
    given_reward: Option<&str>,
    network: &Network,
) {
    let Some(facts) = &holder.ledger_facts else {
        let height = holder.registration.height;
        excuse_old_reward(holder, goal, height);
        return;
    };
    let entry_height = facts.entry.map(|entry| entry.since);
    let wanted = given_reward.or(goal.reward.as_deref());
    let wanted = wanted.and_then(|text| read_wallet_text(network, text));
    let has_ended_as_planned = facts.ended.is_some_and(|ended| {
        goal.has_to_end(ended.since, ended.weight, Some(ended.reward) == wanted)
    });
    excuse_old_reward(holder, goal, entry_height);

    let registration = &mut holder.registration;
    let is_between_registrations = matches!(registration.stage, Stage::Ending | Stage::Ended);
    if is_between_registrations && has_ended_as_planned && goal.kind != ChangeKind::Leave {
        let next = "That is part of your change. Keep the board running, and send the new \
                    registration that it shows.";
        registration.next = Some(next.to_owned());
        registration.next_at = None;
    }
}

fn excuse_old_reward(holder: &mut HolderStatus, goal: &ChangeGoal, entry_height: Option<u64>) {
    let is_old_entry = entry_height.is_some_and(|height| height <= goal.height);
    let is_expected =
        goal.kind == ChangeKind::Reward && is_old_entry && !has_warning(holder, "owner_differs");
    if !is_expected || !has_warning(holder, "reward_differs") {
        return;
    }

    holder.warnings.retain(|warning| !matches!(&*warning.code, "reward_differs" | "new_key"));
    if holder.registration.stage == Stage::Active {
        holder.why_no_earnings = None;
    }
}

fn has_warning(holder: &HolderStatus, code: &str) -> bool {
    holder.warnings.iter().any(|warning| warning.code == code)
}

fn progress_title(kind: ChangeKind) -> &'static str {
    match kind {
        ChangeKind::NewBoard => "This board is taking the old one's place",
        ChangeKind::Stolen => "This board is taking the stolen one's place",
        ChangeKind::TopUp => "You are adding coins",
        ChangeKind::Reward => "You are changing your reward address",
        ChangeKind::Leave => "You are leaving",
    }
}

fn describe_result(change: &ChangeDocument) -> String {
    if change.kind == ChangeKind::Leave {
        return "The registration has ended, and this board may be switched off.".to_owned();
    }

    let payee = change.reward.as_ref().map(|reward| format!(", for {reward}")).unwrap_or_default();
    let mut text = format!("This board earns with weight {}{payee}.", change.weight);
    text += match change.kind {
        ChangeKind::NewBoard => " The old board may be switched off. Make a backup of this one.",
        ChangeKind::Stolen => {
            " Make a backup of it. The thief can read where your alerts go, and may guess the old \
             board's password, so choose new ones."
        }
        ChangeKind::TopUp | ChangeKind::Reward | ChangeKind::Leave => "",
    };
    text
}

#[cfg(test)]
mod tests;
