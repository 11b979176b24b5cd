//! The commands of the group "Health". They say how a node and its peers are, and tell owners when
//! one is away.
//!
//! May import: `input`, `maintain`.

mod alerts;
pub(super) mod check;
pub(super) mod duties;
pub(super) mod maintainer;
pub(super) mod page;
pub(super) mod peers;
pub(super) mod reconnect;
pub(super) mod replay;
pub(super) mod status;
pub(super) mod watch;
