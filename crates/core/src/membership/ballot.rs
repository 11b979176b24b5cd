//! Our own ballot: what the operator of this node is for, until it is decided
//! (`docs/protocol.md` §5).
//!
//! An operator votes once, with a command. But a ballot can get lost like any message, and blocks
//! take it only in its own round and the next. So we keep on disk what the operator is for, and
//! send a ballot in each round until the sealed state shows the same.
//!
//! The sealed state also tells when a vote is over. If it has shown our vote, and a later seal does
//! not any more, then the matter is decided or a week has passed.

use serde::{Deserialize, Serialize};

use super::upgrade::UpgradeVotes;
use crate::contract::event_context::EventContext;
use crate::contract::tables::{self, DbView, Table};
use crate::rules::decisions::{Choice, is_fresh};
use crate::rules::refusal::Refusal;
use crate::rules::sealed::{Anchor, SealedState};
use crate::types::address::Address;
use crate::types::clock::{Round, SealIndex};
use crate::types::decision::BALLOT_MAX;
use crate::types::decision::{Decision, is_ballot};
use crate::types::key::PublicKey;
use crate::types::network::{BEAT_ROUNDS, SWITCH_PARAMETER_ID, Setting};
use crate::types::network::{Network, Source};

/// The key of our ballot, which is the only row of `Table::Ballot`.
const OWN_BALLOT_KEY: &[u8] = b"own";
/// During this many first seals, the founders' votes for the network's profile go before other
/// decisions. Adopting the profile takes two seals.
pub(crate) const FOUNDING_PERIOD_SEALS: u64 = 4;

/// Our ballot as the database keeps it.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct OwnBallot {
    pub votes: Vec<OwnVote>,
    /// The last ballot that we have sent. Blocks may hold it although no seal shows it yet.
    pub sent: Vec<Decision>,
}

/// A decision that our operator is for.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct OwnVote {
    pub decision: Decision,
    /// The round in which the operator voted.
    pub since: Round,
    /// Whether the last seal that we have looked at shows the vote.
    pub is_counted: bool,
}

/// Keeps our ballot and says when to send it.
pub struct BallotKeeper {
    own: PublicKey,
    /// Our stored ballot. `None` until we have voted, or found our votes in a seal.
    ballot: Option<OwnBallot>,
    /// The round of our last ballot since the start. Blocks take only one for a round.
    last_sent_round: Option<Round>,
    /// Index of the seal with which the votes were compared last.
    last_compared_seal_index: Option<SealIndex>,
    pub(crate) upgrade: UpgradeVotes,
    /// The admissions that cold keys ask for, each with the member that it replaces.
    pub(crate) key_replacements: Vec<(Address, Decision)>,
}

impl BallotKeeper {
    /// Reads our ballot from the database.
    pub fn open(own: PublicKey, db: &dyn DbView) -> BallotKeeper {
        let ballot = db.get(Table::Ballot, OWN_BALLOT_KEY).and_then(|bytes| tables::parse(&bytes));
        BallotKeeper {
            own,
            ballot,
            last_sent_round: None,
            last_compared_seal_index: None,
            upgrade: UpgradeVotes::open(db),
            key_replacements: Vec::new(),
        }
    }

    /// The decisions that our operator is for.
    pub fn decisions(&self) -> Vec<Decision> {
        self.votes().iter().map(|vote| vote.decision).collect()
    }

    /// All decisions that we vote for: the operator's, and as far as there is room, those for cold
    /// keys and for rules 2.
    pub(crate) fn full_ballot(
        &self,
        sealed: &Anchor,
        round: Round,
        network: &Network,
    ) -> Vec<Decision> {
        let upgrade = self.upgrade.decisions_to_vote_for(&sealed.state, round, network);
        let switch = self.upgrade.switch_vote(&sealed.state, round);

        // The profile goes first: newcomers do not vote for it, and would soon outnumber the
        // founders.
        if network.profile.is_some()
            && sealed.seal.index < SealIndex(FOUNDING_PERIOD_SEALS)
            && !upgrade.is_empty()
        {
            // Under rules 2, the seal that carries out the rest of the profile has room for one
            // decision on members. Seals take the lowest first.
            let member_decision = if sealed.state.rule_set().decides_settings_together() {
                self.decisions().into_iter().filter(|decision| decision.member().is_some()).min()
            } else {
                None
            };
            return upgrade
                .into_iter()
                .chain(member_decision)
                .chain(switch)
                .take(BALLOT_MAX)
                .collect();
        }

        let mut whole = self.decisions();
        // Only a seal deletes an expired vote. A node that was away for long must not cast it.
        for vote in self.votes() {
            if !vote.is_counted && !is_fresh(vote.since, round, network) {
                whole.retain(|decision| *decision != vote.decision);
            }
        }

        // Do not vote for the new key of a member that our operator has a vote about. Otherwise it
        // could escape being dropped by changing its key.
        let mut further = Vec::new();
        for (old, admission) in &self.key_replacements {
            if sealed.state.registered(old).is_some()
                && whole.iter().all(|decision| decision.member() != Some(old))
            {
                further.push(*admission);
            }
        }
        further.extend(upgrade);
        further.extend(switch);

        for decision in further {
            if whole.len() < BALLOT_MAX && !whole.iter().any(|other| other.excludes(&decision)) {
                whole.push(decision);
            }
        }
        whole
    }

    fn votes(&self) -> &[OwnVote] {
        self.ballot.as_ref().map_or(&[], |ballot| &ballot.votes)
    }

    /// Adds a vote, or withdraws it if `is_for` is false. Both also remove votes that contradict
    /// the decision.
    pub fn vote(
        &mut self,
        ctx: &mut EventContext,
        (decision, is_for): (Decision, bool),
        round: Round,
        source: Source,
    ) -> Result<(), Refusal> {
        let others = self.votes().iter().filter(|vote| !vote.decision.excludes(&decision));
        let mut votes: Vec<OwnVote> = others.copied().collect();
        if is_for {
            votes.push(OwnVote { decision, since: round, is_counted: false });
        }
        if !is_ballot(&votes.iter().map(|vote| vote.decision).collect::<Vec<_>>(), source) {
            return Err(Refusal::Ballot);
        }
        self.store(ctx, votes, None);
        Ok(())
    }

    /// The keys that our votes are about, and that this seal has taken out of the registry. Empty
    /// once `follow` has seen the seal.
    pub(crate) fn departed_members(&self, sealed: &Anchor) -> Vec<Address> {
        if self.last_compared_seal_index == Some(sealed.seal.index) {
            return Vec::new();
        }
        let shown = self.sealed_choices(&sealed.state);
        let keys = self.votes().iter().filter_map(|vote| match vote.decision {
            Decision::Drop { member } => Some(member),
            // An admission that is still open is meant for that very key.
            Decision::Admit { member, .. } => {
                let is_shown = shown.iter().any(|choice| choice.decision == vote.decision);
                (vote.is_counted && !is_shown).then_some(member)
            }
            Decision::Set(_) | Decision::Void { .. } | Decision::Unvoid { .. } => None,
        });
        keys.filter(|member| sealed.state.registered(member).is_none()).collect()
    }

    /// Turns our vote about a member into the same vote about the key that has taken its seat. The
    /// vote keeps its age.
    pub(crate) fn move_vote(&mut self, ctx: &mut EventContext, former: &Address, present: Address) {
        let mut votes = self.votes().to_vec();
        if votes.iter().any(|vote| vote.decision.member() == Some(&present)) {
            return;
        }
        for vote in &mut votes {
            if let Decision::Drop { member } | Decision::Admit { member, .. } = &mut vote.decision
                && member == former
            {
                *member = present;
                vote.is_counted = false;
            }
        }
        self.store(ctx, votes, None);
    }

    /// Deletes the votes that the newest seal shows as decided or expired. If we were dropped,
    /// deletes all, so that they do not come back when we are admitted again.
    pub fn follow(
        &mut self,
        ctx: &mut EventContext,
        sealed: &Anchor,
        round: Round,
        network: &Network,
    ) {
        if self.last_compared_seal_index == Some(sealed.seal.index) {
            return;
        }
        self.last_compared_seal_index = Some(sealed.seal.index);

        let state = &sealed.state;
        let shown = self.sealed_choices(state);
        // With a new database we do not know what our operator is for, but the others do.
        let mut votes = match &self.ballot {
            Some(ballot) => ballot.votes.clone(),
            None => shown.iter().map(counted_vote).collect(),
        };

        // Votes for the switch and for rules 2 do not belong among the stored ones (`upgrade.rs`).
        // The former is dropped. The latter is handed to `self.upgrade` if we have just learned of
        // it from the seal.
        votes.retain(|vote| {
            !matches!(vote.decision, Decision::Set(Setting { parameter: SWITCH_PARAMETER_ID, .. }))
        });
        if self.ballot.is_none()
            && !state.rule_set().has_rules_2()
            && let Some(at) = votes.iter().position(is_for_rules_2)
        {
            let is_for = true;
            let since = votes.remove(at).since;
            self.upgrade.vote(&mut ctx.db, state, is_for, since, network);
            self.store(ctx, votes.clone(), None);
        }

        if !state.may_send(&network.address_of(&self.own), network) {
            votes.clear();
        }
        votes.retain_mut(|vote| {
            let was_counted = vote.is_counted;
            vote.is_counted = shown.iter().any(|choice| choice.decision == vote.decision);
            let has_left_sealed_state = was_counted && !vote.is_counted;
            !has_left_sealed_state
                && is_fresh(vote.since, round, network)
                && !state.is_decided(&vote.decision)
        });

        if votes != self.votes() {
            self.store(ctx, votes, None);
        }
    }

    /// The ballot to send now, if we have sent none in this round, and neither the sealed state nor
    /// our last ballot says the same.
    pub fn due(
        &mut self,
        ctx: &mut EventContext,
        state: &SealedState,
        round: Round,
    ) -> Option<Vec<Decision>> {
        self.ballot_to_send(ctx, state, round, self.decisions())
    }

    /// Returns `decisions` if they must be sent as our ballot now, and records them as sent. See
    /// [`BallotKeeper::due`].
    pub(crate) fn ballot_to_send(
        &mut self,
        ctx: &mut EventContext,
        state: &SealedState,
        round: Round,
        decisions: Vec<Decision>,
    ) -> Option<Vec<Decision>> {
        let is_shown =
            self.sealed_choices(state).iter().map(|choice| &choice.decision).eq(&decisions);
        let is_sent = match &self.ballot {
            Some(ballot) => ballot.sent == decisions,
            None => decisions.is_empty(),
        };
        if self.last_sent_round == Some(round) || (is_shown && is_sent) {
            return None;
        }
        self.last_sent_round = Some(round);
        if !is_sent {
            self.store(ctx, self.votes().to_vec(), Some(decisions.clone()));
        }
        Some(decisions)
    }

    /// Our own ballot in a sealed state.
    fn sealed_choices<'a>(&self, state: &'a SealedState) -> &'a [Choice] {
        let at = state.ballots.binary_search_by(|ballot| ballot.member.cmp(&self.own));
        at.map_or(&[], |at| &state.ballots[at].choices)
    }

    fn store(&mut self, ctx: &mut EventContext, votes: Vec<OwnVote>, sent: Option<Vec<Decision>>) {
        let ballot = self.ballot.get_or_insert_default();
        ballot.votes = votes;
        if let Some(sent) = sent {
            ballot.sent = sent;
        }
        ctx.db.put(Table::Ballot, OWN_BALLOT_KEY.to_vec(), ballot);
    }
}

fn is_for_rules_2(vote: &OwnVote) -> bool {
    matches!(vote.decision, Decision::Set(Setting { parameter: BEAT_ROUNDS, .. }))
}

fn counted_vote(choice: &Choice) -> OwnVote {
    OwnVote { decision: choice.decision, since: choice.since, is_counted: true }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fixture::{self, Disk, key};
    use crate::types::network::Profile;

    #[test]
    fn withdrawn_vote_is_sent_although_no_seal_has_shown_it() {
        let network = fixture::network(1, &[]);
        let state = Anchor::genesis(&network).state;
        let drop = Decision::Drop { member: network.address_of(&key(2).public()) };
        let mut disk = Disk::default();
        let before = disk.clone();
        let mut ctx = fixture::event_context(&network, 0, &before);
        let mut keeper = BallotKeeper::open(key(1).public(), &before);
        assert_eq!(keeper.due(&mut ctx, &state, Round(1)), None);
        keeper.vote(&mut ctx, (drop, true), Round(1), Source::Members).expect("a ballot of one");
        assert_eq!(keeper.due(&mut ctx, &state, Round(1)), Some(vec![drop]));
        keeper.vote(&mut ctx, (drop, false), Round(1), Source::Members).expect("an empty ballot");
        assert_eq!(keeper.due(&mut ctx, &state, Round(1)), None, "blocks take one for a round");
        disk.write(ctx.db.into_batch());

        let mut ctx = fixture::event_context(&network, 0, &disk);
        let mut keeper = BallotKeeper::open(key(1).public(), &disk);
        assert_eq!(keeper.due(&mut ctx, &state, Round(2)), Some(vec![]));
        assert_eq!(keeper.due(&mut ctx, &state, Round(3)), None);
    }

    #[test]
    fn operator_who_wants_a_member_out_does_not_vote_for_its_new_key() {
        let (network, disk) = (fixture::network(2, &[]), Disk::default());
        let [old, member] = [2, 3].map(|it| network.address_of(&key(it).public()));
        let admit = Decision::Admit { member, name: "ben".parse().unwrap(), weight: 1 };
        let (mut keeper, sealed) =
            (BallotKeeper::open(key(1).public(), &disk), Anchor::genesis(&network));
        keeper.key_replacements = vec![(old, admit)];
        assert_eq!(keeper.full_ballot(&sealed, Round(1), &network), [admit]);
        let (drop, mut ctx) =
            (Decision::Drop { member: old }, fixture::event_context(&network, 0, &disk));
        keeper.vote(&mut ctx, (drop, true), Round(1), Source::Members).unwrap();
        assert_eq!(keeper.full_ballot(&sealed, Round(1), &network), [drop]);
    }

    #[test]
    fn founders_vote_on_their_profile_before_anybody_is_admitted() {
        let mut network = Network::test();
        network.profile = Some(Profile::Friends);
        let (own, mut sealed) = (PublicKey([1; 32]), Anchor::genesis(&network));
        let decision = Decision::Drop { member: network.address_of(&own) };
        let votes = vec![OwnVote { decision, since: Round(0), is_counted: false }];
        let (ballot, upgrade) =
            (Some(OwnBallot { votes, sent: Vec::new() }), UpgradeVotes::default());
        let keeper = BallotKeeper { ballot, upgrade, ..BallotKeeper::open(own, &Disk::default()) };
        let switch = Decision::Set(Profile::Friends.beat_rounds_setting(&network.clock));
        assert_eq!(keeper.full_ballot(&sealed, Round(0), &network), [switch]);
        sealed.seal.index = SealIndex(FOUNDING_PERIOD_SEALS);
        assert_eq!(keeper.full_ballot(&sealed, Round(9), &network), [decision, switch]);
    }
}
