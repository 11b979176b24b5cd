//! Every member lists the outages that have really happened, with their causes, and no others.

use hypernode_core::homes::outages::OutageCause as Listed;
use hypernode_seeds::seeds;
use hypernode_sim::NetworkKind;
use hypernode_sim::Router::{self, Open, Ordinary, Random};
use hypernode_sim::scenario::OutageCause::{self, DeadLine, PowerCut, Stop};
use hypernode_sim::scenario::Village;

/// By how many seconds a listed time may differ from the real one.
const TOLERANCE: u64 = 30;
/// The only member with an open port.
const FOUNDER: usize = 0;

/// Who is down and why, from when and until when, in seconds after the beginning of a story.
type Outage = (usize, OutageCause, u64, u64);

/// Four friends, three of them behind such a router, live through these outages. Then each must
/// list just them.
fn assert_listed_everywhere(router: Router, story: &[Outage]) {
    for seed in seeds(1..2) {
        let routers = [Open, router, router, router];
        let mut village = Village::new(&format!("outages {seed}"), &routers, NetworkKind::Friends);
        village.pass(7 * 60 + seed * 7 % 60);
        let start = village.now();
        let end = story.iter().map(|(.., until)| until + 3 * 60).max().unwrap_or_default();
        for second in 0..end {
            for &(host, cause, from, until) in story {
                if second == from {
                    village.start_outage(host, cause);
                } else if second == until {
                    village.end_outage(host);
                }
            }
            village.pass(1);
        }
        for node in 0..routers.len() {
            let listed = village.listed_outages(node);
            let context =
                format!("seed {seed}, {router:?}, node {node}, start {start}: {listed:#?}");
            assert_eq!(listed.len(), story.len(), "{context}");
            for (it, &(host, cause, from, until)) in listed.iter().zip(story) {
                let is_near = |listed: u64, real: u64| listed.abs_diff(start + real) <= TOLERANCE;
                assert_eq!((it.host, it.cause), (host, listed_as(cause)), "{context}");
                assert!(is_near(it.from, from), "from {from}, {context}");
                assert!(it.to.is_some_and(|to| is_near(to, until)), "until {until}, {context}");
                assert!(it.is_certain, "{context}");
            }
        }
    }
}

fn listed_as(cause: OutageCause) -> Listed {
    match cause {
        PowerCut => Listed::Off,
        DeadLine => Listed::CutOff,
        Stop => Listed::Stopped,
    }
}

/// One outage of each kind, and two that are too short for presence.
fn each_kind(host: usize) -> [Outage; 5] {
    [
        (host, PowerCut, 0, 360),
        (host, DeadLine, 600, 967),
        (host, Stop, 1_200, 1_400),
        (host, PowerCut, 1_600, 1_625),
        (host, Stop, 1_800, 1_803),
    ]
}

#[test]
fn outages_of_a_closed_port_are_listed_on_every_node() {
    for router in [Ordinary, Random] {
        assert_listed_everywhere(router, &each_kind(2));
    }
}

#[test]
fn outages_of_the_only_open_port_are_its_own_although_the_others_lose_each_other() {
    for router in [Ordinary, Random] {
        assert_listed_everywhere(router, &each_kind(FOUNDER));
    }
}

#[test]
fn node_that_was_out_itself_lists_what_happened_meanwhile() {
    for router in [Ordinary, Random] {
        let story = [
            (1, PowerCut, 0, 700),
            (2, DeadLine, 150, 500),
            (3, DeadLine, 1_000, 1_700),
            (2, PowerCut, 1_150, 1_500),
            (1, DeadLine, 2_000, 2_400),
            (FOUNDER, Stop, 2_200, 2_205),
        ];
        assert_listed_everywhere(router, &story);
    }
}
