//! Finds out for the core what it needs to reach other nodes and to be reached: the addresses of
//! names, of this machine and of its neighbours, and whether the router opens our port
//! (`docs/protocol.md` §18).
//!
//! All of it runs in tasks beside the driver's loop, which only receives the results. Nothing here
//! fails for good: after a power cut the board is up minutes before its router, so everything is
//! simply tried again.

mod neighbours;
pub mod port_mapping;
mod resolver;
pub mod route;

use std::cell::Cell;
use std::net::IpAddr;
use std::rc::Rc;
use std::sync::LazyLock;
use std::time::{Duration, Instant};

use hypernode_core::contract::discovery::{Discovery, Mapping, Uplink};
use hypernode_core::types::clock::Monotonic;
use hypernode_core::types::endpoint::{Endpoint, Family};
use hypernode_core::types::hash::Hash;
use hypernode_core::types::host_port::HostName;
use hypernode_core::types::key::PublicKey;
use smol::channel::{Receiver, Sender};
use smol::future::FutureExt;
use smol::{LocalExecutor, Task, Timer};

use super::token_bucket::now;
use crate::host::clock::milliseconds;
use crate::host::idle_pace::IdlePace;
use crate::host::tasks::{Job, JobSupervisor};
use crate::host::ticker::period_end;
use port_mapping::{PortMapper, UpnpMapping};
use resolver::Resolver;

/// An unchanged address is reported to the core again after this many checks.
const CHECKS_PER_REPORT: u32 = 10;
/// The capacity of the channel that carries discovery results to the driver.
const QUEUED_RESULTS_MAX: usize = 8;

/// Which discovery mechanisms the operator has enabled.
#[derive(Debug, Clone, Copy, Default)]
pub struct DiscoveryOptions {
    /// Whether to ask the router to open our port.
    pub port_mapping: bool,
    /// Whether to look for nodes in the local network, and to announce this one there.
    pub local_discovery: bool,
}

/// Owns the discovery tasks and receives their results. Dropping it cancels them.
pub struct Discoverer {
    resolver: Resolver,
    results: Receiver<Discovery>,
    /// A mapping that the router keeps until we release it.
    permanent_port_mapping: Rc<Cell<Option<UpnpMapping>>>,
    _tasks: Vec<Task<()>>,
}

impl Discoverer {
    /// Starts the tasks for the node with this key. A node that listens on loopback has neither
    /// router nor neighbours.
    pub fn start(
        executor: &Rc<LocalExecutor<'static>>,
        options: DiscoveryOptions,
        listen: Endpoint,
        (network_id, key): (Hash, PublicKey),
    ) -> Discoverer {
        Discoverer::start_with(
            executor,
            &JobSupervisor::default(),
            options,
            IdlePace::BRISK,
            listen,
            network_id,
            key,
        )
    }

    /// Like [`Discoverer::start`], with the tasks under the given supervisor.
    pub(crate) fn start_with(
        executor: &Rc<LocalExecutor<'static>>,
        supervisor: &JobSupervisor,
        options: DiscoveryOptions,
        pace: IdlePace,
        listen: Endpoint,
        network_id: Hash,
        key: PublicKey,
    ) -> Discoverer {
        let (sender, results) = smol::channel::bounded(QUEUED_RESULTS_MAX);
        let permanent_port_mapping = Rc::new(Cell::new(None));
        let mut tasks = Vec::new();

        // A node that listens on loopback cannot be reached from elsewhere, and gets no tasks.
        if !listen.ip.is_loopback() {
            for family in listen.listening_families() {
                let uplinks = sender.clone();
                let permanent = Rc::clone(&permanent_port_mapping);
                tasks.push(supervisor.spawn(executor, Job::Uplink, async move || {
                    let mapper = options.port_mapping.then(|| PortMapper::new(&key, listen.port));
                    let mapper = mapper.map(PortMapper::with_upnp);
                    watch_address_and_mapping(
                        listen,
                        family,
                        pace,
                        mapper,
                        &permanent,
                        uplinks.clone(),
                    )
                    .await;
                    "nobody takes its results".to_owned()
                }));

                if options.local_discovery {
                    let job =
                        if family == Family::V4 { Job::NeighboursV4 } else { Job::NeighboursV6 };
                    let neighbours = sender.clone();
                    tasks.push(supervisor.spawn(executor, job, async move || {
                        let listening = neighbours::listen(listen, family, network_id, &neighbours);
                        neighbours::announce(listen, family, network_id).or(listening).await
                    }));
                }
            }
        }

        let resolver = Resolver::new(Rc::clone(executor), sender);
        Discoverer { resolver, results, permanent_port_mapping, _tasks: tasks }
    }

    /// Starts a lookup of a host name. `member` is who announced it, or `None` for the operator.
    pub fn resolve(&mut self, name: HostName, member: Option<PublicKey>) {
        self.resolver.resolve(name, member);
    }

    /// Whether a result is waiting.
    pub fn has_result(&self) -> bool {
        !self.results.is_empty()
    }

    /// Waits for the next discovery result. Cancel-safe.
    pub async fn next(&self) -> Discovery {
        self.results.recv().await.expect("the resolver holds a sender")
    }
}

impl Drop for Discoverer {
    /// Releases a permanent port mapping. The executor is shutting down, so this blocks, for two
    /// seconds at most.
    fn drop(&mut self) {
        if let Some(forwarding) = self.permanent_port_mapping.take() {
            smol::block_on(forwarding.release());
        }
    }
}

/// Reports our address in one family and the router's answer. It repeats the report, because a core
/// that was opened again has forgotten it.
async fn watch_address_and_mapping(
    listen: Endpoint,
    family: Family,
    pace: IdlePace,
    mut mapper: Option<PortMapper>,
    permanent: &Cell<Option<UpnpMapping>>,
    results: Sender<Discovery>,
) {
    let mut reported = None;
    loop {
        let local = route::local_ip(listen, family);
        let uplink = match local {
            Some(local) => {
                Some(Uplink { local, mapping: request_port_mapping(mapper.as_mut(), local).await })
            }
            None => None,
        };
        if family == Family::V4 {
            permanent.set(mapper.as_ref().and_then(PortMapper::permanent_mapping));
        }

        if uplink != reported {
            match uplink {
                Some(Uplink { local, mapping }) => {
                    log::info!("port {} at {local}: {mapping}", listen.port)
                }
                None => log::info!("this machine has no {family} route any more"),
            }
        }
        reported = uplink;

        if results.send(Discovery::Uplink(family, uplink)).await.is_err() {
            return;
        }

        // Without a router the old lease stays overdue, and must not wake us again and again.
        let has_router = uplink.is_some_and(|uplink| uplink.mapping != Mapping::NotAsked);
        let renew_at = match &mapper {
            Some(mapper) if has_router => mapper.next_renewal(),
            _ => None,
        };

        // Wait for the next report. It comes early if the router must be asked again, or if our
        // address has changed. A timer returns the instant that it was set to.
        for _ in 0..CHECKS_PER_REPORT {
            let renewal = async {
                match renew_at {
                    Some(at) => Timer::at(at).await,
                    None => Timer::never().await,
                }
            };
            let woken_at = next_poll(Duration::from_millis(pace.address_ms)).or(renewal).await;
            if Some(woken_at) == renew_at || route::local_ip(listen, family) != local {
                break;
            }
        }
    }
}

/// A timer for the next multiple of `period`. All tasks count from the same moment, so that they
/// share their wake-ups.
fn next_poll(period: Duration) -> Timer {
    static ORIGIN: LazyLock<Instant> = LazyLock::new(now);
    let origin = *ORIGIN;
    let elapsed = Monotonic(milliseconds(now().duration_since(origin)));
    let end = period_end(elapsed, milliseconds(period));
    Timer::at(origin + Duration::from_millis(end.0))
}

async fn request_port_mapping(mapper: Option<&mut PortMapper>, local: IpAddr) -> Mapping {
    let router = route::router(Family::of(local), port_mapping::ROUTER_PORT);
    let (Some(mapper), Some(router)) = (mapper, router) else { return Mapping::NotAsked };
    mapper.renew_if_due(local, router).await
}
