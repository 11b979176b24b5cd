//! What users have written against a release keeps working: Rust names, commands and JSON keys.
//! `tests/released/README.md` says how the lists were made.

#![allow(clippy::unwrap_used, reason = "what fails here fails the test")]

mod json_keys;
mod published;
mod rust_names;
mod usage;
