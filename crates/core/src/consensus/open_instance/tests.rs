//! Votes that had to wait before they could be signed, and checkpoints that stay known whatever a
//! proposer sends.

use std::rc::Rc;

use super::{CACHED_CHECKPOINTS_MAX, OpenInstance};
use crate::coin::registry::ledger::LedgerFollower;
use crate::coin::registry::readers::{Readers, RegistrySources};
use crate::consensus::VoterInputs;
use crate::consensus::instance::Input;
use crate::consensus::proposals::Verdict;
use crate::consensus::voter_votes::IndexedVote;
use crate::contract::event::PeerId;
use crate::contract::event_context::EventContext;
use crate::finality::certificates::Certificates;
use crate::fixture::{self, ChainBuilder, Disk};
use crate::types::checkpoint::Checkpoint;
use crate::types::clock::{Now, Round, SealIndex};
use crate::types::key::{Signature, Verifier};
use crate::types::seal::{Proposal, Step, Vote};
use crate::types::sign::{ProtectionState, SignState, VoteRecord};

/// Runs `test` on founder 1 of four, who wants to prepare a proposal, but has not signed that yet.
fn with_waiting_prepare<T>(
    test: impl FnOnce(&mut OpenInstance, &mut EventContext, &VoterInputs) -> T,
) -> T {
    let network = fixture::network(4, &[]);
    let builder = ChainBuilder::new(network.clone());
    let (disk, verifier) = (Disk::default(), builder.verifier.clone());
    let (chain, peers, key) = (builder.chain(&disk), builder.peers(), fixture::key(1));
    let certificates =
        Certificates::open(network.clone(), verifier.clone(), &disk).expect("an empty disk");
    let mut ctx = fixture::event_context(&network, 0, &disk);
    let (now, electorate) = (ctx.now, Rc::clone(certificates.electorate()));
    let own = Some(key.public());
    let mut open = OpenInstance::new(&chain, electorate, own, None, now, &ctx.db);
    let mut outcomes = Vec::new();
    let (checkpoint, voter) =
        (fixture::checkpoint(SealIndex(1), 7), open.proposer(&network, 0).expect("voters"));
    open.remember_checkpoint(checkpoint);
    open.feed_input(now, Input::Start, &mut outcomes);
    let (value, signature) = (checkpoint.id(), Signature([1; 64]));
    let indexed =
        IndexedVote { view: 0, step: Step::Propose, value: Some(value), voter, signature };
    let proposal = Input::Proposal { vote: indexed, prepared: None, verdict: Verdict::Acceptable };
    open.feed_input(now, proposal, &mut outcomes);
    assert!(open.outgoing.has_unsigned());

    let ledger = RegistrySources {
        ledger: &LedgerFollower::new(Rc::new(chain.network().clone())),
        readers: &Readers::default(),
    };
    let inputs = VoterInputs {
        waiting_writers: 0,
        has_record_for_proposer: false,
        is_away: &|_| false,
        chain: &chain,
        ledger,
        peers: &peers,
        certificates: &certificates,
        may_sign: true,
    };
    test(&mut open, &mut ctx, &inputs)
}

/// What a voter signs that comes to another verdict while its prepare waits. `before` is the vote
/// that its sign state has from before a restart.
fn signs_after(verdict: Verdict, before: Option<VoteRecord>) -> VoteRecord {
    with_waiting_prepare(|open, ctx, inputs| {
        let value = fixture::checkpoint(SealIndex(1), 7).id();
        let mut outcomes = Vec::new();
        open.feed_input(ctx.now, Input::Judged { value, verdict }, &mut outcomes);

        let (key, verifier) = (fixture::key(1), Verifier::default());
        let mut signed =
            SignState { protection: ProtectionState::Proven, vote: before, ..SignState::default() };
        open.sign_and_send_next_vote(ctx, inputs, &key, &verifier, &mut signed, &mut outcomes);

        let record = signed.vote.expect("it has signed");
        let (_, sent) = open.outgoing.sent();
        let sent: Vec<_> = sent.iter().map(|vote| (vote.view, vote.step, vote.value)).collect();
        assert_eq!(sent, [(record.view, record.step, record.value)], "as guarded");
        record
    })
}

#[test]
fn waiting_prepare_is_judged_again_although_the_others_have_ended_its_step() {
    with_waiting_prepare(|open, ctx, inputs| {
        let signature = Signature([1; 64]);
        for voter in 0..3 {
            let nil = IndexedVote { view: 0, step: Step::Prepare, value: None, voter, signature };
            open.feed_input(ctx.now, Input::Vote(nil), &mut Vec::new());
        }
        assert_eq!(open.instance.stage(), Step::Commit);

        let later = Now { wall: ctx.now.wall.plus(1_000), ..ctx.now };
        assert!(open.has_stale_prepare(later, inputs));
    });
}

#[test]
fn waiting_prepare_becomes_nil_when_its_value_is_no_longer_acceptable() {
    let value = Some(fixture::checkpoint(SealIndex(1), 7).id());
    let prepare =
        |value| VoteRecord { index: SealIndex(1), view: 0, step: Step::Prepare, value, lock: None };
    for (verdict, signs) in [
        (Verdict::Acceptable, value),
        (Verdict::Sound, None),
        (Verdict::Unknown, None),
        (Verdict::Wrong, None),
    ] {
        assert_eq!(signs_after(verdict, None), prepare(signs), "{verdict:?}");
    }
    // A vote that was signed before a restart is resent unchanged.
    let before = Some(prepare(value));
    assert_eq!(signs_after(Verdict::Sound, before), prepare(value));
}

#[test]
fn proposals_that_are_not_kept_displace_no_checkpoint() {
    let network = fixture::network(4, &[]);
    let builder = ChainBuilder::new(network.clone());
    let (disk, verifier) = (Disk::default(), builder.verifier.clone());
    let (chain, peers) = (builder.chain(&disk), builder.peers());
    let certificates = Certificates::open(network.clone(), verifier, &disk).expect("an empty disk");
    let mut ctx = fixture::event_context(&network, 0, &disk);
    let (now, electorate) = (ctx.now, Rc::clone(certificates.electorate()));
    let mut open = OpenInstance::new(&chain, electorate, None, None, now, &ctx.db);
    let ledger = RegistrySources {
        ledger: &LedgerFollower::new(Rc::new(chain.network().clone())),
        readers: &Readers::default(),
    };
    let (chain, ledger, peers, certificates) = (&chain, ledger, &peers, &certificates);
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
    let mut outcomes = Vec::new();
    open.feed_input(now, Input::Start, &mut outcomes);
    for byte in 0..=u8::MAX {
        open.remember_checkpoint(fixture::checkpoint(SealIndex(1), byte));
    }

    let proposer = open.proposer(&network, 0);
    let is_proposer = |founder: &u8| {
        certificates.electorate().position(&fixture::key(*founder).public()) == proposer
    };
    let key = fixture::key((1..=4).find(is_proposer).expect("one of four"));
    for byte in 0..50 {
        let checkpoint = Checkpoint { round: Round(99), ..fixture::checkpoint(SealIndex(1), byte) };
        let position = (SealIndex(1), 0, Step::Propose);
        let vote =
            Vote::sign(position, Some(checkpoint.id()), &key, &network, &Verifier::default());
        let proposal = Proposal { vote, checkpoint, prepared: None };
        open.handle_proposal(&mut ctx, &inputs, PeerId(1), proposal, &mut outcomes);
    }
    open.advance(&mut ctx, &inputs, &mut Default::default(), &mut outcomes);
    assert_eq!(open.checkpoints.len(), CACHED_CHECKPOINTS_MAX);
    // Two proposals of a view are kept, and take the places of the two oldest.
    let is_known = |byte| open.checkpoint(&fixture::checkpoint(SealIndex(1), byte).id()).is_some();
    assert_eq!([1, 2, 255].map(is_known), [false, true, true]);
}
