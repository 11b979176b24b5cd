//! Stories of several nodes, on the mesh: real commands, API and databases, in virtual time.

#![allow(clippy::unwrap_used, clippy::panic, reason = "what fails here fails the test")]

mod commands;
mod ledger;
mod members;
mod new_form;
mod records;
mod seals;
mod simulated;
mod standing;
mod turns;
