//! Sealed state: everything that only a seal can change (`docs/protocol.md` §5, §6, §10).
//!
//! It says who is registered, who draws tickets, who votes next, and what the random seed of the
//! plans is. Forgers could bend all of that to their advantage if each block changed it. So blocks
//! only collect changes, and they take effect when the voters seal a block. Genesis is the first
//! seal. How the next state is computed is in `crates/core/src/rules/sealed_state_builder.rs`.
//!
//! The state also holds what is needed to check the blocks right after the seal, such as the keys
//! of the last messages. So a node could start from the canonical bytes of this state without the
//! blocks before it. These bytes are the *snapshot* of a seal. There must be only one form for one
//! state: all lists are in ascending order and hold nothing twice.
//!
//! A *member* is a masternode that is registered, or that still votes although the registry has
//! dropped it. A voter keeps every right of a registered masternode (to send messages, to draw
//! tickets, to be dialled) until others have taken over its vote. That is why other code asks
//! [`SealedState::member`] and not [`SealedState::registered`].

use serde::{Deserialize, Serialize};

use crate::rules::beacon;
use crate::rules::decisions::{Ballot, Decided};
use crate::rules::figures::Figures;
use crate::rules::quorum::Electorate;
use crate::types::address::Address;
use crate::types::block::genesis;
use crate::types::checkpoint::{
    Checkpoint, REGISTRY_MAX, Registered, Voter, registry_digest, voters_digest,
};
use crate::types::clock::{Height, Round, SealIndex};
use crate::types::codec::{self, CodecError};
use crate::types::decision::Decision;
use crate::types::evidence::Offence;
use crate::types::hash::{BlockHash, Hash};
use crate::types::key::PublicKey;
use crate::types::merkle::GrowingTree;
use crate::types::name::Name;
use crate::types::network::{LATER_PARAMETERS_MAX, Network, PRIVATE, Parameters, Setting, Source};
use crate::types::point::SealRef;
use crate::types::shared_list::SharedList;
use crate::types::tx::Statement;

/// The longest state, in bytes. 4,096 masternodes with all that is known of them take 2 MiB; the
/// keys of the messages of one round take up to 11 MiB more, if it has 256 slots with full blocks.
pub const STATE_BYTES_MAX: usize = 16 * 1024 * 1024;

/// A member that was heard lately. The registry knows only addresses, which are hashes: the public
/// key comes from the member's blocks and messages.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct SeenMember {
    pub address: Address,
    pub public_key: PublicKey,
    /// Round of the last block in which it was heard (§6). Founders begin with the round before the
    /// first.
    pub last_round: Round,
}

/// A forger's commitment to a secret, which its first block in a later round has to reveal.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Commitment {
    /// The round in which the secret is due.
    pub round: Round,
    pub public_key: PublicKey,
    pub commitment: Hash,
}

/// A masternode that was proven to have signed twice: it draws no tickets up to and including
/// `last_round`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Penalty {
    pub address: Address,
    pub last_round: Round,
}

/// A member that has written records.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Writer {
    pub public_key: PublicKey,
    /// The number of the member's last record.
    pub last: u64,
}

/// The state after a sealed block.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct SealedState {
    /// Round of the sealed block.
    pub round: Round,
    /// The tree over the hashes of all blocks up to the sealed one: block 1 is its first leaf.
    pub history: GrowingTree,
    /// Digest of the voters who decide on this seal.
    pub signers: Hash,
    /// The registered masternodes, sorted by address.
    pub registry: SharedList<Registered>,
    /// Voters that the registry has dropped, with their last entries there. Sorted by address.
    pub leaving: Vec<Registered>,
    /// Masternodes that the members of a ledger network have voided: they count as not registered.
    /// Sorted by address. One stays here when it leaves the registry, or its owner could register
    /// it again at once.
    pub voids: Vec<Address>,
    /// The parameters in force. A round has those of its anchor's state.
    pub parameters: Parameters,
    /// Parameters that came with later versions of the program, sorted by number, as far as members
    /// have decided on them. They are apart from the others because all versions must compute the
    /// same bytes, whether they know a parameter or not.
    pub later_parameters: Vec<Setting>,
    /// Members heard since the oldest of the `full_seals`; while these are fewer than
    /// `voting_rounds`, all that were ever heard. Sorted by address.
    pub heard: SharedList<SeenMember>,
    /// Members that were heard in this round or later are active, which means that they draw
    /// tickets.
    pub active_since: Round,
    /// The clock by which absent members lose tickets and votes
    /// (`crates/core/src/rules/sealed_state_builder.rs`): for each of the last full seals, at most
    /// `voting_rounds` of them, the round of the first block since the seal before it.
    pub full_seals: Vec<Round>,
    /// The random seed from which plans are drawn.
    pub beacon: Hash,
    /// Commitments to secrets that are due in the next two rounds.
    pub commitments: SharedList<Commitment>,
    /// Keys of the messages that blocks hold for the sealed round. Messages for it are still valid
    /// in the next round, but not these once more.
    pub statements: SharedList<Statement>,
    /// Equivocations that are proven already, as long as blocks could prove them again.
    pub offences: Vec<Offence>,
    pub penalties: Vec<Penalty>,
    /// The voters on the next seal, sorted by address.
    pub voters: SharedList<Voter>,
    /// The votes of members for open decisions, sorted by public key.
    pub ballots: Vec<Ballot>,
    /// Who has written records, sorted by public key. Former members stay, since they may come
    /// back, and no number may be used twice.
    pub writers: Vec<Writer>,
    /// The members' performance counters, from which rewards are computed.
    pub figures: Figures,
}

/// A seal together with its state. It is called an anchor because the plans of rounds are drawn
/// from it (§6).
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Anchor {
    pub seal: SealRef,
    pub checkpoint: Checkpoint,
    pub state: SealedState,
}

/// Why bytes are not a valid state.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum StateError {
    #[error("{0}")]
    Codec(CodecError),
    /// A list is out of order or too long.
    #[error("a list is out of order or too long")]
    Lists,
}

impl SealedState {
    /// A state from its canonical bytes. Whether it belongs to a seal is not checked: compare its
    /// digest with the checkpoint.
    pub fn from_bytes(bytes: &[u8]) -> Result<SealedState, StateError> {
        let state: SealedState =
            codec::decode(bytes, STATE_BYTES_MAX).map_err(StateError::Codec)?;
        if state.is_well_formed() { Ok(state) } else { Err(StateError::Lists) }
    }

    /// Encodes the state in its canonical form.
    pub fn to_bytes(&self) -> Vec<u8> {
        codec::encode(self)
    }

    /// The registry's entry for an address, unless the masternode is voided.
    pub fn registered(&self, address: &Address) -> Option<&Registered> {
        let at = self.registry.binary_search_by(|entry| entry.address.cmp(address)).ok()?;
        if self.is_void(address) {
            return None;
        }
        self.registry.get(at)
    }

    /// All masternodes that count as registered, sorted by address.
    pub fn all_registered(&self) -> impl Iterator<Item = &Registered> {
        self.registry.iter().filter(|entry| !self.is_void(&entry.address))
    }

    /// Whether the members have voted to exclude this address, whatever the PoW ledger says.
    pub fn is_void(&self, address: &Address) -> bool {
        self.voids.binary_search(address).is_ok()
    }

    /// All members: first the registered, then the voters that have left the registry.
    pub fn members(&self) -> impl Iterator<Item = &Registered> {
        self.all_registered().chain(&self.leaving)
    }

    /// The member of an address: registered, or a voter that has left the registry.
    pub fn member(&self, address: &Address) -> Option<&Registered> {
        if let Some(entry) = self.registered(address) {
            return Some(entry);
        }
        let at = self.leaving.binary_search_by(|entry| entry.address.cmp(address)).ok()?;
        self.leaving.get(at)
    }

    /// The name of the member with this address, if it has one.
    pub fn name_of(&self, address: &Address) -> Option<Name> {
        if let Some(entry) = self.registered(address) {
            return entry.name;
        }
        // A voter that has left the registry is still known by its old name, unless another member
        // has that name now. This is so when a member has lost its key, and was admitted with a new
        // one.
        let name = self.member(address)?.name?;
        let is_taken = self.registry.iter().any(|entry| entry.name == Some(name));
        (!is_taken).then_some(name)
    }

    /// The members that take part in the draw of jurors, sorted by address.
    pub fn active(&self) -> impl Iterator<Item = &SeenMember> {
        self.heard.iter().filter(|entry| entry.last_round >= self.active_since)
    }

    /// The active member of an address.
    pub fn active_at(&self, address: &Address) -> Option<&SeenMember> {
        let at = self.heard.binary_search_by(|entry| entry.address.cmp(address)).ok()?;
        self.heard.get(at).filter(|entry| entry.last_round >= self.active_since)
    }

    /// Whether a decision is in effect already, so that carrying it out would change nothing.
    pub fn is_decided(&self, decision: &Decision) -> bool {
        Decided::from(self).is_in_effect(decision)
    }

    /// Whether the members can carry out a decision at all, or it would keep them from making
    /// another one.
    pub fn can_decide(&self, decision: &Decision, network: &Network) -> bool {
        Decided::from(self).with_decision(decision, &self.voters, network).is_some()
    }

    /// The number of a parameter in force that this version does not know. Then it cannot tell what
    /// is valid in rounds that have this state as their anchor, nor what the next seal brings: it
    /// has to be updated.
    pub fn unknown_parameter(&self, network: &Network) -> Option<u16> {
        let mut numbers = self.later_parameters.iter().map(|setting| setting.parameter);
        numbers.find(|number| *number >= network.parameters_known)
    }

    /// The highest unknown parameter that a member votes for, if voters with more than a third of
    /// the weight vote for parameters that this version does not know. Fewer voters may all be
    /// hostile, and must not be able to tell every owner to update.
    pub fn unknown_parameter_wanted(&self, network: &Network) -> Option<u16> {
        let mut wanted: Vec<(PublicKey, u16)> = Vec::new();
        for ballot in &self.ballots {
            if let Some(number) = highest_unknown_parameter(ballot, network) {
                wanted.push((ballot.member, number));
            }
        }
        let parameter = wanted.iter().map(|(_, number)| *number).max()?;

        let voters = Electorate::new(&self.voters);
        let positions = wanted.iter().filter_map(|(member, _)| voters.position(member));
        let weight = positions.map(|position| voters.weight(position)).sum();
        voters.exceeds_one_third(weight).then_some(parameter)
    }

    /// Whether a masternode may have messages in blocks. All members may, but for those whom the
    /// other members have dropped or voided and who only vote until others have taken over. A voter
    /// that has left the registry of a PoW ledger may go on: nobody has decided against it, and its
    /// messages show that it is there.
    pub fn may_send(&self, address: &Address, network: &Network) -> bool {
        match network.source {
            Source::Members => self.registered(address).is_some(),
            Source::Ledger => self.member(address).is_some() && !self.is_void(address),
        }
    }

    /// The number of a member's last record; 0 if it has written none.
    pub fn last_record(&self, member: &PublicKey) -> u64 {
        let at = self.writers.binary_search_by(|writer| writer.public_key.cmp(member));
        at.map_or(0, |at| self.writers[at].last)
    }

    /// How many bytes of records a masternode may have written in a round; 0 if it is not a member.
    pub fn record_share(&self, address: &Address) -> u64 {
        let weight = self.member(address).map_or(0, |entry| u64::from(entry.weight));
        weight * u64::from(self.parameters.record_bytes)
    }

    /// Whether a masternode draws no tickets in a round because it has signed twice.
    pub fn is_penalised(&self, address: &Address, round: Round) -> bool {
        let at = self.penalties.binary_search_by(|penalty| penalty.address.cmp(address));
        at.is_ok_and(|at| round <= self.penalties[at].last_round)
    }

    /// Replaces the voters by those that a checkpoint of the network file brings (§2). Nobody else
    /// counts as heard any more, and the count of full seals starts again, as at genesis. Registry
    /// and voids are those of the seal `before`, and so are the parameters if the checkpoint brings
    /// none: whoever lists it decides about nothing else.
    pub fn bring(
        &mut self,
        (voters, parameters): (&[Voter], Option<Parameters>),
        before: &SealedState,
        network: &Network,
    ) {
        self.registry.clone_from(&before.registry);
        self.voids.clone_from(&before.voids);
        self.parameters = parameters.unwrap_or(before.parameters);
        self.later_parameters = before.inherited_parameters();
        if parameters.is_some() {
            self.reset_beats_and_pace();
        }

        let heard = voters.iter().map(|voter| SeenMember {
            address: network.address_of(&voter.public_key),
            public_key: voter.public_key,
            last_round: self.round,
        });
        self.heard = heard.collect();
        self.voters = voters.to_vec().into();
        self.full_seals.clear();
        self.active_since = Round(0);

        // Voters that are not in the registry are kept as leaving members. The file may even name
        // some that were never registered. Their IP is unknown, so nobody can dial them; they dial
        // others.
        let mut leaving = Vec::new();
        for (heard, voter) in self.heard.iter().zip(voters) {
            if self.registered(&heard.address).is_some() {
                continue;
            }
            leaving.push(match self.member(&heard.address) {
                Some(entry) => *entry,
                None => Registered::member(heard.address, None, voter.weight),
            });
        }
        self.leaving = leaving;
    }

    /// The hash of the encoded state, as a checkpoint contains it.
    pub fn digest(&self) -> Hash {
        codec::hash_encoded("state", self)
    }

    /// The checkpoint that says: after this block the state is this one.
    pub fn checkpoint(&self, index: SealIndex, height: Height, block: BlockHash) -> Checkpoint {
        Checkpoint {
            index,
            round: self.round,
            height,
            block,
            history: self.history.root(),
            state: self.digest(),
            registry: registry_digest(&self.registry),
            signers: self.signers,
            voters: voters_digest(&self.voters),
        }
    }

    /// Drops the three long lists that are read only in the newest state. What is left still gives
    /// the plan of a round and decides which messages are valid, but no longer has its digest.
    pub(crate) fn drop_superseded_lists(&mut self) {
        self.commitments = SharedList::default();
        self.statements = SharedList::default();
        self.figures.members = Vec::new();
    }

    /// Frees each long list that the other state has too.
    pub(crate) fn share_lists_with(&mut self, other: &SealedState) {
        self.registry.share_if_equal(&other.registry);
        self.heard.share_if_equal(&other.heard);
        self.commitments.share_if_equal(&other.commitments);
        self.statements.share_if_equal(&other.statements);
        self.voters.share_if_equal(&other.voters);
    }

    fn is_well_formed(&self) -> bool {
        let lengths =
            [self.registry.len(), self.leaving.len(), self.voids.len(), self.voters.len()];
        lengths.iter().all(|count| *count <= REGISTRY_MAX)
            && self.history.is_whole()
            && self.heard.len() <= 2 * REGISTRY_MAX
            && is_ascending(self.registry.iter().map(|entry| entry.address))
            && is_ascending(self.leaving.iter().map(|entry| entry.address))
            && is_ascending(self.voids.iter())
            && self.later_parameters.len() <= LATER_PARAMETERS_MAX
            && is_ascending(self.later_parameters.iter().map(|setting| setting.parameter))
            && is_ascending(self.heard.iter().map(|entry| entry.address))
            && is_ascending(self.full_seals.iter())
            && is_ascending(self.commitments.iter().map(|due| (due.round, due.public_key)))
            && is_ascending(self.statements.iter())
            && is_ascending(self.offences.iter())
            && is_ascending(self.penalties.iter().map(|penalty| penalty.address))
            && is_ascending(self.ballots.iter().map(|ballot| ballot.member))
            && is_ascending(self.writers.iter().map(|writer| writer.public_key))
            && is_ascending(self.figures.members.iter().map(|member| member.address))
    }

    /// Whether the members have decided that records are served only to members.
    pub(crate) fn is_private(&self) -> bool {
        self.rule_set().can_be_private()
            && self.extension_parameter(PRIVATE).is_some_and(|value| value > 0)
    }

    /// Whether a key may read on a private network: it is registered, or still a voter.
    pub(crate) fn may_read(&self, key: &PublicKey, network: &Network) -> bool {
        self.member(&network.address_of(key)).is_some()
    }
}

impl From<&SealedState> for Decided {
    fn from(state: &SealedState) -> Decided {
        Decided {
            registry: state.registry.clone(),
            voids: state.voids.clone(),
            parameters: state.parameters,
            later_parameters: state.later_parameters.clone(),
        }
    }
}

/// The highest number of a parameter that a ballot votes for and this version does not know.
fn highest_unknown_parameter(ballot: &Ballot, network: &Network) -> Option<u16> {
    let numbers = ballot.choices.iter().filter_map(|choice| {
        let Decision::Set(setting) = choice.decision else { return None };
        Some(setting.parameter)
    });
    numbers.filter(|number| *number >= network.parameters_known).max()
}

/// Whether each item is greater than the one before.
fn is_ascending<T: Ord>(items: impl Iterator<Item = T>) -> bool {
    items.is_sorted_by(|earlier, later| earlier < later)
}

impl Anchor {
    /// A seal with its state, which must be the one that the checkpoint names.
    pub fn new(checkpoint: Checkpoint, state: SealedState) -> Anchor {
        Anchor { seal: checkpoint.seal(), checkpoint, state }
    }

    /// Seal 0: the founders are registered, active and voters; the beacon is H("beacon",
    /// network_id).
    pub fn genesis(network: &Network) -> Anchor {
        let state = genesis_state(network);
        let point = genesis(network);
        Anchor::new(state.checkpoint(SealIndex::GENESIS, point.height, point.hash), state)
    }
}

/// The round of genesis is the one before the first round, or round 0 if the network begins with
/// round 0.
fn genesis_round(network: &Network) -> Round {
    Round(network.first_round.0.saturating_sub(1))
}

pub(crate) fn genesis_state(network: &Network) -> SealedState {
    let round = genesis_round(network);
    let mut founders: Vec<_> = network
        .founders
        .iter()
        .map(|founder| (network.address_of(&founder.public_key), founder))
        .collect();
    founders.sort_by_key(|(address, _)| *address);
    let voters: Vec<Voter> = founders
        .iter()
        .map(|(_, founder)| Voter { public_key: founder.public_key, weight: founder.weight })
        .collect();

    SealedState {
        round,
        history: GrowingTree::default(),
        signers: voters_digest(&voters),
        registry: founders
            .iter()
            .map(|(address, founder)| Registered::member(*address, founder.name, founder.weight))
            .collect(),
        leaving: Vec::new(),
        voids: Vec::new(),
        parameters: network.parameters,
        later_parameters: network.later_parameters_at_genesis(),
        heard: founders
            .iter()
            .map(|(address, founder)| SeenMember {
                address: *address,
                public_key: founder.public_key,
                last_round: round,
            })
            .collect(),
        active_since: Round(0),
        full_seals: Vec::new(),
        beacon: beacon::genesis(&network.id()),
        commitments: SharedList::default(),
        statements: SharedList::default(),
        offences: Vec::new(),
        penalties: Vec::new(),
        voters: voters.into(),
        ballots: Vec::new(),
        writers: Vec::new(),
        figures: Figures::default(),
    }
}
