//! What a node says about itself. It owns the log, which is throttled and never blocks the node.
//!
//! May import: nothing else of the program.

pub mod log_throttle;
pub mod logging;
pub mod nonblocking_writer;
