//! Opens connections between hosts, carries their frames, and closes them.

use std::rc::Rc;

use hypernode_core::contract::discovery::DialError;
use hypernode_core::contract::event::{Blame, Input, PeerId};
use hypernode_core::types::endpoint::Endpoint;
use hypernode_core::types::hash::hash;
use hypernode_core::types::message::relay::Ticket;
use hypernode_core::types::message::{FRAME_HEAD, KIND_LATER, PeerMessage, body_max};

use super::{Task, World};
use crate::host::{Host, unpack_votes};
use crate::network::{Delivery, Frame, Process, other_end};
use crate::router::Router;
use crate::traffic::count_votes;

/// One in this many frames is decoded again, to check that a peer could read it.
const DECODE_CHECK_ONE_IN: u64 = 61;
/// A handshake fails if the two hosts together lag by more than this.
const HANDSHAKE_TIMEOUT_MS: u64 = 5_000;

/// How a connection was established.
#[derive(Debug, Clone, Copy)]
pub(crate) enum ConnectionOrigin {
    /// By a dial to this endpoint, whose port is open.
    Dialled(Endpoint),
    /// By a dial from the listening port, through a hole in the router of this endpoint.
    Punched(Endpoint),
    Relayed(Ticket),
}

impl World {
    /// The host that listens at an endpoint, whatever its router does.
    pub(super) fn host_at(&self, endpoint: Endpoint) -> Option<usize> {
        self.hosts.iter().position(|host| host.endpoint == endpoint)
    }

    /// Dials `endpoint` from a host. If `punches` is set, it also dials from its listening port, to
    /// punch a hole.
    pub(super) fn dial(&mut self, index: usize, endpoint: Endpoint, punches: bool) {
        let now = self.now;
        let process = self.current_process(index);
        let Host { incarnation, endpoint: own, router, .. } = self.hosts[index];
        let punches = punches && router != Router::Random;

        if let Some(target) = self.host_at(endpoint)
            && let Some(origin) = self.origin_if_let_in(own, target, punches)
        {
            let round_trip =
                self.net.draw_latency(index, target) + self.net.draw_latency(target, index);
            if !self.net.is_partitioned(index, target) {
                if self.hosts[target].node().is_none() {
                    let task = Task::DialFailed { process, endpoint, why: DialError::Refused };
                    self.queue.add(now + round_trip, task);
                    return;
                }
                let ends = [process, self.current_process(target)];
                let peer = self.net.connect(ends, None);
                // One round trip for TCP, one for the first two messages of the handshake.
                self.queue.add(now + 2 * round_trip, Task::Open { peer, origin });
                return;
            }
        }

        if punches && !self.hosts[index].is_internet_down {
            self.nat_holes.punch(own, endpoint, incarnation, now);
            let task = Task::PunchFailed { process, endpoint };
            self.queue.add(now + self.net.dial_timeout_ms(), task);
            return;
        }
        let task = Task::DialFailed { process, endpoint, why: DialError::Silent };
        self.queue.add(now + self.net.dial_timeout_ms(), task);
    }

    /// How a dial from the endpoint `from` passes the router of `target`. `None` if that drops it.
    fn origin_if_let_in(
        &self,
        from: Endpoint,
        target: usize,
        punches: bool,
    ) -> Option<ConnectionOrigin> {
        let Host { endpoint, router, .. } = self.hosts[target];
        match router {
            Router::Open => Some(ConnectionOrigin::Dialled(endpoint)),
            Router::Ordinary if punches && self.nat_holes.lets_in(endpoint, from, self.now) => {
                Some(ConnectionOrigin::Punched(endpoint))
            }
            Router::Ordinary | Router::Random => None,
        }
    }

    /// A dial from the listening port has timed out, unless the other side's dial has ended it
    /// before.
    pub(super) fn on_hole_punch_timeout(&mut self, process: Process, endpoint: Endpoint) {
        if self.current_process(process.host) == process {
            self.fail_pending_hole_punch(
                process.host,
                endpoint,
                self.now - self.net.dial_timeout_ms(),
            );
        }
    }

    /// Tells a host that its dial from the listening port has failed, if it still waits for one
    /// that began by this time.
    fn fail_pending_hole_punch(&mut self, host: usize, endpoint: Endpoint, dialled_by: u64) {
        let Host { incarnation, endpoint: own, .. } = self.hosts[host];
        let was_waiting = self.nat_holes.end_dial(own, endpoint, incarnation, dialled_by);
        if was_waiting {
            self.deliver(host, Input::DialFailed { endpoint, why: DialError::Silent }, 0);
        }
    }

    /// The current incarnation of a host's node.
    pub(super) fn current_process(&self, host: usize) -> Process {
        Process { host, incarnation: self.hosts[host].incarnation }
    }

    pub(super) fn is_remote_host_busy(&self, peer: PeerId) -> bool {
        self.hosts[self.net.remote_host(peer)].processor.lag_ms(self.now) > 0
    }

    /// Whether this incarnation of a host's node is still running.
    fn is_running(&self, process: Process) -> bool {
        self.hosts[process.host].node().is_some() && self.current_process(process.host) == process
    }

    /// Whether the node that owns this end is still running, and so is its relay.
    fn is_end_alive(&self, peer: PeerId) -> bool {
        let end = self.net.end(peer);
        self.is_running(Process { host: end.host, incarnation: end.incarnation })
            && self.net.relay(peer).is_none_or(|relay| self.is_running(relay))
    }

    pub(super) fn open_dialling_end(&mut self, peer: PeerId, origin: ConnectionOrigin) {
        if !self.is_end_alive(peer) {
            return;
        }
        let mut lag_ms = 0;
        for end in [peer, other_end(peer)] {
            let processor = &mut self.hosts[self.net.end(end).host].processor;
            lag_ms += processor.lag_ms(self.now);
            if lag_ms <= HANDSHAKE_TIMEOUT_MS {
                processor.spend_handshake(self.now);
            }
        }
        let is_late = lag_ms > HANDSHAKE_TIMEOUT_MS;
        if is_late || self.net.is_cut_either_way(peer) || !self.is_end_alive(other_end(peer)) {
            if let ConnectionOrigin::Dialled(endpoint) | ConnectionOrigin::Punched(endpoint) =
                origin
            {
                let event = Input::DialFailed { endpoint, why: DialError::Handshake };
                self.deliver(self.net.end(peer).host, event, 0);
            }
            return;
        }
        let accepted_at = self.now + self.net.draw_one_way_ms(peer);
        self.net.open(peer, self.now);
        self.net.hold_frames_until(other_end(peer), accepted_at);
        self.queue.add(accepted_at, Task::Accept { peer: other_end(peer), origin });
        self.notify_connected(peer, origin, true);
    }

    pub(super) fn accept(&mut self, peer: PeerId, origin: ConnectionOrigin) {
        if matches!(origin, ConnectionOrigin::Punched(_)) && self.is_end_alive(peer) {
            let dialler = self.hosts[self.net.remote_host(peer)].endpoint;
            self.fail_pending_hole_punch(self.net.end(peer).host, dialler, self.now);
        }
        if !self.is_end_alive(peer) {
            self.queue
                .add(self.now, Task::ConnectionLost { peer: other_end(peer), fault: Blame::None });
            return;
        }
        self.net.open(peer, self.now);
        self.notify_connected(peer, origin, false);
    }

    fn notify_connected(&mut self, peer: PeerId, origin: ConnectionOrigin, dialled: bool) {
        // The same two incarnations always get the same handshake hash. Their signatures of it are
        // then cached, and signing would otherwise dominate a run.
        let dialling_end = self.net.end(PeerId(peer.0 & !1));
        let accepting_end = self.net.end(PeerId(peer.0 | 1));
        let hosts = [dialling_end.host, accepting_end.host].map(|host| (host as u64).to_be_bytes());
        let incarnations = [dialling_end.incarnation, accepting_end.incarnation]
            .map(|incarnation| u64::from(incarnation).to_be_bytes());
        let channel = hash("channel", &[&hosts.concat(), &incarnations.concat()]);

        let host = self.net.end(peer).host;
        let dialler = self.hosts[dialling_end.host].endpoint;
        let endpoint = match origin {
            ConnectionOrigin::Relayed(ticket) => {
                let channel = hash("relayed", &[&channel.0]);
                self.deliver(host, Input::Relayed { peer, ticket, channel }, 0);
                return;
            }
            ConnectionOrigin::Dialled(endpoint) | ConnectionOrigin::Punched(endpoint)
                if dialled =>
            {
                endpoint
            }
            ConnectionOrigin::Punched(_) => dialler,
            ConnectionOrigin::Dialled(_) => {
                let port = 40_000 + u16::try_from((peer.0 >> 1) % 20_000).expect("below 20,000");
                Endpoint { port, ..dialler }
            }
        };
        self.deliver(host, Input::Connected { peer, endpoint, dialled, channel }, 0);
    }

    pub(super) fn on_frame_arrived(&mut self, peer: PeerId, frame: Frame) {
        if !self.net.can_receive(peer) {
            self.votes_lost += count_votes(&frame.message);
            return;
        }
        let host = self.net.end(peer).host;
        let bytes = frame.bytes;
        self.traffic[host].received(&frame);
        if let Some(relay) = self.net.relay(peer) {
            self.traffic[relay.host].count_relayed(&frame);
        }
        if self.hosts[host].honest && !self.hosts[self.net.remote_host(peer)].honest {
            self.checks.on_byzantine_message(&frame.message);
        }
        self.deliver(host, Input::Received { peer, message: frame.message, bytes }, frame.number);
    }

    /// Closes an end whose connection was lost, and notifies its node.
    pub(super) fn on_connection_lost(&mut self, peer: PeerId, fault: Blame) {
        if !self.net.end(peer).open {
            return;
        }
        self.close(peer, Blame::None);
        self.deliver(self.net.end(peer).host, Input::Disconnected { peer, fault }, 0);
    }

    /// Closes an end; the other one learns of it.
    pub(super) fn close(&mut self, peer: PeerId, fault: Blame) {
        if self.net.end(peer).open {
            let at = self.net.close(peer, self.now, false);
            self.queue.add(at, Task::ConnectionLost { peer: other_end(peer), fault });
        }
    }

    /// Does what TCP's timers ask for. Call it often in a world that has them.
    pub(crate) fn run_tcp_timers(&mut self) {
        for host in 0..self.hosts.len() {
            for peer in self.net.connections(host) {
                let Some(frames) = self.net.retransmit(peer, self.now) else {
                    self.on_connection_lost(peer, Blame::None);
                    continue;
                };
                for frame in &frames {
                    self.transmit(peer, frame);
                }
            }
        }
    }

    /// Ends a connection that is still cut when TCP's timeout expires.
    pub(super) fn time_out(&mut self, peer: PeerId) {
        if self.net.is_cut_either_way(peer) {
            self.on_connection_lost(peer, Blame::None);
            self.on_connection_lost(other_end(peer), Blame::None);
        }
    }

    pub(super) fn send(&mut self, index: usize, peers: &[PeerId], message: Rc<PeerMessage>) {
        let bytes = message.to_frame();
        let frame = self.make_traced_frame(index, peers, message.clone(), &bytes);
        self.checks.on_sent(self.now, index, &self.hosts, &message);

        // Later kinds are rare, so a sample would miss some of them.
        let is_sampled =
            frame.number.is_multiple_of(DECODE_CHECK_ONE_IN) || bytes.len() > 16 * 1024;
        if is_sampled || (message.kind() >= KIND_LATER && self.hosts[index].honest) {
            self.check_frame(index, &message, &bytes);
        }

        // Packed votes must not get past a fault that loses votes.
        let unpacked = unpack_votes(&self.hosts[index], &message).map(PeerMessage::Votes);
        let plain = unpacked.as_ref().unwrap_or(&message);
        self.trigger_vote_partition(&message, false);
        let disconnects = self.hosts[index].disconnects_after_bodies
            && matches!(&*message, PeerMessage::Bodies { .. });
        for peer in peers.iter().copied() {
            if self.should_drop(plain, peer) || self.is_lost_before_crash(&message) {
                continue;
            }
            self.traffic[index].sent(&frame);
            self.transmit(peer, &frame);
            if disconnects {
                self.queue.add(self.now, Task::ConnectionLost { peer, fault: Blame::None });
            }
        }
        self.trigger_vote_partition(&message, true);
        self.trigger_crash_by_message(&message);
    }

    /// Numbers a frame, and adds it to the trace.
    fn make_traced_frame(
        &mut self,
        index: usize,
        peers: &[PeerId],
        message: Rc<PeerMessage>,
        bytes: &[u8],
    ) -> Frame {
        self.frame_count += 1;
        self.trace.record_frame(index, peers, self.frame_count, bytes);
        let bytes = u32::try_from(bytes.len()).expect("frames are far below 4 GiB");
        Frame { message, bytes, number: self.frame_count }
    }

    /// Checks that an encoded frame is within its size limit and decodes to the same message.
    fn check_frame(&mut self, index: usize, message: &PeerMessage, bytes: &[u8]) {
        let kind = message.kind();
        let body = bytes.get(FRAME_HEAD..).unwrap_or_default();
        let fits = body_max(kind).is_ok_and(|most| body.len() <= most);
        let decodes_to_same =
            PeerMessage::from_body(kind, body).is_ok_and(|read| read.as_ref() == Some(message));
        if !fits || !decodes_to_same {
            let what = format!("sends a frame of kind {kind} that no peer reads");
            self.checks.blame(self.now, index, what);
        }
    }

    pub(super) fn transmit(&mut self, peer: PeerId, frame: &Frame) {
        let host = &self.hosts[self.net.end(peer).host];
        let now = self.now.max(host.flushed_at).max(host.processor.busy_until());
        let arrive = || Task::Arrive { peer: other_end(peer), frame: frame.clone() };
        match self.net.send(peer, frame, now) {
            Delivery::Arrives(at) => self.queue.add(at, arrive()),
            Delivery::Twice(at, again) => {
                self.queue.add(at, arrive());
                self.queue.add(again, arrive());
            }
            Delivery::Held | Delivery::Dropped => {}
            Delivery::Stuck => {
                self.queue.add(now, Task::ConnectionLost { peer, fault: Blame::Stuck })
            }
            Delivery::Reset => {
                self.queue.add(now + 1000, Task::ConnectionLost { peer, fault: Blame::None })
            }
        }
    }
}
