//! Somebody holds the address of an absent member, and passes our dials on to other members.

use super::*;

#[test]
fn dial_that_leads_to_a_connected_member_ends_before_that_member_learns_who_we_are() {
    for we_dialled_first in [false, true] {
        let mut test = Fixture::new(&[]);
        test.connect(0, 1, 2, we_dialled_first);
        let (_, effects) =
            test.at(1, |builder, peers, ctx| builder.connect(peers, ctx, 2, 2, true));
        let bye = Message::Bye(ByeReason::Duplicate);
        let says_more =
            |it: &Effect| matches!(it, Effect::Send { message, .. } if **message != bye);
        assert!(!effects.iter().any(says_more), "{effects:?}");
        assert_eq!(test.peers.member(&fixture::key(2).public()), Some(PeerId(1)));
    }
}

#[test]
fn member_that_answers_at_the_endpoint_of_another_is_still_dialled_at_its_own() {
    let mut test = Fixture::new(&[]);
    test.target(&[2, 3], 0);
    test.closed(0, |builder, peers, ctx| {
        let channel = Hash([1; 32]);
        peers.connected(ctx, PeerId(1), fixture::endpoint(3), true, channel);
        assert!(greet(builder, peers, ctx, 1, &builder.hello(&fixture::key(2), channel, true)));
    });
    assert_eq!(test.dialled(1), [fixture::endpoint(2)]);
    assert_eq!(test.connect(2, 2, 2, true), [(1, ByeReason::Duplicate)]);
    assert_eq!(test.peers.member(&fixture::key(2).public()), Some(PeerId(2)));
}
