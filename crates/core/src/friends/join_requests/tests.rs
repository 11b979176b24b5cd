//! Tests of requests to join: which are accepted, and which is evicted when there are too many.

use super::*;
use crate::contract::event::PeerId;
use crate::fixture::{self, ChainBuilder, Disk, key};
use crate::types::checkpoint::Registered;
use crate::types::clock::DAY_MS;
use crate::types::invitation::Voucher;
use crate::types::key::SecretKey;
use crate::types::name::Name;

/// The verdict that accepts dora's request.
fn pending_verdict() -> JoinVerdict {
    JoinVerdict::Stands { name: Name::parse("dora").expect("a name"), is_taken: false }
}

/// The node of founder 1. Founder 2 is connected as peer 2, a stranger as peer 9.
struct Fixture {
    builder: ChainBuilder,
    peers: Peers,
    disk: Disk,
    requests: JoinRequests,
}

impl Fixture {
    fn new() -> Fixture {
        let builder = ChainBuilder::new(fixture::network(4, &[]));
        let (mut peers, disk) = (builder.peers(), Disk::default());
        let mut ctx = fixture::event_context(&builder.network, 0, &disk);
        assert!(builder.connect(&mut peers, &mut ctx, 2, 2, true));
        assert!(builder.connect(&mut peers, &mut ctx, 9, 9, false));
        let requests = JoinRequests::open(&disk);
        Fixture { builder, peers, disk, requests }
    }

    /// A request of the applicant with this number, who has an invitation of a founder.
    fn request(&self, inviter: u8, invitation: u8, applicant: u8) -> JoinRequest {
        let (id, verifier) = (self.builder.network.id(), &self.builder.verifier);
        let one_time = SecretKey::from_seed([invitation; 32]);
        let until = self.builder.network.clock.origin.plus(INVITATION_MS);
        let voucher = Voucher::sign(&key(inviter), &one_time.public(), until, &id, verifier);
        let name = Name::parse("dora").expect("a name");
        JoinRequest::sign(&one_time, voucher, key(applicant).public(), name, &id, verifier)
    }

    /// Receives a request. Returns the verdict, and the peers to which the request is passed on.
    fn receive(&mut self, day: u64, from: u64, request: &JoinRequest) -> (JoinVerdict, Vec<u64>) {
        let network = &self.builder.network;
        let mut ctx = fixture::event_context(network, day * DAY_MS, &self.disk);
        let from = self.peers.get(PeerId(from)).expect("it is connected");
        let known = (&self.peers, &**network, &self.builder.verifier);
        let state = &self.builder.anchor.state;
        let keys = state.heard.iter().map(|heard| heard.public_key);
        let verdict = self.requests.received(&mut ctx, from, request, state, keys, known);
        (verdict, fixture::sent(&mut ctx).into_iter().map(|(peer, _)| peer.0).collect())
    }
}

#[test]
fn invitation_serves_one_applicant() {
    let mut test = Fixture::new();
    let request = test.request(3, 50, 60);
    assert_eq!(test.receive(0, 9, &request), (pending_verdict(), vec![2]), "founder 2 is told");
    assert_eq!(test.receive(0, 9, &request), (pending_verdict(), vec![]), "the same again");
    let other = test.request(3, 50, 61);
    assert_eq!(test.receive(0, 9, &other), (JoinVerdict::Used, vec![]));
    let member = test.request(3, 51, 4);
    assert_eq!(test.receive(0, 9, &member), (JoinVerdict::Member, vec![]));
    let kept: Vec<&StoredJoinRequest> = test.requests.list().collect();
    assert_eq!(
        kept,
        [&StoredJoinRequest { request, inviter: key(3).public(), is_admitted: false }]
    );
}

#[test]
fn request_needs_invitation_of_a_member_with_right_signatures() {
    let mut test = Fixture::new();
    let good = test.request(3, 50, 60);
    let mut cases = vec![test.request(9, 50, 60)];
    cases.push(JoinRequest { applicant: key(61).public(), ..good });
    cases.push(JoinRequest { name: Name::parse("anna").expect("a name"), ..good });
    cases.push(JoinRequest { invitation: key(51).public(), ..good });
    let later = Voucher { until_hour: good.voucher.until_hour + 1, ..good.voucher };
    cases.push(JoinRequest { voucher: later, ..good });
    cases.push(JoinRequest { voucher: test.request(2, 50, 60).voucher, ..test.request(3, 52, 60) });
    for (number, request) in cases.iter().enumerate() {
        let (verdict, _) = test.receive(0, 9, request);
        assert_eq!(verdict, JoinVerdict::NotInvited, "case {number}");
    }
}

#[test]
fn member_that_was_just_admitted_can_invite() {
    let mut test = Fixture::new();
    let (own, guests) = (test.request(3, 50, 4), test.request(4, 51, 60));
    let (network, state) = (&test.builder.network, &test.builder.anchor.state);
    let mut ctx = fixture::event_context(network, 0, &test.disk);
    let admitted = StoredJoinRequest { request: own, inviter: key(3).public(), is_admitted: true };
    test.requests.store(&mut ctx.db, admitted);
    let from = test.peers.get(PeerId(9)).expect("it is connected");
    let known = (&test.peers, &**network, &test.builder.verifier);
    let verdict = test.requests.received(&mut ctx, from, &guests, state, std::iter::empty(), known);
    assert_eq!(verdict, pending_verdict());
}

#[test]
fn old_invitation_is_refused_but_members_pass_on_what_came_in_time() {
    let mut test = Fixture::new();
    let request = test.request(3, 50, 60);
    assert_eq!(test.receive(8, 9, &request).0, JoinVerdict::Expired);
    assert_eq!(test.receive(8, 2, &request).0, pending_verdict());
    let mut forget = |day: u64| {
        let network = &test.builder.network;
        let mut ctx = fixture::event_context(network, day * DAY_MS, &test.disk);
        test.requests.retain(&mut ctx, &test.builder.anchor.state, network);
        test.requests.list().count()
    };
    assert_eq!((forget(13), forget(15)), (1, 0));
    assert_eq!(test.receive(15, 2, &request).0, JoinVerdict::Expired);
}

#[test]
fn member_that_fills_the_list_loses_places_to_others_until_they_have_as_many() {
    let mut test = Fixture::new();
    let full = u8::try_from(REQUESTS_MAX).expect("few");
    for number in 0..full {
        let request = test.request(2, 100 + number, 60 + number);
        assert_eq!(test.receive(0, 2, &request).0, pending_verdict());
    }
    let one_more = test.request(2, 99, 59);
    assert_eq!(test.receive(0, 2, &one_more).0, JoinVerdict::Full);
    let verdicts: Vec<JoinVerdict> = (0..full)
        .map(|number| {
            let request = test.request(3, 150 + number, 200 + number);
            test.receive(0, 9, &request).0
        })
        .collect();
    let half = REQUESTS_MAX / 2;
    assert!(verdicts[..half].iter().all(|verdict| *verdict == pending_verdict()));
    assert!(verdicts[half..].iter().all(|verdict| *verdict == JoinVerdict::Full));
    assert_eq!(test.requests.list().count(), REQUESTS_MAX);
}

#[test]
fn requests_outlive_a_restart() {
    let mut test = Fixture::new();
    let request = test.request(3, 50, 60);
    let network = test.builder.network.clone();
    let before = test.disk.clone();
    let mut ctx = fixture::event_context(&network, 0, &before);
    let from = test.peers.get(PeerId(9)).expect("it is connected");
    let known = (&test.peers, &*network, &test.builder.verifier);
    let state = &test.builder.anchor.state;
    let keys = state.heard.iter().map(|heard| heard.public_key);
    test.requests.received(&mut ctx, from, &request, state, keys, known);
    test.disk.write(ctx.db.into_batch());
    let again = JoinRequests::open(&test.disk);
    assert_eq!(again.list().collect::<Vec<_>>(), test.requests.list().collect::<Vec<_>>());
    assert_eq!(again.list().count(), 1);
}

#[test]
fn invitation_stays_used_when_its_guest_is_a_member() {
    let mut test = Fixture::new();
    let request = test.request(3, 50, 60);
    assert_eq!(test.receive(0, 9, &request).0, pending_verdict());
    let network = test.builder.network.clone();
    let mut state = test.builder.anchor.state.clone();
    let guest = Registered::member(network.address_of(&key(60).public()), None, 1);
    state.registry.push(guest);
    state.registry.sort_by_key(|hn| hn.address);
    let mut ctx = fixture::event_context(&network, 0, &test.disk);
    test.requests.retain(&mut ctx, &state, &network);
    assert_eq!(test.requests.list().count(), 0);
    let another = test.request(3, 50, 61);
    assert_eq!(test.receive(0, 9, &another).0, JoinVerdict::Used);
}

#[test]
fn invitation_for_longer_than_a_week_is_refused() {
    let mut test = Fixture::new();
    let (id, verifier) = (test.builder.network.id(), test.builder.verifier.clone());
    let one_time = SecretKey::from_seed([50; 32]);
    let until = test.builder.network.clock.origin.plus(2 * INVITATION_MS);
    let voucher = Voucher::sign(&key(3), &one_time.public(), until, &id, &verifier);
    let name = Name::parse("dora").expect("a name");
    let request = JoinRequest::sign(&one_time, voucher, key(60).public(), name, &id, &verifier);
    assert_eq!(test.receive(0, 9, &request).0, JoinVerdict::NotInvited);
}

#[test]
fn request_is_outvoted_when_two_of_four_voters_have_declined() {
    let mut test = Fixture::new();
    let request = test.request(3, 50, 60);
    let voters = test.builder.anchor.state.voters.to_vec();
    test.receive(0, 9, &request);
    assert_eq!(test.requests.contested().count(), 0);

    for (voter, is_outvoted) in [(2, false), (2, false), (4, true)] {
        test.requests.record_decline(&request.invitation, key(voter).public());

        assert_eq!(test.requests.is_outvoted(&request.invitation, &voters), is_outvoted);
        assert_eq!(Vec::from_iter(test.requests.contested()), [&request]);
    }
}
