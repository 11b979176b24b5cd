//! What a node says about itself. It owns the log, which is throttled and never blocks the node.
//!
//! May import: `settings`.

pub mod log_throttle;
pub mod logging;
pub mod nonblocking_writer;
