//! What is shown under our key and not signed by us.

use super::{Fixture, OWN, START, protection};
use crate::fixture;
use crate::types::hash::Hash;
use crate::types::message::Message;
use crate::types::seal::{Step, Vote};
use crate::types::sign::ProtectionState;

impl Fixture {
    /// Whether a message shows a signature under our key that does not hold.
    fn is_forged(&mut self, at: (u64, u32), message: &Message) -> bool {
        let mut forged = false;
        self.event(at, |double_sign, ctx, signed| {
            forged = double_sign.scan(ctx, message, signed);
        });
        forged
    }
}

#[test]
fn forged_signature_under_own_key_ends_the_scan_of_a_message() {
    let mut test = Fixture::new(protection(ProtectionState::Waiting));
    test.look((START, 5));
    let position = |test: &Fixture| test.signed.vote.map(|vote| vote.view);
    let forged = |view| Vote { value: Some(Hash([9; 32])), ..test.vote(view, Step::Prepare, 1) };
    let (bad, good) = (forged(90), test.vote(91, Step::Prepare, 1));
    let of_peer = Vote { voter: fixture::key(2).public(), ..bad };
    assert!(test.is_forged((START, 6), &Message::Votes(vec![of_peer, bad, good])));
    assert_eq!(position(&test), None, "what follows is not looked at");
    assert!(test.is_forged((START, 6), &Message::Vote(bad)));
    assert!(!test.is_forged((START, 6), &Message::Vote(of_peer)), "not our business");

    // What says nothing new costs no signature, and is nobody's fault.
    assert!(!test.is_forged((START, 6), &Message::Vote(good)));
    assert!(!test.is_forged((START, 6), &Message::Vote(bad)), "of an earlier view");
    let good = test.header(&fixture::key(OWN), (START, 6), 1);
    let mut bad = test.header(&fixture::key(OWN), (START, 4), 1);
    bad.header.messages_root = Hash([2; 32]);
    let headers = Message::Headers { request: 1, headers: vec![bad.clone(), good.clone()] };
    assert!(test.is_forged((START, 6), &headers));
    assert_eq!(test.signed.block, None);
    assert!(test.is_forged((START, 6), &Message::NewBlock { header: bad, ids: vec![] }));
    assert!(!test.is_forged((START, 6), &Message::NewBlock { header: good, ids: vec![] }));
}

#[test]
fn number_of_own_signatures_verified_in_one_message_is_bounded() {
    let mut test = Fixture::new(protection(ProtectionState::Waiting));
    test.look((START, 5));
    let votes = (0..200).map(|view| test.vote(view, Step::Prepare, 1)).collect();
    assert!(!test.is_forged((START, 6), &Message::Votes(votes)));
    assert_eq!(test.signed.vote.map(|vote| vote.view), Some(15));
}
