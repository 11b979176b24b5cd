//! Controls of a scenario: it can switch off hosts, split the network and lose votes at a moment that it chooses. A plan of
//! faults (`trouble.rs`) draws such moments from the seed.

use std::net::IpAddr;
use std::rc::Rc;

use hypernode_core::contract::event::step::Input;
use hypernode_core::contract::event::{Event, Fault, PeerId};
use hypernode_core::contract::ledger_news::LedgerNews;
use hypernode_core::types::message::{ByeReason, Message};
use hypernode_core::types::seal::Step;

use super::World;
use super::trouble::AFTERMATH_MS;
use crate::host::Crash;
use crate::network::other;

/// Who is on which side of a cut, by number of host.
pub type Sides = Vec<usize>;

/// Votes that get lost although connections stand.
#[derive(Debug, Clone)]
pub struct Loss {
    pub index: u64,
    pub step: Step,
    /// Whether a host gets none of them.
    pub to: Vec<bool>,
    /// From the first of them on, so long.
    pub for_ms: u64,
    /// When the first one was sent.
    pub since: Option<u64>,
}

impl World {
    /// The power of a host is gone, and stays so until it is started again.
    pub fn switch_off(&mut self, host: usize) {
        self.trace.mark(self.now, host, "off");
        self.hosts[host].wanted = false;
        if self.hosts[host].supervisor.is_some() {
            self.kill(host, true);
        }
        self.excuse();
    }

    /// The operator ends a process in order, and starts it again after a while.
    pub fn restart(&mut self, host: usize, after_ms: u64) {
        self.trace.mark(self.now, host, "restart");
        if self.hosts[host].supervisor.is_some() {
            self.kill(host, false);
        }
        self.start_at(host, self.now + after_ms);
        self.excuse();
    }

    /// The operator stops a node, which says goodbye to its peers. It stays off until it is started again.
    pub fn stop(&mut self, host: usize) {
        self.trace.mark(self.now, host, "stop");
        self.note_down(host, true);
        self.hosts[host].wanted = false;
        self.deliver(host, Input::Stopping, 0);
        let now = self.hosts[host].clock.now(self.now);
        if let Some(farewell) = self.hosts[host].node().and_then(|node| node.farewell(now)) {
            self.send(host, &self.net.of(host), Rc::new(farewell));
        }
        self.send(host, &self.net.of(host), Rc::new(Message::Bye(ByeReason::Stopping)));
        self.net.of(host).into_iter().for_each(|peer| self.close(peer, Fault::None));
        self.kill(host, false);
        self.excuse();
    }

    /// The line of a host dies, or works again. The host runs on, and nobody is told.
    pub fn set_line_dead(&mut self, host: usize, is_dead: bool) {
        if std::mem::replace(&mut self.hosts[host].is_line_dead, is_dead) == is_dead {
            return;
        }
        let sides = (0..self.hosts.len()).map(|other| usize::from(other == host)).collect();
        if is_dead {
            self.note_down(host, false);
            self.split(&sides, false);
        } else {
            self.rejoin(&sides);
            self.note_up(host);
        }
    }

    /// The line of a host gets a new address. Nothing arrives on its old connections any more, and neither side is told.
    pub fn change_address(&mut self, host: usize, ip: IpAddr) {
        self.trace.mark(self.now, host, "move");
        self.hosts[host].endpoint.ip = ip;
        for peer in self.net.of(host) {
            self.net.lose(peer);
            self.net.lose(other(peer));
        }
        self.net.through(host).into_iter().for_each(|peer| self.net.lose(peer));
        self.excuse();
    }

    /// The PoW ledger of a host has news.
    pub fn tell_ledger(&mut self, host: usize, news: LedgerNews) {
        self.deliver(host, Event::Ledger(news), 0);
    }

    /// A crash waits for a host.
    pub fn expect_crash(&mut self, host: usize, crash: Crash) {
        self.hosts[host].crash = Some(crash);
        self.excuse();
    }

    /// Nothing goes from one side to another any more. When it snaps, connections between them end at once with all that
    /// is on its way; otherwise they time out.
    pub fn split(&mut self, sides: &Sides, snaps: bool) {
        self.trace.mark(self.now, 0, "split");
        let ways = ways(sides);
        self.sever_ways(&ways);
        if snaps {
            self.snap(&ways);
        }
        self.excuse();
    }

    /// The sides hear each other again.
    pub fn rejoin(&mut self, sides: &Sides) {
        self.trace.mark(self.now, 0, "rejoin");
        self.mend_ways(&ways(sides));
        self.excuse();
    }

    /// Whoever is late now is late because of what was done to the world.
    fn excuse(&mut self) {
        let until = self.now + AFTERMATH_MS;
        for host in &mut self.hosts {
            host.disturbed_until = host.disturbed_until.max(until);
        }
    }

    /// Whether a scenario loses this message on its way to a peer's other end.
    pub(super) fn is_lost(&mut self, message: &Message, peer: PeerId) -> bool {
        if self.losses.is_empty() {
            return false;
        }
        let (to, now) = (self.net.host_of(peer), self.now);
        let mut lost = 0;
        for loss in &mut self.losses {
            let votes = votes_in(message, loss);
            if votes == 0 {
                continue;
            }
            let since = *loss.since.get_or_insert(now);
            if loss.to[to] && now < since + loss.for_ms {
                lost += votes;
            }
        }
        self.votes_lost += lost;
        lost > 0
    }
}

/// Votes in a message that a loss is about. Prepares also come as a whole.
fn votes_in(message: &Message, loss: &Loss) -> u64 {
    let ours = |index: u64, step: Step| (index, step) == (loss.index, loss.step);
    let mut quorum = None;
    if let Message::Prepared(prepared) = message {
        quorum = Some(&**prepared);
    }
    if let Message::Proposal(proposal) = message {
        quorum = proposal.prepared.as_ref();
    }
    let whole = quorum.filter(|it| ours(it.checkpoint.index, Step::Prepare));
    let whole = whole.map_or(0, |quorum| quorum.signatures.len());
    let single = message.votes().iter().filter(|vote| ours(vote.index, vote.step)).count();
    (single + whole) as u64
}

/// Both ways between hosts of different sides.
fn ways(sides: &Sides) -> Vec<(usize, usize)> {
    let pairs = (0..sides.len()).flat_map(|from| (0..sides.len()).map(move |to| (from, to)));
    pairs.filter(|(from, to)| sides[*from] != sides[*to]).collect()
}
