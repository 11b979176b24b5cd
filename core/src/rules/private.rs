//! Private networks: only members are served what members write (`docs/protocol/19-rules-2.md`).

use crate::rules::sealed::SealedState;
use crate::types::key::PublicKey;
use crate::types::network::{Network, PRIVATE};

impl SealedState {
    /// Whether the members have decided on it.
    pub(crate) fn is_private(&self) -> bool {
        self.has_rules_2() && self.later_parameter(PRIVATE).is_some_and(|value| value > 0)
    }

    /// Whether a key may read on a private network: it is registered, or still a voter.
    pub(crate) fn may_read(&self, key: &PublicKey, network: &Network) -> bool {
        self.member(&network.address_of(key)).is_some()
    }
}
