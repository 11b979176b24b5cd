//! A masternode's duties, and when it must not sign. It owns the slot schedule, forging, the tests
//! between members, the protection against signing twice, the evidence against others who did, and
//! the trust in our clock.
//!
//! May import: `types`, `rules`, `contract`, `p2p`, `blocks`, `coin`.

pub(crate) mod double_sign;
pub(crate) mod evidence;
pub(crate) mod forging;
pub(crate) mod member_tests;
pub(crate) mod newcomer;
pub(crate) mod restored_key;
pub(crate) mod slot_schedule;
pub mod timekeeper;
pub(crate) mod waking;
