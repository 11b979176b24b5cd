//! Certificates against a checkpoint that the network file lists.

use std::rc::Rc;

use super::{AddSealResult, CheckedPage, Fixture, SealChain, network, open, voters};
use crate::contract::event::PeerId;
use crate::contract::note::Ruling;
use crate::fetch::serve;
use crate::fixture::ChainBuilder;
use crate::types::checkpoint::{Checkpoint, voters_digest};
use crate::types::clock::SealIndex;
use crate::types::message::PeerMessage;
use crate::types::network::{Listed, Network};

/// The network with a checkpoint listed, as the next of a line, that brings these voters.
fn listing(line: &SealChain, brought: &[u8]) -> (Rc<Network>, Checkpoint) {
    let mut network = Network::clone(&network());
    let brought = voters(&network, brought);
    let voters = voters_digest(&brought);
    let checkpoint = Checkpoint { voters, ..line.next("listed") };
    network.checkpoints = vec![Listed { voters: Some(brought), ..Listed::new(checkpoint) }];
    (Rc::new(network), checkpoint)
}

#[test]
fn listed_checkpoint_replaces_the_voters_and_outranks_their_certificate() {
    let builder = ChainBuilder::new(network());
    let mut line = SealChain::new(&builder);
    line.grow(&builder, 2, "a");
    let (network, listed) = listing(&line, &[40, 41, 42]);
    let mut test = Fixture::new(network);
    for seal in &line.seals {
        assert_eq!(test.add(seal), AddSealResult::Added);
    }
    assert_eq!(test.certificates.last(), &listed, "it is next, so it is in force");
    assert_eq!(test.certificates.electorate().voters().len(), 3);
    // If the old voters certify something else for its index, that is only recorded.
    let mut old = SealChain { seals: Vec::new(), last: line.last, electorate: line.electorate };
    old.grow(&test.builder, 1, "old");
    let AddSealResult::Conflict(conflict) = test.add(&old.seals[0]) else { panic!("a conflict") };
    assert_eq!((conflict.ruling, conflict.held), (Ruling::Listed, listed));
    // It has no certificate, so it is not served. And peers are asked only for the seals after it.
    let (_, sent) = test.event(|_, ctx| serve::send_seals(ctx, PeerId(9), 1, SealIndex(0)));
    assert!(matches!(&sent[0].1, PeerMessage::Seals { seals, .. } if seals.len() == 2), "{sent:?}");
    for after in [2, u64::MAX - 1, u64::MAX].map(SealIndex) {
        let (_, sent) = test.event(|_, ctx| serve::send_seals(ctx, PeerId(9), 1, after));
        assert!(matches!(&sent[0].1, PeerMessage::Seals { seals, .. } if seals.is_empty()));
    }
    let (peer, number, after) = test.join(2, SealIndex(4)).expect("it has newer ones");
    assert_eq!(after, SealIndex(3));
    let electorate = test.certificates.electorate().clone();
    let mut new = SealChain { seals: Vec::new(), last: listed, electorate: (*electorate).clone() };
    new.grow(&test.builder, 1, "new");
    assert_eq!(test.answer(peer, number, &new.seals).1, CheckedPage::default());
    let mut again = open(&test.builder, &test.disk).expect("whole");
    assert_eq!(again.find_contradiction(&test.disk), None);
    assert_eq!(again.last(), &new.last);
}

#[test]
fn certificate_of_a_listed_checkpoint_is_fetched_afterwards_and_served_to_newcomers() {
    let builder = ChainBuilder::new(network());
    let mut line = SealChain::new(&builder);
    line.grow(&builder, 1, "a");
    let mut network = Network::clone(&builder.network);
    network.checkpoints = vec![Listed::new(line.last)];
    let mut test = Fixture::new(Rc::new(network));
    test.later(0);
    assert_eq!(test.certificates.last(), &line.last, "there was nobody to ask");
    let mut forged = line.seals.clone();
    forged[0].certificate.view += 1;
    for (member, answer, served) in [(2, &[][..], 0), (3, &forged, 0), (4, &line.seals, 1)] {
        let (peer, number, after) =
            test.join_with(member, line.last.seal()).expect("each member is asked");
        assert_eq!((peer, after), (PeerId(member.into()), SealIndex(0)));
        test.answer(peer, number, answer);
        assert_eq!(test.later(60_000), None, "but only once");
        let (_, sent) = test.event(|_, ctx| serve::send_seals(ctx, PeerId(9), 1, SealIndex(0)));
        assert!(matches!(&sent[0].1, PeerMessage::Seals { seals, .. } if seals.len() == served));
    }
    assert_eq!(test.join_with(5, line.last.seal()), None);
}

#[test]
fn seal_that_contradicts_a_listed_checkpoint_is_found_before_and_after_it_is_stored() {
    let builder = ChainBuilder::new(network());
    let mut line = SealChain::new(&builder);
    line.grow(&builder, 2, "a");
    let (network, listed) = listing(&line, &[40, 41, 42]);
    // Before it is reached: a seal with an earlier index, but at the same height, is refused.
    let mut test = Fixture::new(network);
    assert_eq!(test.add(&line.seals[0]), AddSealResult::Added);
    let wide = Checkpoint { round: listed.round, height: listed.height, ..line.next("b") };
    let wide = Checkpoint { index: SealIndex(2), ..wide };
    let last = *test.certificates.last();
    let seal = test.builder.seal(&last, test.certificates.electorate(), wide, &[], &[]);
    let AddSealResult::Conflict(conflict) = test.add(&seal) else { panic!("a conflict") };
    assert_eq!((conflict.ruling, conflict.held), (Ruling::Listed, listed));
    // Afterwards: a node holds a seal of the old voters, and restarts with the new file.
    let mut late = Fixture::new(builder.network.clone());
    let mut old = line;
    old.grow(&builder, 1, "old");
    for seal in &old.seals {
        assert_eq!(late.add(seal), AddSealResult::Added);
    }
    let mut opened = open(&test.builder, &late.disk).expect("whole");
    assert_eq!(opened.find_contradiction(&late.disk), Some((listed, old.last)));
}
