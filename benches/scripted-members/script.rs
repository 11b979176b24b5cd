//! What happens when: the rounds of the network, and the connections of the node's peers.
//!
//! The rounds before the node's start run through the same steps, at once and without peers.

mod inbox;
mod instance;
mod visits;

use std::collections::BTreeMap;
use std::io;
use std::net::{Ipv4Addr, TcpListener};
use std::ops::Range;
use std::os::fd::{AsFd, BorrowedFd};

use hypernode_core::rules::plan::is_on_dial_list;
use hypernode_core::types::clock::{Round, SealIndex, Slot, Timestamp};
use hypernode_core::types::message::{ByeReason, PeerMessage};
use hypernode_core::types::rng::Rng;
use hypernode_node::net::noise;
use serde::Serialize;
use serde_json::{Value, json};

use crate::chain::Chain;
use crate::coin::{Coin, NODE, PORT, Role, endpoint};
use crate::directory::Directory;
use crate::gossip::VisitPace;
use crate::link::{Link, Traffic};
use crate::options::Options;
use crate::peers::{Kind, Peer};
use crate::voting::Voting;
use crate::{gossip, ledger, now};
use instance::Instance;
use visits::Visitor;

const STRANGER_DRAWS_MAX: usize = 10_000;
/// A juror forges at this share of its slot.
const FORGE_SLOT_PERCENT: u64 = 20;
const REDIAL_MS: u64 = 1_000;

pub struct Script {
    /// Whether commits are kept back.
    pub is_stalled: bool,
    pub coin: Coin,
    is_history_only: bool,
    chain: Chain,
    directory: Directory,
    next: Scene,
    instance: Option<Instance>,
    /// The voting that has brought the last seal.
    decided: Option<Voting>,
    listener: TcpListener,
    peers: Vec<Peer>,
    /// The members that dial the node in this round.
    diallers: Vec<(usize, Kind)>,
    dial_due: Timestamp,
    traffic: Traffic,
    visitors: Vec<Visitor>,
    /// The boards that have yet to hand over their contacts.
    unvisited: Range<usize>,
    visit_pace: VisitPace,
    visit_due: Timestamp,
    visit_traffic: Traffic,
    seen: Seen,
    rng: Rng,
}

#[derive(Clone, Copy)]
enum Scene {
    Begin(Round),
    Forge(Round, Slot),
    /// The round is over when its seal is.
    Vote(Round),
}

/// What the node has shown to any peer.
#[derive(Default, Serialize)]
struct Seen {
    /// The index of the last seal that it has prepared, and committed, as the others have.
    prepared: SealIndex,
    committed: SealIndex,
    /// How often it has said goodbye for each reason.
    byes: BTreeMap<&'static str, u64>,
    visits_begun: u64,
    visits_answered: u64,
    contacts_confirmed: u64,
    registries_served: u64,
}

impl Script {
    pub fn new(coin: Coin, options: &Options) -> io::Result<Script> {
        let listener = TcpListener::bind((Ipv4Addr::UNSPECIFIED, PORT))?;
        listener.set_nonblocking(true)?;
        let mut chain = Chain::new(&coin);
        chain.sign_messages(&coin, Round(0));
        Ok(Script {
            is_stalled: false,
            is_history_only: options.is_history_only,
            directory: Directory::new(&coin),
            unvisited: coin.scripted(),
            coin,
            chain,
            next: Scene::Begin(Round(0)),
            instance: None,
            decided: None,
            listener,
            peers: Vec::new(),
            diallers: Vec::new(),
            dial_due: Timestamp(0),
            traffic: Traffic::default(),
            visitors: Vec::new(),
            visit_pace: options.visit_pace,
            visit_due: Timestamp(0),
            visit_traffic: Traffic::default(),
            seen: Seen::default(),
            rng: Rng::from_text(&format!("peers {}", options.seed)),
        })
    }

    pub fn sockets(&self) -> impl Iterator<Item = BorrowedFd<'_>> {
        let peers = self.peers.iter().chain(self.visitors.iter().map(|it| &it.peer));
        peers.map(|peer| peer.link.socket()).chain([self.listener.as_fd()])
    }

    /// Does all that has become due.
    pub fn advance(&mut self) -> io::Result<()> {
        self.accept()?;
        self.receive();
        while self.play_scene() {}
        self.dial();
        self.begin_first_visits();
        self.begin_visit();
        self.serve_visitors();

        for peer in &mut self.peers {
            if peer.is_ready {
                peer.tick(&self.coin, &self.chain, now());
            }
            peer.link.flush(&mut self.traffic);
        }
        Ok(())
    }

    pub fn report(&self) -> Value {
        let (clock, sealed) = (self.coin.network.clock, &self.chain.sealed);
        let blocks =
            self.chain.blocks.iter().filter(|it| it.header.header.round == self.coin.last_round());
        json!({
            "last_round_begins": clock.start_of(self.coin.last_round(), Slot(0)).0 / 1000,
            "round_seconds": clock.round_ms() / 1000,
            "last_round_messages": blocks.map(|it| it.messages.len()).sum::<usize>(),
            "some_message": self.chain.last_block_ids.first().map(ToString::to_string),
            "some_member": self.coin.address_of(NODE + 1).to_string(),
            "seal": sealed.seal.index,
            "height": sealed.checkpoint.height,
            "voters": sealed.state.voters.len(),
            "are_prepares_cast": self.instance.as_ref().is_some_and(Instance::are_prepares_cast),
            "peers": self.peers.iter().filter(|peer| peer.is_ready).count(),
            "node": self.seen,
            "registered": sealed.state.registry.len(),
            "traffic": self.traffic,
            "visit_traffic": self.visit_traffic,
        })
    }

    /// Plays the next scene if its time has come, and returns whether that is over.
    fn play_scene(&mut self) -> bool {
        let clock = self.coin.network.clock;
        let forging_time = |round, slot| {
            clock.start_of(round, slot).plus(clock.slot_ms * FORGE_SLOT_PERCENT / 100)
        };
        self.next = match self.next {
            Scene::Begin(round)
                if round <= self.coin.last_round() && now() >= clock.start_of(round, Slot(0)) =>
            {
                self.begin_round(round);
                Scene::Forge(round, Slot(0))
            }
            Scene::Forge(round, _)
                if self.is_history_only && round == self.coin.first_live_round =>
            {
                return false;
            }
            Scene::Forge(round, slot) if !clock.is_forging(slot) => {
                // Signing takes a second, so the last block must have left before.
                if self.peers.iter().any(|peer| peer.block_due.is_some()) {
                    return false;
                }
                self.sign_ahead(round);
                Scene::Vote(round)
            }
            Scene::Forge(round, slot) if now() >= forging_time(round, slot) => {
                if self.chain.forge(&self.coin, forging_time(round, slot)).is_some() {
                    for peer in self.peers.iter_mut().filter(|peer| peer.is_ready) {
                        let delay_ms = gossip::block_delay_ms(clock.slot_ms, &mut self.rng);
                        peer.block_due = Some(now().plus(delay_ms));
                    }
                }
                Scene::Forge(round, Slot(slot.0 + 1))
            }
            Scene::Vote(round) if self.instance.is_none() => Scene::Begin(round.next()),
            Scene::Vote(_) => return self.advance_voting(),
            Scene::Begin(_) | Scene::Forge(..) => return false,
        };
        true
    }

    fn begin_round(&mut self, round: Round) {
        self.chain.begin_round(&self.coin, round);
        self.draw_diallers();
        self.dial_due = Timestamp(0);
        let readings = PeerMessage::Reading(ledger::readings(&self.coin, &self.chain));
        self.peers.retain_mut(|peer| {
            if peer.is_dialler() && !self.diallers.contains(&(peer.member, peer.kind)) {
                peer.link.send(&PeerMessage::Bye(ByeReason::Rotation));
                peer.link.flush(&mut self.traffic);
                return false;
            }
            if peer.is_ready {
                peer.begin_round(&self.chain);
                peer.link.send(&self.directory.summary(&self.coin));
            }
            if peer.has_subscriber {
                peer.link.send_frame(readings.to_frame());
            }
            true
        });
    }

    /// Nobody draws the node while it is not active, so the diallers are chosen at random. Closed
    /// boards keep their substitutes for several rounds, so only a quarter of them is new.
    fn draw_diallers(&mut self) {
        self.diallers.retain(|(_, kind)| *kind == Kind::Closed && !self.rng.one_in(4));

        let closed = if self.coin.role == Role::Board { 0 } else { gossip::CLOSED_PEERS };
        while (self.diallers.len() as u64) < closed {
            let member = self.draw_stranger();
            self.diallers.push((member, Kind::Closed));
        }
        for _ in 0..gossip::PEERS / 2 {
            let member = self.draw_stranger();
            self.diallers.push((member, Kind::Dialler));
        }
    }

    /// A member that is not connected with the node, and that neither side is about to dial.
    fn draw_stranger(&mut self) -> usize {
        let (coin, state, plan) = (&self.coin, &self.chain.anchor.state, &self.chain.plan);
        let node = coin.address_of(NODE);
        let is_taken = |member: usize| {
            let mut peers = self.peers.iter().chain(self.visitors.iter().map(|it| &it.peer));
            coin.role.readers().contains(&member)
                || peers.any(|peer| peer.member == member)
                || self.diallers.iter().any(|(dialler, _)| *dialler == member)
                || is_on_dial_list(state, plan, &node, &coin.address_of(member))
        };

        let draw = |_| coin.scripted().start + self.rng.index(coin.scripted().len());
        let stranger = (0..STRANGER_DRAWS_MAX).map(draw).find(|member| !is_taken(*member));
        stranger.expect("there are more members than the node has peers")
    }

    /// Signs the votes on a round and the messages of the next, before the voting begins.
    fn sign_ahead(&mut self, round: Round) {
        let (coin, is_past) = (&self.coin, round < self.coin.first_live_round);
        let voting = Voting::sign(coin, &self.chain.sealed, self.chain.candidate(coin), is_past);
        if round < self.coin.last_round() {
            self.chain.sign_messages(coin, round.next());
        }
        if is_past {
            self.chain.adopt(coin, voting.candidate.clone(), voting.quorum(&voting.commits));
        } else {
            self.instance = Some(Instance::new(voting, &coin.network.clock, round));
        }
    }

    /// Returns whether the peers have just made the seal.
    fn advance_voting(&mut self) -> bool {
        let (peers, rng) = (&mut self.peers, &mut self.rng);
        let decided = self.instance.take_if(|it| it.advance(peers, self.is_stalled, now(), rng));
        let Some(Instance { voting, .. }) = decided else { return false };
        self.chain.adopt(&self.coin, voting.candidate.clone(), voting.quorum(&voting.commits));
        let tip = PeerMessage::Tip(self.chain.tip(&self.coin, now()));
        self.peers.iter_mut().filter(|peer| peer.is_ready).for_each(|peer| peer.link.send(&tip));
        self.decided = Some(voting);
        true
    }

    fn accept(&mut self) -> io::Result<()> {
        while let Ok((stream, _)) = self.listener.accept() {
            let Some(member) = self.coin.member_at(stream.local_addr()?.ip()) else { continue };
            let link = Link::new(stream, noise::Role::Acceptor, self.coin.network.id())?;
            self.peers.push(Peer::new(
                &self.coin,
                member,
                link,
                Kind::Dialled,
                self.rng.fork("peer"),
            ));
        }
        Ok(())
    }

    /// A dial fails until the node has started.
    fn dial(&mut self) {
        if now() < self.dial_due {
            return;
        }
        self.dial_due = now().plus(REDIAL_MS);
        for (member, kind) in self.diallers.iter().copied() {
            if self.peers.iter().any(|peer| peer.member == member) {
                continue;
            }
            if let Ok(link) = Link::dial(endpoint(member), self.coin.node, self.coin.network.id()) {
                self.peers.push(Peer::new(&self.coin, member, link, kind, self.rng.fork("peer")));
            }
        }
    }
}
