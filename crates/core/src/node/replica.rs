//! What every part of the node works on: who we are, our peers, and our copy of the chain.

use std::rc::Rc;

use super::blocks::Blocks;
use super::setup::Setup;
use crate::blocks::chain::Chain;
use crate::contract::event::PeerId;
use crate::contract::event_context::{EventContext, Identity};
use crate::p2p::peers::{Peer, Peers};
use crate::rules::heard::EarlierSeals;
use crate::rules::names::Names;
use crate::rules::refusal::Refusal;
use crate::rules::sealed::SealedState;
use crate::rules::validity::CLOCK_SKEW_MS_MAX;
use crate::types::address::Address;
use crate::types::clock::{Height, Monotonic, Now, Round, Slot, Timestamp};
use crate::types::key::{PublicKey, SecretKey, Verifier};
use crate::types::name::title;
use crate::types::network::{Network, Source};
use crate::types::tx::{Body, Statement, Subject, Tx, TxKey};

/// Our identity, peers and chain. Only `peers` and `blocks` change while the node runs.
pub(super) struct Replica {
    pub(super) network: Rc<Network>,
    pub(super) key: SecretKey,
    /// The address of `key`.
    pub(super) own_address: Address,
    pub(super) verifier: Verifier,
    /// When the node was opened.
    pub(super) started_at: Monotonic,
    pub(super) peers: Peers,
    pub(super) blocks: Blocks,
}

impl Replica {
    pub(super) fn new(setup: &Setup, blocks: Blocks, started_at: Monotonic) -> Replica {
        Replica {
            network: setup.network.clone(),
            key: setup.key.clone(),
            own_address: setup.network.address_of(&setup.key.public()),
            verifier: setup.verifier.clone(),
            started_at,
            peers: setup.new_peers(),
            blocks,
        }
    }

    pub(super) fn identity(&self) -> Identity<'_> {
        (&self.key, &self.network, &self.verifier)
    }

    pub(super) fn chain(&self) -> &Chain {
        self.blocks.chain()
    }

    /// The state of the newest seal whose block our chain has.
    pub(super) fn sealed_state(&self) -> &SealedState {
        &self.blocks.chain().sealed().state
    }

    /// The height of the newest adopted seal. Blocks up to this height are final.
    pub(super) fn sealed_height(&self) -> Height {
        self.blocks.chain().seals().adopted().height
    }

    /// A time that has passed both by our clock and by the voters' clocks. Whatever is deleted for
    /// its age goes by this, so that a clock that is ahead deletes nothing.
    pub(super) fn sealed_time(&self, now: Now) -> Timestamp {
        let round = self.blocks.chain().seals().adopted().round;
        self.network.clock.start_of(round, Slot(0)).min(now.wall)
    }

    /// The names of the members, for output that people read.
    pub(super) fn names(&self) -> Names<'_> {
        Names { network: &self.network, state: Some(self.sealed_state()) }
    }

    /// The name of a key's owner, or the key's address if the owner has no name.
    pub(super) fn display_name(&self, key: &PublicKey) -> String {
        let (address, name) = self.names().of(key);
        title(name, &address)
    }

    /// Whether we act as a member towards peers.
    pub(super) fn is_masternode(&self) -> bool {
        self.blocks.is_masternode(&self.peers)
    }

    /// Whether blocks may contain messages that our key has signed.
    pub(super) fn is_eligible_sender(&self) -> bool {
        self.blocks.chain().sealed().state.may_send(&self.own_address, &self.network)
    }

    /// Whether we hold a member's heartbeat for `round` that counts on our chain (§6). It need not
    /// be in a block yet. `round` must be the present round or the one before.
    pub(crate) fn has_counting_heartbeat(&self, member: &PublicKey, round: Round) -> bool {
        let statement = Statement { round, sender: *member, subject: Subject::Heartbeat };
        let state = self.chain().state();
        let earlier = EarlierSeals {
            named: state.anchor_of(round),
            anchor: state.anchor_of(round.previous()),
        };
        let newest = self.chain().sealed().seal;
        let held = self.blocks.mempool().by_key(&TxKey::Statement(statement));
        held.is_some_and(|(heartbeat, _)| earlier.is_heard_by(heartbeat, newest, &self.network))
    }

    /// Whether we hold any heartbeat of a member for `round`, which must be the present round or
    /// the one before.
    pub(super) fn has_heartbeat(&self, member: &PublicKey, round: Round) -> bool {
        let statement = Statement { round, sender: *member, subject: Subject::Heartbeat };
        let key = TxKey::Statement(statement);
        self.blocks.mempool().contains_key(&key) || self.chain().state().holds(&key)
    }

    /// Whether the members decide who joins, rather than a PoW ledger.
    pub(super) fn is_membership_by_vote(&self) -> bool {
        self.network.source == Source::Members
    }

    /// Whether this version knows all parameters that apply to a round. If not, the node signs
    /// nothing for that round.
    pub(super) fn knows_rules_of(&self, round: Round) -> bool {
        let anchor = self.blocks.chain().anchor_of(round);
        anchor.state.unknown_parameter(&self.network).is_none()
    }

    /// The present round by our clock, or the first round if the network has not started yet.
    pub(super) fn voting_round(&self, now: Now) -> Round {
        self.network.clock.at(now.wall).map_or(self.network.first_round, |(round, _)| round)
    }

    /// The last round for which a peer can have accepted a message of ours before our start. It is
    /// counted back from now, since the clock may have been corrected meanwhile.
    pub(super) fn start_round(&self, now: Now) -> Round {
        let started = now.wall_time_of(self.started_at);
        self.voting_round(Now { wall: started.plus(CLOCK_SKEW_MS_MAX), ..now })
    }

    /// The time by which we sign records: that of our peers if our clock is ahead of theirs. Peers
    /// that lie can only make a record too old, and then it is signed again.
    pub(super) fn time_for_records(&self, mut now: Now) -> Now {
        if let Some(lead_ms) = self.peers.clock_lead_ms(now)
            && lead_ms > CLOCK_SKEW_MS_MAX
            && self.sealed_state().rule_set().dates_records_by_peers()
        {
            now.wall.0 = now.wall.0.saturating_sub(lead_ms);
        }
        now
    }

    /// The connected peers that have proven to be members.
    pub(super) fn member_peers(&self) -> impl Iterator<Item = &Peer> {
        self.peers.ready().filter(|peer| peer.masternode)
    }

    /// The key of a peer that has proven to be a member.
    pub(super) fn member_key(&self, peer: PeerId) -> Option<PublicKey> {
        let peer = self.peers.get(peer)?;
        if peer.masternode { peer.key } else { None }
    }

    /// Whether a peer has proven to be a masternode.
    pub(super) fn is_masternode_peer(&self, peer: PeerId) -> bool {
        self.peers.get(peer).is_some_and(|peer| peer.masternode)
    }

    /// Signs a message of our own, and puts it into the mempool.
    pub(super) fn publish(
        &mut self,
        ctx: &mut EventContext,
        round: Round,
        body: Body,
    ) -> Result<(), Refusal> {
        let tx = Tx::sign(round, body, &self.key, &self.network, &self.verifier);
        self.blocks.accept_message(ctx, &self.peers, tx.id(), &tx)
    }
}
