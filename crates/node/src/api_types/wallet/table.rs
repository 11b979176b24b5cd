//! The table of wallets, with the steps for those that have no file of their own.

use hypernode_core::types::network::coin_profile::Console;
use hypernode_core::types::pow::Coin;

use super::coin_terms::CoinTerms;
use super::recipe::{Recipe, RecipeStep};
use super::task::{OldCollateral, Task};
use super::{desktop, electrum, tool, trezor};

/// The name of the row for all wallets that cannot register.
const UNFIT_WALLET: &str = "phone";

/// A row of the table of wallets.
struct Wallet {
    name: &'static str,
    title: &'static str,
    is_offered: fn(&CoinTerms) -> bool,
    steps: fn(&CoinTerms, &Task) -> Vec<RecipeStep>,
}

/// The wallets besides our tool. Where the network does not say which console its coin has, each
/// kind is offered, and its first step tells how to recognise it.
const WALLETS: [Wallet; 9] = [
    Wallet {
        name: "desktop",
        title: "The coin's desktop wallet",
        is_offered: |terms| terms.console.is_some(),
        steps: desktop::list_for_known_console,
    },
    Wallet {
        name: "desktop-new",
        title: "Desktop, like Bitcoin 23 on",
        is_offered: |terms| terms.console.is_none(),
        steps: |terms, task| desktop::list_after_test(terms, task, Console::StoredLocks),
    },
    Wallet {
        name: "desktop-middle",
        title: "Desktop, like Litecoin 0.21",
        is_offered: |terms| terms.console.is_none(),
        steps: |terms, task| desktop::list_after_test(terms, task, Console::ManyWallets),
    },
    Wallet {
        name: "desktop-old",
        title: "Desktop, like Dogecoin 1.14",
        is_offered: |terms| terms.console.is_none(),
        steps: |terms, task| desktop::list_after_test(terms, task, Console::OneWallet),
    },
    Wallet {
        name: "electrum",
        title: "Electrum 4.5 or newer",
        is_offered: |terms| terms.may_be_one_of(&["bitcoin"]),
        steps: electrum::list_for_newest,
    },
    Wallet {
        name: "electrum-ltc",
        title: "Electrum-LTC, older Electrum",
        is_offered: |terms| terms.may_be_one_of(&["bitcoin", "litecoin"]),
        steps: electrum::list_for_older,
    },
    Wallet {
        name: "trezor",
        title: "Trezor Suite",
        is_offered: |terms| terms.may_be_one_of(&["bitcoin", "litecoin", "dogecoin"]),
        steps: trezor::list,
    },
    Wallet {
        name: UNFIT_WALLET,
        title: "Phone, Ledger Live, exchange",
        is_offered: |_| true,
        steps: list_for_unfit_wallet,
    },
    Wallet {
        name: "other",
        title: "Another wallet",
        is_offered: |_| true,
        steps: list_for_any_wallet,
    },
];

/// The steps of each wallet that the coin has. `command` does the same with our tool, which comes
/// first unless the desktop wallet can keep the collateral safe by itself.
pub(crate) fn list_recipes(terms: &CoinTerms, task: &Task, command: &str) -> Vec<Recipe> {
    let registers = !matches!(task, Task::Leave(_));
    let mut recipes = Vec::new();
    for wallet in WALLETS.iter().filter(|wallet| (wallet.is_offered)(terms)) {
        recipes.push(Recipe {
            wallet: wallet.name.to_owned(),
            title: wallet.title.to_owned(),
            needs_tool: false,
            network_file_name: None,
            registers: registers && wallet.name != UNFIT_WALLET,
            steps: (wallet.steps)(terms, task),
        });
    }

    let place = if terms.console == Some(Console::StoredLocks) { 1 } else { 0 };
    recipes.insert(place, tool::make_tool_recipe(command, registers));
    recipes
}

/// Which wallets can register on this coin, and which cannot. A holder should know this before she
/// buys anything.
pub fn describe_needed_wallet(coin: &Coin) -> String {
    let wallets = match coin.to_string().as_str() {
        "bitcoin" => "Bitcoin Core, Electrum or Trezor Suite",
        "litecoin" => "Litecoin Core, Electrum-LTC or Trezor Suite",
        "dogecoin" => "Dogecoin Core or Trezor Suite",
        "dash" => "Dash Core",
        _ => "the coin's desktop wallet, or another that can add data to a payment",
    };
    format!("Registering takes {wallets}. Phone wallets, Ledger Live and exchanges cannot do it.")
}

fn list_for_unfit_wallet(terms: &CoinTerms, task: &Task) -> Vec<RecipeStep> {
    let text = match task {
        Task::Register(_) => format!(
            "{} Install a wallet that can, send your {} there, and choose that wallet here.",
            describe_needed_wallet(&terms.coin),
            terms.unit
        ),
        Task::Change(..) | Task::Leave(_) => {
            "Choose the wallet that you have registered with, since it holds the collateral."
                .to_owned()
        }
    };
    vec![RecipeStep::new(text)]
}

fn list_for_any_wallet(terms: &CoinTerms, task: &Task) -> Vec<RecipeStep> {
    let (first_step, new) = match task {
        Task::Register(new) => (RecipeStep::new("Begin one transaction."), new),
        Task::Change(old, new) => {
            let text = "Begin one transaction, with the old collateral among its inputs.";
            (name_old_collateral(text, old), new)
        }
        Task::Leave(old) => {
            let text = "Send the collateral to another address of your own.";
            return vec![name_old_collateral(text, old)];
        }
    };

    let pay = "Pay this to a new address of your own wallet. The fee must not be taken from it.";
    let amount_label = format!("Exact amount, in whole {}", terms.unit);
    vec![
        first_step,
        RecipeStep::new(pay).with_line("amount", &amount_label, new.amount.to_string()),
        RecipeStep::new("Add an OP_RETURN output without coins, and send.").with_line(
            "payload",
            "Its data, in hex",
            &new.payload,
        ),
        RecipeStep::new(
            "Lock or freeze the new coin, so that no payment spends it. If your wallet forgets \
             that when it restarts, pay nothing else from it.",
        ),
    ]
}

fn name_old_collateral(text: &str, old: &OldCollateral) -> RecipeStep {
    let step = RecipeStep::new(text);
    match &old.outpoint {
        Some(outpoint) => step.with_line("outpoint", "The collateral is this output", outpoint),
        None => step,
    }
}
