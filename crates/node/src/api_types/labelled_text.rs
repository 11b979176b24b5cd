//! A text for people, with a label and an id for programs.

use serde::{Deserialize, Serialize};

/// A text with its label. Programs go by the `id`.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct LabelledText {
    pub id: String,
    pub label: String,
    pub text: String,
}

impl LabelledText {
    pub(super) fn new(id: &str, label: &str, text: impl Into<String>) -> LabelledText {
        LabelledText { id: id.to_owned(), label: label.to_owned(), text: text.into() }
    }
}
