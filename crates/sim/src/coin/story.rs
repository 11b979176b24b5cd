//! Draws who holds what on a coin's network, and what happens to them. What people do in answer to
//! their nodes is not drawn here, but decided in `owners.rs` and `keepers.rs`.

use std::collections::{BTreeMap, VecDeque};
use std::ops::Range;

use hypernode_core::types::message::relay::FULL_MESH_MEMBERS_MAX;
use hypernode_core::types::pow::PowAddress;
use hypernode_core::types::rng::Rng;

use super::keepers::Keepers;
use super::log::Log;
use super::owners::Owners;
use super::strays::{Author, Strays};
use super::{LAUNCH_ROUNDS, ROUND_MS, healing_time, round_start};
use crate::honest_network::START_WINDOW_MS;
use crate::ledger::{Account, LedgerView, Transaction, address_of};
use crate::report::Options;
use crate::world::World;

/// The default of a network file, in coins.
const COLLATERAL: u64 = 10_000;
/// Accounts that own no host of their own are numbered from here, above all hosts.
const OTHER_ACCOUNTS: Account = 1 << 20;
/// The reward address that all nodes of the large holder share.
const LARGE_HOLDER: Account = OTHER_ACCOUNTS - 1;

/// Something that happens at a drawn time.
#[derive(Debug, Clone, Copy)]
enum Happening {
    Send(Transaction),
    /// The owner of a host has sold, and leaves it on for so many milliseconds at most.
    WaitForRelease(usize, u64),
    Unplug(usize),
    PlugIn(usize),
    View(usize, LedgerView),
    RollBack(usize),
    /// The keepers want this host as a reader, in place of the first one.
    ReplaceReader(usize),
    /// The keepers want to replace two of their keys.
    ReplaceKeys,
    /// A host loses its line, and somebody tries to send a restart beside it.
    CutOff(usize, Author),
    Reconnect(usize),
}

struct Holder {
    weight: u64,
    reward: Account,
    has_ledger: bool,
    /// When the host is first plugged in. With 0 it is registered before the launch.
    joins_at: u64,
    /// The host whose owner had this collateral first.
    collateral: usize,
}

/// The hosts of a run, and what is still to happen.
pub(super) struct Story {
    /// The first hosts are the founders, each with a ledger.
    pub founders: usize,
    pub readers: Vec<usize>,
    /// Whether the network has the rules of release 0.5.0.
    pub has_older_revision: bool,
    /// Whether the founders are light, and the boards reach each other only through them.
    pub has_light_relays: bool,
    holders: Vec<Holder>,
    /// Sorted by time.
    happenings: VecDeque<(u64, Happening)>,
    /// The time with faults.
    faulty: Range<u64>,
}

impl Story {
    pub(super) fn draw(options: &Options) -> Story {
        let mut rng = options.rng().fork("story");
        let nodes = options.nodes as usize;
        let founders = [3, 3, 3, 4, 5][rng.index(5)].min(nodes - 1);
        let is_large = nodes > FULL_MESH_MEMBERS_MAX;
        let mut story = Story {
            founders,
            readers: Vec::from_iter(0..if founders == 5 { 5 } else { 3 }),
            has_older_revision: rng.one_in(8),
            has_light_relays: options.rng().fork("relays").one_in(if is_large { 2 } else { 8 }),
            holders: draw_holders(nodes, founders, &mut rng.fork("holders")),
            happenings: VecDeque::new(),
            faulty: round_start(LAUNCH_ROUNDS)..healing_time(options),
        };
        if story.has_light_relays {
            for founder in &mut story.holders[..founders] {
                founder.weight = 1;
            }
        }

        story.draw_trade(&mut rng.fork("trade"));
        story.draw_refused_requests(&mut rng.fork("refused"));
        story.draw_absences(&mut rng.fork("absences"));
        story.draw_ledger_troubles(&mut rng.fork("ledgers"));
        story.draw_stray_restarts(&mut rng.fork("strays"));
        story.happenings.make_contiguous().sort_by_key(|(at, _)| *at);
        story
    }

    pub(super) fn weights(&self) -> Vec<u64> {
        self.holders.iter().map(|holder| holder.weight).collect()
    }

    /// For each owner's address, a number that all owners of the same collateral share.
    pub(super) fn collateral_of_owner(&self) -> BTreeMap<PowAddress, usize> {
        let holders = self.holders.iter().enumerate();
        holders.map(|(host, holder)| (address_of(host), holder.collateral)).collect()
    }

    /// When the last drawn thing happens.
    pub(super) fn last_time(&self) -> u64 {
        self.happenings.back().map_or(0, |(at, _)| *at)
    }

    /// Registers and starts the hosts that are there at the launch.
    pub(super) fn launch(&self, world: &mut World, rng: &mut Rng) {
        for (host, holder) in self.holders.iter().enumerate() {
            world.hosts[host].is_unplugged = holder.joins_at > 0;
            if holder.has_ledger {
                world.hosts[host].ledger_view = LedgerView::True;
            }
            if holder.joins_at == 0 {
                world.ledger.fund(host, holder.weight);
                world.ledger.send(self.registration(host));
            }
        }
        for host in 0..world.hosts.len() {
            world.start_at(host, rng.below(START_WINDOW_MS));
        }
    }

    /// Lets all happen whose time has come.
    pub(super) fn play(
        &mut self,
        world: &mut World,
        owners: &mut Owners,
        keepers: &mut Keepers,
        strays: &mut Strays,
        log: &mut Log,
    ) {
        while let Some(&(at, happening)) = self.happenings.front()
            && at <= world.now
        {
            self.happenings.pop_front();
            match happening {
                Happening::Send(transaction) => world.ledger.send(transaction),
                Happening::WaitForRelease(host, ms) => {
                    owners.wait_for_release(host, world.now + ms)
                }
                Happening::Unplug(host) => world.unplug(host),
                Happening::PlugIn(host) if owners.has_left(host) => {}
                Happening::PlugIn(host) => world.plug_in(host),
                Happening::View(host, view) => {
                    if world.hosts.iter().all(|machine| machine.ledger_view != LedgerView::Forked) {
                        world.ledger.fork_off();
                    }
                    world.hosts[host].ledger_view = view;
                }
                Happening::RollBack(blocks) => world.ledger.roll_back(blocks),
                Happening::ReplaceReader(host) => keepers.want_reader(host),
                Happening::ReplaceKeys => keepers.want_new_keys(),
                Happening::CutOff(host, author) => {
                    world.set_internet_down(host, true);
                    strays.begin_attempt(host, author);
                }
                Happening::Reconnect(host) => {
                    world.set_internet_down(host, false);
                    strays.end_attempt(host);
                }
            }
            log.tell(world.now, format!("{happening:?}"));
            if let Some(name) = happening.name() {
                log.count(name);
            }
        }
    }

    fn add(&mut self, at: u64, happening: Happening) {
        self.happenings.push_back((at, happening));
    }

    fn draw_time(&self, rng: &mut Rng) -> u64 {
        self.faulty.start + rng.below(self.faulty.end - self.faulty.start)
    }

    fn registration(&self, host: usize) -> Transaction {
        Transaction::Register { owner: host, reward: self.holders[host].reward, host }
    }

    /// Draws who comes late, who sells, and who registers anew.
    fn draw_trade(&mut self, rng: &mut Rng) {
        let boards = self.founders..self.holders.len();
        let (mut latecomers, mut early): (Vec<usize>, Vec<usize>) =
            boards.partition(|_| rng.one_in(4));
        let sellers_in_ten = [1, 3, 6][rng.index(3)];
        // Half of the sellers sell together, as they do when the price falls.
        let crash_at = self.draw_time(rng);
        // Now and then the last founder trades too.
        if rng.one_in(4) {
            early.push(self.founders - 1);
        }
        for host in early {
            let at = if rng.one_in(2) { crash_at } else { self.draw_time(rng) };
            if rng.below(10) < sellers_in_ten {
                let buyer = if rng.one_in(2) { latecomers.pop() } else { None };
                self.add_sale(at, host, buyer, rng);
            } else if rng.one_in(4) {
                self.add_new_registration(at, host, rng);
            }
        }
        for host in latecomers {
            let at = self.draw_time(rng);
            let coins = self.holders[host].weight * COLLATERAL;
            self.add(
                at,
                Happening::Send(Transaction::Transfer { from: None, to: Some(host), coins }),
            );
            self.add_newcomer(at, host, rng);
        }
    }

    /// An owner sells one coin, or all of the collateral. A buyer registers a node with it at once.
    fn add_sale(&mut self, at: u64, host: usize, buyer: Option<usize>, rng: &mut Rng) {
        let weight = self.holders[host].weight;
        let coins = if buyer.is_none() && rng.one_in(2) { 1 } else { weight * COLLATERAL };
        self.add(at, Happening::Send(Transaction::Transfer { from: Some(host), to: buyer, coins }));
        // The manual asks a reader to keep running.
        if host >= self.founders {
            let patience_ms = (4 + rng.below(8)) * ROUND_MS;
            self.add(at, Happening::WaitForRelease(host, patience_ms));
        }
        if let Some(buyer) = buyer {
            self.holders[buyer].weight = weight;
            self.holders[buyer].collateral = host;
            self.add_newcomer(at, buyer, rng);
        }
    }

    /// A holder registers, and plugs the board in up to two rounds before or after that.
    fn add_newcomer(&mut self, at: u64, host: usize, rng: &mut Rng) {
        self.holders[host].joins_at = at + rng.below(4 * ROUND_MS) - 2 * ROUND_MS;
        self.add(self.holders[host].joins_at, Happening::PlugIn(host));
        self.add(at, Happening::Send(self.registration(host)));
    }

    /// An owner unregisters, and registers again with another reward address, perhaps with more coins.
    fn add_new_registration(&mut self, at: u64, host: usize, rng: &mut Rng) {
        self.add(at, Happening::Send(Transaction::Unregister { owner: host, host }));
        let delays_ms = [0, rng.below(4 * ROUND_MS)];
        let at = at + delays_ms[rng.index(2)];
        let coins = rng.below(3) * COLLATERAL;
        self.add(at, Happening::Send(Transaction::Transfer { from: None, to: Some(host), coins }));
        let reward = OTHER_ACCOUNTS + host;
        self.add(at, Happening::Send(Transaction::Register { owner: host, reward, host }));
    }

    /// Draws requests that the ledger must refuse as long as the first founder is registered.
    fn draw_refused_requests(&mut self, rng: &mut Rng) {
        let rich = OTHER_ACCOUNTS - 2;
        let poor = OTHER_ACCOUNTS - 3;
        let host = rng.index(self.holders.len());
        for (to, coins) in [(rich, 3 * COLLATERAL), (poor, COLLATERAL - 1)] {
            self.add(0, Happening::Send(Transaction::Transfer { from: None, to: Some(to), coins }));
        }
        for request in [
            Transaction::Register { owner: rich, reward: rich, host: 0 },
            Transaction::Register { owner: poor, reward: poor, host },
            Transaction::Register { owner: 0, reward: 0, host },
            Transaction::Unregister { owner: rich, host },
            Transaction::Unregister { owner: 0, host: host.max(1) },
        ] {
            let at = self.draw_time(rng);
            self.add(at, Happening::Send(request));
        }
    }

    /// Draws up to two groups that vanish at once. Their hosts come back together, one by one, or never.
    fn draw_absences(&mut self, rng: &mut Rng) {
        let group_count = [0, 1, 1, 1, 2][rng.index(5)];
        for _ in 0..group_count {
            let at = self.draw_time(rng);
            let percent = [0, 30, 50, 50, 87][rng.index(5)];
            let away_ms = ROUND_MS + rng.below(8 * ROUND_MS);
            let spread_ms = [1, ROUND_MS, 6 * ROUND_MS][rng.index(3)];
            let is_for_good = rng.one_in(5);
            for host in 0..self.holders.len() {
                let Holder { reward, joins_at, has_ledger, .. } = self.holders[host];
                let is_drawn =
                    if percent == 0 { reward == LARGE_HOLDER } else { rng.below(100) < percent };
                if !is_drawn || joins_at > at {
                    continue;
                }
                self.add(at, Happening::Unplug(host));
                // Whoever may be a reader comes back.
                if !is_for_good || has_ledger {
                    let back_at = at + away_ms + rng.below(spread_ms);
                    self.add(back_at, Happening::PlugIn(host));
                }
            }
        }
    }

    /// Draws a keeper who restarts beside a node without a line, and a thief who does the same.
    fn draw_stray_restarts(&mut self, rng: &mut Rng) {
        let first = rng.index(self.holders.len());
        let second = (first + 1) % self.holders.len();
        for (host, author) in [(first, Author::HastyKeeper), (second, Author::Thief)] {
            if !rng.one_in(4) {
                continue;
            }

            let at = self.draw_time(rng);
            self.add(at, Happening::CutOff(host, author));
            let offline_ms = (4 + rng.below(6)) * ROUND_MS;
            self.add(at + offline_ms, Happening::Reconnect(host));
            if author == Author::Thief {
                self.add(at + 1, Happening::ReplaceKeys);
            }
        }
    }

    fn draw_ledger_troubles(&mut self, rng: &mut Rng) {
        let servers =
            Vec::from_iter((0..self.holders.len()).filter(|host| self.holders[*host].has_ledger));
        for _ in 0..rng.below(4) {
            let host = servers[rng.index(servers.len())];
            let at = self.draw_time(rng);
            let views = [
                LedgerView::Late(1 + rng.index(30)),
                LedgerView::Frozen,
                LedgerView::Forked,
                LedgerView::Lying,
            ];
            let view = views[rng.index(views.len())];
            self.add(at, Happening::View(host, view));
            let until = self.faulty.end.min(at + rng.below(6 * ROUND_MS));
            self.add(until, Happening::View(host, LedgerView::True));
        }
        for _ in 0..rng.below(4) {
            // The deeper rollbacks undo registrations that are sealed already.
            let shallow = rng.index(2);
            let deep = rng.index(30);
            let blocks = 1 + [shallow, deep][rng.index(2)];
            let at = self.draw_time(rng);
            self.add(at, Happening::RollBack(blocks));
        }
        if rng.one_in(2) {
            // The first founder does not sell. If it is drawn, the list changes nothing.
            let others = servers
                .iter()
                .filter(|server| **server < self.founders && !self.readers[1..].contains(server));
            let host = others.copied().next_back().unwrap_or(0);
            let at = self.draw_time(rng);
            self.add(at, Happening::ReplaceReader(host));
        }
    }
}

impl Happening {
    /// Its name among the counts of a run, if it is counted.
    fn name(self) -> Option<&'static str> {
        match self {
            Happening::Send(Transaction::Transfer { from: Some(_), .. }) => Some("sales"),
            Happening::Unplug(_) => Some("absences"),
            Happening::View(_, view) if view != LedgerView::True => Some("wrong_ledgers"),
            Happening::RollBack(_) => Some("rollbacks"),
            _ => None,
        }
    }
}

/// Draws the stakes: mostly heavy ones as on Bismuth, mostly light ones, or any. In half of the runs
/// one holder has many of the boards.
fn draw_holders(nodes: usize, founders: usize, rng: &mut Rng) -> Vec<Holder> {
    let weights: &[u64] = [&[3, 3, 3, 3, 2, 1][..], &[1, 1, 1, 1, 1, 3], &[1, 2, 3]][rng.index(3)];
    let large_holders_percent = [0, 0, 40, 70][rng.index(4)];
    let mut holders = Vec::new();
    for host in 0..nodes {
        let is_large = host >= founders && rng.below(100) < large_holders_percent;
        holders.push(Holder {
            weight: weights[rng.index(weights.len())],
            reward: if is_large { LARGE_HOLDER } else { host },
            has_ledger: host < founders || rng.one_in(6),
            joins_at: 0,
            collateral: host,
        });
    }
    holders
}
