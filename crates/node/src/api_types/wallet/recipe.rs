//! The steps that a holder takes in her own wallet, and the table of wallets. The page and
//! `registry register` both show what is made here.
//!
//! No step names an address for the collateral. She takes it from her wallet, so that neither a
//! slip nor a stolen board can send her coins elsewhere.

use hypernode_core::types::pow::Coin;
use hypernode_core::types::pow::profile::Console;
use serde::{Deserialize, Serialize};

use super::coin_terms::CoinTerms;
use super::{desktop, electrum, tool, trezor};
use crate::api_types::change::LabelledText;

/// Stands in a line for the address that is to hold the coins.
pub(super) const ADDRESS: &str = "YOUR-ADDRESS";
/// The name of the row for all wallets that cannot register.
const UNFIT_WALLET: &str = "phone";

/// What to do in one wallet.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Recipe {
    /// The wallet's name for `registry register --wallet`.
    pub wallet: String,
    pub title: String,
    /// Whether `tool_steps` come before the steps.
    pub needs_tool: bool,
    /// The name under which the command expects the wallet's `network_file`, if it needs that.
    pub network_file_name: Option<String>,
    /// Whether the steps send a registration to which the wallet's `causes` apply.
    pub registers: bool,
    pub steps: Vec<RecipeStep>,
}

/// One thing to do in a wallet.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub struct RecipeStep {
    /// What stands in backticks is typed or shown as it is.
    pub text: String,
    /// Files to download.
    pub links: Vec<String>,
    /// What to copy.
    pub line: Option<LabelledText>,
    /// What the wallet shows in this step, and later lines need.
    pub blanks: Vec<Blank>,
}

/// A value that only the holder's wallet knows.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Blank {
    /// The word that stands for it in lines.
    pub name: String,
    pub label: String,
    /// A regular expression for the whole value.
    pub pattern: String,
}

/// The one transaction that a holder is to send.
#[derive(Debug)]
pub(crate) enum Task {
    Register(NewCollateral),
    /// It spends the old collateral, and registers with the new one.
    Change(OldCollateral, NewCollateral),
    Leave(OldCollateral),
}

/// A registration that is to be made.
#[derive(Debug)]
pub(crate) struct NewCollateral {
    /// In whole coins.
    pub amount: u64,
    /// The data of the `OP_RETURN` output, in hex.
    pub payload: String,
}

/// A registration that is to end.
#[derive(Debug)]
pub(crate) struct OldCollateral {
    /// In whole coins.
    pub amount: u64,
    /// `TXID:N`. A board without a ledger knows only its own.
    pub outpoint: Option<String>,
}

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

impl RecipeStep {
    pub(super) fn new(text: impl Into<String>) -> RecipeStep {
        RecipeStep { text: text.into(), ..RecipeStep::default() }
    }

    pub(super) fn with_line(self, id: &str, label: &str, text: impl Into<String>) -> RecipeStep {
        RecipeStep { line: Some(LabelledText::new(id, label, text)), ..self }
    }

    pub(super) fn with_blank(mut self, name: &str, label: &str, pattern: &str) -> RecipeStep {
        let blank =
            Blank { name: name.to_owned(), label: label.to_owned(), pattern: pattern.to_owned() };
        self.blanks.push(blank);
        self
    }

    /// The wallet shows the address in this step. It checks the address itself before it pays, so
    /// the pattern need only keep other text out of a line.
    pub(super) fn giving_address(self) -> RecipeStep {
        self.with_blank(ADDRESS, "The address that your wallet shows", "[0-9A-Za-z]{26,90}")
    }
}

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

/// What a change needs besides the old collateral, as the object of "send".
pub(super) fn describe_addition(
    terms: &CoinTerms,
    old: &OldCollateral,
    new: &NewCollateral,
) -> String {
    let fees = terms.describe_fees();
    match new.amount.saturating_sub(old.amount) {
        0 => fees.to_owned(),
        missing => format!("{} and {fees}", terms.show(missing)),
    }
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
