//! The inputs of the measured member. A replay decodes and encodes frames as a driver would, and
//! wakes the node whenever it asks for that.

use std::error::Error;
use std::rc::Rc;
use std::{fs, io};

use hypernode_core::contract::event::{Input, Output, PeerId};
use hypernode_core::types::codec;
use hypernode_core::types::message::{FRAME_HEAD, PeerMessage};
use serde::{Deserialize, Serialize};

use crate::coin::Coin;
use crate::member::{MEASURED, Member};

#[derive(Default, Serialize, Deserialize)]
pub struct Recording {
    members: usize,
    start: u64,
    pub measured_from: u64,
    pub end: u64,
    /// The height that is sealed at the end. A replay that does not get there has gone astray.
    sealed_height: u64,
    inputs: Vec<(u64, Recorded)>,
}

#[derive(Serialize, Deserialize)]
enum Recorded {
    Frame { peer: PeerId, kind: u8, frame: Vec<u8> },
    Json(String),
}

impl Recording {
    pub fn new(members: usize, start: u64, measured_from: u64) -> Recording {
        Recording { members, start, measured_from, ..Recording::default() }
    }

    pub fn add(&mut self, time: u64, input: &Input) {
        let recorded = if let Input::Received { peer, message, .. } = input {
            Recorded::Frame { peer: *peer, kind: message.kind(), frame: message.to_frame() }
        } else {
            Recorded::Json(serde_json::to_string(input).expect("only frames have no JSON"))
        };
        self.inputs.push((time, recorded));
    }

    pub fn ending(self, end: u64, member: &Member) -> Recording {
        Recording { end, sealed_height: member.node.sealed_height().0, ..self }
    }

    pub fn save(&self, file: &str) -> io::Result<()> {
        fs::write(file, codec::encode(self))
    }

    pub fn load(file: &str) -> Result<Recording, Box<dyn Error>> {
        Ok(codec::decode_start(&fs::read(file)?)?)
    }

    /// Starts the member, and replays what comes before the measured part.
    pub fn warm_up(&self) -> Member {
        let mut member = Member::start(&Coin::new(self.members), MEASURED, self.start);
        self.replay(&mut member, self.start, self.measured_from);
        member
    }

    /// Replays the measured part.
    #[inline(never)]
    pub fn finish(&self, member: &mut Member) {
        self.replay(member, self.measured_from, self.end);
        assert_eq!(member.node.sealed_height().0, self.sealed_height, "run this with --record");
    }

    fn replay(&self, member: &mut Member, from: u64, until: u64) {
        for (time, input) in self.inputs.iter().filter(|(time, _)| (from..until).contains(time)) {
            wake_before(member, time + 1);
            if let Recorded::Frame { kind, frame, .. } = input {
                let (frames, bytes) = member.counters.kinds.entry(*kind).or_default();
                (*frames, *bytes) = (*frames + 1, *bytes + frame.len() as u64);
                member.counters.frames_in += 1;
                member.counters.bytes_in += frame.len() as u64;
            }
            step(member, *time, input.decode().expect("it was recorded"));
        }
        wake_before(member, until);
    }
}

impl Recorded {
    fn decode(&self) -> Option<Input> {
        let (peer, kind, frame) = match self {
            Recorded::Frame { peer, kind, frame } => (*peer, *kind, frame),
            Recorded::Json(text) => return serde_json::from_str(text).ok(),
        };
        let message = Rc::new(PeerMessage::from_body(kind, &frame[FRAME_HEAD..]).ok()??);
        Some(Input::Received { peer, message, bytes: length(frame) })
    }
}

pub fn length(frame: &[u8]) -> u32 {
    u32::try_from(frame.len()).expect("a frame is short")
}

fn wake_before(member: &mut Member, time: u64) {
    while member.next_wake() < time {
        member.counters.wake_ups += 1;
        step(member, member.next_wake(), Input::Wake);
    }
}

fn step(member: &mut Member, time: u64, input: Input) {
    for output in member.step(time, input) {
        let Output::Send { peers, message } = output else { continue };
        let frame = message.to_frame();
        member.counters.frames_out += peers.len() as u64;
        member.counters.bytes_out += (peers.len() * frame.len()) as u64;
    }
}
