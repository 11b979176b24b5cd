//! The commands of the group "Get started". They make a network or a node, and run it.
//!
//! May import: `input`.

pub(super) mod devnet;
mod hints;
pub(super) mod init;
pub(super) mod invite;
pub(super) mod join;
pub(super) mod launch;
mod mailbox_question;
pub(super) mod network;
pub(super) mod run;
pub(super) mod setup;
