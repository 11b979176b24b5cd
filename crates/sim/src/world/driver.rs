//! Drives each host: passes events to its node, and carries out the node's outputs until the host
//! crashes. The [`Supervisor`] decides the order of the outputs, and what follows when a write to
//! the disk fails.

use std::rc::Rc;

use hypernode_core::contract::event::{Answer, Blame, Input, Output};
use hypernode_core::contract::note::Note;
use hypernode_core::node::supervisor::Supervisor;
use hypernode_core::node::{Node, Setup};
use hypernode_core::types::clock::Timestamp;
use hypernode_core::types::endpoint::{Endpoint, Family};
use hypernode_core::types::hash::hash;
use hypernode_core::types::message::{ByeReason, PeerMessage};
use hypernode_core::types::sign::{ProtectionState, SignRecord};

use super::submit::BLOCKING_REQUEST;
use super::{Task, World};
use crate::byzantine::FIRST_SIDE_KIND;
use crate::disk::DiskError;
use crate::host::unpack_votes;
use crate::participants::ORIGIN_UNIX_SECONDS;
use crate::queue::NEVER;
use crate::script::ObservedEvent;

/// A node is in a busy loop if it handles this many events within `BUSY_LOOP_WINDOW_MS`, plus
/// `BUSY_LOOP_EVENTS_PER_HOST` for the votes and probes of each host. That is more than a long
/// reorganisation or a full backlog needs.
const BUSY_LOOP_EVENTS: u32 = 30_000;
const BUSY_LOOP_EVENTS_PER_HOST: u32 = 60;
const BUSY_LOOP_WINDOW_MS: u64 = 40_000;
/// How long a DNS lookup takes.
const DNS_LOOKUP_MS: u64 = 200;
/// The sign state has two copies, which are flushed in turn.
const SIGN_STATE_FLUSHES: u64 = 2;
/// A commit of LMDB flushes its pages, and then its root.
const COMMIT_FLUSHES: u64 = 2;
const JOURNAL_FLUSHES: u64 = 1;

impl World {
    /// Starts a host's process on its disk, or opens a node again in one whose node has failed.
    pub(crate) fn start_node(&mut self, index: usize, incarnation: u32) {
        let host = &mut self.hosts[index];
        let may_run = host.should_run && !host.is_unplugged;
        if host.incarnation != incarnation || host.node().is_some() || !may_run {
            return;
        }
        if host.supervisor.is_none() {
            host.clock.reset_monotonic(self.now);
        }
        if !host.honest && host.disk.signed.protection != ProtectionState::Waiting {
            // An attacker knows that its key signs elsewhere, and overrides the protection.
            host.disk.signed.protection = ProtectionState::Proven;
        }
        host.forget_clock_steps();
        let built = Timestamp::from_secs(ORIGIN_UNIX_SECONDS - 24 * 3_600);
        let setup = Setup {
            network: host.network.as_ref().unwrap_or(&self.participants.network).clone(),
            key: host.key.clone(),
            seed: hash("node", &[&host.rng.next_u64().to_be_bytes()]),
            built,
            signed: host.disk.signed,
            seen: host.disk.seen,
            verifier: self.participants.verifier.clone(),
            limits: self.limits,
            // Like a board behind a router, the node has to learn its address from its peers.
            listen: Endpoint { ip: Family::V6.unspecified(), ..host.endpoint },
            public: host.public_host.clone(),
            entry_points: Vec::new(),
            contact: host.contact.clone(),
            is_metered: host.is_metered,
        };
        self.trace.record_world_action(self.now, index, "start");
        match Node::open(setup, host.clock.now(self.now), &host.disk) {
            Ok(mut node) => {
                node.set_retention(host.retention, false);
                if let Some(voters) = self.voters_for_polling {
                    node.set_voters_for_polling(voters);
                }
                match &mut host.supervisor {
                    Some(supervisor) => supervisor.run(node),
                    None => host.supervisor = Some(Supervisor::new(node)),
                }
                host.note_restarts();
                self.checks.on_started(self.now, index, &self.hosts[index]);
                self.record_member_up(index);
                for input in self.hosts[index].recovery_state.clone() {
                    self.deliver(index, input, 0);
                }
            }
            Err(error) => {
                host.supervisor = None;
                self.checks.blame(self.now, index, format!("{error}"));
            }
        }
        self.set_timer(index);
    }

    /// Passes one input to a host's node, carries out the outputs, and sets the node's timer.
    pub(crate) fn deliver(&mut self, index: usize, input: Input, frame: u64) {
        if let Some(waiting) = &mut self.hosts[index].frozen_inputs {
            waiting.push((input, frame));
            return;
        }
        match self.hosts[index].processor.admit(self.now, input, frame) {
            Some((input, frame)) => self.handle_input(index, input, frame),
            None => self.set_timer(index),
        }
    }

    fn handle_input(&mut self, index: usize, input: Input, frame: u64) {
        let was_killed = self.kill_if_spinning(index);
        if was_killed {
            return;
        }

        let time = self.now;
        let unpacked = self.unpack_received_votes(index, &input);
        let event = unpacked.as_ref().unwrap_or(&input);
        let mut script = self.hosts[index].script.take();
        let hidden = script.as_mut().is_some_and(|script| {
            let context = self.context(index, event);
            context.received.is_some_and(|(from, message)| script.hides(from, message, &context))
        });

        let host = &mut self.hosts[index];
        host.script = script;
        host.on_clock_read();
        let Some(node) = host.supervisor.as_mut().and_then(Supervisor::node_mut) else {
            let now = host.clock.now(time).mono;
            let incarnation = host.incarnation;
            if host.supervisor.as_ref().is_some_and(|supervisor| now >= supervisor.next_wake()) {
                self.start_node(index, incarnation);
            }
            return;
        };

        self.trace.record_input(time, index, &input, frame);
        let answer = host.byzantine.as_mut().and_then(|wrapper| wrapper.intercept_event(event));
        let is_tampered = host.byzantine.is_some() || host.script.is_some();
        let is_overheard = is_tampered || self.event_observer.is_some();
        let heard = if is_overheard { Some(event.clone()) } else { None };
        let mut outputs = match answer {
            Some(outputs) => outputs,
            None if hidden => Vec::new(),
            None => node.step(host.clock.now(time), input, Vec::new(), &host.disk),
        };
        host.processor.spend_event(time, node.signatures_of_last_event());
        host.note_restarts();

        if let Some(event) = &heard {
            if is_tampered {
                outputs = self.tamper(index, event, outputs);
            }
            if let Some(observe) = &mut self.event_observer {
                observe(&ObservedEvent { time, host: index, event, outputs: &outputs });
            }
        }
        self.apply_outputs(index, outputs);
        self.set_timer(index);
    }

    /// Lets a host's wrapper or script change the node's outputs.
    fn tamper(&mut self, index: usize, event: &Input, outputs: Vec<Output>) -> Vec<Output> {
        let mut outputs = Vec::from_iter(
            outputs.into_iter().map(|output| self.with_votes_unpacked(index, output)),
        );

        if let Some(mut wrapper) = self.hosts[index].byzantine.take() {
            let (spared, exposed): (Vec<Output>, _) = outputs.into_iter().partition(is_spared);
            outputs = wrapper.tamper(exposed, &self.host_view(index));
            outputs.extend(wrapper.extra_replies(event, &self.host_view(index)));
            outputs.extend(spared);
            self.hosts[index].byzantine = Some(wrapper);
            if self.coalition.take_new_attack() {
                for host in 0..self.hosts.len() {
                    self.queue.add(self.now, Task::ForkAttack(host));
                }
            }
        }

        if let Some(mut script) = self.hosts[index].script.take() {
            script.tamper(&mut outputs, &self.context(index, event));
            self.hosts[index].script = Some(script);
        }
        outputs
    }

    /// Sends packed votes one by one, so that wrappers and scripts can read and withhold them.
    fn with_votes_unpacked(&self, index: usize, output: Output) -> Output {
        let Output::Send { peers, message } = &output else { return output };
        let Some(votes) = unpack_votes(&self.hosts[index], message) else { return output };
        Output::Send { peers: peers.clone(), message: Rc::new(PeerMessage::Votes(votes)) }
    }

    /// The input with its packed votes unpacked, if the host has a wrapper or a script to read
    /// them.
    fn unpack_received_votes(&self, index: usize, input: &Input) -> Option<Input> {
        let host = &self.hosts[index];
        let Input::Received { peer, message, bytes } = input else { return None };
        if host.byzantine.is_none() && host.script.is_none() {
            return None;
        }

        let message = Rc::new(PeerMessage::Votes(unpack_votes(host, message)?));
        Some(Input::Received { peer: *peer, message, bytes: *bytes })
    }

    pub(super) fn set_timer(&mut self, index: usize) {
        let host = &self.hosts[index];
        let wake = match &host.supervisor {
            Some(supervisor) => {
                let wake = host.clock.virtual_time_at(supervisor.next_wake());
                host.processor.next_turn(wake).max(self.now)
            }
            None => NEVER,
        };
        self.queue.set_timer(index, wake);
    }

    /// Counts an event. If the node is in a busy loop, reports that, kills it and returns true.
    fn kill_if_spinning(&mut self, index: usize) -> bool {
        let allowed = BUSY_LOOP_EVENTS
            + BUSY_LOOP_EVENTS_PER_HOST * u32::try_from(self.hosts.len()).unwrap_or(0);
        let (since, events) = &mut self.busy_loop_counters[index];
        if self.now >= *since + BUSY_LOOP_WINDOW_MS {
            *since = self.now;
            *events = 0;
        }
        *events += 1;
        if *events < allowed {
            return false;
        }
        *events = 0;
        self.checks.blame(self.now, index, "spins");
        self.kill(index, false);
        true
    }

    /// Carries out a node's outputs in order. The host may crash before or after each.
    pub(crate) fn apply_outputs(&mut self, index: usize, outputs: Vec<Output>) {
        let host = &mut self.hosts[index];
        if host.node().is_none() {
            return;
        }
        if !outputs.is_empty() {
            host.trigger_crash(&outputs, self.now);
            self.checks.check_prepare(self.now, host, outputs.iter());
        }
        let Some(supervisor) = &mut host.supervisor else { return };
        supervisor.queue(host.clock.now(self.now).mono, outputs);
        if !supervisor.has_outputs() {
            return;
        }
        loop {
            if let Some(crash) = self.hosts[index].count_down_crash() {
                self.crash(index, crash);
                return;
            }
            // A node that has stopped for good has no supervisor any more.
            let Some(supervisor) = &mut self.hosts[index].supervisor else { return };
            let Some(output) = supervisor.next_output() else { return };
            if let Err(error) = self.apply_output(index, output) {
                self.on_disk_write_failed(index, error);
            }
        }
    }

    fn flush_disk(&mut self, index: usize, flushes: u64) -> Result<(), DiskError> {
        self.hosts[index].spend_flushes(self.now, flushes);
        self.hosts[index].disk.flush()
    }

    /// Lets a host's disk lose at least the newest of its unflushed batches.
    pub(super) fn lose_some_unflushed_batches(&mut self, index: usize) {
        let count = self.hosts[index].disk.unflushed_count();
        if count > 0 {
            let kept = self.rng.index(count);
            self.lose_unflushed_batches(index, kept);
        }
    }

    /// Lets a host's disk lose its unflushed batches, except for the first `kept`.
    pub(crate) fn lose_unflushed_batches(&mut self, index: usize, kept: usize) {
        let seals = self.hosts[index].disk.lose_unflushed(kept);
        self.checks.on_seals_lost(index, &seals);
    }

    #[warn(clippy::wildcard_enum_match_arm, reason = "a new kind must be considered here")]
    fn apply_output(&mut self, index: usize, output: Output) -> Result<(), DiskError> {
        let time = self.now;
        self.trace.record_output(index, &output);
        self.checks.check_flushed_before(time, index, &self.hosts[index], &output);
        match output {
            Output::Guard(record) => {
                self.hosts[index].spend_flushes(time, SIGN_STATE_FLUSHES);
                if let SignRecord::Block(block) = &record {
                    self.checks.on_block_sign_recorded(time, index, &self.hosts[index], block);
                }
                if let SignRecord::Heartbeat(_) = record {
                    self.checks.on_heartbeat_recorded(time, index, &self.hosts[index]);
                }
                self.hosts[index].disk.record_signature(record)?;
                if let SignRecord::Vote(vote) = &record {
                    self.checks.on_vote_sign_recorded(time, index, &self.hosts[index], vote);
                }
            }
            Output::Persist(batch) => {
                self.hosts[index].spend_flushes(time, COMMIT_FLUSHES);
                self.hosts[index].disk.persist(&batch)?;
                self.checks.on_persisted(time, index, &self.hosts[index], &batch);
            }
            Output::Append(batch) => {
                self.hosts[index].disk.append(&batch)?;
                self.checks.on_persisted(time, index, &self.hosts[index], &batch);
            }
            Output::Flush => self.flush_disk(index, JOURNAL_FLUSHES)?,
            Output::Intake => self.flush_disk(index, COMMIT_FLUSHES)?,
            // A reset follows this goodbye, and a busy peer fails to write before it reads it.
            Output::Send { peers, message }
                if *message == PeerMessage::Bye(ByeReason::Timeout)
                    && peers.iter().all(|peer| self.is_remote_host_busy(*peer)) => {}
            Output::Send { peers, message } => self.send(index, &peers, message),
            Output::Dial { endpoint } => self.dial(index, endpoint, false),
            Output::DialMember { endpoint } => self.dial(index, endpoint, true),
            // These routers remember no dead connection, so the dials between the listening ports
            // get through wherever this one would.
            Output::Punch { .. } => {}
            Output::OpenRelay { ticket, pair } => self.open_relay(index, ticket, pair),
            Output::DialRelay { endpoint, ticket, is_dialler } => {
                self.dial_relay(index, endpoint, ticket, is_dialler)
            }
            Output::Resolve { name, .. } => {
                self.queue.add(time + DNS_LOOKUP_MS, Task::Resolved { host: index, name })
            }
            Output::Close { peer, .. } => self.close(peer, Blame::None),
            Output::Reply { id: BLOCKING_REQUEST, answer } => self.blocking_answer = Some(answer),
            Output::Reply { id, answer } => {
                let round = usize::try_from(id.0).ok().and_then(|at| self.request_rounds.get(at));
                let round = round.copied().unwrap_or_default();
                self.checks.on_replied(time, index, &self.hosts[index], &answer, round);
                if let Answer::Written(Ok(_)) = &answer
                    && let Some(text) = self.write_request_texts.get(&id)
                {
                    self.checks.acked_writes.push((index, round, text.clone()));
                }
            }
            Output::Note(note) => self.check_note(index, &note),
            Output::Stop(reason) => {
                self.checks.on_stopped(time, index, &self.hosts[index], reason);
                self.kill(index, false);
                self.hosts[index].should_run = false;
                if !self.hosts[index].honest {
                    self.start_at(index, time + self.participants.network.clock.slot_ms);
                }
            }
        }
        Ok(())
    }

    fn check_note(&mut self, index: usize, note: &Note) {
        self.checks.on_note(self.now, index, &self.hosts, note);
        self.trigger_crash_by_note(note);
        // A block that the host has forged counts as held, like one that it has received.
        if let Note::BlockStored { point, .. } | Note::Forged { point, .. } = note {
            self.checks.on_block_stored(index, &self.hosts[index], point);
        }
        if let Note::Sealed { .. } = note {
            self.restrain_byzantine_hosts();
        }
        if let Note::TipChanged { tip, .. } = note {
            self.checks.on_tip_changed(self.now, index, &self.hosts[index], *tip);
        }
    }
}

/// Whether a Byzantine wrapper leaves this output alone. It then follows all others.
fn is_spared(output: &Output) -> bool {
    matches!(output, Output::Send { message, .. } if message.kind() >= FIRST_SIDE_KIND)
        || matches!(
            output,
            Output::DialMember { .. }
                | Output::Punch { .. }
                | Output::OpenRelay { .. }
                | Output::DialRelay { .. }
        )
}
