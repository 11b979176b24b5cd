//! The steps that a holder takes in her own wallet. The page and `registry register` both show them.
//!
//! No step names an address for the collateral. She takes it from her wallet, so that neither a
//! slip nor a stolen board can send her coins elsewhere.

use serde::{Deserialize, Serialize};

use crate::api_types::labelled_text::LabelledText;

/// Stands in a line for the address that is to hold the coins.
pub(super) const ADDRESS: &str = "YOUR-ADDRESS";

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
