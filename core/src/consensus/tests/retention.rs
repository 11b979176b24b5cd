//! Which votes and proposals are kept, and how peers ask for votes that they lack.

use super::{BEGIN, electorate, table, value, vote};
use crate::consensus::instance::Input;
use crate::consensus::proposals::Verdict;
use crate::consensus::voter_votes::IndexedVote;
use crate::consensus::votes::{Added, Votes};
use crate::types::hash::Hash;
use crate::types::seal::Step;

#[test]
fn peer_gets_the_votes_that_its_bitmaps_lack() {
    let mut votes = Votes::new(electorate(&[1; 10]));
    let add = |votes: &mut Votes, view, step, of, voters: &[u16]| {
        for voter in voters {
            assert_eq!(votes.add(&vote(view, step, of, *voter)), Added::New);
        }
    };
    let whose = |votes: Vec<IndexedVote>| -> Vec<(u32, u16)> {
        votes.iter().map(|vote| (vote.view, vote.voter)).collect()
    };
    votes.enter_view(0);
    add(&mut votes, 0, Step::Prepare, "A", &[0, 3, 9]);
    add(&mut votes, 0, Step::Commit, "A", &[3, 4, 5]);
    assert_eq!(votes.bitmap(Step::Prepare), [0b1001, 0b10]);
    assert_eq!(votes.bitmap(Step::Commit), [0b11_1000]);
    assert_eq!(whose(votes.votes_peer_lacks(0, &[0b1000], &[0xff])), [(0, 0), (0, 9)]);
    assert_eq!(votes.votes_peer_lacks(1, &[], &[]), []);
    let all = [(0, 0), (0, 3), (0, 3), (0, 4), (0, 5), (0, 9)];
    assert_eq!(whose(votes.votes_peer_lacks(0, &[], &[])), all, "voter 3 has done both steps");
    assert_eq!(votes.turnout().missing, [1, 2, 6, 7, 8]);
    assert_eq!(votes.turnout().percent, 50);
    // In the next view, commits of the last one are still sent if more than a third agree on a
    // block.
    votes.enter_view(1);
    add(&mut votes, 1, Step::Prepare, "nil", &[1]);
    assert_eq!(whose(votes.votes_peer_lacks(0, &[0xff], &[0xff])), [(1, 1)]);
    add(&mut votes, 0, Step::Commit, "A", &[1]);
    assert_eq!(
        whose(votes.votes_peer_lacks(1, &[], &[])),
        [(1, 1), (0, 1), (0, 3), (0, 4), (0, 5)]
    );
    assert_eq!(votes.add(&vote(0, Step::Prepare, "A", 8)), Added::Ignored);
    assert_eq!(votes.turnout().percent, 70);
}

#[test]
fn votes_of_present_view_and_latest_view_and_last_commit_are_kept() {
    let mut votes = Votes::new(electorate(&[1; 4]));
    votes.enter_view(2);
    let commit = |view, of| vote(view, Step::Commit, of, 1);
    for (vote, added) in [
        (commit(1, "A"), Added::New),
        (commit(0, "A"), Added::Ignored),
        (commit(2, "B"), Added::New),
        (commit(5, "C"), Added::New),
        (vote(5, Step::Prepare, "C", 1), Added::New),
        (commit(4, "D"), Added::New),
        (commit(3, "E"), Added::Ignored),
        (vote(6, Step::Prepare, "nil", 1), Added::New),
        (commit(5, "F"), Added::Equivocation(commit(5, "C"))),
    ] {
        assert_eq!(votes.add(&vote), added, "{vote:?}");
    }
    assert_eq!(votes.collect(5, Step::Commit, value("C").unwrap()).len(), 1);
    votes.enter_view(5);
    assert_eq!(votes.votes_peer_lacks(5, &[], &[]), [commit(5, "C")]);
    votes.enter_view(6);
    assert_eq!(votes.votes_peer_lacks(6, &[], &[]), [vote(6, Step::Prepare, "nil", 1)]);
    assert_eq!(votes.collect(5, Step::Commit, value("C").unwrap()).len(), 1);
}

#[test]
fn proposals_of_one_proposer_are_bounded() {
    let mut instance = table(&[BEGIN]);
    for view in 1..10_000_u32 {
        let vote = IndexedVote { voter: 3, ..vote(view, Step::Propose, "A", 3) };
        instance.step(Input::Proposal { vote, prepared: None, verdict: Verdict::Unknown });
    }
    assert_eq!(instance.proposals().all().count(), 1);
    for byte in 0..100 {
        let mut vote = vote(0, Step::Propose, "A", 0);
        vote.value = Some(Hash([byte; 32]));
        instance.step(Input::Proposal { vote, prepared: None, verdict: Verdict::Unknown });
    }
    assert_eq!(instance.proposals().all().count(), 3);
}
