//! The number by which the core knows a connection.

use serde::{Deserialize, Serialize};

/// Names a connection. The shell gives each new connection the next number, and never uses one
/// twice in a process.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct PeerId(pub u64);
