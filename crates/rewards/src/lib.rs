//! Who has earned what, and who was paid. It owns shares, plans, reports and a holder's books.
//!
//! It does no IO and reads no clock: it gets a node and a view of its database, and returns values.
//! It has no key to coins either. `hypernode-wallet` pays, by what is computed here.
//!
//! 1. `figures` counts each member's shares in a period, and `registrations` finds those who had
//!    sold their collateral by then.
//! 2. `split` divides a sum by the shares. `payout` has the report that says that it was paid, and
//!    `plan` has the record that says when the next one comes.
//! 3. `records` decides which of those records a board believes. `tracker` enters them into the
//!    holder's `book`.
//! 4. `list`, `export`, `estimate` and `public_payouts` show the result.

#![warn(clippy::float_arithmetic, reason = "floats differ between machines")]
#![warn(unreachable_pub)]

pub mod amount;
pub mod announced;
pub mod book;
pub mod estimate;
pub mod export;
pub mod figures;
pub mod list;
pub mod payout;
pub mod plan;
pub mod public_payouts;
pub(crate) mod records;
pub mod registrations;
pub mod split;
pub mod tracker;

// It keeps one run for all tests, and `src/` may have no global state.
#[cfg(test)]
#[path = "../tests/support/fixture.rs"]
mod fixture;
