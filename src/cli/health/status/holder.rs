//! The lines with which `status` begins on a network with a PoW ledger.

use std::path::Path;

use hypernode_cli_support::text::output::shell_quote;
use hypernode_cli_support::text::wrap::keep_whole;
use hypernode_core::report::health::{Health, Verdict};
use hypernode_core::report::holder::{
    HolderStatus, QuorumState, RegisterTransaction, RegistrationStatus, Stage, Warning,
};
use hypernode_core::types::clock::Timestamp;
use hypernode_core::types::text::plain;
use hypernode_node::api_types::change::ChangeDocument;
use hypernode_node::api_types::{MasternodeDocument, SharesDocument};
use hypernode_units::duration::words;

use super::Lines;

pub(super) const HALTED_MESSAGE: &str =
    "This node was registered at its last seal, but it no longer votes or forges.";

/// Adds all answers for the holder.
pub(super) fn add_holder(
    lines: &mut Lines,
    document: &MasternodeDocument,
    health: Health,
    now: Timestamp,
    config: Option<&Path>,
) {
    let HolderStatus { turn, ledger, quorum, registration, registry, .. } = &document.status;
    if is_active_but_halted(registration, health) {
        add_halted_standing(lines);
    } else {
        add_standing(lines, registration);
    }
    let earlier_problems = lines.problems.len();
    add_registration(lines, document, now, config);
    // The short status has lines of its own for the registration, and shows none of its steps.
    lines.problems.truncate(earlier_problems);
    if has_wallet_steps(document) {
        lines.add_unwrapped("steps", &register_command(config));
    }
    if registration.voting || turn.every_ms.is_some() || registration.stage == Stage::Active {
        lines.add("turn", &turn.message, true);
    }

    for (name, period) in document.shares.periods() {
        if period.rounds + period.missed_rounds > 0 {
            lines.add(name, &period.message, period.missed_rounds == 0);
        }
    }
    add_earlier_payees(lines, document);
    add_income(lines, &document.shares);
    if document.shares.income.is_some() {
        if let Some(payout) = &document.shares.last_payout {
            lines.add("last pay", &payout.message, true);
        }
        if let Some(payout) = &document.shares.next_payout {
            lines.add("pay plan", &payout.message, true);
        }
    }

    lines.add("coin", &ledger.message, ledger.fresh == Some(true));
    lines.add("trust", &registry.trust_text(), true);
    for trouble in registry.stuck_text().into_iter().chain(registry.reader_troubles()) {
        lines.add("", &trouble, false);
    }
    lines.add("quorum", &quorum.message, quorum.state == QuorumState::Safe);
    for warning in &document.large_payees {
        lines.add("payee", &format!("{warning}."), true);
    }
}

/// Adds what the holder has received, and what comes next.
fn add_income(lines: &mut Lines, shares: &SharesDocument) {
    // A node that cannot read its list of payouts still knows the last one.
    let Some(income) = &shares.income else {
        if let Some(payout) = &shares.last_payout {
            lines.add("paid", &payout.message, true);
        }
        return;
    };

    if income.last.is_some() {
        lines.add("paid", &income.message, true);
    }
    let is_overdue = income.next.as_ref().is_some_and(|next| next.is_overdue && next.is_planned);
    if (is_overdue || income.estimate.is_some())
        && let Some(next) = income.describe_next()
    {
        lines.add("next pay", &next, !is_overdue);
    }
}

/// The address that gets what the node earns from now on.
pub(super) fn present_payee(holder: &HolderStatus) -> Option<&String> {
    if holder.registration.stage == Stage::Ended {
        return None;
    }
    holder.registration.entry.as_ref().map(|entry| &entry.reward)
}

/// Names the payees of earlier registrations that have shares, except for the present payee.
fn add_earlier_payees(lines: &mut Lines, document: &MasternodeDocument) {
    let present = present_payee(&document.status);
    for payee in document.shares.payees().into_iter().filter(|payee| Some(*payee) != present) {
        lines.add("", &describe_earlier_payee(payee), true);
    }
}

pub(super) fn describe_earlier_payee(payee: &str) -> String {
    format!("The shares of an earlier registration go to {payee}.")
}

/// Adds where the registration stands.
pub(crate) fn add_standing(lines: &mut Lines, registration: &RegistrationStatus) {
    let title = plain(&registration.title);
    let title = match registration.stage {
        Stage::Active => lines.style.good(title),
        Stage::Refused | Stage::Ending | Stage::Ended => lines.style.bad(title),
        _ => lines.style.warn(title),
    };
    lines.put("standing", title);
    lines.add("", &registration.message, true);
}

/// Whether the registration is active although the node has halted. The stage comes from the
/// newest seal, and its words would tell the holder that the node votes.
pub(super) fn is_active_but_halted(registration: &RegistrationStatus, health: Health) -> bool {
    registration.stage == Stage::Active && health == Health::Halted
}

fn add_halted_standing(lines: &mut Lines) {
    lines.put("standing", lines.style.bad("Halted"));
    lines.add("", HALTED_MESSAGE, true);
}

/// What the holder has to do or to wait for, and for how long.
pub(super) fn describe_next_step(
    registration: &RegistrationStatus,
    now: Timestamp,
) -> Option<String> {
    let next = registration.next.as_ref()?;
    let when = match registration.next_at.map(|at| at.since(now)) {
        Some(wait_ms @ 1_000..) => &format!(" Expect that in about {}.", words(wait_ms)),
        Some(_) => " Expect that with the next seal.",
        None => "",
    };
    Some(format!("{next}{when}"))
}

/// Adds the details of the registration, and what to send. On Bitcoin's relatives that depends on
/// the wallet, so `registry register` shows it.
pub(crate) fn add_registration(
    lines: &mut Lines,
    document: &MasternodeDocument,
    now: Timestamp,
    config: Option<&Path>,
) {
    let HolderStatus { registration, warnings, .. } = &document.status;
    if let Some(data) = &registration.data {
        lines.add_unwrapped("was sent", data);
    }

    if let Some(next) = describe_next_step(registration, now) {
        lines.add("next", &next, true);
    }

    // The addresses of an ended registration are left out, since the holder could take them for
    // those of the new transaction below.
    if let Some(entry) = &registration.entry
        && registration.stage != Stage::Ended
    {
        let label = if document.coin_wallet().is_some() { "output" } else { "owner" };
        lines.add_unwrapped(label, &entry.owner);
        lines.add_unwrapped("reward to", &entry.reward);
    }

    if is_plain_registration(document) {
        add_what_to_send(lines, document, config);
    }
    for warning in warnings {
        lines.add("warning", &warning.text(), false);
    }
    if let Some(change) = find_open_change(document) {
        lines.add_change(change, document.coin_wallet().is_none());
    }
}

/// Whether the holder has a transaction to send on one of Bitcoin's relatives.
fn has_wallet_steps(document: &MasternodeDocument) -> bool {
    let Some(wallet) = document.coin_wallet() else { return false };
    let next_step = find_open_change(document).and_then(ChangeDocument::next_step);
    !wallet.choices.is_empty() || next_step.is_some_and(|step| !step.recipes.is_empty())
}

fn register_command(config: Option<&Path>) -> String {
    let option = config.map(|path| format!(" --config {}", shell_quote(path))).unwrap_or_default();
    format!("hypernode registry register{option}")
}

fn add_what_to_send(lines: &mut Lines, document: &MasternodeDocument, config: Option<&Path>) {
    let Some(transaction) = &document.status.transaction else { return };
    if document.coin_wallet().is_none() {
        lines.add_transaction(transaction);
    }

    if let Some(link) = &document.link {
        lines.add_unwrapped("or link", link);
    }
    let unit = document.coin_wallet().map_or("coins", |wallet| &wallet.unit);
    lines.add_verdict(transaction, unit, config);
}

pub(super) fn find_open_change(document: &MasternodeDocument) -> Option<&ChangeDocument> {
    document.change.as_ref().filter(|change| !change.is_done)
}

/// Whether the holder can just register. Otherwise a change says what to send, and in which order.
fn is_plain_registration(document: &MasternodeDocument) -> bool {
    let has_other_node = document.status.registration.cause.as_deref() == Some("other_node");
    !find_open_change(document).is_some_and(|change| change.is_begun || has_other_node)
}

/// Removes the reasons that the holder's lines have given already.
pub(super) fn remove_repeated_reasons(holder: &HolderStatus, verdict: &mut Verdict) {
    let mut shown: Vec<String> = holder.warnings.iter().map(Warning::text).collect();
    shown.extend([&holder.ledger.message, &holder.quorum.message].map(String::clone));
    shown.push(holder.registration.text());
    shown.extend(holder.registry.stuck_text());
    verdict.reasons.retain(|reason| !shown.contains(&reason.text) && reason.code != "observer");
}

impl Lines {
    /// Adds a change with its costs, and the one step that may be taken now.
    fn add_change(&mut self, change: &ChangeDocument, shows_fields: bool) {
        self.add("change", &format!("{}. {}", change.headline, change.summary), false);
        if !change.is_begun {
            for cost in &change.costs {
                self.add("", &format!("{}: {}", cost.label, cost.text), true);
            }
        }

        let mut open = change.steps.iter().filter(|step| !step.is_done);
        let Some(step) = open.next() else { return };
        let text = step.obstacle.as_ref().unwrap_or(&step.text);
        self.add("now", &format!("{}. {text}", step.title), true);
        if shows_fields {
            for field in &step.fields {
                self.add_unwrapped(&field.id, &field.text);
            }
        }
        for later in open {
            self.add("then", &format!("{}.", later.title), true);
        }
    }

    fn add_transaction(&mut self, transaction: &RegisterTransaction) {
        if let Some(command) = &transaction.command {
            self.add_unwrapped("run", command);
        } else if let Some(data) = &transaction.data {
            if let Some(owner) = &transaction.from {
                self.add_unwrapped("send from", owner);
            }
            self.add_unwrapped("operation", &transaction.operation);
            self.add_unwrapped("data", data);
        }
    }

    fn add_verdict(
        &mut self,
        transaction: &RegisterTransaction,
        unit: &str,
        config: Option<&Path>,
    ) {
        let RegisterTransaction { collateral, message, verdict, .. } = transaction;
        let mut needs = format!("{collateral} {unit} for each unit of weight");
        if let Some(fee) = &transaction.fee {
            needs += &format!(", and a fee of {fee}");
        }
        if let Some(balance) = &transaction.balance {
            needs += &format!("; the owner has {balance}");
        }
        self.add("needs", &needs, true);
        self.add("verdict", message, verdict == "ok");
        let option = match verdict.as_str() {
            "no_owner" => "--owner ADDRESS",
            "no_reward" => "--reward ADDRESS",
            "no_ip" => "--ip IP",
            _ => return,
        };
        self.add_unwrapped("first run", &format!("{} {option}", register_command(config)));
    }

    /// Adds a text that is meant to be copied.
    pub(super) fn add_unwrapped(&mut self, label: &str, text: &str) {
        self.put(label, keep_whole(&plain(text)));
    }
}
