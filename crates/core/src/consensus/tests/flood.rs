//! A flood of votes and proposals costs us little: those that can change nothing are dropped before
//! their signatures are verified.

use std::rc::Rc;

use crate::blocks::chain::Chain;
use crate::coin::registry::ledger::LedgerFollower;
use crate::coin::registry::readers::{Readers, RegistrySources};
use crate::consensus::{Consensus, ConsensusOutcome, VoterInputs};
use crate::contract::event::PeerId;
use crate::finality::certificates::Certificates;
use crate::fixture::{self, ChainBuilder, Disk};
use crate::p2p::peers::Peers;
use crate::types::clock::{Monotonic, SealIndex};
use crate::types::hash::Hash;
use crate::types::key::{Purpose, Verifier};
use crate::types::network::Network;
use crate::types::seal::{Proposal, Quorum, Step, Vote};
use crate::types::sign::SignState;

const SLOT_MS: u64 = 180_000;
const PAUSE_MS: u64 = SLOT_MS / 12 / 2;

/// Founder 1 of four, in the instance of the first seal.
struct Fixture {
    network: Rc<Network>,
    verifier: Verifier,
    /// The founders sign with another verifier than ours. Otherwise ours would know their
    /// signatures already.
    theirs: Verifier,
    chain: Chain,
    peers: Peers,
    certificates: Certificates,
    consensus: Consensus,
    ms: u64,
}

impl Fixture {
    fn new() -> Fixture {
        Fixture::among(4)
    }

    fn among(founders: u8) -> Fixture {
        let network = fixture::network(founders, &[]);
        let builder = ChainBuilder::new(network.clone());
        let (disk, verifier) = (Disk::default(), builder.verifier.clone());
        let (chain, peers) = (builder.chain(&disk), builder.peers());
        let certificates =
            Certificates::open(network.clone(), verifier.clone(), &disk).expect("an empty disk");
        let consensus = Consensus::new(network.clone(), fixture::key(1), verifier.clone());
        let theirs = Verifier::default();
        let mut test =
            Fixture { network, verifier, theirs, chain, peers, certificates, consensus, ms: 0 };
        test.tick();
        test
    }

    /// Runs one event.
    fn tick(&mut self) -> Vec<ConsensusOutcome> {
        let disk = Disk::default();
        let mut ctx = fixture::event_context(&self.network, self.ms, &disk);
        let (chain, peers, certificates) = (&self.chain, &self.peers, &self.certificates);
        let ledger = RegistrySources {
            ledger: &LedgerFollower::new(Rc::new(chain.network().clone())),
            readers: &Readers::default(),
        };
        let inputs = VoterInputs {
            chain,
            ledger,
            peers,
            certificates,
            may_sign: false,
            waiting_writers: 0,
            has_record_for_proposer: false,
            is_away: &|_| false,
        };
        self.consensus.tick(&mut ctx, &inputs, &mut SignState::default())
    }

    fn vote(&self, founder: u8, view: u32, step: Step, byte: u8) -> Vote {
        let value = (byte != 0).then_some(Hash([byte; 32]));
        Vote::sign(
            (SealIndex(1), view, step),
            value,
            &fixture::key(founder),
            &self.network,
            &self.theirs,
        )
    }

    /// A peer sends votes. Returns how much waits to be verified then.
    fn push(&mut self, votes: &[Vote]) -> usize {
        votes
            .iter()
            .for_each(|vote| self.consensus.handle_vote(Monotonic(self.ms), PeerId(1), vote));
        self.consensus.verification_queue.len()
    }

    /// Whether a vote's signature was verified.
    fn is_verified(&self, vote: &Vote) -> bool {
        let mut bytes = [vote.index.to_be_bytes(), u64::from(vote.view).to_be_bytes()].concat();
        bytes.extend_from_slice(&(vote.step as u64).to_be_bytes());
        bytes.extend_from_slice(&vote.value.unwrap_or_default().0);
        let (id, signature) = (self.network.id(), &vote.signature);
        self.verifier.knows(&vote.voter, Purpose::Vote, &id, &[&bytes], signature)
    }

    fn verified(&self, votes: &[Vote]) -> usize {
        votes.iter().filter(|vote| self.is_verified(vote)).count()
    }

    fn proposal(&self, founder: u8, view: u32, byte: u8) -> Proposal {
        let checkpoint = fixture::checkpoint(SealIndex(1), byte);
        let position = (SealIndex(1), view, Step::Propose);
        let value = Some(checkpoint.id());
        let vote = Vote::sign(position, value, &fixture::key(founder), &self.network, &self.theirs);
        Proposal { vote, checkpoint, prepared: None }
    }

    fn propose(&mut self, proposal: &Proposal) -> usize {
        self.consensus.handle_proposal(Monotonic(self.ms), PeerId(1), proposal);
        self.consensus.verification_queue.len()
    }

    /// Two of the four founders vote in this view, and so we go there.
    fn move_to(&mut self, view: u32) {
        let votes = [2, 3].map(|founder| self.vote(founder, view, Step::Prepare, 1));
        self.push(&votes);
        let outcomes = self.tick();
        let entered = |it: &ConsensusOutcome| matches!(it, ConsensusOutcome::Entered { view: of, .. } if *of == view);
        assert!(outcomes.iter().any(entered), "{outcomes:?}");
    }
}

#[test]
fn voter_with_votes_for_many_views_costs_one_verification_per_pause() {
    let mut test = Fixture::new();
    let votes: Vec<Vote> = (1..=300).map(|view| test.vote(2, view, Step::Prepare, 1)).collect();
    assert_eq!(test.push(&votes), 300, "of this voter nothing is known");
    test.tick();
    assert_eq!((test.consensus.verification_queue.len(), test.verified(&votes)), (0, 1));
    test.ms += PAUSE_MS - 1;
    assert_eq!(test.push(&votes), 0, "not even waiting");
    test.ms += 1;
    assert_eq!(test.push(&votes), 299);
    test.tick();
    assert_eq!((test.consensus.verification_queue.len(), test.verified(&votes)), (0, 2));
    // This does not hold up another voter, nor the second vote of the same voter in the view that
    // was taken.
    assert_eq!(
        test.push(&[test.vote(3, 9, Step::Prepare, 1), test.vote(2, 2, Step::Commit, 1)]),
        2
    );
}

#[test]
fn vote_of_a_past_view_is_verified_only_if_it_can_change_something() {
    let mut test = Fixture::new();
    test.move_to(5);
    let push = |test: &mut Fixture, vote: Vote| {
        let waits = test.push(&[vote]) == 1;
        test.tick();
        waits
    };
    for (founder, view, step, byte, is_useful) in [
        (2, 5, Step::Prepare, 1, false),
        (2, 4, Step::Prepare, 1, false),
        (2, 4, Step::Commit, 0, false),
        (2, 3, Step::Commit, 1, true),
        (2, 3, Step::Commit, 1, false),
        (2, 2, Step::Commit, 1, false),
        (2, 4, Step::Commit, 1, true),
        // Founder 4 has not been heard of yet, so even an old vote says that it takes part.
        (4, 3, Step::Prepare, 0, true),
        (4, 3, Step::Prepare, 0, false),
        (4, 5, Step::Prepare, 0, true),
        (9, 5, Step::Prepare, 0, false),
        (4, 5, Step::Propose, 1, false),
    ] {
        let vote = test.vote(founder, view, step, byte);
        assert_eq!(push(&mut test, vote), is_useful, "{founder} {view} {step:?} {byte}");
    }
}

#[test]
fn equivocation_of_a_voter_is_reported_once() {
    let mut test = Fixture::new();
    test.move_to(5);
    let votes: Vec<Vote> = (2..=100).map(|byte| test.vote(2, 5, Step::Prepare, byte)).collect();
    assert_eq!(test.push(&votes), 99);
    let equivocations =
        test.tick().into_iter().filter(|it| matches!(it, ConsensusOutcome::Equivocation(..)));
    assert_eq!(
        (equivocations.count(), test.verified(&votes), test.consensus.verification_queue.len()),
        (1, 1, 0)
    );
    assert_eq!(test.push(&votes), 0);
    assert_eq!(test.push(&[test.vote(2, 5, Step::Commit, 1)]), 1, "its votes still count");
}

#[test]
fn peer_with_a_forged_vote_is_banned_and_its_other_votes_are_dropped() {
    let mut test = Fixture::new();
    let mut votes: Vec<Vote> = (1..=4).map(|it| test.vote(it, 1, Step::Prepare, 1)).collect();
    votes[0].signature.0[5] ^= 1;
    test.push(&votes);
    assert!(matches!(test.tick()[..], [ConsensusOutcome::Ban(PeerId(1))]));
    assert_eq!((test.consensus.verification_queue.len(), test.verified(&votes)), (0, 0));
}

#[test]
fn proposer_of_a_later_view_is_computed_only_after_the_signature_is_verified() {
    let mut test = Fixture::new();
    test.move_to(1);
    test.ms += PAUSE_MS;
    let electorate = test.certificates.electorate().clone();
    let beacon = test.chain.sealed().state.beacon;
    let is_by = |founder: u8, view| {
        let proposer = electorate.proposer(&test.network, &beacon, SealIndex(1), view);
        proposer == electorate.position(&fixture::key(founder).public())
    };
    let other = (2..=4).find(|founder| !is_by(*founder, 1)).expect("not all");
    let by = (2..=4).find(|founder| (2..9).any(|view| is_by(*founder, view))).expect("some");
    let later = (2..9).find(|view| is_by(by, *view)).expect("found above");
    let wrong = (2..=4).find(|founder| *founder != by).expect("three");
    assert_eq!(test.propose(&test.proposal(other, 1, 1)), 0, "not its view");

    // For later views, the proposer is looked up only after the signature is verified.
    let mut forged = test.proposal(wrong, later, 1);
    forged.vote.signature.0[5] ^= 1;
    assert_eq!(test.propose(&forged), 1);
    assert!(matches!(test.tick()[..], [ConsensusOutcome::Ban(PeerId(1))]));
    assert_eq!(test.propose(&test.proposal(wrong, later, 1)), 1);
    assert!(test.tick().is_empty(), "a voter may sign what it likes");
    assert_eq!(test.propose(&test.proposal(wrong, later + 1, 1)), 0, "but not all at once");
    test.ms += PAUSE_MS;
    assert_eq!(test.propose(&test.proposal(wrong, later + 1, 1)), 1);
    test.tick();

    // Two different proposals of the right proposer are taken. A third says nothing new.
    for (byte, waits) in [(1, 1), (1, 0), (2, 1), (3, 0)] {
        assert_eq!(test.propose(&test.proposal(by, later, byte)), waits, "value {byte}");
        test.tick();
    }
}

#[test]
fn proposal_whose_quorum_was_removed_does_not_replace_the_whole_one() {
    let mut test = Fixture::new();
    let view = 2;
    test.move_to(view);
    let electorate = test.certificates.electorate().clone();
    let beacon = test.chain.sealed().state.beacon;
    let proposer = electorate.proposer(&test.network, &beacon, SealIndex(1), view);
    let by = |founder: &u8| proposer == electorate.position(&fixture::key(*founder).public());
    let Some(founder) = (2..=4).find(by) else { panic!("the view is ours: take another") };
    let stripped = test.proposal(founder, view, 1);
    let value = Some(stripped.checkpoint.id());
    let prepare = |founder: u8| {
        let key = fixture::key(founder);
        let vote =
            Vote::sign((SealIndex(1), 0, Step::Prepare), value, &key, &test.network, &test.theirs);
        (electorate.position(&key.public()).expect("a founder"), vote.signature)
    };
    let mut signed: Vec<_> = (1..=4).map(prepare).collect();
    signed.sort_by_key(|(position, _)| *position);
    let signatures = signed.into_iter().map(|(_, signature)| signature).collect();
    let quorum = Quorum { checkpoint: stripped.checkpoint, view: 0, voters: vec![15], signatures };
    let whole = Proposal { prepared: Some(quorum.clone()), ..stripped.clone() };
    // If the proposal without its quorum comes first, the whole one is still taken. The other way
    // round nothing is new.
    for (proposal, waits) in
        [(&stripped, 1), (&stripped, 0), (&whole, 1), (&whole, 0), (&stripped, 0)]
    {
        assert_eq!(test.propose(proposal), waits, "{proposal:?}");
        assert!(test.tick().is_empty());
    }
    // An honest peer from the other half of a split network has other voters at these positions.
    let foreign = Quorum { view: 1, ..quorum };
    test.consensus.handle_prepare_quorum(PeerId(1), &foreign);
    assert_eq!(test.consensus.verification_queue.len(), 1);
    assert!(test.tick().is_empty(), "its sender is not blamed");
    assert_eq!(test.consensus.verification_queue.len(), 0);
}

#[test]
fn votes_wait_for_a_batch_only_among_many_voters_and_only_briefly() {
    for (founders, due) in [(4, 0), (70, 1_010)] {
        let mut test = Fixture::among(founders);
        for (founder, ms) in [(2, 1_000), (3, 1_009)] {
            test.ms = ms;
            test.push(&[test.vote(founder, 0, Step::Prepare, 1)]);
            assert_eq!(test.consensus.due(), Monotonic(due));
        }
    }
}

#[test]
fn forged_vote_in_a_batch_bans_its_sender_alone() {
    let mut test = Fixture::among(70);
    let votes: Vec<Vote> = (2..20).map(|it| test.vote(it, 0, Step::Prepare, 1)).collect();
    let forged = Vote { signature: votes[0].signature, ..votes[9] };
    test.push(&votes[..9]);
    test.consensus.handle_vote(Monotonic(0), PeerId(2), &forged);
    test.push(&votes[9..]);
    let outcomes = test.tick();
    assert!(matches!(outcomes[..], [ConsensusOutcome::Ban(PeerId(2))]), "{outcomes:?}");
    assert_eq!((test.verified(&votes), test.is_verified(&forged)), (votes.len(), false));
}
