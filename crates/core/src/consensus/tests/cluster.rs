//! Voters that run the shipped `Consensus` in virtual time, and talk only over the links that a test
//! gives them. They have a coin's rules and times, and share a chain with one block to seal.

use std::collections::BTreeMap;
use std::net::Ipv4Addr;
use std::rc::Rc;

use crate::blocks::chain::Chain;
use crate::coin::registry::ledger::LedgerFollower;
use crate::coin::registry::readers::{Readers, RegistrySources};
use crate::consensus::{Consensus, ConsensusOutcome, HeldVotes, VoteRequest, VoterInputs};
use crate::contract::event::{Blame, Output, PeerId};
use crate::contract::event_context::{EventContext, SignatureBudget};
use crate::contract::limits::Limits;
use crate::contract::tables::Overlay;
use crate::finality::certificates::Certificates;
use crate::fixture::{self, ChainBuilder, Disk};
use crate::p2p::peers::Peers;
use crate::types::clock::Round;
use crate::types::endpoint::Endpoint;
use crate::types::hash::{Hash, hash};
use crate::types::key::{SecretKey, Verifier};
use crate::types::message::PeerMessage;
use crate::types::message::compact::CompactMessage;
use crate::types::message::relay::RelayMessage;
use crate::types::network::Network;
use crate::types::rng::Rng;
use crate::types::seal::{Step, Vote};
use crate::types::sign::{ProtectionState, SignState};

pub(super) const ROUND_MS: u64 = 3_600_000;

/// A view, and a step in it. `Propose` stands for a voter that has entered the view and not voted.
pub(super) type Position = (u32, Step);

/// What all clusters of the same voters share, since it takes long to make.
pub(super) struct Coin {
    pub weights: Vec<u8>,
    keys: Vec<SecretKey>,
    builder: ChainBuilder,
    disk: Disk,
    chain: Chain,
    certificates: Certificates,
    ledger: LedgerFollower,
}

struct Voter {
    consensus: Consensus,
    peers: Peers,
    disk: Disk,
    /// The time of this voter's entry in `Cluster::queue` that has no message.
    wakes_at: Option<u64>,
    is_paused: bool,
}

/// A message on its way, and its sender.
type Delivery = (usize, Rc<PeerMessage>);

pub(super) struct Cluster<'a> {
    coin: &'a Coin,
    is_polling: bool,
    voters: Vec<Voter>,
    /// What happens next to which voter, by its time and a running number.
    queue: BTreeMap<(u64, u64), (usize, Option<Delivery>)>,
    queued_count: u64,
    /// So many of the first voters tell their peers that their ports are open.
    pub open_ports: usize,
    /// Milliseconds since the round's last forging slot has ended.
    pub now: u64,
    pub bytes_sent: u64,
    /// The voters that have decided. They leave, as they would with their seal.
    pub decided: Vec<usize>,
}

impl Coin {
    pub(super) fn new(weights: &[u8], name: &str) -> Coin {
        let key = |at: usize| SecretKey::from_seed(hash(name, &[&at.to_be_bytes()]).0);
        let keys = Vec::from_iter((0..weights.len()).map(key));
        let mut text = "name = \"coin\"\norigin = 1534716000\nslot_seconds = 180\nslots = 19\n\
                        seal_slots = 1\nsource = \"members\"\n[rules]\n"
            .to_owned();
        for (key, weight) in keys.iter().zip(weights) {
            text +=
                &format!("[[founders]]\npublic_key = \"{}\"\nweight = {weight}\n", key.public());
        }

        let network = Rc::new(Network::parse(&text).unwrap());
        let mut builder = ChainBuilder::with_keys(network.clone(), keys.iter().cloned());
        if weights.len() > 1_000 {
            builder.verifier = Verifier::remembering(16 * weights.len());
        }
        let (chain, disk) = chain_with_one_block(&builder);

        let certificates = Certificates::open(network.clone(), builder.verifier.clone(), &disk);
        let (certificates, ledger) = (certificates.unwrap(), LedgerFollower::new(network));
        Coin { weights: weights.to_vec(), keys, builder, disk, chain, certificates, ledger }
    }

    /// Whether the voters that `count` have more than two thirds of the weight.
    pub(super) fn is_quorum(&self, counts: impl Fn(usize) -> bool) -> bool {
        let counted = (0..self.weights.len()).filter(|it| counts(*it));
        self.certificates
            .electorate()
            .is_quorum(counted.map(|it| u64::from(self.weights[it])).sum())
    }

    pub(super) fn voter_of(&self, vote: &Vote) -> usize {
        self.keys.iter().position(|key| key.public() == vote.voter).unwrap()
    }

    fn context<'a>(&self, now: u64, disk: &'a Disk) -> EventContext<'a> {
        let clock = self.builder.network.clock;
        let start = clock.end_of_forging(Round(0)).since(clock.origin);
        let mut ctx = fixture::event_context(&self.builder.network, start + now, disk);
        ctx.now.mono.0 = now;
        ctx
    }

    fn start_voter(&self, at: usize, disk: Disk, is_polling: bool) -> Voter {
        let (network, key) = (&self.builder.network, &self.keys[at]);
        let verifier = &self.builder.verifier;
        let mut consensus = Consensus::new(network.clone(), key.clone(), verifier.clone());
        consensus.voters_for_batches_min = if is_polling { 1 } else { usize::MAX };

        let (limits, rng) = (Limits { accepted: 4_096, ..Limits::default() }, Rng::from_text(""));
        let peers = Peers::new(network.clone(), key.clone(), verifier.clone(), limits, rng);
        Voter { consensus, peers, disk, wakes_at: None, is_paused: false }
    }
}

fn chain_with_one_block(builder: &ChainBuilder) -> (Chain, Disk) {
    let (empty, mut disk) = (Disk::default(), Disk::default());
    let (mut chain, mut db) = (builder.chain(&empty), Overlay::new(&empty));
    let [block] = &builder.line(chain.tip(), 0, 1, 1)[..] else { panic!("one was asked for") };

    let now = fixture::event_context(&builder.network, 1_000, &empty).now;
    chain.add_header(now, Rc::new(block.header.clone()), false, &db);
    chain.add_body(&block.header.hash(), &block.messages, &mut db).unwrap();
    chain.advance(&mut db, &mut SignatureBudget::default());
    assert_eq!(chain.tip().point, block.header.point());

    disk.write(db.into_batch());
    disk.signed = SignState { protection: ProtectionState::Proven, ..SignState::default() };
    (chain, disk)
}

impl Cluster<'_> {
    /// Voters without any link.
    pub(super) fn new(coin: &Coin, is_polling: bool) -> Cluster<'_> {
        let all = 0..coin.weights.len();
        let voters = all.clone().map(|at| coin.start_voter(at, coin.disk.clone(), is_polling));
        let mut cluster = Cluster {
            coin,
            is_polling,
            voters: voters.collect(),
            queue: BTreeMap::new(),
            queued_count: 0,
            open_ports: 0,
            now: 0,
            bytes_sent: 0,
            decided: Vec::new(),
        };

        all.for_each(|at| cluster.wake(at, 0));
        cluster
    }

    /// Connects two voters, who greet each other with their votes. The first one has dialled.
    pub(super) fn connect(&mut self, dialler: usize, acceptor: usize) {
        for (at, other) in [(dialler, acceptor), (acceptor, dialler)] {
            let (coin, voter, is_dialled) = (self.coin, &mut self.voters[at], at == dialler);
            let (id, channel) = (PeerId(other as u64), Hash::default());
            let ip = Ipv4Addr::from(0x0a00_0001 + 256 * u32::try_from(other).unwrap()).into();

            let mut ctx = coin.context(self.now, &voter.disk);
            let hello = coin.builder.hello(&coin.keys[other], channel, is_dialled);
            voter.peers.connected(&mut ctx, id, Endpoint { ip, port: 1 }, is_dialled, channel);
            assert!(voter.peers.hello(&mut ctx, id, &hello, &coin.builder.anchor.state));
            let is_open = other < self.open_ports;
            voter.peers.on_relay_message(&mut ctx, id, &RelayMessage::Port { is_open });

            let mut ctx = coin.context(self.now, &voter.disk);
            voter.consensus.send_latest_votes(&mut ctx, id);
            let outputs = ctx.out.take(ctx.db.into_batch());
            self.carry_out(at, outputs);
        }
    }

    /// Ends all connections of the voters that are `cut` off. What is on its way there gets lost.
    pub(super) fn disconnect(&mut self, cut: impl Fn(usize) -> bool) {
        for (at, voter) in self.voters.iter_mut().enumerate() {
            let mut ctx = self.coin.context(self.now, &voter.disk);
            let ended = voter.peers.ready().map(|it| it.id).filter(|id| cut(at) || cut(index(*id)));
            for id in Vec::from_iter(ended) {
                voter.peers.on_disconnected(&mut ctx, id, Blame::None);
                voter.consensus.on_disconnected(id);
            }
        }

        self.queue.retain(|_, (to, sent)| sent.as_ref().is_none_or(|it| !cut(*to) && !cut(it.0)));
    }

    /// Starts a disconnected voter anew, with nothing but its disk.
    pub(super) fn restart(&mut self, at: usize) {
        let disk = std::mem::take(&mut self.voters[at].disk);
        self.voters[at] = self.coin.start_voter(at, disk, self.is_polling);
        self.wake(at, self.now);
    }

    /// Hands a vote to a voter, over no link.
    pub(super) fn deliver(&mut self, at: usize, vote: Vote) {
        self.enqueue(self.now, at, Some((at, Rc::new(PeerMessage::Vote(vote)))));
    }

    /// A paused voter does nothing, and loses what is sent to it.
    pub(super) fn set_paused(&mut self, at: usize, is_paused: bool) {
        self.voters[at].is_paused = is_paused;
        self.wake(at, self.now);
    }

    /// How far a voter has come. `None` before its first view.
    pub(super) fn position(&self, at: usize) -> Option<Position> {
        let voter = &self.voters[at];
        let entered = (voter.consensus.open.as_ref()?.view()?, Step::Propose);
        Some(entered).max(voter.disk.signed.vote.map(|it| (it.view, it.step)))
    }

    /// Handles the next event up to a time, and returns its voter. A message arrives only if
    /// `arrives` says so for its recipient.
    pub(super) fn step(
        &mut self,
        until: u64,
        mut arrives: impl FnMut(usize, &PeerMessage) -> bool,
    ) -> Option<usize> {
        loop {
            let next = self.queue.first_entry().filter(|it| it.key().0 <= until)?;
            let ((time, _), (at, delivery)) = next.remove_entry();
            self.now = time;

            let is_due = match &delivery {
                Some((_, message)) => arrives(at, message),
                None => self.voters[at].wakes_at.take_if(|it| *it == time).is_some(),
            };
            if is_due && !self.voters[at].is_paused {
                self.handle_event(at, delivery);
                return Some(at);
            }
        }
    }

    /// Runs without any loss until a voter decides, at the latest until this time.
    pub(super) fn run_until_decided(&mut self, until: u64) -> bool {
        while self.decided.is_empty() && self.step(until, |_, _| true).is_some() {}
        !self.decided.is_empty()
    }

    /// Does what `node/signing.rs` does with a message and after each event.
    fn handle_event(&mut self, at: usize, delivery: Option<Delivery>) {
        let (coin, Voter { consensus, peers, disk, .. }) = (self.coin, &mut self.voters[at]);
        let (mut ctx, mut signed) = (coin.context(self.now, disk), disk.signed);
        if let Some((from, message)) = delivery {
            receive(coin, consensus, peers, &mut ctx, (PeerId(from as u64), &message));
        }

        let inputs = VoterInputs {
            chain: &coin.chain,
            ledger: RegistrySources { ledger: &coin.ledger, readers: &Readers::default() },
            peers,
            certificates: &coin.certificates,
            may_sign: true,
            waiting_writers: 0,
            has_record_for_proposer: false,
            is_away: &|_| false,
        };
        let outcomes = consensus.tick(&mut ctx, &inputs, &mut signed);
        let (due, outputs) = (consensus.due().0, ctx.out.take(ctx.db.into_batch()));
        disk.signed = signed;

        self.carry_out(at, outputs);
        self.wake(at, due.max(self.now + 1));
        for outcome in outcomes {
            match outcome {
                ConsensusOutcome::Decided(..) => {
                    self.decided.push(at);
                    self.voters[at].is_paused = true;
                }
                ConsensusOutcome::Entered { .. } => {}
                other => panic!("voter {at}: {other:?}"),
            }
        }
    }

    fn carry_out(&mut self, at: usize, outputs: Vec<Output>) {
        for output in outputs {
            if let Output::Send { peers, message } = output {
                let PeerMessage::Compact(CompactMessage::Votes(packed)) = &*message else {
                    self.send(at, &peers, message.to_frame().len(), &message);
                    continue;
                };
                let voters = self.coin.certificates.electorate();
                let votes = packed.unpack(|it| Some(voters.voter(it)?.public_key));
                self.send(
                    at,
                    &peers,
                    message.to_frame().len(),
                    &Rc::new(PeerMessage::Votes(votes)),
                );
            } else if let Output::Persist(batch) = output {
                self.voters[at].disk.write(batch);
            }
        }
    }

    fn send(&mut self, from: usize, peers: &[PeerId], bytes: usize, message: &Rc<PeerMessage>) {
        for to in peers.iter().copied().map(index) {
            // Each link has a latency of its own, so it keeps the order of its frames.
            let latency_ms = 10 + (31 * from + 17 * to) as u64 % 90;
            self.bytes_sent += bytes as u64;
            self.enqueue(self.now + latency_ms, to, Some((from, message.clone())));
        }
    }

    fn wake(&mut self, at: usize, time: u64) {
        if self.voters[at].wakes_at.is_none_or(|it| time < it) {
            self.voters[at].wakes_at = Some(time);
            self.enqueue(time, at, None);
        }
    }

    fn enqueue(&mut self, time: u64, at: usize, delivery: Option<Delivery>) {
        self.queued_count += 1;
        self.queue.insert((time, self.queued_count), (at, delivery));
    }
}

fn receive(
    coin: &Coin,
    consensus: &mut Consensus,
    peers: &mut Peers,
    ctx: &mut EventContext,
    (from, message): (PeerId, &PeerMessage),
) {
    if let PeerMessage::WantVotes { index, view, prepares, commits } = message {
        let peer = peers.peer_mut_uncounted(from).unwrap();
        peer.asked_for_votes_on_seal = Some(*index);

        let held = HeldVotes { view: *view, prepares, commits };
        let request = VoteRequest { from, key: peer.key, index: *index, held, takes_packed: true };
        consensus.serve_votes(ctx, &request, coin.certificates.last());
    } else if let PeerMessage::Proposal(proposal) = message {
        consensus.handle_proposal(ctx.now.mono, from, proposal);
    } else if let PeerMessage::Prepared(quorum) = message {
        consensus.handle_prepare_quorum(from, quorum);
    } else {
        message.votes().iter().for_each(|it| consensus.handle_vote(ctx.now.mono, from, it));
    }
}

fn index(peer: PeerId) -> usize {
    usize::try_from(peer.0).unwrap()
}
