//! A network is launched with more boards than the founders accept connections from. Until a seal
//! has heard the boards, the founders are on everybody's dial list. So is the only board that has
//! registered an address.

use hypernode_core::types::rng::Rng;

use super::stage::{SERVERS, Stage, participants};

const MEMBERS: usize = 48;
const ACCEPTED: usize = 24;
/// The only board whose registration has an address.
const PUBLISHED: usize = SERVERS;

#[test]
fn crowded_launch_keeps_the_founders_together_and_makes_no_board_a_hub() {
    let mut rng = Rng::from_text("crowd");
    let all = participants(MEMBERS, &mut rng);
    let mut stage = Stage::new("crowd", all, MEMBERS, &mut rng);
    stage.world.limits.accepted = ACCEPTED;
    stage.run_rounds(0);
    let founders = Vec::from_iter((0..SERVERS).map(|host| stage.world.hosts[host].public_key()));
    let mut fewest_founders = SERVERS;
    let mut most_peers = 0;
    while stage.round() < 3 {
        for host in 0..MEMBERS {
            let peers = stage.node(host).connected_members();
            if host < SERVERS {
                let others = peers.filter(|(_, key)| founders.contains(key));
                fewest_founders = fewest_founders.min(others.count());
            } else if host != PUBLISHED {
                most_peers = most_peers.max(peers.count());
            }
        }
        stage.run_for(1_000);
    }
    assert!(
        fewest_founders == SERVERS - 1 && most_peers < ACCEPTED,
        "{fewest_founders}, {most_peers}"
    );
    stage.run_rounds(1);
    assert!((0..MEMBERS).all(|host| stage.votes(host)));
    stage.check();
}
