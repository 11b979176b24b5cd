//! The driver of each host: events into its node, and its effects carried out, until a crash. The [`Supervisor`] says in which
//! order, and what follows when a barrier fails.

use hypernode_core::contract::event::step::{Input, Output};
use hypernode_core::contract::event::{Answer, Effect, Event, Fault as Breach};
use hypernode_core::contract::note::Note;
use hypernode_core::node::supervisor::Supervisor;
use hypernode_core::node::{Node, Setup};
use hypernode_core::types::clock::Timestamp;
use hypernode_core::types::contact::Contact;
use hypernode_core::types::endpoint::{Endpoint, Family};
use hypernode_core::types::hash::hash;
use hypernode_core::types::sign::{ProtectionState, SignRecord};

use super::submit::ASKED;
use super::{Task, World};
use crate::disk::DiskError;
use crate::host::effects_of;
use crate::participants::ORIGIN;
use crate::queue::NEVER;
use crate::script::ObservedEvent;

/// Events of one host in so much virtual time: more than a long reorganisation or a full backlog needs, and fewer than one
/// in each millisecond; and for each other host those of its votes and probes, which a round of many HNs needs in any case.
const STORM: u32 = 30_000;
const STORM_PER_HOST: u32 = 60;
const STORM_MS: u64 = 40_000;
/// How long the name server takes.
const LOOKUP_MS: u64 = 200;

impl World {
    /// Starts a host's process on its disk, or opens a node again in one whose node has failed.
    pub(super) fn start(&mut self, index: usize, life: u32) {
        let host = &mut self.hosts[index];
        if host.life != life || host.node().is_some() || !host.wanted {
            return;
        }
        if host.supervisor.is_none() {
            host.clock.boot(self.now);
        }
        if !host.honest {
            // Its key is elsewhere, and it knows.
            host.disk.signed.protection = ProtectionState::Proven;
        }
        host.clock_begun();
        let built = Timestamp::from_secs(ORIGIN - 24 * 3_600);
        let setup = Setup {
            network: host.network.as_ref().unwrap_or(&self.participants.network).clone(),
            key: host.key.clone(),
            seed: hash("node", &[&host.rng.next_u64().to_be_bytes()]),
            built,
            signed: host.disk.signed,
            seen: host.disk.seen,
            verifier: self.participants.verifier.clone(),
            limits: self.limits,
            // Like a board behind a router, it has to learn its address from its peers.
            listen: Endpoint { ip: Family::V6.unspecified(), ..host.endpoint },
            public: host.public_host.clone(),
            entry_points: Vec::new(),
            contact: Contact::parse("mailto:owner@example.org").ok(),
            is_metered: host.is_metered,
        };
        self.trace.mark(self.now, index, "start");
        match Node::open(setup, host.clock.now(self.now), &host.disk) {
            Ok(mut node) => {
                node.set_retention(host.retention, false);
                match &mut host.supervisor {
                    Some(supervisor) => supervisor.run(node),
                    None => host.supervisor = Some(Supervisor::new(node)),
                }
                self.checks.came_up(self.now, index, &self.hosts[index]);
                self.note_up(index);
            }
            Err(error) => {
                host.supervisor = None;
                self.checks.violation(self.now, Some(index), format!("{error}"));
            }
        }
        self.set_timer(index);
    }

    /// One input into a node, and its outputs out; then its timer is set.
    pub(crate) fn deliver(&mut self, index: usize, input: impl Into<Input>, frame: u64) {
        let (time, input) = (self.now, input.into());
        if self.storms(index) {
            return;
        }
        // Scripts and wrappers know only events.
        let event = if let Input::Event(event) = &input { event } else { &Event::Wake };
        let mut script = self.hosts[index].script.take();
        let hidden = script.as_mut().is_some_and(|it| it.hides(event, &self.scene(index)));
        let host = &mut self.hosts[index];
        host.script = script;
        host.clock_seen();
        let Some(node) = host.supervisor.as_mut().and_then(Supervisor::node_mut) else {
            let (now, life) = (host.clock.now(time).mono, host.life);
            if host.supervisor.as_ref().is_some_and(|supervisor| now >= supervisor.next_wake()) {
                self.start(index, life);
            }
            return;
        };
        self.trace.input(time, index, &input, frame);
        let answer = host.byzantine.as_mut().and_then(|wrapper| wrapper.answer(event));
        let is_bent = host.byzantine.is_some() || host.script.is_some();
        let overheard = is_bent || self.event_observer.is_some();
        let heard = overheard.then(|| event.clone());
        let mut outputs = match answer {
            Some(effects) => effects.into_iter().map(Output::Effect).collect(),
            None if hidden => Vec::new(),
            None => node.step(host.clock.now(time), input, Vec::new(), &host.disk),
        };
        if let Some(event) = &heard {
            if is_bent {
                outputs = self.bend(index, event, outputs);
            }
            if let Some(observe) = &mut self.event_observer {
                let effects: Vec<Effect> = effects_of(&outputs).cloned().collect();
                let (outputs, effects) = (&outputs[..], &effects[..]);
                observe(&ObservedEvent { time, host: index, outputs, event, effects });
            }
        }
        self.carry_out(index, outputs);
        self.set_timer(index);
    }

    /// What a villain does instead of what its node has asked for. Only effects are changed. The other outputs follow them.
    fn bend(&mut self, index: usize, event: &Event, outputs: Vec<Output>) -> Vec<Output> {
        let (effects, rest): (Vec<Output>, Vec<Output>) =
            outputs.into_iter().partition(|output| matches!(output, Output::Effect(_)));
        let mut effects: Vec<Effect> =
            effects.into_iter().filter_map(Output::into_effect).collect();
        if let Some(mut wrapper) = self.hosts[index].byzantine.take() {
            effects = wrapper.bend(effects, &self.view(index));
            effects.extend(wrapper.comment(event, &self.view(index)));
            self.hosts[index].byzantine = Some(wrapper);
            if self.ring.calls() {
                (0..self.hosts.len()).for_each(|host| self.queue.add(self.now, Task::Plot(host)));
            }
        }
        if let Some(mut script) = self.hosts[index].script.take() {
            effects = script.bend(event, effects, &self.scene(index));
            self.hosts[index].script = Some(script);
        }
        effects.into_iter().map(Output::Effect).chain(rest).collect()
    }

    pub(super) fn set_timer(&mut self, index: usize) {
        let host = &self.hosts[index];
        let wake = match &host.supervisor {
            Some(supervisor) => host.clock.virtual_at(supervisor.next_wake()).max(self.now),
            None => NEVER,
        };
        self.queue.arm(index, wake);
    }

    /// Whether a host does nothing but spin.
    fn storms(&mut self, index: usize) -> bool {
        let allowed = STORM + STORM_PER_HOST * u32::try_from(self.hosts.len()).unwrap_or(0);
        let (since, events) = &mut self.storms[index];
        if self.now >= *since + STORM_MS {
            (*since, *events) = (self.now, 0);
        }
        *events += 1;
        if *events < allowed {
            return false;
        }
        *events = 0;
        self.checks.violation(self.now, Some(index), "spins");
        self.kill(index, false);
        true
    }

    /// A host does something that its node has not asked for.
    pub(crate) fn perform(&mut self, index: usize, effects: Vec<Effect>) {
        self.carry_out(index, effects.into_iter().map(Output::Effect).collect());
    }

    /// Outputs happen one after the other. A crash may come before and after each.
    pub(crate) fn carry_out(&mut self, index: usize, outputs: Vec<Output>) {
        if outputs.is_empty() || self.hosts[index].node().is_none() {
            return;
        }
        self.hosts[index].foresee_crash(&outputs, self.now);
        self.checks.foresee(self.now, &self.hosts[index], effects_of(&outputs));
        if let Some(supervisor) = &mut self.hosts[index].supervisor {
            supervisor.queue(outputs);
        }
        loop {
            if let Some(crash) = self.hosts[index].crashes() {
                return self.crash(index, crash);
            }
            // A node that has stopped for good has no supervisor any more.
            let Some(supervisor) = &mut self.hosts[index].supervisor else { return };
            let Some(output) = supervisor.next_output() else { return };
            if let Err(error) = self.put_out(index, output) {
                self.barrier_failed(index, error);
            }
        }
    }

    fn put_out(&mut self, index: usize, output: Output) -> Result<(), DiskError> {
        match output {
            Output::Effect(effect) => return self.happen(index, effect),
            Output::Send { peers, message } => self.send_extension(index, &peers, message),
            Output::DialMember { endpoint } => {
                self.trace.effect(index, &Effect::Dial { endpoint });
                self.dial(index, endpoint, true);
            }
            Output::OpenRelay { ticket, pair } => {
                self.trace.ticket(index, ticket);
                self.open_relay(index, ticket, pair);
            }
            Output::DialRelay { endpoint, ticket, is_dialler } => {
                self.trace.ticket(index, ticket);
                self.dial_relay(index, endpoint, ticket, is_dialler);
            }
            // The contract lets a driver skip what it does not know. `Punch` is skipped: these routers remember no dead connection,
            // so the dials between the listening ports get through wherever it would.
            _ => {}
        }
        Ok(())
    }

    fn happen(&mut self, index: usize, effect: Effect) -> Result<(), DiskError> {
        let time = self.now;
        if let Effect::Send { peers, message } = effect {
            self.send(index, &peers, message);
            return Ok(());
        }
        self.trace.effect(index, &effect);
        if matches!(effect, Effect::Guard(_) | Effect::Persist(_)) {
            // The sign state has two copies, and LMDB flushes its pages and then its root.
            let host = &mut self.hosts[index];
            host.flushed_at = host.flushed_at.max(time) + 2 * host.flush_ms;
        }
        match effect {
            Effect::Guard(record) => {
                if let SignRecord::Block(block) = &record {
                    self.checks.guarded(time, index, &self.hosts[index], block);
                }
                self.hosts[index].disk.guard(record)?;
                if let SignRecord::Vote(vote) = &record {
                    self.checks.vote_guarded(time, index, &self.hosts[index], vote);
                }
            }
            Effect::Persist(batch) => {
                self.hosts[index].disk.persist(&batch)?;
                self.checks.persisted(time, index, &self.hosts[index], &batch);
            }
            Effect::Send { .. } => {}
            Effect::Dial { endpoint } => self.dial(index, endpoint, false),
            Effect::Resolve { name, .. } => {
                self.queue.add(time + LOOKUP_MS, Task::Resolved { host: index, name })
            }
            Effect::Close { peer, .. } => self.close(peer, Breach::None),
            Effect::Reply { id: ASKED, answer } => self.answer = Some(answer),
            Effect::Reply { id, answer } => {
                let round = usize::try_from(id.0).ok().and_then(|at| self.requests.get(at));
                let round = round.copied().unwrap_or_default();
                self.checks.replied(time, index, &self.hosts[index], &answer, round);
                if let (Answer::Written(Ok(_)), Some(text)) = (&answer, self.texts.get(&id)) {
                    self.checks.promised.push((index, round, text.clone()));
                }
            }
            Effect::Note(note) => self.noted(index, &note),
            Effect::Stop(reason) => {
                self.checks.stopped(time, index, &self.hosts[index], reason);
                self.kill(index, false);
                self.hosts[index].wanted = false;
                if !self.hosts[index].honest {
                    self.start_at(index, time + self.participants.network.clock.slot_ms);
                }
            }
        }
        Ok(())
    }

    fn noted(&mut self, index: usize, note: &Note) {
        self.checks.note(self.now, index, &self.hosts, note);
        // A host's own block is held as well as those of others, and so is what stands on it.
        if let Note::BlockStored { point, .. } | Note::Forged { point, .. } = note {
            self.checks.stored(index, &self.hosts[index], point);
        }
        if let Note::TipChanged { tip, .. } = note {
            self.checks.tip_changed(self.now, index, &self.hosts[index], *tip);
        }
    }
}
