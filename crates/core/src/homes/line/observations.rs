//! What the node and the monitors observe, from which the verdicts are made.

use crate::contract::event::PeerId;
use crate::types::clock::{Monotonic, Timestamp};
use crate::types::key::PublicKey;

/// What the node knows at one step.
#[derive(Default)]
pub struct Observations {
    pub links: Vec<MemberLink>,
    /// Whether the network has another member that has ever run, and has not just said goodbye.
    pub expects_members: bool,
    /// The members that are away if our own line works, each with the time at which it was last
    /// heard. Needed only while there are no `links`.
    pub suspects: Vec<(PublicKey, Timestamp)>,
    /// The members that were unreachable, and are now heard through others or have left.
    pub no_longer_missed: Vec<PublicKey>,
    /// Whether members exchange their verdicts. Strangers do not.
    pub is_among_friends: bool,
    pub is_clock_right: bool,
    /// Whether the kernel knows a way to the internet.
    pub has_route: bool,
    /// How many servers a test could call.
    pub host_count: usize,
}

/// What this board's probes of public targets say about its line.
#[derive(Debug, Clone, Default)]
pub struct ProbeEvidence {
    /// When a probe last got no answer, if its monitor waits for our verdict.
    pub doubt_at: Option<Timestamp>,
    pub answered_at: Option<Timestamp>,
    /// The owner's public targets that have a TCP port.
    pub hosts: Vec<(String, u16)>,
}

/// An open connection with a member.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct MemberLink {
    pub peer: PeerId,
    pub key: PublicKey,
    /// When the last frame arrived.
    pub heard_at: Monotonic,
    /// Whether the answer to a ping is overdue.
    pub is_silent: bool,
    /// Whether the connection leads to a public address.
    pub is_remote: bool,
}

impl MemberLink {
    /// A working connection across the internet.
    pub fn new(peer: PeerId, key: PublicKey, heard_at: Monotonic) -> MemberLink {
        MemberLink { peer, key, heard_at, is_silent: false, is_remote: true }
    }
}
