//! Which votes and proposals are kept, and how peers ask for votes that they lack.

use super::{BEGIN, electorate, table, value, vote};
use crate::consensus::instance::Input;
use crate::consensus::proposals::Verdict;
use crate::consensus::voter_votes::IndexedVote;
use crate::consensus::votes::{Added, HeldVotes, Votes};
use crate::types::hash::Hash;
use crate::types::seal::Step;

fn add(votes: &mut Votes, view: u32, step: Step, of: &str, voters: &[u16]) {
    for voter in voters {
        assert_eq!(votes.add(&vote(view, step, of, *voter)), Added::New);
    }
}

/// All votes that a peer with these bitmaps is offered, those of its view first.
fn answer(votes: &Votes, view: u32, prepares: &[u8], commits: &[u8]) -> Vec<IndexedVote> {
    let lacked = votes.votes_peer_lacks(HeldVotes { view, prepares, commits });
    [lacked.of_view, lacked.others].concat()
}

fn views_and_voters(votes: Vec<IndexedVote>) -> Vec<(u32, u16)> {
    votes.iter().map(|vote| (vote.view, vote.voter)).collect()
}

#[test]
fn peer_gets_the_votes_that_its_bitmaps_lack() {
    let mut votes = Votes::new(electorate(&[1; 10]));
    votes.enter_view(0);
    add(&mut votes, 0, Step::Prepare, "A", &[0, 3, 9]);
    add(&mut votes, 0, Step::Commit, "A", &[3, 4, 5]);

    assert_eq!(votes.bitmap(0, Step::Prepare), [0b1001, 0b10]);
    assert_eq!(votes.bitmap(0, Step::Commit), [0b11_1000]);
    assert_eq!(views_and_voters(answer(&votes, 0, &[0b1000], &[0xff])), [(0, 0), (0, 9)]);
    let all = [(0, 0), (0, 3), (0, 3), (0, 4), (0, 5), (0, 9)];
    assert_eq!(views_and_voters(answer(&votes, 0, &[], &[])), all, "voter 3 has done both steps");
    assert_eq!(votes.turnout().missing, [1, 2, 6, 7, 8]);
    assert_eq!(votes.turnout().percent, 50);
}

#[test]
fn peer_that_is_behind_gets_the_newest_vote_of_each_voter() {
    let mut votes = Votes::new(electorate(&[1; 8]));
    votes.enter_view(0);
    add(&mut votes, 0, Step::Prepare, "nil", &[0, 1, 2, 3]);
    add(&mut votes, 0, Step::Commit, "nil", &[0, 1]);
    votes.enter_view(1);
    add(&mut votes, 1, Step::Prepare, "nil", &[0]);
    add(&mut votes, 5, Step::Prepare, "nil", &[7]);
    add(&mut votes, 0, Step::Commit, "nil", &[2, 4]);
    assert_eq!(votes.add(&vote(0, Step::Prepare, "nil", 4)), Added::Ignored);
    assert_eq!(votes.add(&vote(0, Step::Commit, "nil", 0)), Added::Ignored);

    let newest = [(0, 1), (0, 2), (0, 3), (0, 4), (1, 0), (5, 7)];
    assert_eq!(views_and_voters(answer(&votes, 0, &[], &[])), newest);

    // Our own request about that view shows the same votes, so only one from far ahead would
    // come twice.
    assert_eq!(votes.previous_view_to_relay(), Some(0));
    let [prepares, commits] = [Step::Prepare, Step::Commit].map(|step| votes.bitmap(0, step));
    assert_eq!((&prepares[..], &commits[..]), (&[0b1001_1111][..], &[0b1001_0111][..]));
    assert_eq!(views_and_voters(answer(&votes, 0, &prepares, &commits)), [(5, 7)]);

    add(&mut votes, 1, Step::Prepare, "nil", &[1]);
    assert_eq!(votes.previous_view_to_relay(), None, "a peer follows three of eight");
}

#[test]
fn peer_that_is_ahead_gets_the_votes_of_its_view_and_commits_that_may_decide() {
    let mut votes = Votes::new(electorate(&[1; 8]));
    add(&mut votes, 2, Step::Prepare, "nil", &[7]);
    assert_eq!(views_and_voters(answer(&votes, 2, &[], &[])), [(2, 7)], "before our start");

    votes.enter_view(0);
    add(&mut votes, 0, Step::Commit, "A", &[0, 1]);
    assert_eq!(answer(&votes, 2, &[0xff], &[0xff]), []);
    add(&mut votes, 0, Step::Commit, "A", &[2]);
    for view in [1, 2] {
        let commits = views_and_voters(answer(&votes, 2, &[0xff], &[0xff]));
        assert_eq!(commits, [(0, 0), (0, 1), (0, 2)], "more than a third agree");
        votes.enter_view(view);
    }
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
    assert_eq!(answer(&votes, 5, &[], &[]), [commit(5, "C"), vote(6, Step::Prepare, "nil", 1)]);
    votes.enter_view(6);
    assert_eq!(answer(&votes, 6, &[], &[]), [vote(6, Step::Prepare, "nil", 1)]);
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
