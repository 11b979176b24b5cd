//! The jump: a node that is far behind starts at the newest seal (`docs/protocol/12-sync.md`).
//!
//! 1. Several peers are asked for the links from our root to their newest seals (`jump/search.rs`).
//! 2. A third of the root's voters could invent all later voters. So every recent seal that a peer
//!    has proven must lead to the newest one. If not, we do not jump, and try again.
//! 3. One peer sends what it takes to go on from there (`jump/download.rs`).
//! 4. All that is stored in one batch, and the node goes on as after a restart. Older records
//!    follow (`backfill.rs`).
//!
//! No seal proves the chain's weight. The node takes the median of what the peers say, and from
//! then on also looks at tips that seem lighter.

mod download;
mod landing;
mod search;
mod trigger;

use std::collections::BTreeMap;
use std::rc::Rc;

use crate::blocks::chain::Chain;
use crate::contract::event::PeerId;
use crate::contract::event_context::{EventContext, SignatureConsumer};
use crate::contract::note::Note;
use crate::contract::status::JumpState;
use crate::contract::tables::DbView;
use crate::finality::links;
use crate::p2p::peers::{Lottery, Peer, Peers, answer_ms};
use crate::rules::beats::Beats;
use crate::rules::proof::{SignedSeal, Trusted};
use crate::types::clock::{Monotonic, Now, SealIndex};
use crate::types::key::{PublicKey, Verifier};
use crate::types::message::past::{PastAnswer, PastQuestion};
use crate::types::message::{ByeReason, PeerMessage};
use crate::types::network::Network;

use download::BaseDownload;
pub(crate) use landing::VerifiedJump;
use search::{SealChainSearch, SearchStep, SeekError};
use trigger::{JumpCause, JumpTrigger};

/// Peers asked in one attempt: first those that we have dialled, then members.
const PEERS_PER_ATTEMPT_MAX: usize = 8;
/// Once one peer has proven a seal, the others get this many times `answer_timeout_ms` to finish.
const SLOW_PEER_GRACE_TIMEOUTS: u64 = 2;
/// Only a seal of this many last rounds can dispute the newest. Anybody can replay an older one.
const DISPUTE_WINDOW_ROUNDS: u64 = 16;
/// The pause between attempts, and the base of the exponential backoff for peers that fail.
const BACKOFF_MS: u64 = 250;
const BACKOFF_DOUBLINGS_MAX: u32 = 9;
/// How often a peer's backoff doubles if its answer is of no use.
const DOUBLINGS_FOR_BAD_ANSWER: u32 = 1;
/// How often a peer's backoff doubles if it lets us wait in vain, which holds up the whole attempt.
const DOUBLINGS_FOR_TIMEOUT: u32 = BACKOFF_DOUBLINGS_MAX - 1;
/// The most peers whose failures are remembered.
const BACKOFF_PEERS_MAX: usize = 256;
/// The jump numbers its requests from here, so that they differ from those of sync.
const FIRST_REQUEST_ID: u32 = 1 << 31;

/// Decides when this node skips to the newest seal instead of replaying blocks, and does so.
pub(crate) struct Jump {
    network: Rc<Network>,
    verifier: Verifier,
    answer_timeout_ms: u64,
    trigger: JumpTrigger,
    attempt: Option<JumpAttempt>,
    /// How often each key has failed, and until when it is left out.
    backoff: BTreeMap<PublicKey, (u32, Monotonic)>,
    peer_picker: Lottery,
    request_count: u32,
    state: Option<JumpState>,
    /// Since when there has been a reason to jump.
    wanted_since: Option<Monotonic>,
    next_attempt: Monotonic,
    due: Option<Monotonic>,
}

struct JumpAttempt {
    cause: JumpCause,
    searches: BTreeMap<PeerId, SealChainSearch>,
    /// The number and the deadline of each peer's open request.
    pending_requests: BTreeMap<PeerId, (u32, Monotonic)>,
    /// The deadline for the remaining searches, set when the first one succeeds.
    search_deadline: Option<Monotonic>,
    download: Option<(PeerId, BaseDownload)>,
}

impl JumpAttempt {
    /// Whether this is the number of the peer's open request.
    fn awaits(&self, peer: PeerId, request: u32) -> bool {
        self.pending_requests.get(&peer).is_some_and(|(number, _)| *number == request)
    }
}

impl Jump {
    pub(crate) fn new(network: Rc<Network>, verifier: Verifier) -> Jump {
        let answer_ms = answer_ms(network.clock.slot_ms);
        Jump {
            network,
            verifier,
            answer_timeout_ms: answer_ms,
            trigger: JumpTrigger::default(),
            attempt: None,
            backoff: BTreeMap::new(),
            peer_picker: Lottery::new(answer_ms),
            request_count: 0,
            state: None,
            wanted_since: None,
            next_attempt: Monotonic(0),
            due: None,
        }
    }

    /// The stage of the jump, for `status`.
    pub(crate) fn state(&self) -> Option<JumpState> {
        self.state
    }

    /// Whether seals have proven that we are behind.
    pub(crate) fn is_proven_behind(&self) -> bool {
        self.state == Some(JumpState::Disputed)
            || self.attempt.as_ref().is_some_and(|attempt| attempt.download.is_some())
    }

    /// When `tick` has something to do next.
    pub(crate) fn due(&self) -> Option<Monotonic> {
        self.due
    }

    /// Until when seals need not be fetched one by one, since a jump would make that useless. Only
    /// a node whose own clock says that it is far behind waits at all.
    pub(crate) fn delays_seal_fetch_until(&self, now: Now, chain: &Chain) -> Option<Monotonic> {
        let (round, _) = self.network.clock.at(now.wall)?;
        // Rounds stand in for seals here, since a round has at most one round seal.
        let sealed = SealIndex(chain.sealed().checkpoint.round.0);
        let is_far = SealIndex(round.0) >= JumpCause::FarBehind.min_target_seal_index(sealed);
        let until = self.wanted_since?.plus(SLOW_PEER_GRACE_TIMEOUTS * self.answer_timeout_ms);
        (is_far && now.mono < until).then_some(until)
    }

    /// Goes on with a network that lists another checkpoint, at which a jump has to begin.
    pub(crate) fn set_network(&mut self, network: Rc<Network>) {
        self.network = network;
        self.stop();
    }

    /// Gives up the attempt that is under way.
    pub(crate) fn stop(&mut self) {
        self.attempt = None;
        self.state = None;
        self.due = None;
    }

    /// Starts or continues an attempt to jump. Returns the result once it is verified.
    pub(crate) fn tick(
        &mut self,
        ctx: &mut EventContext,
        chain: &Chain,
        peers: &mut Peers,
        avoids_jumps: bool,
    ) -> Option<VerifiedJump> {
        let now = ctx.now.mono;
        let wanted = self.trigger.evaluate(now, chain, peers, avoids_jumps, self.answer_timeout_ms);

        // The ordinary fetching of seals pauses for a while after `wanted_since`. That time is kept
        // for longer, or a peer that keeps reconnecting could begin a new pause each time.
        let memory_ms = 8 * SLOW_PEER_GRACE_TIMEOUTS * self.answer_timeout_ms;
        if self.wanted_since.is_none_or(|since| now.since(since) >= memory_ms) {
            self.wanted_since = wanted.is_some().then_some(now);
        }
        let Some((cause, at)) = wanted else {
            self.stop();
            return None;
        };

        self.due = Some(at.max(self.next_attempt));
        if self.attempt.is_none() && self.due.is_some_and(|at| at <= now) {
            self.begin_attempt(ctx, cause, chain, peers);
        }

        let mut attempt = self.attempt.take()?;
        self.due = None;
        let overdue = attempt
            .pending_requests
            .iter()
            .filter(|(id, (_, until))| *until <= now || peers.get(**id).is_none());
        for peer in overdue.map(|(id, _)| *id).collect::<Vec<_>>() {
            self.drop_failed_peer(&mut attempt, peers, peer, now, DOUBLINGS_FOR_TIMEOUT);
        }

        if attempt.download.is_none() {
            let are_searches_over = self.advance_searches(ctx, &mut attempt, peers);
            if are_searches_over {
                self.choose_seal(ctx, &mut attempt, chain, peers);
            }
        }
        let landing = self.advance_download(ctx, &mut attempt, peers);

        let has_peers_left = attempt.download.is_some() || !attempt.searches.is_empty();
        if landing.is_none() && has_peers_left {
            let deadlines = attempt.pending_requests.values().map(|(_, until)| *until);
            self.due = deadlines.chain(attempt.search_deadline).chain(self.due).min();
            self.attempt = Some(attempt);
        } else {
            self.next_attempt = self.next_attempt.max(now.plus(BACKOFF_MS));
            self.due = Some(self.next_attempt);
        }
        landing
    }

    /// A peer answers with `Past`, `State` or `Gone`. Returns whether we have asked for it.
    pub(crate) fn receive(
        &mut self,
        now: Monotonic,
        from: PeerId,
        request: u32,
        message: &PeerMessage,
        peers: &mut Peers,
    ) -> bool {
        let Some(mut attempt) = self.attempt.take_if(|attempt| attempt.awaits(from, request))
        else {
            return false;
        };
        attempt.pending_requests.remove(&from);

        let past =
            if let PeerMessage::Past { answer, .. } = message { Some(&**answer) } else { None };
        let is_good = match (&mut attempt.download, attempt.searches.get_mut(&from)) {
            (Some((_, download)), _) => match (past, message) {
                (Some(PastAnswer::Base(base)), _) => download.on_base(base, &self.network),
                (_, PeerMessage::State { bytes_total, bytes, .. }) => {
                    download.on_state_part(*bytes_total, bytes)
                }
                (_, _) => false,
            },
            (None, search) => match past.zip(search) {
                Some((PastAnswer::Link { certificate, voters, weight }, search)) => {
                    let link =
                        SignedSeal { certificate: certificate.clone(), voters: voters.clone() };
                    let is_good = search.receive(link, *weight).is_ok();
                    if !is_good && self.state == Some(JumpState::Asking) {
                        self.state = Some(JumpState::Unconnected);
                    }
                    is_good
                }
                Some(_) | None => false,
            },
        };

        if !is_good {
            self.drop_failed_peer(&mut attempt, peers, from, now, DOUBLINGS_FOR_BAD_ANSWER);
        }
        self.attempt = Some(attempt);
        true
    }

    fn begin_attempt(
        &mut self,
        ctx: &EventContext,
        cause: JumpCause,
        chain: &Chain,
        peers: &Peers,
    ) {
        let adopted = chain.seals().adopted().index;
        let mut asked: Vec<&Peer> = peers
            .ready()
            .filter(|peer| {
                !self.is_backed_off(peer, ctx.now.mono)
                    && peer.has_blocks_from.is_some()
                    && peer.tip.is_some_and(|tip| tip.seal.index > adopted)
            })
            .collect();
        asked.sort_by_key(|peer| (!peer.dialled, !peer.masternode));
        asked.truncate(PEERS_PER_ATTEMPT_MAX);

        let root = trusted_root(&ctx.db, chain);
        let searches = asked
            .iter()
            .map(|peer| (peer.id, SealChainSearch::new(root.clone(), &self.network)))
            .collect();
        self.attempt = Some(JumpAttempt {
            cause,
            searches,
            pending_requests: BTreeMap::new(),
            search_deadline: None,
            download: None,
        });
    }

    fn is_backed_off(&self, peer: &Peer, now: Monotonic) -> bool {
        let Some(key) = peer.key else { return false };
        self.backoff.get(&key).is_some_and(|(_, until)| *until > now)
    }

    /// Advances each peer's search for links. Returns true when it is time to choose a seal.
    fn advance_searches(
        &mut self,
        ctx: &mut EventContext,
        attempt: &mut JumpAttempt,
        peers: &mut Peers,
    ) -> bool {
        let now = ctx.now.mono;
        let idle: Vec<PeerId> = attempt
            .searches
            .keys()
            .copied()
            .filter(|id| !attempt.pending_requests.contains_key(id))
            .collect();
        for peer in idle {
            let Some(search) = attempt.searches.get_mut(&peer) else { continue };
            match search.advance(ctx, &self.network, &self.verifier) {
                Ok(SearchStep::Link(from)) => {
                    let question = PastQuestion::Link { from };
                    self.send_request(ctx, attempt, peer, |request| {
                        Some(PeerMessage::WantPast { request, question })
                    });
                }
                Ok(SearchStep::Yield) => self.due = Some(now),
                Ok(SearchStep::Done) => {
                    attempt
                        .search_deadline
                        .get_or_insert(now.plus(SLOW_PEER_GRACE_TIMEOUTS * self.answer_timeout_ms));
                }
                Err(failure) => {
                    self.drop_failed_peer(attempt, peers, peer, now, DOUBLINGS_FOR_BAD_ANSWER);
                    if let SeekError::Invalid { checked_signatures } = failure {
                        ctx.budget.note_wasted(peer, checked_signatures);
                        peers.ban(ctx, peer, ByeReason::Invalid);
                    }
                }
            }
        }

        let Some(until) = attempt.search_deadline else { return false };
        // One search is complete, and the others have until the deadline. Strangers can come in any
        // number, so we do not wait for them.
        let awaited: Vec<PeerId> = attempt
            .searches
            .iter()
            .filter(|(_, search)| search.peer_newest_seal().is_none())
            .map(|(id, _)| *id)
            .filter(|id| peers.get(*id).is_some_and(|peer| peer.dialled || peer.masternode))
            .collect();
        if now < until && !awaited.is_empty() {
            return false;
        }

        for peer in awaited {
            self.drop_failed_peer(attempt, peers, peer, now, DOUBLINGS_FOR_TIMEOUT);
        }
        true
    }

    /// Ends the searches, and begins the download if they agree.
    fn choose_seal(
        &mut self,
        ctx: &mut EventContext,
        attempt: &mut JumpAttempt,
        chain: &Chain,
        peers: &mut Peers,
    ) {
        let now = ctx.now.mono;
        let searches = std::mem::take(&mut attempt.searches);
        attempt.pending_requests.clear();
        attempt.search_deadline = None;

        // The complete searches, each with its peer and the newest seal that it has proven.
        let proven: Vec<(PeerId, &Trusted, &SealChainSearch)> = searches
            .iter()
            .filter_map(|(id, search)| Some((*id, search.peer_newest_seal()?, search)))
            .collect();
        let Some((_, _, best)) = proven.iter().max_by_key(|(_, newest, _)| newest.checkpoint.round)
        else {
            return;
        };
        let Some(links) = best.links() else { return };
        let Some(goal) = links.last() else { return };

        let seal = goal.certificate.checkpoint;
        if seal.index < attempt.cause.min_target_seal_index(chain.seals().adopted().index) {
            self.next_attempt = now.plus(self.answer_timeout_ms);
            return;
        }

        // A third of the root's voters could invent all later voters. So we jump only if every
        // recent seal that a peer has proven leads to this one.
        let present =
            self.network.clock.at(ctx.now.wall).map(|(round, _)| round).unwrap_or_default();
        // The newest true seal of a quiet network can be a beat old.
        let recent = DISPUTE_WINDOW_ROUNDS + Beats::rarest(&self.network).rounds() - 1;
        let is_disputed = proven.iter().any(|(_, other, _)| {
            let is_recent =
                other.checkpoint.round.0.saturating_add(recent) >= seal.round.min(present).0;
            is_recent && other.checkpoint != seal && !other.leads_to(goal)
        });
        if is_disputed {
            if self.state != Some(JumpState::Disputed) {
                self.state = Some(JumpState::Disputed);
                ctx.out.note(Note::JumpDisputed { seal: seal.seal() });
            }
            self.next_attempt = now.plus(self.answer_timeout_ms);
            return;
        }

        let mut holders = Vec::new();
        let mut weights: Vec<u64> = Vec::new();
        for (id, newest, search) in &proven {
            if newest.checkpoint == seal {
                holders.push(*id);
                weights.extend(search.weight);
            }
        }

        // No seal proves the chain's weight, so we take the median of what the peers say.
        weights.sort();
        let median = weights.get(weights.len().saturating_sub(1) / 2);
        let weight = median.map(|median| (seal.height, *median));

        let source = self.peer_picker.draw(now, &holders, peers);
        attempt.download = source.map(|peer| (peer, BaseDownload::new(links.to_vec(), weight)));
        self.state = Some(JumpState::Asking);
    }

    /// Asks for the next part of the download, or verifies it.
    fn advance_download(
        &mut self,
        ctx: &mut EventContext,
        attempt: &mut JumpAttempt,
        peers: &mut Peers,
    ) -> Option<VerifiedJump> {
        if !attempt.pending_requests.is_empty() {
            return None;
        }
        let (peer, mut download) = attempt.download.take()?;

        let is_sent =
            self.send_request(ctx, attempt, peer, |request| download.next_request(request));
        if !is_sent {
            let allowed = ctx.budget.left_for(SignatureConsumer::Certificates);
            let mut left = allowed;
            let verified =
                download.start.as_mut()?.verify(&mut left, &self.network, &self.verifier);
            ctx.budget.spend(allowed - left);
            match verified {
                Some(true) => {
                    return Some(VerifiedJump { links: download.links, base: download.start? });
                }
                Some(false) => self.due = Some(ctx.now.mono),
                None => {
                    // The base may hold the unsigned checkpoint of a restart that we do not know.
                    self.drop_failed_peer(
                        attempt,
                        peers,
                        peer,
                        ctx.now.mono,
                        DOUBLINGS_FOR_BAD_ANSWER,
                    );
                    return None;
                }
            }
        }
        attempt.download = Some((peer, download));
        None
    }

    /// Sends the request that `question` builds from a request number. False if it builds none.
    fn send_request(
        &mut self,
        ctx: &mut EventContext,
        attempt: &mut JumpAttempt,
        peer: PeerId,
        question: impl FnOnce(u32) -> Option<PeerMessage>,
    ) -> bool {
        self.request_count = (self.request_count + 1) % (FIRST_REQUEST_ID / 2);
        let request = FIRST_REQUEST_ID + self.request_count;
        let Some(question) = question(request) else { return false };
        ctx.out.send(peer, question);
        let deadline = ctx.now.mono.plus(self.answer_timeout_ms);
        attempt.pending_requests.insert(peer, (request, deadline));
        self.state.get_or_insert(JumpState::Asking);
        true
    }

    /// Drops a peer from this attempt, and doubles its backoff `doublings` times.
    fn drop_failed_peer(
        &mut self,
        attempt: &mut JumpAttempt,
        peers: &mut Peers,
        peer: PeerId,
        now: Monotonic,
        doublings: u32,
    ) {
        attempt.pending_requests.remove(&peer);
        attempt.searches.remove(&peer);
        attempt.download.take_if(|(source, _)| *source == peer);
        peers.failed(peer);
        let Some(key) = peers.get(peer).and_then(|peer| peer.key) else { return };
        if self.backoff.len() >= BACKOFF_PEERS_MAX {
            self.backoff.pop_first();
        }
        let (failures, until) = self.backoff.entry(key).or_default();
        *failures = (*failures + doublings).min(BACKOFF_DOUBLINGS_MAX);
        *until = now.plus(BACKOFF_MS << *failures);
    }
}

/// The newest seal whose voters we know and trust: our own, or what the network file says.
fn trusted_root(db: &dyn DbView, chain: &Chain) -> Trusted {
    let network = chain.network();
    let sealed = chain.sealed();
    let listed = Trusted::start(network);
    if listed.checkpoint.index >= sealed.seal.index {
        return listed;
    }
    // A proof continues from a seal with the voters who could sign that seal. So the links must
    // connect to those voters.
    let signers = links::signed_seal(db, network, sealed.seal.index).map(|link| link.voters);
    Trusted::from_checkpoint(sealed.checkpoint, signers.as_ref().unwrap_or(&sealed.state.voters))
}
