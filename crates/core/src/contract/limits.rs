//! Limits that depend on how much memory the machine has. No rule of the protocol depends on them,
//! so nodes with different limits still agree on the chain.

use serde::{Deserialize, Serialize};

/// Limits on what a node keeps in memory. The defaults suit a machine with 1 GB.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Limits {
    /// The most inbound connections from members. It is a few times the expected number.
    pub accepted: usize,
    /// The most inbound connections from observers.
    pub observers: usize,
    /// The most inbound connections whose peer has not identified itself yet.
    pub greeting: usize,
    /// The most peers that are asked for block bodies at once. Each may send the largest frame.
    pub asked: usize,
    /// The most messages in the mempool, which holds those of two rounds.
    pub messages: usize,
    /// The most bytes of messages in the mempool. Its indexes take as much again.
    pub message_bytes: usize,
    /// The size of the cache of verified signatures, in entries of about 100 bytes. The default
    /// covers two rounds of 500 members with their tests.
    pub verified: usize,
}

impl Default for Limits {
    fn default() -> Limits {
        Limits {
            accepted: 96,
            observers: 24,
            greeting: 64,
            asked: 32,
            messages: 16_384,
            message_bytes: 4 * 1024 * 1024,
            verified: 16_384,
        }
    }
}
