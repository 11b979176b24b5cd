//! Text formats such as tables, and writing to standard output and standard error.
//!
//! May import: `exit`, `failure`.

pub(crate) mod advice;
pub(crate) mod network_summary;
pub(crate) mod output;
pub(crate) mod progress;
pub(crate) mod repeat;
pub(crate) mod rules;
pub(crate) mod seal;
pub(crate) mod spelling;
pub(crate) mod style;
pub(crate) mod table;
pub(crate) mod wrap;
