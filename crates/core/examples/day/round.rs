//! Runs all members for two rounds, with open ports and without faults. The second is measured,
//! since only that has the reports on a round's tests.

use std::collections::{BTreeMap, BTreeSet};

use hypernode_core::contract::event::{Blame, Input, Output, PeerId};

use crate::coin::{Coin, POW_BLOCK_MS, endpoint, numbered_hash};
use crate::member::{MEASURED, Member};
use crate::recording::{Recording, length};

/// A link takes between this and three times as long, one way.
const LINK_MS_MIN: u64 = 40;

struct World {
    coin: Coin,
    members: Vec<Member>,
    now: u64,
    /// The two ends of a connection have ids that differ in their last bit.
    ends: BTreeMap<PeerId, End>,
    wakes: BTreeSet<(u64, usize)>,
    /// Inputs by their time and their number, each with the end at which it arrives.
    under_way: BTreeMap<(u64, u64), (PeerId, Input)>,
    input_count: u64,
    recording: Recording,
}

#[derive(Clone, Copy)]
struct End {
    member: usize,
    link_ms: u64,
}

pub fn record(count: usize) -> Recording {
    let coin = Coin::new(count);
    let clock = coin.network.clock;
    // Clocks are a little ahead, so the measured time begins and ends before a round does.
    let [from, end] = [1, 2].map(|rounds| rounds * clock.round_ms() - POW_BLOCK_MS);
    let members = (0..count).map(|index| Member::start(&coin, index, 0)).collect();
    let wakes = (0..count).map(|index| (0, index)).collect();
    let (now, ends, under_way, input_count) = Default::default();
    let recording = Recording::new(count, 0, from);
    let mut world = World { coin, members, now, ends, wakes, under_way, input_count, recording };
    for time in (0..end / POW_BLOCK_MS).map(|it| it * POW_BLOCK_MS) {
        eprint!("\rsimulating {count} members: {} %", 100 * (time + POW_BLOCK_MS) / end);
        world.run_until(time);
        let news = world.coin.ledger_news(time);
        (0..count).for_each(|index| world.deliver(index, Input::Ledger(news.clone())));
    }
    world.run_until(end - 1);
    eprintln!();
    let member = &world.members[MEASURED];
    let state = member.node.sealed_state();
    assert_eq!((state.round.0, state.voters.len()), (1, count), "all have sealed the round");
    world.recording.ending(end, member)
}

impl World {
    /// Of a wake-up and an input at the same time the wake-up goes first, as in a replay.
    fn run_until(&mut self, end: u64) {
        loop {
            let (wake, index) = *self.wakes.first().expect("each member has one");
            let arrival = self.under_way.first_key_value().map_or(u64::MAX, |((time, _), _)| *time);
            self.now = end.min(wake).min(arrival);
            if wake == self.now {
                self.step(index, Input::Wake);
            } else if arrival == self.now {
                let (_, (peer, input)) = self.under_way.pop_first().expect("it has a time");
                if let Some(end) = self.ends.get(&peer) {
                    self.deliver(end.member, input);
                }
            } else {
                return;
            }
        }
    }

    fn deliver(&mut self, index: usize, input: Input) {
        if index == MEASURED {
            self.recording.add(self.now, &input);
        }
        self.step(index, input);
    }

    fn step(&mut self, index: usize, input: Input) {
        let member = &mut self.members[index];
        self.wakes.remove(&(member.next_wake(), index));
        let outputs = member.step(self.now, input);
        self.wakes.insert((member.next_wake(), index));
        for output in outputs {
            self.perform(index, output);
        }
    }

    fn perform(&mut self, index: usize, output: Output) {
        match output {
            Output::Send { peers, message } => {
                let bytes = length(&message.to_frame());
                for peer in peers.into_iter().map(other_end) {
                    self.send(peer, Input::Received { peer, message: message.clone(), bytes });
                }
            }
            Output::Dial { endpoint } | Output::DialMember { endpoint } => {
                self.connect(index, self.coin.member_at(endpoint))
            }
            Output::Close { peer, .. } => {
                self.ends.remove(&peer);
                let peer = other_end(peer);
                self.send(peer, Input::Disconnected { peer, fault: Blame::None });
            }
            _ => {}
        }
    }

    fn connect(&mut self, from: usize, to: usize) {
        let dialling = PeerId(2 * self.input_count);
        let channel = numbered_hash("channel", dialling.0);
        let link_ms = LINK_MS_MIN + channel.leading_u64() % (2 * LINK_MS_MIN);
        for (peer, member, other) in [(dialling, from, to), (other_end(dialling), to, from)] {
            self.ends.insert(peer, End { member, link_ms });
            let (endpoint, dialled) = (endpoint(other), peer == dialling);
            self.send(peer, Input::Connected { peer, endpoint, dialled, channel });
        }
    }

    fn send(&mut self, to: PeerId, input: impl Into<Input>) {
        let Some(end) = self.ends.get(&to) else { return };
        self.input_count += 1;
        self.under_way.insert((self.now + end.link_ms, self.input_count), (to, input.into()));
    }
}

fn other_end(peer: PeerId) -> PeerId {
    PeerId(peer.0 ^ 1)
}
