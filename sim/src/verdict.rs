//! What must hold when a healed network has had its time: one chain that grows, nothing lost, and disks that agree with
//! what the nodes say.

use std::collections::{BTreeMap, BTreeSet};

use hypernode_core::consensus::instance::timeout_ms;
use hypernode_core::contract::limits::Limits;
use hypernode_core::contract::note::ClockDistrust;
use hypernode_core::contract::pruned::Floor;
use hypernode_core::contract::tables::{self, Reader, StoredSeal, Table};
use hypernode_core::monitor::health::{Reason, judge};
use hypernode_core::node::{Node, Setup};
use hypernode_core::rules::quorum::Electorate;
use hypernode_core::rules::sealed::Anchor;
use hypernode_core::rules::state::ChainState;
use hypernode_core::types::clock::{Round, Slot};
use hypernode_core::types::hash::{BlockHash, hash};
use hypernode_core::types::point::Point;
use hypernode_core::types::tx::{Statement, Subject, TxKey};

use super::checks::said_by;
use super::host::Host;
use super::oracle::Judged;
use super::world::World;

/// Views looked at for an honest proposer: where only villains vote there is none.
const LOST_VIEWS_MAX: u32 = 64;

impl World {
    /// Blocks and seals go on, unless clocks were ahead (`docs/protocol.md` §3). If a round that is still to come is sealed, both
    /// wait for it. If it is only prepared, seals wait. Then the hosts must say so.
    pub fn check_progress(&mut self, round: Round) {
        if self.newest_sealed_round() > round {
            let honest = (0..self.hosts.len()).filter(|index| self.hosts[*index].honest);
            return self.check_reason(honest.collect(), "sealed_ahead");
        }
        self.check_agreement(round);
        let before = Round(round.0.saturating_sub(1));
        if self.had_time_to_seal(before) {
            self.check_seals_or_reason(before);
        }
    }

    /// As `check_seals`, unless a round that is not over is prepared. Then the hosts that know of it must say so.
    pub fn check_seals_or_reason(&mut self, round: Round) {
        let honest = (0..self.hosts.len()).filter(|index| self.hosts[*index].honest);
        let prepared = |index: usize| self.checks.prepared_round(index, &self.hosts[index]);
        let is_awaited = |prepared: Round| {
            let is_to_come = Some(prepared) > self.round();
            is_to_come
                || (self.now < self.end_of_forging(prepared.0) && !self.all_have_sealed(round))
        };
        let waiting: Vec<usize> =
            honest.filter(|it| prepared(*it).is_some_and(is_awaited)).collect();
        match waiting.is_empty() {
            true => self.check_seals(round),
            false => self.check_reason(waiting, "prepared_ahead"),
        }
    }

    /// Each of these hosts gives this reason for its health. Or it gives `clock`, because its own key has signed later slots.
    fn check_reason(&mut self, hosts: Vec<usize>, code: &str) {
        for index in hosts {
            let reasons = self.status(index).map(|status| judge(&status).reasons);
            let says_so = |reason: &Reason| reason.code == code || reason.code == "clock";
            if !reasons.is_some_and(|it| it.iter().any(says_so)) {
                let what = format!("does not say why it waits ({code})");
                self.checks.violation(self.now, Some(index), what);
            }
        }
    }

    /// The round of the newest seal that an honest host has adopted.
    pub fn newest_sealed_round(&self) -> Round {
        let honest = (0..self.hosts.len()).filter(|index| self.hosts[*index].honest);
        let adopted = honest.filter_map(|index| self.checks.seals.adopted(index));
        adopted.map(|checkpoint| checkpoint.round).max().unwrap_or_default()
    }

    /// The honest hosts share one tip, in the round that is nearly over, and it is the best chain any of them holds.
    pub fn check_agreement(&mut self, round: Round) {
        let honest: Vec<usize> =
            (0..self.hosts.len()).filter(|index| self.hosts[*index].honest).collect();
        for index in &honest {
            if self.hosts[*index].node().is_none() {
                self.checks.violation(self.now, Some(*index), "does not run after healing");
            }
        }
        // Whoever has signed slots to come stays on his own blocks of them until then.
        let waits = |index: usize| {
            let distrust = self.status(index).and_then(|status| status.clock.distrust);
            distrust == Some(ClockDistrust::BeforeLastSignature)
        };
        let settled = honest.iter().filter(|index| !waits(**index));
        let tips: BTreeSet<BlockHash> =
            settled.map(|index| self.checks.tips[*index].hash).collect();
        if tips.len() > 1 {
            let list = honest.iter().map(|index| {
                let tip = self.checks.tips[*index].hash;
                format!("{index}: {}", self.checks.oracle.describe(&tip))
            });
            let what = format!("no agreement: {}", list.collect::<Vec<_>>().join(", "));
            self.checks.violation(self.now, None, what);
        }
        for index in &honest {
            if let Some(better) = self.checks.better_held(*index, &self.hosts[*index], self.now) {
                let better = self.checks.oracle.describe(&better);
                let what = format!("holds {better}, which is better than its tip");
                self.checks.violation(self.now, Some(*index), what);
            }
        }
        // If all of them wait, nobody forges.
        let Some(tip) = tips.first() else { return };
        let is_old = self.checks.oracle.get(tip).is_none_or(|tip| tip.round < round);
        if is_old && !self.is_silent_round(round) {
            self.checks.violation(self.now, None, format!("no block in round {round}"));
        }
    }

    /// Nothing that an honest host held when the network healed, and nothing it said since, is missing in its chain.
    pub fn check_messages(&mut self, heal: u64, healed: Round, last: Round) {
        let Some(tip) = self.best_honest() else { return };
        let chain = self.checks.oracle.chain(&tip.hash);
        let chained: BTreeSet<TxKey> =
            chain.iter().flat_map(|block| block.keys.iter().copied()).collect();
        let honest: BTreeSet<_> =
            self.hosts.iter().filter(|host| host.honest).map(Host::public).collect();
        // A message of the last round may still be on its way.
        let later = self.checks.messages.values().filter(|seen| seen.time >= heal);
        // A host whose clock was ahead may have signed a message for a future round, and send it only after the network has healed.
        // The others refuse it as too early. So we do not expect a message that was sent more than a slot before its first round.
        let slot_ms = self.participants.network.clock.slot_ms;
        let later = later.filter(|seen| seen.time + slot_ms >= self.start_of(seen.first_round.0));
        let later = later.map(|seen| seen.key);
        // What one host holds alone may have come too early for all others, from a clock that was ahead.
        let shared = self.checks.due.iter().filter(|(_, holders)| **holders > 1);
        let mut due: BTreeSet<TxKey> = later
            .chain(shared.map(|(key, _)| *key))
            .filter(|key| said_by(key, healed, &honest) && !said_by(key, last.next(), &honest))
            .filter(|key| !chained.contains(key))
            .collect();
        // A clock that was ahead by a round may have filled all slots in which a message could still come into a block.
        let forged = &self.checks.forged;
        let since = |hash: &BlockHash| forged.get(hash).is_some_and(|at| *at >= heal);
        let blocks = chain.iter().filter(|it| honest.contains(&it.forger) && since(&it.point.hash));
        let rounds: BTreeSet<Round> = blocks.clone().map(|block| block.round).collect();
        due.retain(|key| match key.statement() {
            Some(said) if said.subject == Subject::TestReports => {
                // Reports are valid in one round only, and a host that is silent at its start sends them afterwards.
                let round = said.round.next();
                let host = self.participants.host_of(&said.sender);
                let sent = host.and_then(|host| self.silent_until(host, self.start_of(round.0)));
                let mut of_round = blocks.clone().filter(|block| block.round == round);
                of_round.any(|block| forged.get(&block.point.hash).copied() >= sent)
            }
            Some(said) => rounds.contains(&said.round) || rounds.contains(&said.round.next()),
            None => true,
        });
        // When all hosts restart at once, the mempools are gone. Each host sends its heartbeat of the present round again, but no older one.
        let is_lost = |said: Statement| {
            said.subject == Subject::Heartbeat
                && self.all_restarted_at >= Some(self.start_of(said.round.0 + 1))
        };
        due.retain(|key| !key.statement().is_some_and(is_lost));
        // A ballot can be lost when its host starts again. The host sends another one as long as the sealed state does not show it.
        let ballots = chained.iter().filter_map(TxKey::statement);
        let ballots: Vec<Statement> = ballots.filter(|it| it.subject == Subject::Ballot).collect();
        due.retain(|key| match key.statement() {
            Some(Statement { subject: Subject::Ballot, sender, round }) => {
                !ballots.iter().any(|it| it.sender == sender && it.round > round)
            }
            Some(_) | None => true,
        });
        // A fork that rests on another anchor plans other tests: what was said there of its tests no block here may hold.
        // The last block before a round is the same for every block of that round and the next on one chain, so that one
        // look at its end is enough; and whether this is the chain to end on is another check's question.
        for reports in &self.checks.reports {
            if self.checks.oracle.is_unplanned(&tip.hash, reports) {
                due.remove(&reports.key());
            }
        }
        for key in due.into_iter().take(3) {
            let what = format!("a message never came into a block: {key:?}");
            self.checks.violation(self.now, None, what);
        }
    }

    /// What an honest host has promised to write is in the chain, once, unless the host has lost its disk. What it has promised in the
    /// last rounds may still be on its way: it takes orders for two rounds ahead.
    pub fn check_records(&mut self, last: Round) {
        let Some(tip) = self.best_honest() else { return };
        let chain = self.checks.oracle.chain(&tip.hash);
        let mut times: BTreeMap<&str, u64> = BTreeMap::new();
        for record in chain.iter().flat_map(|block| &block.records) {
            *times.entry(record.text.as_str()).or_default() += 1;
        }
        let mut wrong = Vec::new();
        for (host, round, text) in &self.checks.promised {
            let may_be_lost = self.hosts[*host].disk.restores > 0 || round.0 + 4 > last.0;
            match times.get(text.as_str()) {
                _ if !self.hosts[*host].honest => {}
                None if may_be_lost => {}
                Some(1) => {}
                count => wrong.push((
                    *host,
                    format!("{text:?} of round {round} is written {} times", count.unwrap_or(&0)),
                )),
            }
        }
        for (host, what) in wrong.into_iter().take(3) {
            self.checks.violation(self.now, Some(host), what);
        }
    }

    /// The slots of healed rounds are filled, for the most part, and a node that left one empty has said why.
    pub fn check_duties(&mut self, rounds: std::ops::Range<u64>) {
        let (mut filled, mut all) = (0, 0);
        let Some(tip) = self.best_honest() else { return };
        for round in rounds.clone().map(Round) {
            let Some(draw) = self.checks.oracle.draw(&tip.hash, round) else { continue };
            if round.0 % draw.beat_rounds > 0 {
                continue;
            }
            for (slot, juror) in
                draw.jurors.iter().enumerate().take(self.participants.network.clock.slots as usize)
            {
                let slot = Slot(u32::try_from(slot).expect("few slots"));
                let is_juror = |host: &Host| {
                    host.honest && self.participants.network.address_of(&host.public()) == *juror
                };
                let Some(host) = self.hosts.iter().position(is_juror) else { continue };
                all += 1;
                match self.checks.duties.get(&(host, round, slot)) {
                    Some(None) => filled += 1,
                    Some(Some(_)) => {}
                    // It forged there with its clock ahead, and died before it could say so. `status` shows it all the same.
                    None if self.has_duty(host, round, slot) => {}
                    None => {
                        let what = format!("says nothing of its slot {slot} in round {round}");
                        self.checks.violation(self.now, Some(host), what);
                    }
                }
            }
        }
        if filled * 2 < all {
            let what = format!("{filled} of {all} slots filled in rounds {rounds:?}");
            self.checks.violation(self.now, None, what);
        }
    }

    fn has_duty(&self, host: usize, round: Round, slot: Slot) -> bool {
        self.hosts[host].disk.get(Table::Duties, &tables::duty_key(round, slot)).is_some()
    }

    /// Each disk is what replaying its chain gives, and a node opened on it is where the running one is.
    pub fn check_disks(&mut self) {
        for index in 0..self.hosts.len() {
            let host = &self.hosts[index];
            let Some(node) = host.node().filter(|_| host.honest) else { continue };
            let now = host.clock.now(self.now);
            let setup = Setup {
                network: host.network.as_ref().unwrap_or(&self.participants.network).clone(),
                key: host.key.clone(),
                seed: hash("check", &[]),
                built: now.wall,
                signed: host.disk.signed,
                seen: host.disk.seen,
                verifier: self.participants.verifier.clone(),
                limits: Limits::default(),
                listen: host.endpoint,
                public: None,
                entry_points: Vec::new(),
                contact: None,
                is_metered: false,
            };
            let said = node.status(now).tip;
            let what = match Node::open(setup, now, &host.disk) {
                Err(error) => Some(format!("cannot be opened again: {error}")),
                Ok(opened) if opened.status(now).tip != said => {
                    Some("has another tip when it is opened again".to_owned())
                }
                Ok(_) if said.point != self.checks.tips[index] => {
                    Some("says another tip than it has".to_owned())
                }
                Ok(_) if Floor::of(&host.disk) != Floor::default() => {
                    self.check_pruned(index, &self.checks.oracle.chain(&said.point.hash)).err()
                }
                Ok(_) => replay(
                    host,
                    &self.checks.oracle.chain(&said.point.hash),
                    &self.participants.anchor,
                ),
            };
            if let Some(what) = what {
                self.checks.violation(self.now, Some(index), what);
            }
        }
    }

    /// Whether every honest host has adopted a seal of this round, or of a later one.
    pub fn all_have_sealed(&self, round: Round) -> bool {
        let honest = (0..self.hosts.len()).filter(|index| self.hosts[*index].honest);
        let mut adopted = honest.map(|index| self.checks.seals.adopted(index));
        adopted.all(|adopted| adopted.is_some_and(|checkpoint| checkpoint.round >= round))
    }

    /// How long the open instance may take to come to a view whose proposer is honest: those before need not propose, and
    /// time out before the prepares and after the commits.
    pub fn lost_to_proposers_ms(&self) -> u64 {
        let honest = (0..self.hosts.len()).filter(|index| self.hosts[*index].honest);
        let adopted = honest.filter_map(|index| self.checks.seals.adopted(index));
        let newest = adopted.max_by_key(|checkpoint| checkpoint.index);
        let sealed = newest.and_then(|newest| self.checks.oracle.sealed(&newest.id()));
        let Some(sealed) = sealed else { return 0 };
        let (network, state) = (&self.participants.network, &sealed.state);
        let (electorate, index) = (Electorate::new(&state.voters), sealed.checkpoint.index + 1);
        let is_honest = |view: u32| {
            let proposer = electorate.proposer(network, &state.beacon, index, view);
            let key = proposer.and_then(|at| electorate.voter(at)).map(|voter| voter.public_key);
            let host = key.and_then(|key| self.participants.host_of(&key));
            host.is_none_or(|host| self.hosts[host].honest)
        };
        let lost = (0..LOST_VIEWS_MAX).take_while(|view| !is_honest(*view));
        lost.map(|view| 2 * timeout_ms(network.clock.slot_ms, view)).sum()
    }

    /// Every honest host has adopted a seal of this round, or of a later one.
    pub fn check_seals(&mut self, round: Round) {
        for index in (0..self.hosts.len()).filter(|index| self.hosts[*index].honest) {
            let adopted = self.checks.seals.adopted(index);
            if adopted.is_some_and(|checkpoint| checkpoint.round >= round) {
                continue;
            }
            let newest = adopted.map_or_else(
                || "no seal".to_owned(),
                |it| format!("seal {} of round {}", it.index, it.round),
            );
            let what = format!("has {newest}, and not one of round {round}");
            self.checks.violation(self.now, Some(index), what);
        }
    }

    /// Where agreement is broken, honest hosts have stopped: one at least, and all that have seen both checkpoints for
    /// their last seal.
    pub fn check_broken(&mut self) {
        let conflicts: Vec<u64> = self.checks.seals.conflicts().collect();
        let Some(first) = conflicts.first() else { return };
        let is_honest = |host: &usize| self.hosts[*host].honest;
        let (halted, noticed) = (&self.checks.seals.halted, &self.checks.seals.noticed);
        let nobody = !halted.iter().any(is_honest);
        let on: Vec<usize> = noticed.difference(halted).copied().filter(is_honest).collect();
        if nobody {
            let what = format!("two checkpoints are certified for seal {first}, and nobody halts");
            self.checks.violation(self.now, None, what);
        }
        for host in on {
            let what = "goes on with two checkpoints for its last seal";
            self.checks.violation(self.now, Some(host), what);
        }
    }

    /// The newest seal that every honest host has adopted.
    pub fn seals(&self) -> u64 {
        let honest = (0..self.hosts.len()).filter(|index| self.hosts[*index].honest);
        honest
            .map(|index| self.checks.seals.adopted(index).map_or(0, |it| it.index))
            .min()
            .unwrap_or(0)
    }

    /// The tip of the first honest host.
    pub fn best_honest(&self) -> Option<Point> {
        self.hosts.iter().position(|host| host.honest).map(|index| self.checks.tips[index])
    }
}

/// Goes through the best chain from genesis and compares what is stored with what it must be.
fn replay(host: &Host, chain: &[&Judged], genesis: &Anchor) -> Option<String> {
    let seals = host.disk.rows(Table::Seals);
    let sealed: BTreeSet<BlockHash> = seals
        .filter_map(|(_, row)| tables::parse::<StoredSeal>(row))
        .map(|stored| stored.checkpoint().block)
        .collect();
    let mut state = ChainState::genesis(genesis);
    for block in chain {
        let Point { height, hash } = block.point;
        let record = tables::main_record(&host.disk, height);
        let Some(record) = record.filter(|record| record.hash == hash) else {
            return Some(format!("has another block at height {height}"));
        };
        let header = tables::header(&host.disk, &block.point);
        let body = tables::body(&host.disk, &block.point);
        let Some((header, body)) = header.zip(body) else {
            return Some(format!("has no block at height {height}"));
        };
        // Taking back the first block above a seal needs nothing of what the seal has closed.
        let mut header = header.header.header;
        if let Some(seal) = host.listed_at(&block.point) {
            // For those above it, it is as if it named the checkpoint.
            header.seal = seal;
        }
        let undo = state.apply_in(block.beats(), &header, &body);
        if undo != record.undo && !sealed.contains(&block.previous) {
            return Some(format!("would undo the block at height {height} wrongly"));
        }
    }
    let above = host.disk.rows(Table::Main).count();
    (above != chain.len()).then(|| format!("has {above} blocks in a chain of {}", chain.len()))
}
