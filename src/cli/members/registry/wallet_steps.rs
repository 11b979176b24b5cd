//! Asks which wallet the holder has, and prints its steps.

use std::io::{self, IsTerminal};

use hypernode_cli_support::error::CommandError;
use hypernode_cli_support::input::api::ApiClient;
use hypernode_cli_support::text::output::Output;
use hypernode_core::report::holder::Stage;
use hypernode_core::types::text::plain;
use hypernode_node::api_types::MasternodeDocument;
use hypernode_node::api_types::change::ChangeDocument;
use hypernode_node::api_types::wallet::{Blank, Recipe, RecipeStep, WalletDocument, WeightChoice};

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

/// The transaction that a holder is to send next, on one of Bitcoin's relatives.
pub(super) struct WalletSteps<'a> {
    document: &'a MasternodeDocument,
    wallet: &'a WalletDocument,
    wanted: &'a WantedSteps,
    /// The change that the options ask for. The node does not begin it.
    preview: Option<ChangeDocument>,
}

impl<'a> WalletSteps<'a> {
    /// `None` on other coins. Fails if the options ask for steps that do not exist.
    pub(super) fn find(
        api: &ApiClient,
        document: &'a MasternodeDocument,
        wanted: &'a WantedSteps,
    ) -> Result<Option<WalletSteps<'a>>, CommandError> {
        let Some(wallet) = document.coin_wallet() else { return Ok(None) };
        let preview = preview_change(api, document, wanted)?;
        let steps = WalletSteps { document, wallet, wanted, preview };

        let recipes = steps.recipes();
        if let Some(name) = &wanted.wallet
            && !recipes.is_empty()
            && find(recipes, name).is_none()
        {
            return Err(unknown_wallet_error(recipes));
        }
        Ok(Some(steps))
    }

    /// Prints the steps for the wallet that is named. Without a name it asks at a terminal, and
    /// otherwise lists the wallets.
    pub(super) fn print(&self, out: &mut Output) -> Result<(), CommandError> {
        self.print_introduction(out)?;
        let recipes = self.recipes();
        if recipes.is_empty() {
            return Ok(());
        }

        let chosen = match &self.wanted.wallet {
            Some(name) => find(recipes, name),
            None => ask(recipes, out)?,
        };
        let Some(recipe) = chosen else {
            return out.line("Add --wallet and its name to see the steps.");
        };

        if recipe.registers && self.document.status.registration.stage == Stage::Refused {
            out.line("\nWhy a registration may not count:")?;
            for cause in &self.wallet.causes {
                out.line(format_args!("-   {}", plain(cause)))?;
            }
        }
        let tool_steps = if recipe.needs_tool { self.wallet.tool_steps.as_slice() } else { &[] };
        for (index, step) in tool_steps.iter().chain(&recipe.steps).enumerate() {
            print_step(&format!("{}.", index + 1), step, out)?;
        }
        Ok(())
    }

    fn print_introduction(&self, out: &mut Output) -> Result<(), CommandError> {
        if let Some(change) = &self.preview {
            return print_preview(change, out);
        }
        if self.open_change().is_some() {
            return Ok(());
        }
        if let Some(keeping) = &self.wallet.keeping {
            out.line("to change add a higher --weight, --reward or --leave")?;
            return print_step("-", keeping, out);
        }

        match self.choice() {
            Some(WeightChoice { weight, amount, .. }) => out.line(format_args!(
                "weight    {weight}, for {} {}; --weight shows another",
                plain(amount),
                plain(&self.wallet.unit)
            )),
            None => out.line(plain(self.wallet.needs.as_deref().unwrap_or_default())),
        }
    }

    fn recipes(&self) -> &[Recipe] {
        match self.preview.as_ref().or(self.open_change()) {
            Some(change) => change.next_step().map_or(&[], |step| &step.recipes),
            None => self.choice().map_or(&[], |choice| &choice.recipes),
        }
    }

    /// A board that is not registered may be meant as a second one, whatever the node proposes.
    fn open_change(&self) -> Option<&'a ChangeDocument> {
        let change = self.document.change.as_ref()?;
        let is_registered = self.document.status.transaction.is_none();
        (!change.is_done && (change.is_begun || is_registered)).then_some(change)
    }

    fn choice(&self) -> Option<&'a WeightChoice> {
        let weight = self.wanted.weight.unwrap_or(1);
        self.wallet.choices.iter().find(|choice| choice.weight == weight)
    }
}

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
        && weight > entry.weight
    {
        let path = format!("/v1/masternode/change?kind=top_up&weight={weight}");
        return api.fetch_json(&path).map(Some);
    }
    Ok(None)
}

fn print_preview(change: &ChangeDocument, out: &mut Output) -> Result<(), CommandError> {
    out.line(format_args!("\n{}. {}", plain(&change.headline), plain(&change.summary)))?;
    for cost in &change.costs {
        out.line(format_args!("{}: {}", plain(&cost.label), plain(&cost.text)))?;
    }

    let Some(step) = change.next_step() else { return Ok(()) };
    out.line(plain(step.obstacle.as_ref().unwrap_or(&step.text)))
}

fn print_step(mark: &str, step: &RecipeStep, out: &mut Output) -> Result<(), CommandError> {
    out.line(format_args!("\n{mark:<2}  {}", plain(&step.text)))?;

    // What is to be copied is not indented, since some wallets refuse spaces before a line.
    for link in &step.links {
        out.verbatim(plain(link))?;
    }
    if let Some(line) = &step.line {
        out.line(format_args!("    {}:", plain(&line.label)))?;
        for row in line.text.lines() {
            out.verbatim(plain(row))?;
        }
    }
    for Blank { name, label, .. } in &step.blanks {
        out.line(format_args!("    {} takes the place of {} below.", plain(label), plain(name)))?;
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
        out.line("That is none of these.")?;
    }
}

fn find<'a>(recipes: &'a [Recipe], name: &str) -> Option<&'a Recipe> {
    recipes.iter().find(|recipe| recipe.wallet.eq_ignore_ascii_case(name.trim()))
}

fn unknown_wallet_error(recipes: &[Recipe]) -> CommandError {
    let names: Vec<&str> = recipes.iter().map(|recipe| recipe.wallet.as_str()).collect();
    CommandError::usage("--wallet: no wallet of this coin has that name")
        .action(format!("give one of {}", names.join(", ")))
}
