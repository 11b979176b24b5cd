//! The operations with the node's secret key that members need to find each other after an address
//! has changed (`docs/protocol.md` §26). They are here so that the key stays in the engine.

use hypernode_core::types::clock::Now;
use hypernode_core::types::hash::Hash;
use hypernode_core::types::host_port::HostPort;
use hypernode_core::types::key::{PublicKey, Verifier};
use hypernode_core::types::peer_record::PeerRecord;

use super::Engine;

impl Engine {
    /// The name or address that the owner has given for this node.
    pub(crate) fn public_host(&self) -> Option<&HostPort> {
        self.parts.public.as_ref()
    }

    pub(crate) fn shared_secret(&self, member: &PublicKey) -> Option<Hash> {
        self.parts.key.shared_secret(member, &self.network().id())
    }

    pub(crate) fn sign_hosts(&self, hosts: Vec<HostPort>, now: Now) -> PeerRecord {
        // The core's verifier is part of recordings, which must not see this signature.
        PeerRecord::sign(
            &self.parts.key,
            hosts,
            now.wall,
            self.network(),
            &Verifier::remembering(1),
        )
    }
}
