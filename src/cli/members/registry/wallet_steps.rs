//! Asks which wallet the holder has, and prints its steps.

use std::io::{self, IsTerminal};

use hypernode_cli_support::error::CommandError;
use hypernode_cli_support::input::api::ApiClient;
use hypernode_cli_support::text::output::Output;
use hypernode_core::types::text::plain;
use hypernode_node::api_types::MasternodeDocument;
use hypernode_node::api_types::change::ChangeDocument;
use hypernode_node::api_types::wallet::{Recipe, RecipeStep, WalletDocument};

use crate::cli::input::answer;

pub(super) const LEAVE_PATH: &str = "/v1/masternode/change?kind=leave";

/// The options of `registry register` that are only for Bitcoin's relatives.
pub(super) struct WantedSteps {
    pub weight: Option<u8>,
    pub wallet: Option<String>,
    pub leave: bool,
}

impl WantedSteps {
    /// The name of the first one that is given.
    pub(super) fn first_option(&self) -> Option<&'static str> {
        let options = [
            ("--weight", self.weight.is_some()),
            ("--wallet", self.wallet.is_some()),
            ("--leave", self.leave),
        ];
        options.into_iter().find(|(_, is_given)| *is_given).map(|(name, _)| name)
    }
}

/// Prints the steps of the transaction that is to be sent next, on one of Bitcoin's relatives.
pub(super) fn print(
    api: &ApiClient,
    document: &MasternodeDocument,
    wanted: &WantedSteps,
    out: &mut Output,
) -> Result<(), CommandError> {
    let Some(wallet) = document.coin_wallet() else { return Ok(()) };
    if let Some(change) = preview_change(api, document, wanted)? {
        return print_preview(wallet, &change, wanted, out);
    }

    // A board that is not registered may be meant as a second one, whatever the node proposes.
    let is_registered = document.status.transaction.is_none();
    if let Some(change) = &document.change
        && (change.is_begun || is_registered)
        && let Some(step) = change.next_step()
    {
        return print_recipe(wallet, &step.recipes, wanted, out);
    }
    if is_registered {
        if let Some(line) = &wallet.lock_line {
            out.line(
                "to lock   in the desktop wallet's console, also after restoring that wallet:",
            )?;
            out.verbatim(plain(line))?;
        }
        return out.line("to change add --weight, --reward or --leave");
    }

    let weight = wanted.weight.unwrap_or(1);
    let Some(choice) = wallet.choices.iter().find(|choice| choice.weight == weight) else {
        return out.line(plain(wallet.needs.as_deref().unwrap_or_default()));
    };
    let amount = format!("{} {}", plain(&choice.amount), plain(&wallet.unit));
    out.line(format_args!("weight    {weight}, for {amount}; --weight shows another"))?;
    print_recipe(wallet, &choice.recipes, wanted, out)
}

/// The change of a standing registration that the options ask for. The node does not begin it.
fn preview_change(
    api: &ApiClient,
    document: &MasternodeDocument,
    wanted: &WantedSteps,
) -> Result<Option<ChangeDocument>, CommandError> {
    if wanted.leave {
        return api.fetch_json(LEAVE_PATH).map(Some);
    }
    if document.status.transaction.is_none()
        && let Some(entry) = &document.status.registration.entry
        && let Some(weight) = wanted.weight
        && weight != entry.weight
    {
        let path = format!("/v1/masternode/change?kind=top_up&weight={weight}");
        return api.fetch_json(&path).map(Some);
    }
    Ok(None)
}

fn print_preview(
    wallet: &WalletDocument,
    change: &ChangeDocument,
    wanted: &WantedSteps,
    out: &mut Output,
) -> Result<(), CommandError> {
    out.line(format_args!("\n{}. {}", plain(&change.headline), plain(&change.summary)))?;
    for cost in &change.costs {
        out.line(format_args!("{}: {}", plain(&cost.label), plain(&cost.text)))?;
    }

    let Some(step) = change.next_step() else { return Ok(()) };
    out.line(plain(step.obstacle.as_ref().unwrap_or(&step.text)))?;
    print_recipe(wallet, &step.recipes, wanted, out)
}

/// Prints the steps for the wallet that is named. Without a name it asks at a terminal, and
/// otherwise lists the wallets.
fn print_recipe(
    wallet: &WalletDocument,
    recipes: &[Recipe],
    wanted: &WantedSteps,
    out: &mut Output,
) -> Result<(), CommandError> {
    if recipes.is_empty() {
        return Ok(());
    }
    let chosen = match &wanted.wallet {
        Some(name) => Some(find(recipes, name).ok_or_else(|| unknown_wallet_error(recipes))?),
        None => ask(recipes, out)?,
    };
    let Some(recipe) = chosen else {
        return out.line("Add --wallet and its name to see the steps.");
    };

    out.line(format_args!("\n{}", plain(&recipe.title)))?;
    let tool_steps = if recipe.needs_tool { wallet.tool_steps.as_slice() } else { &[] };
    for (index, step) in tool_steps.iter().chain(&recipe.steps).enumerate() {
        print_step(index + 1, step, out)?;
    }
    if wanted.leave {
        return Ok(());
    }

    out.line("\nSent it, and it does not count?")?;
    for cause in &wallet.causes {
        out.line(format_args!("-   {}", plain(cause)))?;
    }
    Ok(())
}

fn print_step(number: usize, step: &RecipeStep, out: &mut Output) -> Result<(), CommandError> {
    let mut text = step.text.clone();
    for blank in &step.blanks {
        text += &format!(" {} takes the place of {} below.", blank.label, blank.name);
    }
    out.line(format_args!("\n{number}.  {}", plain(&text)))?;

    // These are not indented, since some wallets refuse a line that begins with spaces.
    let lines = step.line.iter().flat_map(|line| line.text.lines());
    for line in step.links.iter().map(String::as_str).chain(lines) {
        out.verbatim(plain(line))?;
    }
    Ok(())
}

/// Lists the wallets. Returns `None` if nobody answers.
fn ask<'a>(recipes: &'a [Recipe], out: &mut Output) -> Result<Option<&'a Recipe>, CommandError> {
    out.line("\nWhich wallet do you have?")?;
    for (index, Recipe { wallet, title, .. }) in recipes.iter().enumerate() {
        out.line(format_args!("{} {:<15} {}", index + 1, plain(wallet), plain(title)))?;
    }
    if !io::stdin().is_terminal() || !out.is_terminal() {
        return Ok(None);
    }

    loop {
        out.text("Its number or name: ")?;
        out.flush()?;
        let Some(typed) = answer::read() else { return Ok(None) };
        let position = typed.parse::<usize>().ok().and_then(|number| number.checked_sub(1));
        let numbered = position.and_then(|position| recipes.get(position));
        if let Some(recipe) = numbered.or_else(|| find(recipes, &typed)) {
            return Ok(Some(recipe));
        }
    }
}

fn find<'a>(recipes: &'a [Recipe], name: &str) -> Option<&'a Recipe> {
    recipes.iter().find(|recipe| recipe.wallet.eq_ignore_ascii_case(name.trim()))
}

fn unknown_wallet_error(recipes: &[Recipe]) -> CommandError {
    let names: Vec<&str> = recipes.iter().map(|recipe| recipe.wallet.as_str()).collect();
    CommandError::usage("--wallet: this coin has no steps for that wallet")
        .action(format!("give one of {}", names.join(", ")))
}
