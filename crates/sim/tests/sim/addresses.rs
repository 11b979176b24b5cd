//! Members find each other after their addresses have changed, and liars cannot abuse that.
//! `tests/system/homes` does the same with real routers.

use hypernode_core::types::clock::SealIndex;
use hypernode_core::types::endpoint::Endpoint;
use hypernode_core::types::host_port::HostPort;
use hypernode_core::types::message::{FRAME_HEAD, PeerMessage};
use hypernode_core::types::peer_record::{AddressMessage, PortState};
use hypernode_sim::NetworkKind;
use hypernode_sim::scenario::Homes;

const HOUR: u64 = 3_600;
/// The slots of the main network, and those that `hypernode network new` makes.
const MAIN: (u32, u64) = (19, 180);
const FRIENDS: (u32, u64) = (5, 10);

fn five(kind: NetworkKind) -> Homes {
    let mut homes = Homes::new(kind, 5, MAIN);
    homes.pass(HOUR);
    homes
}

fn connected_members(homes: &Homes) -> [u32; 5] {
    [0, 1, 2, 3, 4].map(|host| homes.status(host).peers.masternodes)
}

#[test]
fn all_move_at_once_and_find_each_other_by_one_name() {
    for kind in NetworkKind::BOTH {
        let mut homes = five(kind);
        for night in 0..20 {
            (0..5).for_each(|host| homes.change_address(host));
            // The old connections have timed out by then.
            homes.pass(60);
            assert_eq!(connected_members(&homes), [4; 5], "night {night}");
            homes.pass(607);
        }
    }
}

#[test]
fn member_that_returns_is_found_although_it_knows_no_address_any_more() {
    for kind in NetworkKind::BOTH {
        let mut homes = five(kind);
        homes.switch_off(0);
        (1..5).for_each(|host| {
            homes.change_address(host);
            homes.pass(2 * HOUR);
        });
        assert_eq!(homes.status(1).peers.to_dial, 3, "it is on no dial list any more");
        homes.switch_on(0);
        homes.pass(HOUR / 4);
        assert_eq!(connected_members(&homes), [4; 5]);
    }
}

/// `DAYS=21 cargo sim --test sim absent_member -- --nocapture` shows the weeks.
#[test]
fn absent_member_is_dialled_less_and_less() {
    let mut homes = five(NetworkKind::Coin);
    homes.switch_off(4);
    let day = |_| {
        homes.pass(24 * HOUR);
        homes.take_dials(homes.endpoint(4).ip) / 4
    };
    let days: Vec<u64> = (0..crate::env_or("DAYS", 2)).map(day).collect();
    println!("dials of each member to the absent one, day by day: {days:?}");
    assert!((30..50).contains(&days[1]));
}

#[test]
fn one_liar_changes_neither_our_address_nor_what_we_know_of_our_port() {
    for kind in NetworkKind::BOTH {
        for claim in [PortState::Open, PortState::Closed] {
            let mut homes = Homes::new(kind, 4, MAIN);
            homes.corrupt(3, claim);
            homes.set_port_open(1, false);
            let check = |homes: &Homes, host: usize, truth: PortState| {
                let ports: Vec<_> =
                    homes.status(host).ports.iter().map(|it| (it.endpoint, it.state)).collect();
                assert_eq!(ports, [(homes.endpoint(host), Some(truth))], "the liar says {claim:?}");
            };
            for _ in 0..60 {
                homes.pass(120);
                check(&homes, 0, PortState::Open);
                check(&homes, 1, PortState::Closed);
            }
            assert!(homes.status(1).duties.forged > 0);
            homes.set_port_open(1, true);
            homes.pass(330);
            check(&homes, 1, PortState::Open);
        }
    }
}

#[test]
fn liar_that_was_our_only_peer_does_not_keep_its_say_in_a_tie() {
    for kind in NetworkKind::BOTH {
        let mut homes = Homes::new(kind, 4, MAIN);
        homes.corrupt(3, PortState::Closed);
        homes.pass(600);
        homes.switch_off(0);
        homes.switch_off(2);
        homes.pass(120);
        let lie = homes.status(1).ports[0].endpoint;
        assert_ne!(lie, homes.endpoint(1), "a single peer has to be believed");
        homes.switch_on(2);
        homes.pass(120);
        let port = homes.status(1).ports[0];
        assert_eq!(
            (port.endpoint, port.state, port.also_seen_at),
            (homes.endpoint(1), Some(PortState::Open), Some(lie.ip))
        );
    }
}

#[test]
fn member_behind_a_closed_port_finds_one_whose_port_opens_long_after_a_move() {
    for kind in NetworkKind::BOTH {
        let mut homes = five(kind);
        homes.set_port_open(1, false);
        homes.set_port_open(2, false);
        homes.change_address(2);
        homes.pass(HOUR / 2);
        let direct = |homes: &Homes| [0, 1, 2, 3, 4].map(|host| homes.count_direct_members(host));
        assert_eq!((direct(&homes), connected_members(&homes)), ([4, 3, 3, 4, 4], [4; 5]));
        homes.set_port_open(2, true);
        homes.pass(330);
        assert_eq!(direct(&homes), [4; 5]);
    }
}

#[test]
fn split_network_finds_a_member_whose_name_was_updated_long_before_it_returns() {
    for kind in NetworkKind::BOTH {
        let mut homes = five(kind);
        // Hosts 1 and 2 stay connected with each other, like two boards in one home.
        for host in [0, 3, 4] {
            homes.switch_off(host);
        }
        homes.set_port_open(1, false);
        homes.set_port_open(2, false);
        homes.change_address(0);
        homes.pass(HOUR / 2);
        assert_eq!(homes.status(1).peers.masternodes, 1);
        homes.switch_on(0);
        homes.pass(60);
        assert_eq!(homes.status(0).peers.masternodes, 2);
    }
}

#[test]
fn former_address_of_a_member_is_not_trusted_with_other_ports() {
    for kind in NetworkKind::BOTH {
        let mut homes = five(kind);
        let ip = homes.endpoint(4).ip;
        homes.switch_off(4);
        homes.take_dials(ip);
        for port in 1..=300 {
            let record = homes.record(4, vec![HostPort::Ip(Endpoint { ip, port })]);
            homes.say(3, AddressMessage::Records(vec![record]));
            homes.pass(11);
        }
        // The endpoint in the network file is dialled all the same: every second for a minute, and then
        // twice a minute.
        let dials = homes.take_dials(ip);
        assert!(dials < 4 * (60 + 130), "{dials}");
    }
}

#[test]
fn thousand_addresses_of_a_victim_cause_few_connections() {
    for kind in NetworkKind::BOTH {
        let mut homes = five(kind);
        let victim = |port| Endpoint { ip: [99; 4].into(), port };
        let all_at_once = homes.record(4, (1..=1_000).map(victim).map(HostPort::Ip).collect());
        let frame = PeerMessage::Addresses(AddressMessage::Records(vec![all_at_once])).to_frame();
        assert!(PeerMessage::from_body(frame[0], &frame[FRAME_HEAD..]).is_err());

        // Host 4 stays away, so that the others dial it. Host 3 brings its records, and asks for probes
        // of the victim.
        homes.switch_off(4);
        let probed = [98; 4].into();
        for port in 1..=1_000 {
            homes.say(
                3,
                AddressMessage::Records(vec![homes.record(4, vec![HostPort::Ip(victim(port))])]),
            );
            homes.say(3, AddressMessage::Probe(Endpoint { ip: probed, port }));
            homes.pass(11);
        }
        let (dials, probes) = (homes.take_dials(victim(1).ip), homes.take_dials(probed));
        println!(
            "1,000 records have caused {dials} connections, and 3,000 requests for a probe {probes}"
        );
        assert!((24..=4 * 8).contains(&dials));
        assert!((1..=3 * (11_000 / 240 + 1)).contains(&probes));
        let after = homes.status(0);
        assert_eq!(
            (after.seal.index, after.duties.missed),
            (SealIndex(4), 0),
            "four rounds have passed"
        );
    }
}

#[test]
fn replayed_record_does_not_replace_a_newer_one() {
    for kind in NetworkKind::BOTH {
        let mut homes = five(kind);
        homes.change_address(4);
        homes.pass(120);
        let old = homes.endpoint(4);
        let replayed = homes.record(4, vec![HostPort::Ip(old)]);
        homes.change_address(4);
        homes.pass(120);
        homes.switch_off(4);
        homes.take_dials(old.ip);
        homes.say(3, AddressMessage::Records(vec![replayed]));
        homes.pass(600);
        assert_eq!(homes.take_dials(old.ip), 0);
    }
}

/// Each member gets a new address once a day. `NODES=500 cargo sim --test sim traffic_about --
/// --nocapture` takes minutes.
#[test]
fn traffic_about_addresses_is_small() {
    let nodes = crate::env_or("NODES", 5);
    // A large network is watched for one round, in which a 24th of its members move.
    let (slots, hours) = if nodes > 24 { (MAIN, 1) } else { (FRIENDS, 24 / nodes) };
    let mut homes = Homes::new(NetworkKind::Friends, nodes.try_into().unwrap(), slots);
    homes.pass(600);
    let (before, movers) = (homes.address_bytes(), (nodes * hours).div_ceil(24));
    for host in 0..movers {
        homes.change_address(host.try_into().unwrap());
        homes.pass(hours * HOUR / movers);
    }
    let a_day = (homes.address_bytes() - before) * 24 / hours / 1000;
    println!("each of {nodes} members receives {a_day} kB about addresses in a day");
    assert!(a_day < 400 + 4 * nodes);
}
