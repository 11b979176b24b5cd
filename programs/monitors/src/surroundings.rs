//! What the monitors need to know about their node. The node passes it in with each step.

use std::collections::BTreeMap;
use std::net::IpAddr;

use hypernode_core::contract::event::PeerId;
use hypernode_core::types::key::PublicKey;
use hypernode_core::types::watch::WatcherAssignment;
use jiff::tz::TimeZone;

use crate::own_line::OwnLine;

/// Returns the name of a member, or `None` for a key that is not a member.
pub type MemberNames<'a> = &'a dyn Fn(&PublicKey) -> Option<String>;

/// The state of the node at one moment.
pub struct Surroundings<'a> {
    pub member_count: usize,
    /// The connected members. A new connection has a new id.
    pub connected: BTreeMap<PublicKey, PeerId>,
    /// Whether a program on this board asks for probes and alerts.
    pub has_worker: bool,
    /// The setting `probe_for_others`.
    pub probes_for_others: bool,
    /// The owners that this board may write to, its own among them, with their watchers in order.
    pub recipients: BTreeMap<PublicKey, WatcherAssignment>,
    /// The public addresses of this home.
    pub own_ips: Vec<IpAddr>,
    pub line: OwnLine,
    pub name_of: MemberNames<'a>,
    /// Returns the time zone of a member's owner, or UTC if this board does not know it.
    pub zone_of: &'a dyn Fn(&PublicKey) -> TimeZone,
    /// Looks up a time zone by its name, such as `Europe/Berlin`.
    pub find_zone: &'a dyn Fn(&str) -> Option<TimeZone>,
}
