//! The lines of the short `status` about money: what was paid, what comes next, and to whom.

use hypernode_core::report::holder::Stage;
use hypernode_core::types::pow::PowAddress;
use hypernode_node::api_types::wallet::UNKNOWN_PAYEE;
use hypernode_node::api_types::{MasternodeDocument, SharesDocument};
use hypernode_rewards::list::IncomeDocument;
use hypernode_units::date::format_day;
use hypernode_units::number::format_count;

use super::Screen;
use crate::cli::health::status::Tone;
use crate::cli::health::status::holder::{describe_earlier_payee, present_payee};
use crate::cli::health::status::layout::Kind;

/// Adds the lines, unless the node has never had anything to expect. `is_behind` says that it lacks
/// blocks, in which there may be further payouts.
pub(super) fn add_pay(screen: &mut Screen, holder: &MasternodeDocument, is_behind: bool) {
    let shares = &holder.shares;
    let registration = &holder.status.registration;
    let was_paid = shares.income.as_ref().is_some_and(has_payouts);
    if registration.entry.is_none() && !was_paid && shares.payees().is_empty() {
        return;
    }

    let paid = match &shares.income {
        Some(income) => describe_paid(income, is_behind),
        None => "unknown: the node cannot read its list of payouts".to_owned(),
    };
    screen.add(Kind::Essential, "paid", &paid, Tone::warn_if(shares.income.is_none()));
    add_next_pay(screen, holder);

    if let Some(earned) = describe_earned(shares) {
        let has_missed = shares.periods().any(|(_, period)| period.missed_rounds > 0);
        screen.add(Kind::Daily, "earned", &earned, Tone::warn_if(has_missed));
    } else if registration.stage == Stage::Active {
        screen.add(Kind::Daily, "earned", "not known before the next seal", Tone::Plain);
    }
    add_payees(screen, holder);
}

fn has_payouts(income: &IncomeDocument) -> bool {
    income.count > 0 || income.last.is_some()
}

fn describe_paid(income: &IncomeDocument, is_behind: bool) -> String {
    if !has_payouts(income) {
        return "no payout to you is known here".to_owned();
    }
    if income.count == 0 {
        return "unknown: only your wallet can tell".to_owned();
    }

    let is_whole = income.is_complete && income.known_since.is_none() && !is_behind;
    let at_least = if is_whole { "" } else { "at least " };
    let payouts = format_count(income.count, "reported payout");
    let mut text = format!("{at_least}{} {} in {payouts}", income.total, income.unit);
    if let Some(last) = &income.last {
        text += &format!(", last on {}", format_day(last.date()));
    }
    text
}

fn add_next_pay(screen: &mut Screen, holder: &MasternodeDocument) {
    let shares = &holder.shares;
    let is_overdue = shares.next_payout.as_ref().is_some_and(|next| next.is_overdue);
    let expected = shares.income.as_ref().and_then(IncomeDocument::describe_next);
    let mut text = match (expected, &shares.next_payout) {
        (Some(expected), _) => expected,
        (None, Some(planned)) => planned.message.clone(),
        (None, None) => {
            let text = "no plan of the maintainers is known here";
            screen.add(Kind::Essential, "next pay", text, Tone::Plain);
            return;
        }
    };

    let has_estimate = shares.income.as_ref().is_some_and(|income| income.estimate.is_some());
    if !has_estimate && holder.status.why_no_earnings.is_some() {
        text += " It may have nothing for you.";
    }
    screen.add(Kind::Essential, "next pay", &text, Tone::warn_if(is_overdue));
}

/// The node's part of the rewards today and in the last week. `None` if it was active in neither.
fn describe_earned(shares: &SharesDocument) -> Option<String> {
    let mut parts = Vec::new();
    let mut missed_rounds = 0;
    for (period, when) in [(&shares.today, "today"), (&shares.week, "this week")] {
        let Some(period) = period else { continue };
        if period.rounds + period.missed_rounds == 0 {
            continue;
        }
        let of_what = if parts.is_empty() { " of the rewards" } else { "" };
        parts.push(format!("{} %{of_what} {when}", period.percent));
        // The week includes today.
        missed_rounds = missed_rounds.max(period.missed_rounds);
    }
    if parts.is_empty() {
        return None;
    }

    let mut text = parts.join(", ");
    if missed_rounds > 0 {
        text += &format!("; missed {}", format_count(missed_rounds, "round"));
    }
    Some(text)
}

/// Names the addresses that get the shares, as far as a wallet would know them.
fn add_payees(screen: &mut Screen, holder: &MasternodeDocument) {
    let present = present_payee(&holder.status);
    if let Some(payee) = present {
        let text = if is_digest(payee) { UNKNOWN_PAYEE } else { payee };
        screen.add(Kind::Daily, "reward to", text, Tone::Plain);
    }
    for payee in holder.shares.payees() {
        // An address that the node does not know may well be the present one.
        if Some(payee) != present && payee != UNKNOWN_PAYEE {
            screen.add(Kind::Note, "shares", &describe_earlier_payee(payee), Tone::Plain);
        }
    }
}

/// Whether this is how the registry shows an address of which it holds only a digest.
fn is_digest(address: &str) -> bool {
    PowAddress::from_shown(address).is_some() && PowAddress::parse(address).is_none()
}
