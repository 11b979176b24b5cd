//! Looks up host names without holding up the node.
//!
//! Only the C library knows all the ways in which a machine finds names: `/etc/hosts`, DNS, mDNS.
//! Its `getaddrinfo` blocks, for half a minute if the name server is silent, and cannot be
//! cancelled. So each lookup runs on a thread of its own (`host/worker.rs`). A hostile
//! member can give names whose server never answers. It gets one lookup at a time, and the
//! operator's names never wait for it.

use std::collections::BTreeMap;
use std::rc::Rc;

use hypernode_core::contract::discovery::Discovery;
use hypernode_core::types::host_port::HostName;
use hypernode_core::types::key::PublicKey;
use smol::channel::Sender;
use smol::{LocalExecutor, Task};

use crate::host::worker;

/// The most lookups under way for members. Those for the operator are limited by the length of
/// `peers`.
const MEMBER_LOOKUPS_MAX: usize = 16;

/// Runs a limited number of host name lookups in the background.
pub(crate) struct Resolver {
    executor: Rc<LocalExecutor<'static>>,
    results: Sender<Discovery>,
    /// The running lookups, each with the member that announced the name. Invariant: a member has
    /// at most one.
    running: BTreeMap<HostName, (Option<PublicKey>, Task<()>)>,
}

impl Resolver {
    /// A resolver that sends its answers to `results`.
    pub(crate) fn new(
        executor: Rc<LocalExecutor<'static>>,
        results: Sender<Discovery>,
    ) -> Resolver {
        Resolver { executor, results, running: BTreeMap::new() }
    }

    /// Begins a lookup if there is room for it. Otherwise the core will ask again.
    pub(crate) fn resolve(&mut self, name: HostName, member: Option<PublicKey>) {
        self.running.retain(|_, (_, task)| !task.is_finished());
        let members: Vec<PublicKey> =
            self.running.values().filter_map(|(member, _)| *member).collect();
        let has_room = member
            .is_none_or(|member| !members.contains(&member) && members.len() < MEMBER_LOOKUPS_MAX);
        if has_room && !self.running.contains_key(&name) {
            let task = self.executor.spawn(look_up(name.clone(), self.results.clone()));
            self.running.insert(name, (member, task));
        }
    }
}

async fn look_up(name: HostName, results: Sender<Discovery>) {
    let found = worker::look_up(name.as_str(), 0).await;
    log::debug!("lookup of {}: {found:?}", name.as_str());
    let ips = found.into_iter().flatten().map(|address| address.ip().to_canonical()).collect();
    // Sending fails only when the driver has stopped.
    let _ = results.send(Discovery::Resolved { name, ips }).await;
}
