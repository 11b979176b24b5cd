//! The commands of the group "Members". They show who is a member, when each was out and what each
//! has earned, and cast votes.
//!
//! May import: `freshness`, `health`, `input`.

pub(super) mod command;
pub(super) mod notice;
pub(super) mod outages;
pub(super) mod payouts;
pub(super) mod registry;
pub(super) mod rewards;
