//! A bank: the smallest useful program (`docs/programs/own-program.md`).
//!
//! `bank SOCKET` runs it beside the node with that socket, and answers each line of its input with
//! one line:
//!
//!   open NAME          gives this member an account. The first member to open one is the founder
//!   mint AMOUNT        makes money for the founder
//!   pay NAME AMOUNT    moves money from this member's account
//!   balances           lists all accounts, and their sum
//!   statement NAME     lists the last changes of an account

use std::error::Error as AnyError;
use std::io::{self, BufRead, Write};
use std::path::Path;
use std::process::ExitCode;

use hypernode_runner::{Call, Error, Fault, Node, Program, Space, State};

/// How many changes of each account are kept. Without a limit the key space would fill up.
const STATEMENT_LINES: u64 = 10;

/// The bank's program. A call is one line of input, and the rows are texts:
///
///   founder              the public key of the founder
///   money                all money that there is
///   member KEY           the name of this member's account
///   balance NAME         its money
///   changes NAME         how many changes it has had
///   line NAME NUMBER     one of them
struct Bank;

impl Program for Bank {
    // Members must agree on what a call does. A changed bank is `bank2`, with spaces of its own.
    const NAME: &'static str = "bank1";
    const BYTES_MAX: u64 = 16 * 1024 * 1024;

    fn run(&self, state: &mut State<'_>, call: &Call<'_>) -> Result<Vec<u8>, Fault> {
        // Any member can write any bytes, so nothing is taken on trust here.
        let line = std::str::from_utf8(call.bytes).unwrap_or_default();
        let answer = match line.split_whitespace().collect::<Vec<_>>()[..] {
            ["open", name] => open(state, call.sender, name)?,
            ["mint", amount] => mint(state, call.sender, parse(amount)?)?,
            ["pay", name, amount] => pay(state, call.sender, name, parse(amount)?)?,
            _ => {
                return Err(refused(
                    "expected open NAME, mint AMOUNT, pay NAME AMOUNT, balances or statement NAME",
                ));
            }
        };
        Ok(answer.into_bytes())
    }
}

fn open(state: &mut State<'_>, sender: &str, name: &str) -> Result<String, Fault> {
    if name.len() > 32 || !name.bytes().all(|byte| byte.is_ascii_alphanumeric()) {
        return Err(refused("a name has up to 32 letters and digits"));
    }
    if let Some(own) = text(state, &format!("member {sender}"))? {
        return Err(refused(&format!("you have the account {own} already")));
    }
    if has_account(state, name)? {
        return Err(refused("that name is taken"));
    }
    if text(state, "founder")?.is_none() {
        set(state, "founder", sender)?;
    }
    set(state, &format!("member {sender}"), name)?;
    book(state, name, 0, "opened")
}

fn mint(state: &mut State<'_>, sender: &str, amount: u64) -> Result<String, Fault> {
    let own = account_of(state, sender)?;
    if text(state, "founder")?.as_deref() != Some(sender) {
        return Err(refused("only the founder mints"));
    }
    // While all money fits a number, no balance can overflow.
    let money = number(state, "money")?
        .checked_add(amount)
        .ok_or_else(|| refused("that is too much money"))?;
    set(state, "money", money)?;
    book(state, &own, amount.into(), "minted")
}

fn pay(state: &mut State<'_>, sender: &str, name: &str, amount: u64) -> Result<String, Fault> {
    let own = account_of(state, sender)?;
    let answer = book(state, &own, -i128::from(amount), &format!("to {name}"))?;
    // A refusal takes back all that its call has changed, so the order of the steps does not
    // matter.
    if name == own || !has_account(state, name)? {
        return Err(refused("there is no other account of that name"));
    }
    book(state, name, amount.into(), &format!("from {own}"))?;
    Ok(answer)
}

/// Changes a balance, and notes why.
fn book(state: &mut State<'_>, name: &str, change: i128, why: &str) -> Result<String, Fault> {
    let old = number(state, &format!("balance {name}"))?;
    let new = u64::try_from(i128::from(old) + change)
        .map_err(|_| refused(&format!("you have only {old}")))?;
    let changes = number(state, &format!("changes {name}"))? + 1;
    set(state, &format!("balance {name}"), new)?;
    set(state, &format!("changes {name}"), changes)?;
    set(state, &format!("line {name} {changes:020}"), format_args!("{change:+} {why}"))?;
    state.delete(
        format!("line {name} {:020}", changes.saturating_sub(STATEMENT_LINES)).as_bytes(),
    )?;
    Ok(format!("{name} has {new}"))
}

fn balances(state: &State<'_>) -> Result<String, Fault> {
    let accounts = rows(state, "balance")?;
    let sum: u64 = accounts.iter().filter_map(|(_, balance)| balance.parse::<u64>().ok()).sum();
    let each: Vec<String> =
        accounts.iter().map(|(name, balance)| format!("{name} {balance}, ")).collect();
    Ok(format!("{}in all {sum}", each.concat()))
}

fn statement(state: &State<'_>, name: &str) -> Result<String, Fault> {
    if !has_account(state, name)? {
        return Err(refused("there is no such account"));
    }
    let lines: Vec<String> =
        rows(state, &format!("line {name}"))?.into_iter().map(|(_, line)| line).collect();
    Ok(lines.join(", "))
}

fn account_of(state: &State<'_>, sender: &str) -> Result<String, Fault> {
    text(state, &format!("member {sender}"))?.ok_or_else(|| refused("open an account first"))
}

fn has_account(state: &State<'_>, name: &str) -> Result<bool, Fault> {
    Ok(text(state, &format!("balance {name}"))?.is_some())
}

fn parse(amount: &str) -> Result<u64, Fault> {
    amount.parse().map_err(|_| refused("an amount is a whole number"))
}

fn refused(why: &str) -> Fault {
    Fault::Refused(why.into())
}

fn text(state: &State<'_>, key: &str) -> Result<Option<String>, Fault> {
    Ok(state.get(key.as_bytes())?.map(|bytes| String::from_utf8_lossy(bytes).into_owned()))
}

/// Reads a row as a number. A missing row counts as 0.
fn number(state: &State<'_>, key: &str) -> Result<u64, Fault> {
    text(state, key)?
        .map_or(Ok(0), |it| it.parse().map_err(|_| Fault::Broken(format!("{key} is damaged"))))
}

fn set(state: &mut State<'_>, key: &str, value: impl ToString) -> Result<(), Fault> {
    state.put(key.as_bytes(), value.to_string().as_bytes())
}

/// The rows whose keys begin with some words: the rest of each key, and its value.
fn rows(state: &State<'_>, words: &str) -> Result<Vec<(String, String)>, Fault> {
    let as_text = |bytes: &[u8]| String::from_utf8_lossy(bytes).into_owned();
    // `!` is the byte after the space character, so it ends the prefix.
    let rows = state.range(format!("{words} ").as_bytes(), format!("{words}!").as_bytes())?;
    rows.map(|row| row.map(|(key, value)| (as_text(&key[words.len() + 1..]), as_text(value))))
        .collect()
}

/// Answers one line of input: a read from this member's state, anything else by a call.
async fn answer(space: &Space, line: String) -> Result<String, Error> {
    let words: Vec<String> = line.split_whitespace().map(str::to_owned).collect();
    match words.first().map(String::as_str) {
        Some("balances") => {
            // Without this, a read might miss a payment that another member has just made.
            space.catch_up().await?;
            space.read(|state| balances(state)).await
        }
        Some("statement") => {
            space.catch_up().await?;
            space.read(move |state| statement(state, words.get(1).map_or("", String::as_str))).await
        }
        _ => Ok(String::from_utf8_lossy(&space.call(line.into_bytes()).await?).into_owned()),
    }
}

#[allow(clippy::disallowed_methods, reason = "the argument does not reach the program")]
fn main() -> ExitCode {
    let socket = std::env::args_os().nth(1).filter(|it| !it.to_string_lossy().starts_with('-'));
    let Err(error) = socket.map_or(Err("usage: bank SOCKET".into()), |it| serve(it.as_ref()))
    else {
        return ExitCode::SUCCESS;
    };
    let _ = writeln!(io::stderr(), "bank: {error}");
    ExitCode::FAILURE
}

fn serve(socket: &Path) -> Result<(), Box<dyn AnyError>> {
    let (node, topic) = (Node::at(socket), hypernode_runner::topic(Bank::NAME, "default")?);
    let space = Space::open(&smol::block_on(node.directory(&topic))?, "default", Bank, node)?;
    for line in io::stdin().lock().split(b'\n') {
        match smol::block_on(answer(&space, String::from_utf8_lossy(&line?).into_owned())) {
            Ok(text) => writeln!(io::stdout(), "{text}")?,
            Err(Error::Refused(why)) => {
                writeln!(io::stdout(), "refused: {}", String::from_utf8_lossy(&why))?
            }
            Err(error @ Error::Stopped(_)) => return Err(error.into()),
            Err(error) => writeln!(io::stdout(), "failed: {error}")?,
        }
    }
    Ok(())
}
