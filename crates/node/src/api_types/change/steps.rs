//! The steps of a change.
//!
//! Where the wallet sends them, an owner can have only one registration. So the old one ends first,
//! and before that the owner must hold enough for the new one and for both fees. On Bitcoin's
//! relatives a registration ends when its collateral is spent, and one transaction does both.

use hypernode_core::report::holder::{Stage, registration_fee};
use hypernode_core::types::pow::{RegistryRequestKind, coins};

use super::situation::{Entry, Sender, Situation};
use super::{ChangeStep, LabelledText};
use crate::api_types::bis_link;
use crate::api_types::wallet::{
    CoinTerms, OldCollateral, Recipe, TOOL, Task, list_recipes, make_program_recipe,
    make_tool_recipe, shorten_node,
};
use crate::settings::change::{ChangeGoal, ChangeKind};

const NO_LEDGER: &str = "This board cannot see the ledger at present. Send nothing until it can.";
const NO_BALANCE: &str = "This board is asking what the owner holds.";
const NO_ENDPOINT: &str = "The old registration is too new. This step appears once it counts.";
const SEND_ONCE: &str = "Send it only once. The next step appears soon after it is mined.";

/// All steps of a change, also those that are done.
pub(super) fn list(situation: &Situation, goal: &ChangeGoal) -> Vec<ChangeStep> {
    let planner = Planner { situation, goal };
    let mut steps = match goal.kind {
        ChangeKind::Leave => vec![planner.leave(), planner.await_own_release()],
        _ if goal.old_node.as_ref() == Some(&situation.node) => vec![new_key_step()],
        _ => planner.register_anew(),
    };

    if let Some(next_step) = steps.iter_mut().find(|step| !step.is_done)
        && !next_step.fields.is_empty()
    {
        next_step.refusal.clone_from(&situation.standing.refusal);
        // Without the ledger, nobody knows whether this transaction has been sent already.
        let is_blind = situation.ledger.is_none() && goal.kind != ChangeKind::Leave;
        if is_blind {
            next_step.obstacle = Some(NO_LEDGER.to_owned());
        }
    }
    for step in steps.iter_mut().filter(|step| step.is_done || step.obstacle.is_some()) {
        step.fields = Vec::new();
        step.qr = None;
        step.by_hand = None;
        step.recipes = Vec::new();
    }
    steps
}

/// The fees of the transactions that a wallet has yet to send, in units.
pub(super) fn open_fees(situation: &Situation, goal: &ChangeGoal) -> i128 {
    let planner = Planner { situation, goal };
    let ending = planner.data_to_end();
    let is_to_register = goal.kind != ChangeKind::Leave && planner.new_entry().is_none();
    let registering = is_to_register.then(|| planner.register_data());
    ending.iter().chain(&registering).map(|data| registration_fee(data)).sum()
}

/// The weight that the new registration has, or will get.
pub(super) fn new_weight(situation: &Situation, goal: &ChangeGoal) -> u8 {
    let planner = Planner { situation, goal };
    match planner.new_entry() {
        Some(entry) => entry.weight,
        None if goal.kind == ChangeKind::Leave => goal.weight,
        // The ledger gives a registration all the weight that the balance is enough for.
        None => goal.weight.max(situation.affordable_weight(open_fees(situation, goal))),
    }
}

struct Planner<'a> {
    situation: &'a Situation,
    goal: &'a ChangeGoal,
}

impl Planner<'_> {
    fn register_anew(&self) -> Vec<ChangeStep> {
        let mut steps = match &self.situation.terms.sender {
            Sender::Wallet => {
                let adding = self.add_coins().into_iter();
                adding.chain([self.end_by_wallet(), self.register_by_wallet()]).collect()
            }
            Sender::Relative(terms) => self.replace_collateral(terms),
            Sender::Program(command) => {
                vec![self.end_by_spending(), self.register_by_program(command)]
            }
        };

        steps.push(self.await_earning());
        if self.goal.kind.replaces_board() {
            steps.push(self.await_old_release());
        }
        steps
    }

    /// This node's registration, if it is what the holder wants.
    fn new_entry(&self) -> Option<&Entry> {
        let own = self.situation.own.as_ref()?;
        let wanted = self.situation.wanted_reward(self.goal);
        let fits = match self.goal.kind {
            ChangeKind::Leave => false,
            ChangeKind::TopUp => own.weight >= self.goal.weight,
            ChangeKind::Reward => own.reward.as_ref() == wanted,
            ChangeKind::NewBoard | ChangeKind::Stolen => true,
        };
        fits.then_some(own)
    }

    /// `IP:PORT:ADDRESS` of the registration that has yet to end.
    fn data_to_end(&self) -> Option<String> {
        let situation = self.situation;
        if !self.goal.kind.replaces_board() {
            if self.new_entry().is_some() {
                return None;
            }
            return situation.own.as_ref().map(|own| own.data.clone());
        }

        if situation.terms.sender == Sender::Wallet && situation.ledger.is_some() {
            let other = situation.other_node()?;
            let sealed = situation.old_boards.iter().find(|old| old.address == *other);
            return Some(sealed.map_or(format!("0.0.0.0:0:{other}"), |old| old.data.clone()));
        }
        // The readers tell a board only about its own owner, so look in the newest seal.
        let old = situation.old_board(self.goal).filter(|old| old.is_registered);
        old.map(|old| old.data.clone())
    }

    /// The data of the new registration. Until the node knows its IP, it is good only for the fee.
    fn register_data(&self) -> String {
        let situation = self.situation;
        let data = match &situation.data {
            Some(data) => data.clone(),
            None => format!("255.255.255.255:65535:{}", situation.node),
        };

        match situation.wanted_reward(self.goal) {
            Some(reward) if Some(reward) != situation.owner() => format!("{data},reward={reward}"),
            _ => data,
        }
    }

    /// `None` if the owner holds enough, unless adding coins is what the change is about.
    fn add_coins(&self) -> Option<ChangeStep> {
        let situation = self.situation;
        let step = new_step("add_coins", "Add coins to the owner");
        let needed = situation.collateral_units(self.goal.weight) + open_fees(situation, self.goal);

        let missing = match situation.balance() {
            // The wanted registration is in the ledger already, so the coins were enough.
            _ if self.new_entry().is_some() => 0,
            Some(balance) => needed - balance,
            None => {
                let why = if situation.ledger.is_some() { NO_BALANCE } else { NO_LEDGER };
                let step = new_step("add_coins", "Check the owner's coins");
                return Some(ChangeStep { obstacle: Some(why.to_owned()), ..step });
            }
        };
        if missing <= 0 {
            if self.goal.kind != ChangeKind::TopUp {
                return None;
            }
            return Some(ChangeStep { is_done: true, ..step });
        }

        // Without this reserve, the fee for leaving would come out of the collateral one day.
        let reserve = registration_fee(&self.register_data());
        let owner = situation.owner().cloned().unwrap_or_default();
        let text = format!(
            "For weight {} and the fees, also that for leaving one day, the owner needs {} coins. \
             Send it at least what is missing, from another address.",
            self.goal.weight,
            coins(needed + reserve)
        );
        let fields = vec![
            LabelledText::new("recipient", "To", &owner),
            LabelledText::new("amount", "Coins", coins(missing + reserve)),
        ];
        Some(ChangeStep { text, fields, qr: Some(owner), ..step })
    }

    fn leave(&self) -> ChangeStep {
        match &self.situation.terms.sender {
            Sender::Wallet => self.end_by_wallet(),
            Sender::Relative(terms) => self.free_collateral(terms),
            Sender::Program(_) => self.end_by_spending(),
        }
    }

    fn new_end_step(&self) -> ChangeStep {
        let is_leaving = self.goal.kind == ChangeKind::Leave;
        let title = if is_leaving { "End the registration" } else { "End the old registration" };
        ChangeStep { is_done: self.data_to_end().is_none(), ..new_step("end", title) }
    }

    fn end_by_wallet(&self) -> ChangeStep {
        let situation = self.situation;
        let step = self.new_end_step();
        let Some(data) = self.data_to_end() else { return step };

        let knows_endpoint = match situation.other_node() {
            Some(other) if situation.own.is_none() => {
                situation.old_boards.iter().any(|old| old.address == *other)
            }
            _ => true,
        };
        let must_wait = situation.terms.needs_endpoint && !knows_endpoint;

        let step = self.with_transaction(step, RegistryRequestKind::Unregister, &data);
        ChangeStep { obstacle: must_wait.then(|| NO_ENDPOINT.to_owned()), ..step }
    }

    fn register_by_wallet(&self) -> ChangeStep {
        self.with_transaction(
            self.new_register_step(),
            RegistryRequestKind::Register,
            &self.register_data(),
        )
    }

    fn new_register_step(&self) -> ChangeStep {
        // While the old registration stands, the node's only objection is that it stands.
        let has_old_ended = self.data_to_end().is_none();
        ChangeStep {
            is_done: self.new_entry().is_some(),
            obstacle: if has_old_ended { self.situation.standing.objection.clone() } else { None },
            ..new_step("register", "Send the new registration")
        }
    }

    fn with_transaction(
        &self,
        step: ChangeStep,
        kind: RegistryRequestKind,
        data: &str,
    ) -> ChangeStep {
        let owner = self.situation.owner().map_or("", String::as_str);
        let link = bis_link(owner, kind.operation(), data);
        let lead = match kind {
            RegistryRequestKind::Register => {
                "The old registration has ended. Now send a second transaction. "
            }
            RegistryRequestKind::Unregister => "",
        };
        let text = format!(
            "{lead}With your wallet, send 0 coins from the owner's address to itself. Scan the \
             code, or copy the fields. {SEND_ONCE}"
        );
        let fields = vec![
            LabelledText::new("sender", "From and to", owner),
            LabelledText::new("operation", "Operation", kind.operation()),
            LabelledText::new("data", "Data", data),
            LabelledText::new("link", "Or all as a link for Bismuth's wallets", &link),
        ];
        ChangeStep { text, fields, qr: Some(link), ..step }
    }

    fn replace_collateral(&self, terms: &CoinTerms) -> Vec<ChangeStep> {
        let is_done = self.new_entry().is_some();
        let Some(old) = self.data_to_end() else {
            let command = format!("{TOOL} register {}", self.write_arguments(terms));
            let step = if is_done { new_replace_step() } else { self.new_register_step() };
            return vec![ChangeStep {
                is_done,
                text: format!("The old registration has ended. {SEND_ONCE}"),
                by_hand: Some("Send the registration yourself.".to_owned()),
                recipes: self.list_recipes_to_register(terms, None, &command),
                fields: command_field(command),
                ..step
            }];
        };

        let command =
            format!("{TOOL} change --from {} {}", shorten_node(&old), self.write_arguments(terms));
        let old_collateral = self.describe_old_collateral(terms);
        let mut steps = vec![ChangeStep {
            is_done,
            text: format!(
                "One transaction spends the old collateral, and makes the new one. {SEND_ONCE}"
            ),
            by_hand: Some(format!("{} Register in the same transaction.", self.advise_spending())),
            recipes: self.list_recipes_to_register(terms, Some(old_collateral), &command),
            fields: command_field(command),
            ..new_replace_step()
        }];

        // Our transaction ends the old registration and makes the new one in the same seal. If the
        // new one is sealed while the old one stands, the holder has used other coins.
        if is_done && self.is_new_entry_sealed() {
            steps.push(self.free_collateral(terms));
        }
        steps
    }

    /// What the tool's `register` and `change` need to know of the new registration.
    fn write_arguments(&self, terms: &CoinTerms) -> String {
        let reward = self.situation.wanted_reward(self.goal);
        let reward = reward.map(|reward| format!("--reward {reward} ")).unwrap_or_default();
        let node = shorten_node(self.new_data());
        format!("{reward}--weight {} {} {node}", self.goal.weight, terms.tool_options)
    }

    fn new_data(&self) -> &str {
        self.situation.data.as_ref().unwrap_or(&self.situation.node)
    }

    /// If the board has only a hash of the reward address, it cannot write the payload. The tool
    /// can, since it finds that address in the wallet.
    fn list_recipes_to_register(
        &self,
        terms: &CoinTerms,
        old: Option<OldCollateral>,
        command: &str,
    ) -> Vec<Recipe> {
        let reward = self.situation.wanted_reward(self.goal).map_or("", String::as_str);
        let Some(new) = terms.plan_collateral(self.new_data(), self.goal.weight, reward) else {
            return vec![make_tool_recipe(command, true)];
        };
        let task = match old {
            Some(old) => Task::Change(old, new),
            None => Task::Register(new),
        };
        list_recipes(terms, &task, command)
    }

    /// The collateral of the registration that has yet to end.
    fn describe_old_collateral(&self, terms: &CoinTerms) -> OldCollateral {
        if let Some(own) = &self.situation.own
            && !self.goal.kind.replaces_board()
        {
            return terms.describe_collateral(own.weight, own.owner.as_deref());
        }
        let old_board = self.situation.old_board(self.goal);
        terms.describe_collateral(old_board.map_or(self.goal.weight, |old| old.weight), None)
    }

    fn free_collateral(&self, terms: &CoinTerms) -> ChangeStep {
        let data = self.data_to_end().unwrap_or_default();
        let command = format!("{TOOL} leave {} {}", terms.tool_options, shorten_node(&data));
        let task = Task::Leave(self.describe_old_collateral(terms));
        ChangeStep {
            text: format!("This makes the collateral free to spend in your wallet. {SEND_ONCE}"),
            by_hand: Some(self.advise_spending()),
            recipes: list_recipes(terms, &task, &command),
            fields: command_field(command),
            ..self.new_end_step()
        }
    }

    fn end_by_spending(&self) -> ChangeStep {
        let text = format!(
            "{} If you have registered with our tool, use its command leave.",
            self.advise_spending()
        );
        let node =
            LabelledText::new("old_node", "The node", self.data_to_end().unwrap_or_default());
        ChangeStep { text, fields: vec![node], ..self.new_end_step() }
    }

    fn advise_spending(&self) -> String {
        let mut advice = "Spend the collateral to an address of your own".to_owned();
        if !self.goal.kind.replaces_board()
            && matches!(self.situation.terms.sender, Sender::Relative(_))
            && let Some(own) = &self.situation.own
            && let Some(output) = &own.owner
        {
            advice += &format!(", which is the output {output}");
        }
        advice + "."
    }

    fn register_by_program(&self, command: &str) -> ChangeStep {
        let text = format!(
            "Add the command's options for weight {} and for your reward address. {SEND_ONCE}",
            self.goal.weight
        );
        let command = format!("{command} {}", self.new_data());
        let recipes = vec![make_program_recipe(&command)];
        ChangeStep { text, recipes, fields: command_field(command), ..self.new_register_step() }
    }

    fn is_new_entry_sealed(&self) -> bool {
        let standing = &self.situation.standing;
        let is_stage_of_new_entry =
            self.new_entry().is_some_and(|entry| Some(entry.since) == standing.height);
        is_stage_of_new_entry && matches!(standing.stage, Stage::Counted | Stage::Active)
    }

    fn await_earning(&self) -> ChangeStep {
        let is_done = self.is_new_entry_sealed() && self.situation.standing.stage == Stage::Active;
        let step = new_step("earn", "Wait until the new registration earns");
        self.with_outlook(ChangeStep { is_done, ..step }, self.new_entry().is_some())
    }

    fn await_own_release(&self) -> ChangeStep {
        let stage = self.situation.standing.stage;
        let is_released = matches!(stage, Stage::Ended | Stage::NotSent | Stage::Refused);
        let is_sent = self.situation.own.is_none();

        let step = new_step("switch_off", "Wait until this board may be switched off");
        self.with_outlook(ChangeStep { is_done: is_sent && is_released, ..step }, is_sent)
    }

    /// Adds what the node expects next, if the transactions before this step are mined.
    fn with_outlook(&self, step: ChangeStep, is_reached: bool) -> ChangeStep {
        if !is_reached || step.is_done {
            return step;
        }
        let standing = &self.situation.standing;
        let next = standing.next.as_deref().unwrap_or_default();
        let text = format!("You have nothing more to send. {next}").trim_end().to_owned();
        ChangeStep { text, expected_at: standing.next_at, ..step }
    }

    /// The step of waiting until the old board is not needed. A board that is off is not needed.
    fn await_old_release(&self) -> ChangeStep {
        let is_needed = self.situation.old_board(self.goal).is_some_and(|old| old.is_running);
        let (title, text) = match self.goal.kind {
            ChangeKind::Stolen => (
                "Wait until the stolen board is shut out",
                "It keeps its vote until enough other members run.",
            ),
            _ => (
                "Wait until the old board may be switched off",
                "Keep it running, since the network still needs its vote.",
            ),
        };
        let is_done = !is_needed && self.await_earning().is_done;
        ChangeStep { is_done, text: text.to_owned(), ..new_step("switch_off", title) }
    }
}

fn new_step(id: &str, title: &str) -> ChangeStep {
    ChangeStep { id: id.to_owned(), title: title.to_owned(), ..ChangeStep::default() }
}

fn new_replace_step() -> ChangeStep {
    new_step("replace", "Move the collateral to the new registration")
}

fn new_key_step() -> ChangeStep {
    let text = "This board has the same key as the stolen one. Give it a new key, for which you need \
                your coin's join line. The other steps then appear here.";
    ChangeStep { text: text.to_owned(), ..new_step("new_key", "Get a new key") }
}

fn command_field(command: String) -> Vec<LabelledText> {
    vec![LabelledText::new("command", "Run this where your wallet is", command)]
}
