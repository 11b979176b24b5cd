//! Finds out whether this home's internet connection, its *line*, is down. [`HomeLine`] decides
//! that without IO. This task feeds it with observations, runs its tests, and stores its verdicts.

use std::cell::{Cell, RefCell};
use std::rc::Rc;

use hypernode_core::contract::event::PeerId;
use hypernode_core::homes::line::{
    HomeLine, LineState, Observations, REPORT_BYTES_MAX, TestResult,
};
use hypernode_core::node::Node;
use hypernode_core::types::clock::{Monotonic, Now};
use hypernode_core::types::contact::Contact;
use hypernode_core::types::endpoint::{Endpoint, Family};
use hypernode_core::types::key::PublicKey;
use hypernode_core::types::message::PeerMessage;
use hypernode_core::types::network::{ClockSource, Source};
use smol::channel::{self, Receiver, Sender};
use smol::future;

use crate::engine::Engine;
use crate::host::ticker::period_end;
use crate::http::api::NodeHandle;
use crate::http::api::app::AppFrame;
use crate::net::discovery::route::local_ip;
use crate::settings::providers::Webhook;
use caller::{Caller, Host};
use files::LineFiles;

mod caller;
mod files;

/// How often the kernel is asked for a route to the internet. That sends nothing.
const ROUTE_CHECK_INTERVAL_MS: u64 = 10_000;
/// A member that has said goodbye is not expected for this long, since it may be restarting.
const RESTART_MS: u64 = 3 * 60_000;
/// The most reports that wait for the next step. Each member has at most one among them.
const WAITING_REPORTS_MAX: usize = 32;

/// The IO around [`HomeLine`], which itself is part of the engine.
pub(super) struct LineApp {
    handle: Rc<NodeHandle>,
    files: RefCell<LineFiles>,
    reports: RefCell<Vec<(PublicKey, Vec<u8>)>>,
    /// Stays set, because a clock keeps its time when the time servers are lost.
    is_clock_right: Cell<bool>,
    route: Cell<RouteCheck>,
}

/// The kernel's last answer about a route to the internet.
#[derive(Clone, Copy, Default)]
struct RouteCheck {
    has_route: bool,
    /// When to ask again.
    next_at: Monotonic,
}

impl LineApp {
    /// Reads what the previous run has left. `None` if the API has no data directory.
    pub(super) fn open(handle: &Rc<NodeHandle>) -> Option<Rc<LineApp>> {
        let (files, mark, verdicts) = LineFiles::open(handle.data_dir.as_deref()?);
        let now = handle.now();
        let line = HomeLine::open(now, files::read_boot(now.mono), mark, verdicts);
        handle.engine_mut().line = line;
        Some(Rc::new(LineApp {
            handle: Rc::clone(handle),
            files: RefCell::new(files),
            reports: RefCell::default(),
            is_clock_right: Cell::new(false),
            route: Cell::default(),
        }))
    }

    pub(super) async fn run(self: Rc<Self>, frames: Sender<AppFrame>) {
        let (start_test, tests) = channel::bounded(1);
        let (finish_test, results) = channel::bounded(1);
        let context = &self.handle.context;
        let steps = async {
            let mut was_down = false;
            loop {
                // A tick must not be missed while frames wait for the driver.
                let tick = self.handle.ticker.next();
                for (peer, frame) in self.step(&start_test, &mut was_down) {
                    // Sending fails only when the driver has stopped.
                    let _ = frames.send((peer, PeerMessage::LineVerdicts(frame))).await;
                }
                // The next step follows at once, so that state and verdicts always agree.
                let tested = async {
                    let result = results.recv().await.expect("the tests run as long as the steps");
                    context
                        .engine
                        .borrow_mut()
                        .line
                        .on_test_result(context.clock.now().mono, result);
                };
                future::or(tested, tick).await;
            }
        };
        future::or(steps, self.run_tests(tests, finish_test)).await;
    }

    /// Keeps a friend's report for the next step.
    pub(super) fn on_frame(&self, node: &Node, peer: PeerId, frame: &[u8]) {
        let Some((_, key)) = node.connected_members().find(|(id, _)| *id == peer) else { return };
        let mut reports = self.reports.borrow_mut();
        reports.retain(|(sender, _)| *sender != key);
        let fits = reports.len() < WAITING_REPORTS_MAX && frame.len() <= REPORT_BYTES_MAX;
        if fits && node.names().network.source != Source::Ledger {
            reports.push((key, frame.to_vec()));
            self.handle.request_tick();
        }
    }

    /// Notes on the disk that this run ends in order.
    pub(super) fn close(&self, now: Now) {
        let line = &mut self.handle.engine_mut().line;
        let mark = line.stop(now, self.is_clock_right.get());
        self.files.borrow_mut().save(now.mono, &line.verdicts, mark);
    }

    fn step(&self, start_test: &Sender<()>, was_down: &mut bool) -> Vec<(PeerId, Vec<u8>)> {
        let context = &self.handle.context;
        let mut engine = context.engine.borrow_mut();
        let now = context.clock.now();
        let observed = self.gather_facts(&engine, now);
        let line = &mut engine.line;
        for (sender, frame) in self.reports.take() {
            line.on_frame(sender, &frame);
        }

        let output = line.step(now, &observed);
        if let Some(deadline) = line.next_step(now.mono, &observed) {
            self.handle.ticker.request_at(now.mono, deadline);
        }
        if output.starts_test {
            start_test.try_send(()).expect("only one test runs at a time");
        }

        let is_down = line.state() == LineState::Down;
        if is_down && !*was_down {
            log::warn!("the internet connection is down");
        } else if !is_down && *was_down {
            log::info!("the internet connection is back");
        }
        *was_down = is_down;

        self.files.borrow_mut().save(now.mono, &line.verdicts, output.mark);
        output.frames
    }

    async fn run_tests(&self, tests: Receiver<()>, results: Sender<TestResult>) {
        let context = &self.handle.context;
        let mut caller = Caller::default();
        while tests.recv().await.is_ok() {
            let contact = contact_host(&context.engine.borrow());
            let mut targets = context.engine.borrow().line.evidence.hosts.clone();
            let contacts = self.handle.settings.in_force().contacts();
            let servers = contacts.iter().flatten().filter_map(server_of);
            targets.extend(servers.filter(|server| Some(server) != contact.as_ref()));
            let own_hosts = context.engine.borrow().node().map(Node::own_hosts).unwrap_or_default();
            caller.home_ips =
                own_hosts.iter().filter_map(|host| Some(host.endpoint()?.ip)).collect();
            let result = caller.test(contact, targets).await;
            results.try_send(result).expect("only one test runs at a time");
        }
    }

    fn gather_facts(&self, engine: &Engine, now: Now) -> Observations {
        let network = engine.network();
        if now.synchronised || network.constants.clock == ClockSource::Local {
            self.is_clock_right.set(true);
        }
        let contacts = usize::from(contact_host(engine).is_some());
        Observations {
            is_among_friends: network.source != Source::Ledger,
            is_clock_right: self.is_clock_right.get(),
            has_route: self.has_route(now.mono),
            host_count: contacts + engine.line.evidence.hosts.len(),
            ..engine.node().map(|node| observe_members(node, &engine.line, now)).unwrap_or_default()
        }
    }

    fn has_route(&self, now: Monotonic) -> bool {
        if now >= self.route.get().next_at {
            let has_route = [Family::V4, Family::V6].into_iter().any(|family| {
                local_ip(Endpoint { ip: family.unspecified(), port: 0 }, family).is_some()
            });
            self.route
                .set(RouteCheck { has_route, next_at: period_end(now, ROUTE_CHECK_INTERVAL_MS) });
        }
        self.route.get().has_route
    }
}

/// The observations about the other members.
fn observe_members(node: &Node, line: &HomeLine, now: Now) -> Observations {
    let state = node.sealed_state();
    let presence = node.presence();
    let links = node.member_links(now);

    // The members count as lost only while none of them is connected.
    let lost = if links.is_empty() { &state.heard[..] } else { &[] };
    let is_restarting = lost
        .iter()
        .filter_map(|heard| presence.missing(&heard.public_key))
        .any(|away| away.is_leaving && now.wall.since(away.since) < RESTART_MS);
    let suspects = lost.iter().filter_map(|heard| {
        let key = heard.public_key;
        let away = presence.away(&key).or(presence.suspected_away(&key))?;
        is_member(node, &key).then_some((key, away.since))
    });

    let has_others =
        state.members().filter(|member| member.address != node.address()).any(|member| {
            state.figures.of(&member.address).is_some_and(|figures| figures.rounds > 0)
                || state.heard.binary_search_by_key(&member.address, |heard| heard.address).is_ok()
        });
    let no_longer_missed = line
        .verdicts
        .unreachable()
        .filter(|key| !is_member(node, key) || (!links.is_empty() && presence.is_there(key)));

    Observations {
        expects_members: has_others && !is_restarting && state.member(&node.address()).is_some(),
        suspects: suspects.collect(),
        no_longer_missed: no_longer_missed.copied().collect(),
        links,
        ..Observations::default()
    }
}

fn is_member(node: &Node, key: &PublicKey) -> bool {
    node.sealed_state().member(&node.names().network.address_of(key)).is_some()
}

/// The server of the owner's contact, if it is on the internet. Or else that of a friend whose
/// owner we would have to alert.
fn contact_host(engine: &Engine) -> Option<Host> {
    if let Some(host) = engine.contact().and_then(server_of) {
        return Some(host);
    }
    if engine.network().source == Source::Ledger {
        return None;
    }

    let node = engine.node().ok()?;
    node.sealed_state().heard.iter().find_map(|heard| {
        let request = node.watchers().request_of(&heard.public_key)?;
        server_of(request.contact.as_ref()?)
    })
}

fn server_of(contact: &Contact) -> Option<Host> {
    let name = contact.web_host()?;
    if !contact.is_public() {
        return None;
    }
    Some((name.to_owned(), Webhook::new(contact.as_str()).port()))
}
