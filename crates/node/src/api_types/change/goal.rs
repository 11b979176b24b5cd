//! Turns what a holder asks for into a goal, and finds the changes that nobody has asked for yet.

use hypernode_core::report::holder::Stage;
use hypernode_core::rules::registry::WEIGHT_MAX;
use hypernode_core::types::clock::DAY_MS;
use hypernode_core::types::network::Network;
use hypernode_core::types::pow::{COIN, coins};
use serde::Deserialize;

use super::situation::{Entry, Sender, Situation, parse_node};
use crate::settings::change::{ChangeGoal, ChangeKind};

/// For how long a change is still shown after its new registration was mined.
const GOAL_KEPT_MS: u64 = 7 * DAY_MS;

/// The body of `POST /v1/masternode/change`.
#[derive(Debug, Default, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct ChangeRequest {
    /// Null ends the guidance. What has been sent stays sent.
    pub kind: Option<ChangeKind>,
    /// By default that of the old registration. For `top_up`, what the owner's coins are enough
    /// for, and at least one more.
    pub weight: Option<u8>,
    /// The new address, for `reward`.
    pub reward: Option<String>,
    /// The node to replace. It may be left out if `old_boards` has only one.
    pub old_node: Option<String>,
}

/// Why a change cannot begin.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct ChangeRefusal {
    pub code: &'static str,
    pub message: &'static str,
    pub action: &'static str,
}

const NO_LEDGER: ChangeRefusal = ChangeRefusal {
    code: "no_ledger",
    message: "this board does not know yet what the ledger says",
    action: "try again in a minute",
};
const NOT_REGISTERED: ChangeRefusal = ChangeRefusal {
    code: "not_registered",
    message: "this board has no registration",
    action: "to change that of another board, open the page of that one",
};
const VOIDED: ChangeRefusal = ChangeRefusal {
    code: "voided",
    message: "the members have voided this board's registration",
    action: "only another vote of theirs can undo that",
};
const NO_ADDRESS: ChangeRefusal = ChangeRefusal {
    code: "no_address",
    message: "this board does not know your address yet",
    action: "give it the same one as the old board had",
};
const IS_OLD_BOARD: ChangeRefusal = ChangeRefusal {
    code: "is_old_board",
    message: "this board is the one that is registered",
    action: "keep it running, start the new board with your coin's join line, and choose this \
             change on the new board's page",
};
const NO_OLD_BOARD: ChangeRefusal = ChangeRefusal {
    code: "no_old_board",
    message: "no such board is registered",
    action: "check the address that you gave. If the old registration has ended, just register \
             this board",
};
const WHICH_BOARD: ChangeRefusal = ChangeRefusal {
    code: "which_board",
    message: "several boards earn for your reward address",
    action: "say which one this board replaces",
};
const HIGHEST_WEIGHT: ChangeRefusal = ChangeRefusal {
    code: "highest_weight",
    message: "this board has the highest weight, which is 3",
    action: "more coins can earn only with a further board",
};
const BAD_WEIGHT: ChangeRefusal = ChangeRefusal {
    code: "bad_weight",
    message: "the weight must be 1, 2 or 3, and higher than before if you add coins",
    action: "choose another",
};
const SAME_REWARD: ChangeRefusal = ChangeRefusal {
    code: "same_reward",
    message: "your rewards go to this address already",
    action: "enter the new one",
};

impl Situation {
    /// The goal of a change that begins now. The request's addresses must be checked already.
    pub(crate) fn make_goal(
        &self,
        kind: ChangeKind,
        request: &ChangeRequest,
    ) -> Result<ChangeGoal, ChangeRefusal> {
        if request.weight.is_some_and(|weight| !(1..=WEIGHT_MAX).contains(&weight)) {
            return Err(BAD_WEIGHT);
        }
        if self.standing.is_void {
            return Err(VOIDED);
        }

        // A change needs a fresh ledger. Only leaving does not: it is one transaction, and the
        // registration in the newest seal is enough to make it.
        let sealed_since = self.own.as_ref().map(|own| own.since);
        let height = match (&self.ledger, sealed_since) {
            (Some(ledger), _) => ledger.height.max(sealed_since.unwrap_or(0)),
            (None, Some(since)) if kind == ChangeKind::Leave => since,
            (None, _) => return Err(NO_LEDGER),
        };

        let earlier_reward = self.given.reward.clone();
        let goal =
            ChangeGoal { kind, old_node: None, weight: 1, reward: None, earlier_reward, height };
        if kind.replaces_board() {
            return self.aim_at_old_board(goal, request);
        }

        let own = self.own.as_ref().ok_or(NOT_REGISTERED)?;
        let goal = ChangeGoal { weight: own.weight, reward: own.reward.clone(), ..goal };
        match kind {
            ChangeKind::TopUp => {
                Ok(ChangeGoal { weight: self.higher_weight(own, request)?, ..goal })
            }
            ChangeKind::Reward if request.reward.is_none() || request.reward == own.reward => {
                Err(SAME_REWARD)
            }
            ChangeKind::Reward => Ok(ChangeGoal { reward: request.reward.clone(), ..goal }),
            ChangeKind::Leave | ChangeKind::NewBoard | ChangeKind::Stolen => Ok(goal),
        }
    }

    /// A change that the ledger calls for: the owner has another node, has given a new reward
    /// address, or holds coins that earn nothing.
    pub(super) fn propose(&self) -> Option<ChangeGoal> {
        let mut request = ChangeRequest::default();
        let kind = match &self.own {
            // To the board that was replaced, the owner's other node is the new one.
            None if matches!(self.standing.stage, Stage::Ending | Stage::Ended) => return None,
            None if self.other_node().is_some() => ChangeKind::NewBoard,
            // A board that runs is more likely a second one of the same holder.
            None if self.terms.sender != Sender::Wallet => {
                let dead =
                    self.old_boards.iter().find(|old| old.is_registered && !old.is_running)?;
                let has_never_registered = self.standing.stage == Stage::NotSent;
                if !has_never_registered {
                    return None;
                }
                request.old_node = Some(dead.address.clone());
                ChangeKind::NewBoard
            }
            Some(_) if self.standing.has_new_reward => {
                request.reward.clone_from(&self.given.reward);
                ChangeKind::Reward
            }
            Some(own) if self.affordable_weight(0) > own.weight => ChangeKind::TopUp,
            Some(_) | None => return None,
        };
        self.make_goal(kind, &request).ok()
    }

    /// Whether a goal is obsolete. Few holders come back to close a change that is complete, and it
    /// must not open again when something else happens to the registration.
    pub(super) fn has_outlived(&self, goal: &ChangeGoal) -> bool {
        let newer_entry = self.own.as_ref().filter(|own| own.since > goal.height);
        if goal.kind == ChangeKind::Leave && newer_entry.is_some() {
            return true;
        }
        let Some(ledger) = &self.ledger else { return false };

        let blocks_since = newer_entry.map_or(0, |own| ledger.height.saturating_sub(own.since));
        let is_long_ago = blocks_since.saturating_mul(ledger.block_ms) > GOAL_KEPT_MS;
        let has_result_ended = ledger.ended.as_ref().is_some_and(|ended| {
            let has_wanted_reward = ended.reward.as_ref() == self.wanted_reward(goal);
            !goal.has_to_end(ended.since, ended.weight, has_wanted_reward)
        });
        is_long_ago || has_result_ended
    }

    /// The reward address that the node was given, or else the goal's. The given address comes
    /// first, because the node works for no other.
    pub(super) fn wanted_reward<'a>(&'a self, goal: &'a ChangeGoal) -> Option<&'a String> {
        self.given.reward.as_ref().or(goal.reward.as_ref())
    }

    /// Fills in the addresses that a goal needs. Returns the owner and the reward address to save.
    pub(crate) fn adopt(&mut self, goal: &ChangeGoal) -> (Option<String>, Option<String>) {
        let is_by_wallet = self.terms.sender == Sender::Wallet;
        if is_by_wallet && self.given.owner.is_none() {
            // The readers tell the balance only of an owner that the node names.
            self.given.owner = self.owner().cloned();
        }

        let pays_owner = is_by_wallet && goal.reward == self.given.owner;
        if goal.kind == ChangeKind::Reward || (self.given.reward.is_none() && !pays_owner) {
            self.given.reward.clone_from(&goal.reward);
        }
        (self.given.owner.clone(), self.given.reward.clone())
    }

    /// The headline and the summary of a change that has not begun.
    pub(super) fn introduce(&self, goal: &ChangeGoal) -> (String, String) {
        let (headline, summary) = match goal.kind {
            ChangeKind::TopUp => return self.introduce_top_up(goal),
            ChangeKind::NewBoard => (
                "Your old board is still registered",
                "This board can take its place, with the same coins. It earns nothing until then.",
            ),
            ChangeKind::Stolen => (
                "Shut the stolen board out",
                "The thief cannot reach your coins or your rewards, but can act as your node. This \
                 change ends that, and registers this board with the same coins.",
            ),
            ChangeKind::Reward => (
                "Your rewards still go to the old address",
                "The address is part of the registration, so you have to register again.",
            ),
            ChangeKind::Leave => (
                "End your registration",
                "Your coins stay yours. Keep this board running until it says that it may be \
                 switched off.",
            ),
        };
        (headline.to_owned(), summary.to_owned())
    }

    fn introduce_top_up(&self, goal: &ChangeGoal) -> (String, String) {
        let weight = self.own.as_ref().map_or(1, |own| own.weight);
        let earning = u64::from(weight) * self.terms.collateral;
        let wanted = u64::from(goal.weight) * self.terms.collateral;
        let added = wanted.saturating_sub(earning);
        let unit = &self.terms.unit;
        let fixed = format!("This board has weight {weight} until you register again.");

        match self.balance().filter(|balance| *balance >= i128::from(wanted) * COIN) {
            Some(balance) => (
                format!("{added} of your {unit} earn nothing yet"),
                format!(
                    "The owner holds {} {unit}, which is enough for weight {}. {fixed}",
                    coins(balance),
                    goal.weight
                ),
            ),
            None => (
                format!("Earn with weight {}", goal.weight),
                format!("That takes {added} {unit} more, and a little for the fee. {fixed}"),
            ),
        }
    }

    fn aim_at_old_board(
        &self,
        goal: ChangeGoal,
        request: &ChangeRequest,
    ) -> Result<ChangeGoal, ChangeRefusal> {
        if request.old_node.is_none()
            && let Some(own) = &self.own
        {
            if goal.kind == ChangeKind::NewBoard {
                return Err(IS_OLD_BOARD);
            }
            // This board comes from a backup of the stolen one, so both have the same key.
            let old_node = Some(self.node.clone());
            return Ok(ChangeGoal {
                old_node,
                weight: own.weight,
                reward: own.reward.clone(),
                ..goal
            });
        }

        let goal = ChangeGoal { old_node: Some(self.choose_old_node(request)?), ..goal };
        let old = self.old_board(&goal);
        // Where the balance gives the weight, the old one is only the least to aim at.
        let chosen = if self.terms.sender == Sender::Wallet { None } else { request.weight };
        let weight = chosen.or(old.map(|old| old.weight)).unwrap_or(1);
        let reward = old.and_then(|old| old.reward.clone()).or(self.given.owner.clone());
        Ok(ChangeGoal { weight, reward, ..goal })
    }

    fn choose_old_node(&self, request: &ChangeRequest) -> Result<String, ChangeRefusal> {
        let has_address = match self.terms.sender {
            Sender::Wallet => self.given.owner.is_some(),
            Sender::Relative(_) => self.given.reward.is_some(),
            Sender::Program(_) => true,
        };
        if !has_address {
            return Err(NO_ADDRESS);
        }
        if self.terms.sender == Sender::Wallet {
            return self.other_node().cloned().ok_or(NO_OLD_BOARD);
        }

        let named = request.old_node.as_ref();
        let mut candidates = self
            .old_boards
            .iter()
            .filter(|old| old.is_registered && named.is_none_or(|named| *named == old.address));
        match (candidates.next(), candidates.next()) {
            (Some(only), None) => Ok(only.address.clone()),
            (Some(_), Some(_)) => Err(WHICH_BOARD),
            (None, _) => Err(NO_OLD_BOARD),
        }
    }

    fn higher_weight(&self, own: &Entry, request: &ChangeRequest) -> Result<u8, ChangeRefusal> {
        if own.weight >= WEIGHT_MAX {
            return Err(HIGHEST_WEIGHT);
        }
        let chosen = request.weight.unwrap_or(own.weight + 1);
        if chosen <= own.weight {
            return Err(BAD_WEIGHT);
        }
        // The ledger gives a registration all the weight that the balance is enough for.
        Ok(chosen.max(self.affordable_weight(0)))
    }

    /// The weight that the owner's balance is enough for after `fees`, or 0 if that is not known.
    pub(super) fn affordable_weight(&self, fees: i128) -> u8 {
        let is_owners_balance = self.terms.sender == Sender::Wallet
            && self.own.as_ref().is_none_or(|own| own.owner == self.given.owner);
        let balance = if is_owners_balance { self.balance().unwrap_or(0) } else { 0 };
        let after_fees = balance - fees;
        (1..=WEIGHT_MAX).rfind(|weight| after_fees >= self.collateral_units(*weight)).unwrap_or(0)
    }

    pub(super) fn collateral_units(&self, weight: u8) -> i128 {
        i128::from(weight) * i128::from(self.terms.collateral) * COIN
    }
}

impl ChangeRequest {
    /// Reduces `old_node` to the node's address. Returns false if the text is not the address of a
    /// node of this network.
    pub(crate) fn read_old_node(&mut self, network: &Network) -> bool {
        let Some(typed) = self.old_node.take().filter(|text| !text.trim().is_empty()) else {
            return true;
        };
        self.old_node = parse_node(&typed, network).map(|address| address.to_string());
        self.old_node.is_some()
    }
}
