//! Drawn runs of notices, judged by what each board shows.

#![allow(clippy::unwrap_used, clippy::panic, reason = "what fails here fails the test")]

mod notices;

use hypernode_core::types::clock::Timestamp;
use hypernode_core::types::rng::Rng;

use notices::NoticeWorld;

const STEPS: usize = 150;
const START: Timestamp = Timestamp(1_800_000_000_000);

#[test]
fn boards_show_what_the_readers_were_promised_through_drawn_orders_and_lists() {
    for seed in hypernode_seeds::seeds(0..300) {
        println!("seed {seed}");
        let mut rng = Rng::from_text(&format!("notices {seed}"));
        let readers = 2 + rng.index(4);
        let mut world = NoticeWorld::new(&mut rng, readers, START);

        let mut now = START;
        for _ in 0..STEPS {
            let minutes_max = [2, 60, 12 * 60][rng.index(3)];
            now = now.plus(rng.below(minutes_max * 60_000));
            world.step(&mut rng, now);
        }
        world.check_late_board(now);
    }
}
