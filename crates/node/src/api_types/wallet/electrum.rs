//! The steps for Electrum and its forks. A frozen address stays frozen after a restart, and so do
//! the coins that reach it later.

use super::coin_terms::CoinTerms;
use super::recipe::{ADDRESS, RecipeStep};
use super::task::{NewCollateral, Task};

/// What differs between the releases. Each refuses the other's form of a script.
struct Dialect {
    write_script: fn(&str) -> String,
    coin_control: &'static str,
}

pub(super) fn list_for_newest(terms: &CoinTerms, task: &Task) -> Vec<RecipeStep> {
    let dialect = Dialect {
        write_script: |payload| format!("script(OP_RETURN {payload})"),
        coin_control: "Add to coin control",
    };
    dialect.list(terms, task)
}

pub(super) fn list_for_older(terms: &CoinTerms, task: &Task) -> Vec<RecipeStep> {
    let dialect = Dialect {
        write_script: |payload| format!("OP_RETURN {payload}"),
        coin_control: "Spend from",
    };
    dialect.list(terms, task)
}

impl Dialect {
    fn list(&self, terms: &CoinTerms, task: &Task) -> Vec<RecipeStep> {
        match task {
            Task::Register(new) => vec![set_unit(terms), freeze_address(), self.pay(terms, new)],
            // Coin control only limits what Electrum may take. It spends an address as a whole, so
            // with all coins at the old address, it must take the old collateral.
            Task::Change(old, new) => vec![
                RecipeStep::new(format!(
                    "Send {} to the frozen address that holds the old collateral. The tab \
                     Addresses shows it.",
                    terms.describe_addition(old, new)
                )),
                set_unit(terms),
                freeze_address(),
                self.choose_old_address(),
                self.pay(terms, new),
            ],
            Task::Leave(_) => vec![
                self.choose_old_address(),
                RecipeStep::new(
                    "Under Send, pay Max to another address of your wallet. Unfreezing alone does \
                     not end the registration.",
                ),
            ],
        }
    }

    fn choose_old_address(&self) -> RecipeStep {
        RecipeStep::new(format!(
            "In the tab Addresses, right-click the address that holds the old collateral. Choose \
             Unfreeze, and then \"{}\".",
            self.coin_control
        ))
    }

    fn pay(&self, terms: &CoinTerms, new: &NewCollateral) -> RecipeStep {
        let text = format!(
            "Under Send, paste both lines into \"Pay to\", and pay once. Check that {} go to your \
             own address. Do not increase the fee afterwards, since that may take it from the \
             collateral.",
            terms.show(new.amount)
        );
        let script = (self.write_script)(&new.payload);
        let lines = format!("{ADDRESS}, {}\n{script}, 0", new.amount);
        RecipeStep::new(text).with_line("lines", "Paste into Pay to", lines)
    }
}

fn set_unit(terms: &CoinTerms) -> RecipeStep {
    RecipeStep::new(format!(
        "Under Tools > Preferences, set the base unit to whole {}. It may count in thousandths.",
        terms.unit
    ))
}

fn freeze_address() -> RecipeStep {
    let text = "Show the tab Addresses, under View. Right-click an unused receiving address, and \
                choose Freeze, so that no payment spends the collateral. Copy that address.";
    RecipeStep::new(text).giving_address()
}
