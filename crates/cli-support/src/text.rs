//! Text formats such as tables, and writing to standard output and standard error.

pub mod advice;
pub mod network_summary;
pub mod output;
pub mod progress;
pub mod repeat;
pub mod rules;
pub mod seal;
pub mod spelling;
pub mod style;
pub mod table;
pub mod wrap;
