//! What else comes with rules 2: several decisions in one seal, long records, and private networks.
//!
//! May import: `honest_network`, `quick`, `quiet`.

use hypernode_core::contract::tables::{self, Table};
use hypernode_core::types::clock::Round;
use hypernode_core::types::network::{BEAT_ROUNDS, PACE_MS, PRIVATE, Parameter, Setting};

use super::honest_network::{adopted, round_ms, run_while, state_of};
use super::quick::final_records;
use super::quiet::{NODES, assert_sound, run_to, switched};

const SWITCH: Setting = Setting { parameter: BEAT_ROUNDS, value: 1 };
const STRANGER: usize = NODES;

#[test]
fn one_seal_sets_all_parameters_and_a_share_that_rules_1_refuse() {
    let share = Setting { parameter: Parameter::RecordBytes.number(), value: 64 << 20 };
    let [pace, private] = [PACE_MS, PRIVATE].map(|parameter| Setting { parameter, value: 1 });
    assert_eq!(
        state_of(&switched("share", 10, &[share]), 0).unwrap().parameters.record_bytes,
        1 << 20
    );
    let mut world = switched("share", 10, &[SWITCH]);
    for (host, setting) in (0..NODES).flat_map(|host| [share, pace, private].map(|it| (host, it))) {
        world.vote_on_setting(host, Round(12), setting);
    }
    let until = world.now + 3 * round_ms(&world);
    assert!(run_while(&mut world, until, 1_000, |world| state_of(world, 0)
        .unwrap()
        .later_parameters
        == [SWITCH]));
    let state = state_of(&world, 0).unwrap();
    assert_eq!(
        (state.later_parameters, state.parameters.record_bytes),
        (vec![SWITCH, pace, private], 64 << 20)
    );
    assert_sound(world);
}

#[test]
fn records_have_up_to_60_kib_after_the_switch() {
    for (settings, written) in [(&[][..], 0), (&[SWITCH][..], 12)] {
        let mut world = switched("long", 10, settings);
        (0..12).for_each(|_| world.write_padded(0, Round(12), 60 * 1024));
        world.write_padded(0, Round(12), 60 * 1024 + 1);
        run_to(&mut world, 15);
        assert_eq!((world.checks.promised.len(), final_records(&world, 4)), (written, written));
        assert_sound(world);
    }
}

#[test]
fn stranger_follows_the_seals_of_a_private_network_and_reads_nothing() {
    for value in [0, 1] {
        let mut world = switched("private", 10, &[SWITCH, Setting { parameter: PRIVATE, value }]);
        world.start_at(STRANGER, world.now);
        for round in 13..18 {
            run_to(&mut world, round);
            world.write_texts(0, Round(round), 1);
        }
        run_to(&mut world, 20);
        let disk = &world.hosts[STRANGER].disk;
        assert_eq!(
            tables::last_seal(disk).unwrap().unwrap().checkpoint().index,
            adopted(&world, 0)
        );
        let has_text = |(_, body): (_, &Vec<u8>)| body.windows(6).any(|it| it == b", text");
        assert_eq!(disk.rows(Table::Bodies).any(has_text), value == 0);
        assert_eq!(disk.rows(Table::States).count() == 0, value == 1);
        assert_sound(world);
    }
}
