//! Registration on the PoW ledger: how this node learns who has registered.
//!
//! 1. `ledger.rs` follows the node's own copy of the ledger. It checks each transaction by
//!    `rules/registration.rs` and `rules/registry.rs`, which all nodes compute alike.
//! 2. A *reader* signs what it has found, in `own_readings.rs`. A board without a ledger takes the
//!    registry on which most readers agree, in `readers.rs`.
//! 3. The voters seal that registry (`consensus/proposal_check.rs`), and only then it counts.
//!
//! Meanwhile `inquiry.rs` asks where our own registration stands, for `report/holder.rs`.
//! `growth.rs` tells whether a ledger has stopped growing.

mod growth;
pub(crate) mod inquiry;
pub mod leavers;
pub mod ledger;
pub(crate) mod own_readings;
pub mod payees;
pub(crate) mod readers;
