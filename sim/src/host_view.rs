//! What the code that plays a hostile host may look at.

use hypernode_core::types::clock::Now;

use super::disk::Disk;
use super::network::Net;
use super::oracle::Oracle;
use super::participants::Participants;

/// What a wrapper sees of its host.
pub struct HostView<'a> {
    pub participants: &'a Participants,
    pub disk: &'a Disk,
    pub oracle: &'a Oracle,
    pub net: &'a Net,
    pub now: Now,
    /// Virtual milliseconds.
    pub time: u64,
}
