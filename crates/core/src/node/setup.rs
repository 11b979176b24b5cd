//! The arguments and the error of [`Node::open`](super::Node::open).

use std::rc::Rc;

use crate::contract::limits::Limits;
use crate::p2p::peers::Peers;
use crate::types::clock::Timestamp;
use crate::types::contact::Contact;
use crate::types::endpoint::Endpoint;
use crate::types::hash::{Hash, hash};
use crate::types::host_port::HostPort;
use crate::types::key::{SecretKey, Verifier};
use crate::types::network::Network;
use crate::types::rng::Rng;
use crate::types::sign::SignState;

/// The key, network and settings with which a node starts.
pub struct Setup {
    pub network: Rc<Network>,
    pub key: SecretKey,
    /// The seed of all random choices, such as how long to wait before dialling again.
    pub seed: Hash,
    /// When the program was built. A clock that shows an earlier time is wrong.
    pub built: Timestamp,
    /// What our key has signed before, from the file of the sign state.
    pub signed: SignState,
    /// The sign state as it was when the database was last written. If this is newer than `signed`,
    /// the sign state's file is an old copy.
    pub seen: SignState,
    /// Verifies signatures and remembers the valid ones; shared by the nodes of a simulation.
    pub verifier: Verifier,
    pub limits: Limits,
    /// The endpoint at which the driver accepts connections.
    pub listen: Endpoint,
    /// The name or address under which other members should dial this node, if the operator has
    /// configured one.
    pub public: Option<HostPort>,
    /// Hosts of other nodes that the operator has named. They are dialled while members are
    /// missing.
    pub entry_points: Vec<HostPort>,
    /// The contact of this node's owner: its watchers send a message there when it is away.
    pub contact: Option<Contact>,
    /// Whether the owner pays for traffic. Then the node takes part in no bandwidth test.
    pub is_metered: bool,
}

/// Why a node cannot start on its database.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum OpenError {
    /// A record that must be there is missing or damaged.
    #[error("the database is damaged: {0}")]
    Damaged(&'static str),
}

impl Setup {
    /// Makes the empty set of peers with which a node starts.
    pub(super) fn new_peers(&self) -> Peers {
        let rng = Rng::new(&self.seed).fork("peers");
        let mut peers = Peers::new(
            self.network.clone(),
            self.key.clone(),
            self.verifier.clone(),
            self.limits,
            rng,
        );
        peers.set_entry_points(self.entry_points.clone());
        peers.set_up_relay(hash("tickets", &[&self.seed.0]), self.is_metered);
        peers
    }
}
