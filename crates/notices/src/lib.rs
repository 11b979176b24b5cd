//! What a coin's maintainers tell and ask its holders. It owns notices, polls and their counts.
//!
//! All of it is made of ordinary records, so no rule of validity knows of it, and a release without
//! this package ignores it. Nothing is stored: each board works it out from its sealed chain and the
//! present readers, so all boards agree. It does no IO and reads no clock.
//!
//! `notice` defines the records, `standing` says which notices count, `requests` decides what a
//! node writes, and `count` adds up a poll's answers.

#![warn(clippy::float_arithmetic, reason = "floats differ between machines")]
#![warn(unreachable_pub)]

pub mod count;
pub mod document;
pub mod history;
pub mod list_change;
pub mod notice;
pub mod quorum;
pub mod refusal;
pub mod requests;
pub mod standing;
mod text;
pub mod timing;
