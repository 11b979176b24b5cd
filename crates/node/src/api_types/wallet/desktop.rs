//! The steps for the coin's desktop wallet, by its console.
//!
//! The lines nest four calls that every fork since Bitcoin 0.14 has. The shorter `send` would report
//! success for a line that is pasted twice, and leave a dead transaction that hides the balance.
//!
//! A wallet that stores its locks keeps the collateral among the daily coins. In any other, the
//! first payment after a restart could spend it, so there it gets a wallet of its own.

use hypernode_core::types::pow::profile::Console;

use super::coin_terms::CoinTerms;
use super::recipe::{ADDRESS, NewCollateral, OldCollateral, RecipeStep, Task, describe_addition};

const OLD_TXID: &str = "OLD-TXID";
const OLD_VOUT: &str = "OLD-VOUT";
const WALLET_FILE_OPTION: &str = "-wallet=collateral.dat";
const IF_BY_TOOL: &str = "If you have registered with our tool, choose that here instead.";

pub(super) fn list_for_known_console(terms: &CoinTerms, task: &Task) -> Vec<RecipeStep> {
    match terms.console {
        Some(console) => Desktop { terms, console }.list(task),
        None => Vec::new(),
    }
}

/// The steps for one kind of console, after one that shows whether the wallet has that kind.
pub(super) fn list_after_test(terms: &CoinTerms, task: &Task, console: Console) -> Vec<RecipeStep> {
    let sign = match console {
        Console::StoredLocks => "`help lockunspent` names the argument `persistent`",
        Console::ManyWallets => "`listwalletdir` is a known command",
        Console::OneWallet => "`signrawtransactionwithwallet` is an unknown command",
    };
    let test = format!("Go on only if, in your wallet's console, {sign}.");

    let mut steps = vec![RecipeStep::new(test)];
    steps.extend(Desktop { terms, console }.list(task));
    steps
}

struct Desktop<'a> {
    terms: &'a CoinTerms,
    console: Console,
}

impl Desktop<'_> {
    fn list(&self, task: &Task) -> Vec<RecipeStep> {
        let has_locks = self.console == Console::StoredLocks;
        match task {
            Task::Register(new) if has_locks => self.register_with_lock(new),
            Task::Register(new) => self.register_in_own_wallet(new),
            Task::Change(old, new) if has_locks => self.change_with_lock(old, new),
            Task::Change(old, new) => self.change_in_own_wallet(old, new),
            Task::Leave(old) if has_locks => self.leave_with_lock(old),
            Task::Leave(_) => self.leave_own_wallet(),
        }
    }

    fn register_with_lock(&self, new: &NewCollateral) -> Vec<RecipeStep> {
        let amount = self.terms.show(new.amount);
        let lead = format!("Your wallet must hold {amount}, and a little more for the fee.");
        vec![self.ask_for_address(&lead), self.register("'[]'", new), lock()]
    }

    fn change_with_lock(&self, old: &OldCollateral, new: &NewCollateral) -> Vec<RecipeStep> {
        let addition = describe_addition(self.terms, old, new);
        let lead = format!("Your wallet must hold {addition} besides the collateral.");

        let mut steps = vec![self.ask_for_address(&lead)];
        steps.extend(self.ask_for_outpoint(old));
        steps.extend([self.register(&write_input(old), new), lock()]);
        steps
    }

    fn leave_with_lock(&self, old: &OldCollateral) -> Vec<RecipeStep> {
        let outputs = format!(r#"'{{"{ADDRESS}":{}}}'"#, old.amount);
        let line =
            self.write_line(&write_input(old), &outputs, r#"{"subtractFeeFromOutputs":[0]}"#);

        let mut steps = vec![self.ask_for_address("The collateral moves within your wallet.")];
        steps.extend(self.ask_for_outpoint(old));
        steps.push(send(line));
        steps
    }

    /// The collateral's own wallet sends the registration, so a line that is pasted twice cannot
    /// take a second collateral from the daily wallet.
    fn register_in_own_wallet(&self, new: &NewCollateral) -> Vec<RecipeStep> {
        let amount = self.terms.show(new.amount);
        let pay = format!(
            "From your daily wallet, or from anywhere, send {amount} and enough for a few fees to \
             that address, as one sum. Wait for one confirmation."
        );
        let open = format!("{} {}", self.open_own_wallet(), self.open_console());

        let mut steps = self.make_own_wallet();
        steps.extend([
            self.ask_for_address("Stay in the new wallet."),
            RecipeStep::new(format!("{} {pay}", self.return_to_daily_wallet())),
            RecipeStep::new(open),
            self.register(&list_coins_of_address(), new),
            self.put_own_wallet_away(),
        ]);
        steps
    }

    fn change_in_own_wallet(&self, old: &OldCollateral, new: &NewCollateral) -> Vec<RecipeStep> {
        let addition = describe_addition(self.terms, old, new);
        let pay = if new.amount > old.amount {
            format!("Send {addition} to that address from your daily wallet.")
        } else {
            format!("Unless this wallet holds {addition} besides the collateral, send it that.")
        };
        let open = format!("{IF_BY_TOOL} {}", self.open_own_wallet());

        let mut steps = vec![
            self.ask_for_address(&open),
            RecipeStep::new(format!(
                "{pay} Wait for one confirmation, and come back to the console of the \
                 collateral's wallet."
            )),
        ];
        steps.extend(self.ask_for_outpoint(old));
        steps.extend([self.register(&write_input(old), new), self.put_own_wallet_away()]);
        steps
    }

    fn leave_own_wallet(&self) -> Vec<RecipeStep> {
        vec![
            RecipeStep::new(format!("{IF_BY_TOOL} Copy a receiving address of your daily wallet.")),
            RecipeStep::new(format!(
                "{} Under Send, pay its whole balance to that address. Tick \"Subtract fee from \
                 amount\".",
                self.open_own_wallet()
            )),
        ]
    }

    fn make_own_wallet(&self) -> Vec<RecipeStep> {
        let why = "This wallet forgets locks when it restarts, so each board's collateral gets a \
                   wallet of its own, which pays nothing else.";
        let make = if self.console == Console::OneWallet {
            format!(
                "{why} Close the program, and start it with the option `{WALLET_FILE_OPTION}`. {} \
                 Choose Settings > Encrypt Wallet, and start it in that way again.",
                self.explain_option()
            )
        } else {
            format!(
                "{why} Choose File > Create Wallet, name it `collateral`, and give it a passphrase. \
                 Without that menu, type `createwallet collateral` into the console."
            )
        };
        let back_up = "With the new wallet open, choose File > Backup Wallet, and keep the file on \
                       another disk. Your old backups do not cover these coins.";
        vec![RecipeStep::new(make), RecipeStep::new(back_up)]
    }

    /// How to start the program with an option.
    fn explain_option(&self) -> String {
        let windows = "On Windows, add it to the Target of a copy of the shortcut.";
        let Some(name) = &self.terms.program else {
            return format!("{windows} Elsewhere, use a terminal.");
        };
        format!(
            "{windows} On a Mac, run `open -a {name}-Qt --args {WALLET_FILE_OPTION}`, and on Linux \
             `{}-qt {WALLET_FILE_OPTION}`.",
            name.to_ascii_lowercase()
        )
    }

    fn open_own_wallet(&self) -> String {
        if self.console == Console::OneWallet {
            return format!("Start the program with `{WALLET_FILE_OPTION}`.");
        }
        "Choose the wallet `collateral`, or open it under File.".to_owned()
    }

    fn return_to_daily_wallet(&self) -> &'static str {
        if self.console == Console::OneWallet {
            return "Close the program, and start it as usual.";
        }
        "Go back to the main window."
    }

    fn put_own_wallet_away(&self) -> RecipeStep {
        RecipeStep::new(format!(
            "Wait for one confirmation. {} Never pay from the collateral's wallet, since that ends \
             the registration.",
            match self.console {
                Console::OneWallet => "From then on, start the program as usual.",
                Console::ManyWallets | Console::StoredLocks =>
                    "Then choose your daily wallet again.",
            }
        ))
    }

    fn open_console(&self) -> &'static str {
        match self.console {
            Console::OneWallet => "Open Help > Debug window > Console.",
            Console::ManyWallets => {
                "Open Window > Console, and choose `collateral` in the console's own Wallet box."
            }
            Console::StoredLocks => "Open Window > Console.",
        }
    }

    fn ask_for_address(&self, lead: &str) -> RecipeStep {
        let text = format!("{lead} {} Ask it for a new address.", self.open_console());
        RecipeStep::new(text)
            .with_line("address", "Paste into the console", "getnewaddress")
            .giving_address()
    }

    /// `None` if the board knows the old collateral.
    fn ask_for_outpoint(&self, old: &OldCollateral) -> Option<RecipeStep> {
        if old.outpoint.is_some() {
            return None;
        }

        // `listunspent` leaves locked coins out.
        let has_locks = self.console == Console::StoredLocks;
        let line = if has_locks { "listlockunspent" } else { "listunspent" };
        let text = format!(
            "Find the old collateral of {} in this list. Its txid is that of the transaction with \
             which you registered.",
            self.terms.show(old.amount)
        );
        let step = RecipeStep::new(text).with_line("list", "Paste into the console", line);
        Some(step.with_blank(OLD_TXID, "Its txid").with_blank(OLD_VOUT, "Its vout"))
    }

    fn register(&self, inputs: &str, new: &NewCollateral) -> RecipeStep {
        let NewCollateral { amount, payload } = new;
        let outputs = format!(r#"'{{"{ADDRESS}":{amount},"data":"{payload}"}}'"#);
        send(self.write_line(inputs, &outputs, r#"{"changePosition":2}"#))
    }

    fn write_line(&self, inputs: &str, outputs: &str, options: &str) -> String {
        let sign = match self.console {
            Console::OneWallet => "signrawtransaction",
            Console::ManyWallets | Console::StoredLocks => "signrawtransactionwithwallet",
        };
        let unfunded = format!("createrawtransaction({inputs} {outputs})");
        let unsigned = format!("fundrawtransaction({unfunded} '{options}')[hex]");
        format!("sendrawtransaction({sign}({unsigned})[hex])")
    }
}

fn send(line: String) -> RecipeStep {
    let text = "If the wallet has a passphrase, first type `walletpassphrase \"PASSPHRASE\" 120`. \
                Then paste this line, once. Check that it has no address but yours. The answer is \
                the transaction's id.";
    RecipeStep::new(text).with_line("send", "Paste into the console", line)
}

fn lock() -> RecipeStep {
    let text = "Lock the collateral before you pay anything else. `listlockunspent` must then show \
                that id. Do this again if you restore the wallet from a backup.";
    let line = format!("lockunspent false {} true", list_coins_of_address());
    RecipeStep::new(text).with_line("lock", "Paste into the console", line)
}

/// The call that lists the coins of the holder's address, also those that are not mined yet.
fn list_coins_of_address() -> String {
    format!(r#"listunspent(0 9999999 '["{ADDRESS}"]')"#)
}

fn write_input(old: &OldCollateral) -> String {
    let known = old.outpoint.as_deref().and_then(|outpoint| outpoint.split_once(':'));
    let (txid, vout) = known.unwrap_or((OLD_TXID, OLD_VOUT));
    format!(r#"'[{{"txid":"{txid}","vout":{vout}}}]'"#)
}
