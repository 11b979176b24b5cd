//! What `benches/full-registry` asks the script to play.

use std::net::Ipv4Addr;
use std::path::PathBuf;

use hypernode_core::types::clock::Round;
use serde::Deserialize;

use crate::coin::Role;
use crate::gossip::VisitPace;

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Options {
    /// Each gets the files of the measured node, so that several programs can take its place in turn.
    pub directories: Vec<PathBuf>,
    pub node_ip: Ipv4Addr,
    pub role: Role,
    /// It decides the keys, and the draws of the peers. Jurors and tests still differ between two
    /// runs, since the network's id depends on the time at which the script starts.
    pub seed: u64,
    pub members: usize,
    pub slots: u64,
    pub slot_seconds: u64,
    /// The voting on the first live round begins after this time.
    pub lead_seconds: u64,
    /// The node starts in this round, which is 5 or later. By then all members vote, and the node has
    /// been silent for so long that it is drawn as a juror neither in it nor in the next.
    pub first_live_round: Round,
    /// Whether the chain ends before that round, so that each program finds the same blocks.
    pub is_history_only: bool,
    pub visit_pace: VisitPace,
}
