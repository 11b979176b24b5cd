//! Tests sync with peers whose answers do not match the tips that they have announced.

use super::*;
use crate::types::clock::SealIndex;

#[test]
fn peer_that_serves_another_chain_than_its_tip_is_passed_over() {
    for moves in [false, true] {
        let mut world = World::new(Disk::default());
        let forger = Server { forged: Some(fork()), ..Server::honest(single_node(30, 0)) };
        let tip = forger.tip();
        let forger = world.join(1, forger);
        if moves {
            // The peer announces another tip after the request for headers, so it may honestly have
            // changed its chain.
            assert!(world.run(20_000, |world| world.headers_wanted > 0));
            let server = world.servers.get_mut(&forger).expect("there");
            server.tip = Some(Tip { point: fork().chain.tip().point, ..tip });
            world.show(forger);
        }
        world.run(5_000, |_| false);
        assert_eq!(
            world.node.replica.chain().sealed().seal.index,
            SealIndex(0),
            "nothing of it is taken"
        );
        assert_eq!(world.blamed(), []);
        world.join(2, Server::honest(single_node(30, 0)));
        assert!(world.run(30_000, |world| world.is_at(&tip)));
    }
}

#[test]
fn peer_with_unlinked_headers_is_banned_and_peer_without_headers_is_not() {
    let mut world = World::new(Disk::default());
    let gone = world.join(1, Server { gone: true, ..Server::honest(single_node(30, 0)) });
    assert!(world.run(20_000, |world| world.headers_wanted == 1));
    world.run(1_000, |_| false);
    assert_eq!(world.blamed(), []);
    world.leave(gone);
    let asked = world.headers_wanted;
    let server = Server::honest(single_node(30, 0));
    let mut headers = {
        let chain = &server.single_node.chain;
        let genesis = chain.main_at(Height(0), &server.single_node.disk).expect("genesis");
        chain.headers_above(&genesis, &server.single_node.disk).expect("on the chain")
    };
    headers.remove(40);
    let silent = Tip { forger: None, ..server.tip() };
    // The test drops this peer's own answers, and sends the broken headers instead.
    world.servers.insert(PeerId(2), Server { gone: true, tip: Some(silent), ..server });
    world.greet(PeerId(2));
    assert!(world.run(20_000, |world| world.headers_wanted > asked));
    world.under_way.clear();
    let request = (1..20).find(|request| {
        world.receive(
            PeerId(2),
            PeerMessage::Headers { request: *request, headers: headers.clone() },
        );
        !world.blamed().is_empty()
    });
    assert!(request.is_some());
    assert_eq!(world.blamed(), [(PeerId(2), ByeReason::Invalid)]);
}

#[test]
fn peer_that_shows_seals_and_blocks_that_it_lacks_does_not_stop_sync() {
    let mut world = World::new(Disk::default());
    let liar = Server::honest(single_node(3, 0));
    let nowhere = Point { height: Height(900), hash: BlockHash(Hash([9; 32])) };
    let mut tip = Tip { point: nowhere, weight: 9_000, ..liar.tip() };
    tip.seal.index = SealIndex(900);
    let honest = Server::honest(single_node(4, 0));
    let goal = honest.tip();
    world.join(1, Server { tip: Some(tip), ..liar });
    world.run(1_000, |_| false);
    assert_eq!(world.blamed(), [], "perhaps its newest seals are listed ones");
    world.join(2, honest);
    assert!(world.run(60_000, |world| world.is_at(&goal)));
    assert_eq!(world.node.replica.blocks.certificates().last().index, SealIndex(4));
    assert_eq!(world.blamed(), []);
}
