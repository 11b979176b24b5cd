//! The alert service of one node: the shipped poller and dispatcher, with a simulated sender.

use std::path::PathBuf;

use hypernode_cli_support::input::api::ApiClient;
use hypernode_core::types::clock::Monotonic;
use hypernode_core::types::contact::Contact;
use hypernode_core::types::hash::Hash;
use hypernode_services::alerts::message::Envelope;
use hypernode_services::watch::dispatcher::Dispatcher;
use hypernode_services::watch::poller::{Poller, SenderChecks};

use crate::harness::mesh::Mesh;

/// How often a service that rests polls all the same.
const REST_SECONDS: u64 = 120;

/// What a machine can send.
#[derive(Debug, Clone, Copy)]
pub struct Means {
    pub mail: bool,
    pub web: Web,
}

#[derive(Debug, Clone, Copy, PartialEq)]
pub enum Web {
    Works,
    /// The machine knows that it cannot call web addresses.
    NoCurl,
    /// Each attempt at a public address fails.
    Filtered,
}

pub struct Service {
    node: usize,
    dispatcher: Dispatcher,
    /// It is on another thread during a poll.
    poller: Option<Poller>,
    started_at_ms: u64,
    polled_at: u64,
    digest: Option<Hash>,
    /// They arrive, or fail, one step after they were released.
    on_their_way: Vec<Envelope>,
}

impl Means {
    /// A holder's board as it is flashed.
    pub const USUAL: Means = Means { mail: false, web: Web::Works };

    pub fn reaches(self, contact: &Contact) -> bool {
        match (contact.web_host(), self.web) {
            (None, _) => self.mail,
            (Some(_), Web::Works) => true,
            (Some(_), Web::NoCurl) => false,
            (Some(_), Web::Filtered) => !contact.is_public(),
        }
    }
}

impl SenderChecks for Means {
    fn why_unable(&self, scheme: &str) -> Option<String> {
        let is_able = if scheme == "mailto:" { self.mail } else { self.web != Web::NoCurl };
        (!is_able).then(|| format!("this machine cannot send to {scheme}"))
    }

    fn can_check(&self) -> bool {
        true
    }

    fn can_reach(&self, to: &Contact, _: bool) -> bool {
        self.reaches(to)
    }
}

impl Service {
    /// Starts with what an earlier service of this node has remembered.
    pub fn start(mesh: &Mesh, node: usize) -> Service {
        let socket: PathBuf = mesh.dir(node).join("api.sock");
        let memory = mesh.dir(node).join("watch.json");
        Service {
            node,
            dispatcher: Dispatcher::new(true, Some(&memory), false).unwrap(),
            poller: Some(Poller::new(ApiClient::from_options(Some(&socket), None).unwrap())),
            started_at_ms: mesh.now().mono.0,
            polled_at: 0,
            digest: None,
            on_their_way: Vec::new(),
        }
    }

    /// Starts as the node's own child.
    pub fn start_fallback(mesh: &Mesh, node: usize) -> Service {
        let memory = mesh.dir(node).join("watch.json");
        let dispatcher = Dispatcher::new(true, Some(&memory), true).unwrap();
        Service { dispatcher, ..Service::start(mesh, node) }
    }

    /// A service that is stopped now cannot know whether these have arrived.
    pub fn is_sending(&self) -> bool {
        !self.on_their_way.is_empty()
    }

    /// Ends the attempts that are on their way, and polls if that is due. Returns what has arrived.
    pub fn step(&mut self, mesh: &mut Mesh, means: Means) -> Vec<Envelope> {
        let now = (mesh.now().mono.0 - self.started_at_ms) / 1000;
        let time = mesh.now_at(self.node).wall;

        let mut arrived = Vec::new();
        for envelope in std::mem::take(&mut self.on_their_way) {
            let result = match &envelope.contact {
                Some(contact) if means.reaches(contact) => Ok(()),
                Some(_) | None => Err("it cannot be reached".to_owned().into()),
            };
            if result.is_ok() {
                arrived.push(envelope.clone());
            }
            self.dispatcher.finish_attempt(Monotonic::from_secs(now), time, (envelope, result));
        }

        if self.is_poll_due(mesh, now) {
            self.poll(mesh, means, now);
        }
        self.on_their_way = self.dispatcher.take_released();
        arrived
    }

    fn is_poll_due(&mut self, mesh: &Mesh, now: u64) -> bool {
        if !self.dispatcher.is_resting(Monotonic::from_secs(now)) || self.dispatcher.must_report() {
            return true;
        }

        let digest = mesh.alert_digest(self.node);
        let has_changed = digest != self.digest;
        self.digest = digest;
        has_changed || now >= self.polled_at + REST_SECONDS
    }

    fn poll(&mut self, mesh: &mut Mesh, means: Means, now: u64) {
        let request = self.dispatcher.prepare_poll(Monotonic::from_secs(now));
        let time = mesh.now_at(self.node).wall;
        let mut poller = self.poller.take().unwrap();
        let poll = move || (poller.poll(request, Some(&means), time), poller);

        let is_running = mesh.running().contains(&self.node);
        let (result, poller) = if is_running { mesh.serve(self.node, poll) } else { poll() };
        self.poller = Some(poller);
        self.polled_at = now;
        self.dispatcher.handle_findings(Monotonic::from_secs(now), &result.unwrap().0);
    }
}
