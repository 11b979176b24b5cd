//! The steps for Trezor Suite. It cannot freeze a coin, so the collateral gets an account of its own.

use super::coin_terms::CoinTerms;
use super::recipe::RecipeStep;
use super::task::{NewCollateral, Task};

const RECEIVE: &str =
    "In that account, choose Receive. Confirm a new address on the Trezor, and copy it.";

pub(super) fn list(terms: &CoinTerms, task: &Task) -> Vec<RecipeStep> {
    match task {
        Task::Register(new) => vec![
            RecipeStep::new(
                "Add an account for the coin, one for each board. Suite allows that once the \
                 previous account has been used. Never pay from it, since that ends the \
                 registration. Your Trezor's backup covers it.",
            ),
            RecipeStep::new(RECEIVE),
            enter_amount(terms, "In your daily account", new),
            add_payload(new),
            RecipeStep::new("Review it on the Trezor, and send."),
        ],
        Task::Change(old, new) => vec![
            RecipeStep::new(format!(
                "Send {} to the account that holds the collateral. Wait for one confirmation.",
                terms.describe_addition(old, new)
            )),
            RecipeStep::new(RECEIVE),
            enter_amount(terms, "In the same account", new),
            add_payload(new),
            RecipeStep::new(
                "Under Coin control, select all coins. Review it on the Trezor, and send.",
            ),
        ],
        Task::Leave(_) => vec![RecipeStep::new(
            "In the account that holds the collateral, choose \"Send max\" to an address of your \
             daily account.",
        )],
    }
}

fn enter_amount(terms: &CoinTerms, place: &str, new: &NewCollateral) -> RecipeStep {
    let text = format!("{place}, choose Send. Enter that address, and this amount.");
    let label = format!("Exact amount, in whole {}", terms.unit);
    RecipeStep::new(text).with_line("amount", &label, new.amount.to_string())
}

/// In an empty form, the data would take the recipient's place.
fn add_payload(new: &NewCollateral) -> RecipeStep {
    let text = "Only then choose \"Add OP_RETURN\" in the menu at the top right. Paste this into \
                its field for hex, and not into that for text.";
    RecipeStep::new(text).with_line("payload", "The data, in hex", &new.payload)
}
