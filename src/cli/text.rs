//! How commands write, and how they read numbers and times. It owns standard output, tables,
//! colours and progress.
//!
//! May import: `exit`, `failure`.

pub(super) mod date;
pub(super) mod duration;
pub(super) mod number;
pub(super) mod output;
pub(super) mod progress;
pub(super) mod repeat;
pub(super) mod rules;
pub(super) mod style;
pub(super) mod table;
