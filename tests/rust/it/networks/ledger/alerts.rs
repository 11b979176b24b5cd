//! A model of a coin's alerts and notices, judged by what reaches the holders' phones.
//!
//! Five nodes run with their real engine, API and database, and each has the shipped alert service.
//! Only time, connections and the servers that take messages are simulated. A seed draws the contacts,
//! who can send to them, and a series of troubles. `tests/rust/it/alerts_model.rs` goes deeper into notices.
//!
//! `TEST_SCALE=300 cargo test --release --test it drawn_alerts` runs 300 of them.

mod judge;
mod service;
mod troubles;
mod world;

use hypernode_core::types::rng::Rng;
use serde_json::json;

use crate::harness::mesh::{ANNA, BEN, CLEO, DORA, EVE};
use service::{Means, Service, Web};
use troubles::Trouble;
use world::{MINUTE_MS, World};

const READERS: [usize; 3] = [ANNA, BEN, CLEO];
const BOARDS: [usize; 2] = [DORA, EVE];
const TROUBLES_PER_RUN: usize = 5;

#[test]
fn drawn_alerts_arrive_once_and_are_true() {
    for seed in hypernode_seeds::seeds(0..10) {
        let mut rng = Rng::from_text(&format!("alerts {seed}"));
        let mut world = World::draw(seed, &mut rng);
        for _ in 0..TROUBLES_PER_RUN {
            Trouble::draw(&world, &mut rng).happen(&mut world);
            world.pass(rng.below(4 * MINUTE_MS));
        }
        world.settle_and_judge();
    }
}

/// Eve's board has no mail account, and her contact is a mail address. The readers can send there.
fn with_mail_contact() -> World {
    let mut world = World::launch(0, READERS.len());
    for reader in READERS {
        world.set_means(reader, Means { mail: true, web: Web::Works });
    }
    world.set_contacts(EVE, &["mailto:eve@example.org"]);
    world.pass(2 * MINUTE_MS);
    world
}

#[test]
fn readers_mail_a_notice_and_the_end_of_a_registration_that_ends_while_the_board_is_off() {
    let mut world = with_mail_contact();
    let alerts = world.coin.says(EVE, "status")["alerts"].take();
    assert_eq!(alerts["delegates"].as_array().map(Vec::len), Some(3), "{alerts}");
    assert_eq!(alerts["error"], json!(null));

    Trouble::Notices { count: 1 }.happen(&mut world);
    Trouble::RegistrationEnds { while_off: true }.happen(&mut world);
    world.settle_and_judge();
    assert_eq!(world.count_messages(EVE, "The registration of your board eve has ended"), 1);
}

#[test]
fn board_tells_of_its_dead_node_once_the_readers_have_stopped_watching_it() {
    let mut world = with_mail_contact();
    world.set_contacts(EVE, &["https://example.org/eve"]);

    Trouble::RegistrationEnds { while_off: true }.happen(&mut world);
    Trouble::NodeDies { board: EVE }.happen(&mut world);
    world.settle_and_judge();
    assert_eq!(world.count_messages(EVE, "does not answer"), 1);
}

#[test]
fn all_clear_for_a_contact_that_nobody_reaches_does_not_hold_up_a_notice() {
    let mut world = World::launch(0, READERS.len());
    world.set_contacts(EVE, &["mailto:eve@example.org", "https://example.org/eve"]);

    Trouble::NodeDies { board: EVE }.happen(&mut world);
    Trouble::Notices { count: 1 }.happen(&mut world);
    world.settle_and_judge();
    assert_eq!(world.count_messages(EVE, "maintainers say"), 1);
}

#[test]
fn readers_tell_the_end_of_a_registration_for_a_board_behind_a_filter() {
    let mut world = World::launch(0, READERS.len());
    world.set_means(EVE, Means { mail: false, web: Web::Filtered });
    world.set_contacts(EVE, &["https://example.org/eve"]);

    Trouble::RegistrationEnds { while_off: true }.happen(&mut world);
    world.settle_and_judge();
    assert_eq!(world.count_messages(EVE, "The registration of your board eve has ended"), 1);
}

#[test]
fn former_member_that_restarts_in_its_last_round_is_not_called_away() {
    let mut world = with_mail_contact();
    Trouble::RegistrationEnds { while_off: false }.happen(&mut world);
    world.pass_until("the seal that removes eve", |world| {
        let engine = world.coin.mesh.engine(EVE);
        let node = engine.node().unwrap();
        node.sealed_state().member(&node.address()).is_none()
    });

    Trouble::Restart { node: EVE }.happen(&mut world);
    world.pass(MINUTE_MS / 2);
    world.coin.mesh.separate(BEN, EVE);
    world.pass(5 * MINUTE_MS);
    world.coin.mesh.reunite();
    world.settle_and_judge();
    assert_eq!(world.count_messages(EVE, "has not answered"), 0);
}

#[test]
fn test_takes_the_way_of_a_readers_alarm_and_that_of_the_boards_own_alerts() {
    let mut world = with_mail_contact();
    world.set_contacts(DORA, &["https://example.org/dora"]);
    world.pass(MINUTE_MS);

    for board in BOARDS {
        world.post(board, "/v1/watch", json!({"test": true}));
    }
    world.pass(3 * MINUTE_MS);
    for board in BOARDS {
        assert_eq!(world.count_messages(board, "This is a test"), 1);
        assert_eq!(world.count_messages(board, "This is the second test"), 1);
    }
}

/// Without the package, a node starts its fallback sender only when it gets a contact.
#[test]
fn test_right_after_the_first_contact_arrives_in_both_ways_and_leaves_no_error() {
    for start_delay_ms in [0, 20_000] {
        let mut world = World::launch(0, READERS.len());
        world.services.remove(&EVE);
        for reader in READERS {
            world.set_means(reader, Means { mail: true, web: Web::Works });
        }
        world.pass(2 * MINUTE_MS);

        world.set_contacts(EVE, &["mailto:eve@example.org"]);
        world.post(EVE, "/v1/watch", json!({"test": true}));
        world.pass(start_delay_ms);
        world.services.insert(EVE, Service::start_fallback(&world.coin.mesh, EVE));
        world.pass(5 * MINUTE_MS);

        assert_eq!(world.count_messages(EVE, "This is a test"), 1);
        assert_eq!(world.count_messages(EVE, "This is the second test"), 1);
        assert_eq!(world.coin.says(EVE, "status")["alerts"]["error"], json!(null));
    }
}
