//! The steps for the coin's desktop wallet, by its console.
//!
//! The lines nest four calls that every fork since Bitcoin 0.14 has. The shorter `send` would report
//! success for a line that is pasted twice, and leave a dead transaction that hides the balance.
//!
//! A wallet that stores its locks keeps the collateral among the daily coins. In any other, the
//! first payment after a restart could spend it, so there it gets a wallet of its own.

use hypernode_core::types::network::coin_profile::Console;

use super::coin_terms::CoinTerms;
use super::recipe::{ADDRESS, RecipeStep};
use super::task::{NewCollateral, OldCollateral, Task};

const OLD_TXID: &str = "OLD-TXID";
const OLD_VOUT: &str = "OLD-VOUT";
const WALLET_FILE_OPTION: &str = "-wallet=collateral.dat";
const IF_BY_TOOL: &str = "If you have registered with our tool, choose that here instead.";
const SEND: &str = "If the wallet has a passphrase, first type `walletpassphrase \"…\" 120`, with it \
                    between the quotes. The console rightly warns of scammers, so check that this \
                    line has no address but yours. Paste it once. The answer is the transaction's id.";
const NEVER_PAY: &str = "Never pay from that wallet, since that ends the registration.";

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
        Console::ManyWallets => "`help signrawtransactionwithwallet` describes that command",
        Console::OneWallet => "`help signrawtransactionwithwallet` says \"unknown command\"",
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

        let mut steps = vec![self.ask_for_address(&lead)];
        steps.extend(send_and_lock(self.write_registration("'[]'", new)));
        steps
    }

    fn change_with_lock(&self, old: &OldCollateral, new: &NewCollateral) -> Vec<RecipeStep> {
        let addition = self.terms.describe_addition(old, new);
        let lead = format!("Your wallet must hold {addition} besides the collateral.");

        let mut steps = vec![self.ask_for_address(&lead)];
        steps.extend(self.ask_for_outpoint(old));
        steps.extend(send_and_lock(self.write_registration(&write_input(old), new)));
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
        let fees = self.terms.describe_fees();
        let pay = format!(
            "From there, or from anywhere, send {amount} and {fees} to that address. Wait for one \
             confirmation."
        );
        let open = format!("{} {}", self.open_own_wallet(), self.open_console());

        let mut steps = self.make_own_wallet();
        steps.extend([
            self.ask_for_address("Stay in the new wallet."),
            RecipeStep::new(format!("{} {pay}", self.return_to_daily_wallet())),
            RecipeStep::new(open),
            send(self.write_registration(&list_coins_of_address(), new)),
            self.put_own_wallet_away(),
        ]);
        steps
    }

    fn change_in_own_wallet(&self, old: &OldCollateral, new: &NewCollateral) -> Vec<RecipeStep> {
        let addition = self.terms.describe_addition(old, new);
        let mut pay = format!(
            "{} From there, send {addition} to that address. Wait for one confirmation.",
            self.return_to_daily_wallet()
        );
        if new.amount <= old.amount {
            pay.insert_str(
                0,
                "Skip this if the wallet has coins for a fee besides the collateral. ",
            );
        }
        let open = self.open_own_wallet();

        let mut steps = vec![
            self.ask_for_address(&format!("{IF_BY_TOOL} {open}")),
            RecipeStep::new(pay),
            RecipeStep::new(format!("{open} {}", self.open_console())),
        ];
        steps.extend(self.ask_for_outpoint(old));
        steps.push(send(self.write_registration(&write_input(old), new)));
        steps.push(self.put_own_wallet_away());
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
        let why = format!("The collateral gets a wallet of its own. {NEVER_PAY}");
        // In a shared wallet, a change for one board could pay its fee from the other's collateral.
        let name = "If another board has that name, take a new one in all steps.";
        let back_up = "In the new wallet, choose File > Backup Wallet, and keep the file on another \
                       disk. Your old backups do not cover these coins.";

        if self.console != Console::OneWallet {
            let make =
                "Choose File > Create Wallet, name it `collateral`, and give it a passphrase.";
            return vec![RecipeStep::new(format!("{why} {make} {name}")), RecipeStep::new(back_up)];
        }

        let start = format!(
            "{why} Close the program, and start it with the option below. {} {name}",
            self.explain_option()
        );
        let encrypt = "Choose Settings > Encrypt Wallet. The program then closes, so start it with \
                       that option again.";
        vec![
            RecipeStep::new(start).with_line("option", "The option", WALLET_FILE_OPTION),
            RecipeStep::new(format!("{encrypt} {back_up}")),
        ]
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
            return format!("Close the program, and start it with `{WALLET_FILE_OPTION}`.");
        }
        "Choose the wallet `collateral` at the top right, or under File > Open Wallet.".to_owned()
    }

    fn return_to_daily_wallet(&self) -> &'static str {
        if self.console == Console::OneWallet {
            return "Close the program, and start it as usual, with your daily wallet.";
        }
        "In the main window, choose your daily wallet at the top right."
    }

    fn put_own_wallet_away(&self) -> RecipeStep {
        if self.console == Console::OneWallet {
            return RecipeStep::new(
                "Wait for one confirmation. From then on, start the program as usual.",
            );
        }
        RecipeStep::new("At once, choose your daily wallet again in the main window.")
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
        let text =
            format!("{lead} {} Ask it for a new address, and note that down.", self.open_console());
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
        Some(step.with_blank(OLD_TXID, "Its txid", "[0-9a-f]{64}").with_blank(
            OLD_VOUT,
            "Its vout",
            "[0-9]{1,5}",
        ))
    }

    fn write_registration(&self, inputs: &str, new: &NewCollateral) -> String {
        let NewCollateral { amount, payload } = new;
        let outputs = format!(r#"'{{"{ADDRESS}":{amount},"data":"{payload}"}}'"#);
        self.write_line(inputs, &outputs, r#"{"changePosition":2}"#)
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
    RecipeStep::new(SEND).with_line("send", "Paste into the console", line)
}

fn send_and_lock(line: String) -> [RecipeStep; 2] {
    let lock = "Lock the collateral before you pay anything else. `listlockunspent` must then show \
                that id. Once it is mined, your board shows such a line beside the registration.";
    let lock_line = format!("lockunspent false {} true", list_coins_of_address());
    [send(line), RecipeStep::new(lock).with_line("lock", "Paste into the console", lock_line)]
}

/// How to keep a registered collateral from being spent. It has a line if the console can lock the
/// collateral for good, and the board knows which one it is.
pub(super) fn describe_keeping(terms: &CoinTerms, collateral: &OldCollateral) -> RecipeStep {
    let step = RecipeStep::new(
        "Spending the collateral ends the registration. Keep it locked, frozen, or in a wallet \
         that pays nothing else.",
    );
    if terms.console != Some(Console::StoredLocks) || collateral.outpoint.is_none() {
        return step;
    }
    let line = format!("lockunspent false {} true", write_input(collateral));
    step.with_line("relock", "In the desktop wallet's console, also after you restore it", line)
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
