//! What the page and the command show of a trouble.

use serde::{Deserialize, Serialize};

use super::trouble::{self, DamagedPart, RepairAction};

/// A trouble on which the owner has to decide.
#[derive(Serialize, Deserialize)]
pub(super) struct Question {
    pub trouble: trouble::Diagnosis,
    /// The error as the log has it.
    pub details: String,
}

/// The answer to `GET /rescue` and `POST /rescue`, and the output of `repair`
/// (`hypernode.rescue/1`).
#[derive(Serialize)]
pub struct RescueDocument {
    /// Null without a token that may write, or if the command finds nothing to repair.
    pub trouble: Option<DiagnosisView>,
}

#[derive(Serialize)]
pub struct DiagnosisView {
    damage: DamagedPart,
    pub text: &'static str,
    pub details: String,
    pub ways: Vec<Offer>,
}

/// One button.
#[derive(Serialize)]
pub struct Offer {
    pub way: RepairAction,
    pub title: &'static str,
    pub text: &'static str,
}

impl Offer {
    fn new(way: RepairAction) -> Offer {
        let (title, text) = way.describe();
        Offer { way, title, text }
    }
}

impl Question {
    pub(super) fn to_document(&self) -> DiagnosisView {
        DiagnosisView {
            damage: self.trouble.damage(),
            text: self.trouble.describe(),
            details: self.details.clone(),
            ways: self.trouble.ways.iter().copied().map(Offer::new).collect(),
        }
    }
}
