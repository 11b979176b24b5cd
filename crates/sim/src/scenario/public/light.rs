//! What keeps readers and open ports light in a large network (`docs/protocol.md` §11, §18, §25).

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;

use hypernode_core::contract::event::Output;
use hypernode_core::types::message::PeerMessage;
use hypernode_core::types::message::compact::CompactMessage;
use hypernode_core::types::message::reading::ReadingMessage;

use super::closed_crowd::{launch, launch_with_slots};
use super::stage::{SERVERS, Stage};
use crate::honest_network::all_sealed_round;

const MEMBERS: usize = 60;
const OPEN_PORTS: usize = 30;

/// The frames that were sent over each connection, in both directions.
type Conversations = BTreeMap<u64, Vec<PeerMessage>>;

impl Stage {
    /// Runs some rounds, and returns all frames that were sent in them.
    fn overhear(&mut self, rounds: u64) -> Conversations {
        let heard = Rc::new(RefCell::new(Conversations::new()));
        let noted = Rc::clone(&heard);
        self.world.event_observer = Some(Box::new(move |event| {
            for output in event.outputs {
                let Output::Send { peers, message } = output else { continue };
                for peer in peers {
                    // The two ends of a connection differ in the lowest bit.
                    noted
                        .borrow_mut()
                        .entry(peer.0 >> 1)
                        .or_default()
                        .push(PeerMessage::clone(message));
                }
            }
        }));

        self.run_rounds(rounds);
        self.world.event_observer = None;
        heard.take()
    }

    fn mean_peer_count(&self, hosts: std::ops::Range<usize>) -> usize {
        let peers = hosts.clone().map(|host| self.node(host).connected_members().count());
        peers.sum::<usize>() / hosts.len()
    }
}

fn count(all: &Conversations, is_counted: impl Fn(&PeerMessage) -> bool) -> usize {
    all.values().flatten().filter(|message| is_counted(message)).count()
}

fn is_registry_part(message: &PeerMessage) -> bool {
    matches!(message, PeerMessage::Reading(ReadingMessage::RegistryPart { .. }))
}

#[test]
fn visits_carry_only_questions_and_a_new_registry_travels_as_its_changes() {
    let mut stage = launch("visits", MEMBERS, OPEN_PORTS, 1);
    stage.run_rounds(2);
    stage.world.ledger.sell(50);
    let all = stage.overhear(3);
    assert!(stage.is_registry_current() && !stage.votes(50));

    let mut visits = all.clone();
    visits.retain(|_, frames| frames.contains(&PeerMessage::Compact(CompactMessage::Visit)));
    let begun = visits.len();
    visits.retain(|_, frames| !frames.iter().any(|frame| matches!(frame, PeerMessage::Floor(_))));
    assert!(visits.len() > MEMBERS && 10 * visits.len() > 9 * begun, "{} of {begun}", visits.len());

    // Hello, ping, pong and bye; contacts and their confirmations; readings, restarts, inquiries, and
    // compact messages.
    let allowed = BTreeSet::from([1, 2, 3, 16, 29, 96, 110, 111, 112, 114]);
    let kinds = BTreeSet::from_iter(visits.values().flatten().map(PeerMessage::kind));
    assert!(kinds.is_subset(&allowed), "{kinds:?}");

    let changes =
        count(&all, |frame| matches!(frame, PeerMessage::Compact(CompactMessage::Changes { .. })));
    assert!(changes >= MEMBERS - SERVERS - 1, "{changes}");
    assert_eq!(count(&all, is_registry_part), 0);
    stage.check();
}

#[test]
fn boards_visit_half_as_often_in_long_rounds_and_hear_of_a_sale_as_soon() {
    const BOARDS: usize = 17;
    const QUARTER_HOUR_MS: u64 = 15 * 60_000;
    let mut stage = launch_with_slots("samples", SERVERS + BOARDS, 12, 1, QUARTER_HOUR_MS);

    // Four visits an hour to each of three readers would be twelve.
    let all = stage.overhear(1);
    let visits = count(&all, |frame| *frame == PeerMessage::Compact(CompactMessage::Visit));
    assert!((BOARDS..=6 * BOARDS).contains(&visits), "{visits} visits in an hour");
    stage.assert_all_are_well();

    let sellers = 15..19;
    sellers.clone().for_each(|host| stage.world.ledger.sell(host));
    stage.run_for(QUARTER_HOUR_MS + 60_000);
    for host in sellers {
        assert!(stage.reason_codes(host).contains(&"registration_ended".into()), "host {host}");
    }
}

#[test]
fn heartbeats_go_by_number_and_votes_are_packed() {
    let mut stage = launch("numbers", 70, 20, 1);
    let all = stage.overhear(2);
    assert!(all_sealed_round(&stage.world, 0..70, stage.round()));
    stage.assert_all_are_well();

    let by_number =
        count(&all, |frame| matches!(frame, PeerMessage::Compact(CompactMessage::Have(..))));
    let by_id = count(&all, |frame| matches!(frame, PeerMessage::Have(_)));
    assert!(by_number > 20 * by_id, "{by_number} announcements by number, and {by_id} by id");

    let packed =
        count(&all, |frame| matches!(frame, PeerMessage::Compact(CompactMessage::Votes(_))));
    let whole = count(&all, |frame| matches!(frame, PeerMessage::Votes(_)));
    assert!(packed > 20 * whole, "{packed} answers are packed, and {whole} are not");

    let fetched = count(&all, |frame| matches!(frame, PeerMessage::Seals { .. }));
    assert!(fetched < 2 * 70 / 10, "{fetched} seals were fetched by voters");
    stage.check();
}

#[test]
fn readers_have_far_fewer_peers_than_other_open_ports_soon_after_the_launch() {
    let mut stage = launch("relief", 100, 20, 1);
    stage.run_rounds(2);

    let readers = stage.mean_peer_count(0..SERVERS);
    let others = stage.mean_peer_count(SERVERS..20);
    assert!(3 * readers < 2 * others, "a reader has {readers} peers, and an open port {others}");
    stage.assert_all_are_well();
}
