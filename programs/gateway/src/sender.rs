//! The thread of a gateway: stores the calls that come, hands them to members group by group, and publishes epochs.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use hypernode_kv::Store;
use hypernode_runner::ranges::{self, Numbered, Outcome, Ran};
use hypernode_runner::{Error, Fault, Program};
use smol::Timer;
use smol::channel::{self, Receiver, Sender};
use smol::future::FutureExt;

use crate::coordinator::Coordinator;
use crate::gateway::Nodes;
use crate::journal::{Journal, Key};
use crate::servers::Servers;

/// A member has so long to answer before the next is asked. The time doubles when none has.
const ANSWER_TIME: Duration = Duration::from_secs(4);
const ANSWER_TIME_MAX: Duration = Duration::from_secs(32);
const PAUSE: Duration = Duration::from_millis(250);

/// A call on its way to the disk.
pub(crate) struct Order {
    pub key: Option<Key>,
    pub call: Vec<u8>,
    pub stored: Sender<Result<u64, Error>>,
    pub result: Sender<Outcome>,
}

/// Wakes one task. Wake-ups that it has not seen count as one.
type Signal = (Sender<()>, Receiver<()>);

pub(crate) struct Work<'a> {
    journal: RefCell<Journal>,
    nodes: &'a Nodes,
    etcd: Option<Servers>,
    /// The clients that wait for a result.
    waiting: RefCell<BTreeMap<u64, Vec<Sender<Outcome>>>>,
    stored: Signal,
    confirmed: Signal,
}

impl<'a> Work<'a> {
    pub fn new(journal: Journal, nodes: &'a Nodes, etcd: Option<Servers>) -> Work<'a> {
        let (stored, confirmed) = (channel::bounded(1), channel::bounded(1));
        Work {
            journal: RefCell::new(journal),
            nodes,
            etcd,
            waiting: RefCell::default(),
            stored,
            confirmed,
        }
    }

    /// Runs until no more orders can come, or the gateway has to stop.
    pub async fn run(&self, orders: &Receiver<Order>) -> Result<(), Fault> {
        self.send().or(self.publish()).or(self.store(orders)).await
    }

    async fn store(&self, orders: &Receiver<Order>) -> Result<(), Fault> {
        while let Ok(first) = orders.recv().await {
            let more = std::iter::from_fn(|| orders.try_recv().ok());
            let all: Vec<_> = std::iter::once(first).chain(more.take(ranges::GROUP_MAX)).collect();
            let numbers =
                self.journal.borrow_mut().add(all.iter().map(|it| (it.key, &it.call[..])))?;
            for (order, stored) in all.into_iter().zip(numbers) {
                // Its client may have gone.
                let _ = order.stored.try_send(stored.clone().map(|it| it.0));
                match stored {
                    Ok((_, Some(outcome))) => _ = order.result.try_send(outcome),
                    Ok((number, None)) => self.wait(number, order.result),
                    Err(_) => {}
                }
            }
            let _ = self.stored.0.try_send(());
            smol::future::yield_now().await;
        }
        Ok(())
    }

    fn wait(&self, number: u64, result: Sender<Outcome>) {
        let mut waiting = self.waiting.borrow_mut();
        let clients = waiting.entry(number).or_default();
        clients.retain(|it| !it.is_closed());
        clients.push(result);
    }

    async fn send(&self) -> Result<(), Fault> {
        loop {
            let head = self.journal.borrow().head.clone();
            let Some(range) = head.range else {
                let range = persist(
                    "no range is leased yet",
                    |why| self.nodes.hold_up(why),
                    async || self.coordinator().lease(head.owner).await,
                )
                .await;
                log::info!("the gateway has range {range}");
                self.journal.borrow_mut().set_range(Some(range))?;
                continue;
            };
            if head.done == head.next {
                self.stored.1.recv().await.unwrap_or_default();
                continue;
            }
            let group = self.journal.borrow().group(range)?;
            match self.hand_over(&group).await {
                Ran::All(outcomes) => self.confirm(group.first, outcomes)?,
                // Two coordinators have given out the same number.
                Ran::Taken if group.first == 0 => self.journal.borrow_mut().set_range(None)?,
                Ran::Full => {
                    return Err(Fault::Broken(
                        "the key space has no room for another gateway".to_owned(),
                    ));
                }
                Ran::Taken | Ran::Gap | Ran::Used => {
                    return Err(Fault::Broken(format!(
                        "the members do not expect call {} of range {range}: this directory is a copy, a backup, or of another network",
                        group.first
                    )));
                }
            }
        }
    }

    /// Asks until the group has run, or each member that answers has said that it cannot.
    async fn hand_over(&self, group: &Numbered) -> Ran {
        let mut body = ranges::encode(group);
        if let Some(key) = &self.journal.borrow().key {
            let topic = format!("{}:{}", Store::NAME, self.nodes.space);
            body.extend(ranges::encode(&key.sign(&topic, group)));
        }
        let (path, body) = (self.nodes.path("calls"), hyper::body::Bytes::from(body));
        let (servers, mut time, mut refusers) = (&self.nodes.servers, ANSWER_TIME, BTreeSet::new());
        let attempt = async || {
            let answer = servers.ask(&path, Some(body.clone()), time).await;
            let (at, answer) = answer.inspect_err(|_| time = ANSWER_TIME_MAX.min(2 * time))?;
            match ranges::decode(&answer) {
                Ok(Ran::All(outcomes)) if outcomes.len() == group.calls.len() => {
                    return Ok(Ran::All(outcomes));
                }
                Ok(Ran::All(_)) | Err(_) => {}
                // All others have been asked since its first refusal.
                Ok(refusal) if refusers.contains(&at) => return Ok(refusal),
                Ok(_) => _ = refusers.insert(at),
            }
            servers.pass(at);
            Err(Error::Unavailable("a member has not run them".to_owned()))
        };
        persist("no member takes writes", |why| self.nodes.hold_up(why), attempt).await
    }

    fn confirm(&self, first: u64, outcomes: Vec<Outcome>) -> Result<(), Fault> {
        // The members remember these results until the next group, so clients need not wait for our disk.
        for (number, outcome) in (first..).zip(&outcomes) {
            let clients = self.waiting.borrow_mut().remove(&number);
            clients.iter().flatten().for_each(|client| _ = client.try_send(outcome.clone()));
        }
        let _ = self.confirmed.0.try_send(());
        self.journal.borrow_mut().confirm(&outcomes)
    }

    /// Writes do not wait for this. While etcd is away, epochs are skipped.
    async fn publish(&self) -> Result<(), Fault> {
        while self.etcd.is_some() {
            persist("no epoch is published", drop, async || {
                self.coordinator().publish(&self.nodes.epoch().await?).await
            })
            .await;
            self.confirmed.1.recv().await.unwrap_or_default();
        }
        smol::future::pending().await
    }

    fn coordinator(&self) -> Coordinator<'_> {
        let (servers, path) = match &self.etcd {
            Some(etcd) => (etcd, "/v3/kv/txn".to_owned()),
            None => (&self.nodes.servers, self.nodes.path("txn")),
        };
        Coordinator { servers, path, space: &self.nodes.space }
    }
}

/// Tries something until it works. It logs each new reason why it does not, and `tell` gets it.
async fn persist<T>(
    what: &str,
    tell: impl Fn(Option<String>),
    mut attempt: impl AsyncFnMut() -> Result<T, Error>,
) -> T {
    let mut said = None;
    loop {
        match attempt().await {
            Ok(result) => {
                tell(None);
                return result;
            }
            Err(Error::Unavailable(why) | Error::Stopped(why)) if said.as_ref() != Some(&why) => {
                tell(Some(format!("{what}: {why}")));
                log::warn!("{what}: {}", said.insert(why))
            }
            Err(_) => {}
        }
        Timer::after(PAUSE).await;
    }
}
