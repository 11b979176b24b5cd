//! The checks after the faults have ended and the network has had time to recover: there is one
//! growing chain, nothing is lost, and the disks agree with what the nodes report.

use std::collections::{BTreeMap, BTreeSet};

use hypernode_core::consensus::instance::timeout_ms;
use hypernode_core::contract::limits::Limits;
use hypernode_core::contract::note::ClockDistrust;
use hypernode_core::contract::pruned::Floor;
use hypernode_core::contract::tables::{self, DbView, StoredSeal, Table};
use hypernode_core::node::{Node, Setup};
use hypernode_core::rules::quorum::Electorate;
use hypernode_core::rules::sealed::Anchor;
use hypernode_core::rules::state::ChainState;
use hypernode_core::types::clock::{Height, Round, SealIndex, Slot};
use hypernode_core::types::hash::{BlockHash, hash};
use hypernode_core::types::point::Point;
use hypernode_core::types::tx::{Statement, Subject, TxKey};

use super::checks::is_recent_statement_by;
use super::honest_network::{adopted_seal_index, run_while};
use super::host::Host;
use super::oracle::{CheckedBlock, ValidSeal};
use super::world::World;

/// How many views are searched for an honest proposer. There is none if all voters are Byzantine.
const PROPOSER_SEARCH_VIEWS_MAX: u32 = 64;
/// How long a block that one honest host follows may take to reach the others, without faults.
const AGREEMENT_DEADLINE_MS: u64 = 10_000;
/// How often the chains are compared while a block is on its way.
const AGREEMENT_POLL_MS: u64 = 100;

impl World {
    /// Checks that blocks and seals continue. Clocks that were ahead are an excuse
    /// (`docs/protocol.md` §3): if a future round is sealed, both wait for it, and if it is only
    /// prepared, seals wait. The hosts must then report why they wait.
    pub(crate) fn check_progress(&mut self, round: Round) {
        if self.newest_sealed_round() > round {
            self.check_health_reason(self.honest_hosts().collect(), "sealed_ahead");
            return;
        }
        self.check_agreement(round);
        let before = Round(round.0.saturating_sub(1));
        if self.had_time_to_seal(before) {
            self.check_sealed_or_explained(before);
        }
    }

    /// As `check_seals`, unless a round that is not over is prepared. Then the hosts that know of
    /// it must say so.
    pub(crate) fn check_sealed_or_explained(&mut self, round: Round) {
        let waiting: Vec<usize> =
            self.honest_hosts().filter(|host| self.awaits_prepared_round(*host, round)).collect();
        if waiting.is_empty() {
            self.check_seals(round);
        } else {
            self.check_health_reason(waiting, "prepared_ahead");
        }
    }

    /// Whether a host knows of a prepared round that is not over, and so may lack `round`'s seal.
    fn awaits_prepared_round(&self, host: usize, round: Round) -> bool {
        let Some(prepared) = self.checks.prepared_round(host, &self.hosts[host]) else {
            return false;
        };
        let is_to_come = Some(prepared) > self.round();
        is_to_come || (self.now < self.end_of_forging(prepared.0) && !self.all_have_sealed(round))
    }

    /// Checks that each of these hosts reports the health reason `code`. It may report `clock`
    /// instead, if its own key has signed later slots.
    fn check_health_reason(&mut self, hosts: Vec<usize>, code: &str) {
        for index in hosts {
            let says_so = self.verdict(index).is_some_and(|verdict| {
                verdict.reasons.iter().any(|reason| reason.code == code || reason.code == "clock")
            });
            if !says_so {
                let what = format!("does not say why it waits ({code})");
                self.checks.blame(self.now, index, what);
            }
        }
    }

    /// The newest seal that any honest host has adopted.
    pub(crate) fn newest_honest_seal(&self) -> Option<&ValidSeal> {
        let adopted = self.honest_hosts().filter_map(|host| self.checks.seals.newest_adopted(host));
        self.checks.oracle.seal_by_id(&adopted.max_by_key(|checkpoint| checkpoint.index)?.id())
    }

    /// The round of the newest block that is final at an honest host.
    pub(crate) fn newest_sealed_round(&self) -> Round {
        self.honest_hosts().filter_map(|index| self.final_round(index)).max().unwrap_or_default()
    }

    /// The round of a host's tip if that is certified, or else of its newest round seal.
    fn final_round(&self, host: usize) -> Option<Round> {
        let tip = self.checks.oracle.get(&self.checks.tips[host].hash);
        let tip = tip.filter(|tip| self.checks.seals.is_certified(&tip.point.hash));
        let sealed_round = self.checks.seals.newest_adopted(host).map(|seal| seal.round);
        tip.map(|tip| tip.round).max(sealed_round)
    }

    /// Checks that the honest hosts share one chain, that it reaches `round`, and that none of them
    /// holds a better one. If their tips differ, time advances: see `wait_for_agreement`.
    pub(crate) fn check_agreement(&mut self, round: Round) {
        let honest: Vec<usize> = self.honest_hosts().collect();
        for index in &honest {
            if self.hosts[*index].node().is_none() {
                self.checks.blame(self.now, *index, "does not run after healing");
            }
        }
        let tips = self.wait_for_agreement(round);
        if tips.len() > 1 {
            let list = honest.iter().map(|index| {
                let tip = self.checks.tips[*index].hash;
                format!("{index}: {}", self.checks.oracle.describe(&tip))
            });
            let what = format!("no agreement: {}", list.collect::<Vec<_>>().join(", "));
            self.checks.report_violation(self.now, None, what);
        }
        for index in &honest {
            if let Some(better) = self.checks.find_better_tip(*index, &self.hosts[*index], self.now)
            {
                let better = self.checks.oracle.describe(&better);
                let what = format!("holds {better}, which is better than its tip");
                self.checks.blame(self.now, *index, what);
            }
        }
        // If all hosts wait for future slots, nobody forges.
        let Some(tip) = tips.first() else { return };
        let is_old = self.checks.oracle.get(tip).is_none_or(|tip| tip.round < round);
        if is_old && !self.may_all_be_silent(round) {
            self.checks.report_violation(self.now, None, format!("no block in round {round}"));
        }
    }

    /// Runs until the honest hosts have the same chain up to the greatest height that one of them
    /// has now. Returns the blocks that they then have there: more than one if they still disagree.
    ///
    /// With a pace, a record can cause a block at any moment, and hosts learn of it one after the
    /// other. So tips may differ whenever we look, and blocks above that height do not count. The
    /// wait is short and ends with `round`, because the next round could hide a stuck host.
    fn wait_for_agreement(&mut self, round: Round) -> BTreeSet<BlockHash> {
        // A host that has signed future slots stays on its own blocks until their time comes.
        let settled: Vec<usize> = self
            .honest_hosts()
            .filter(|index| {
                let distrust = self.status(*index).and_then(|status| status.clock.distrust);
                distrust != Some(ClockDistrust::BeforeLastSignature)
            })
            .collect();
        let heights = settled.iter().map(|index| self.checks.tips[*index].height);
        let height = heights.max().unwrap_or(Height(0));
        let until = (self.now + AGREEMENT_DEADLINE_MS).min(self.round_start_time(round.0 + 1) - 1);
        run_while(self, until, AGREEMENT_POLL_MS, |world| {
            world.last_blocks_up_to(&settled, height).len() > 1
        });
        self.last_blocks_up_to(&settled, height)
    }

    /// The last block up to `height` on the chain of each of these hosts.
    fn last_blocks_up_to(&self, hosts: &[usize], height: Height) -> BTreeSet<BlockHash> {
        let tips = hosts.iter().map(|index| &self.checks.tips[*index].hash);
        tips.map(|tip| self.checks.oracle.last_up_to(tip, height)).collect()
    }

    /// Checks that the chain includes the messages that honest hosts held when the network healed,
    /// and those that they sent since.
    pub(crate) fn check_messages_included(&mut self, heal: u64, healed: Round, last: Round) {
        let Some(tip) = self.honest_tip() else { return };
        let chain = self.checks.oracle.chain(&tip.hash);
        let chained: BTreeSet<TxKey> =
            chain.iter().flat_map(|block| block.keys.iter().copied()).collect();
        let honest: BTreeSet<_> =
            self.hosts.iter().filter(|host| host.honest).map(Host::public_key).collect();

        // A message of the last round may still be on its way.
        let later = self.checks.messages.values().filter(|seen| seen.time >= heal);
        // A host whose clock was ahead may have signed a message for a future round, and send it
        // only after the network has healed. The others refuse it as too early. So we do not expect
        // a message that was sent more than a slot before its first round.
        let slot_ms = self.participants.network.clock.slot_ms;
        let later =
            later.filter(|seen| seen.time + slot_ms >= self.round_start_time(seen.first_round.0));
        let later = later.map(|seen| seen.key);
        // A message that only one host holds may have been too early for all others, if its clock
        // was ahead.
        let shared = self.checks.expected_messages.iter().filter(|(_, holders)| **holders > 1);
        let mut missing: BTreeSet<TxKey> = later
            .chain(shared.map(|(key, _)| *key))
            .filter(|key| {
                is_recent_statement_by(key, healed, &honest)
                    && !is_recent_statement_by(key, last.next(), &honest)
            })
            .filter(|key| !chained.contains(key))
            .collect();

        // A clock that was ahead by a round may have filled all slots in which a message could
        // still come into a block.
        let forged = &self.checks.forged;
        let blocks = chain.iter().filter(|block| {
            honest.contains(&block.forger)
                && forged.get(&block.point.hash).is_some_and(|at| *at >= heal)
        });
        let rounds: BTreeSet<Round> = blocks.clone().map(|block| block.round).collect();
        missing.retain(|key| match key.statement() {
            Some(said) if said.subject == Subject::TestReports => {
                // Reports are valid in one round only, and a host that is silent at its start sends
                // them afterwards.
                let round = said.round.next();
                let host = self.participants.host_of(&said.sender);
                let sent = host.and_then(|host| {
                    self.silence_excused_until(host, self.round_start_time(round.0))
                });
                let mut of_round = blocks.clone().filter(|block| block.round == round);
                of_round.any(|block| forged.get(&block.point.hash).copied() >= sent)
            }
            Some(said) => rounds.contains(&said.round) || rounds.contains(&said.round.next()),
            None => true,
        });

        // When all hosts restart at once, the mempools are gone. Each host sends its heartbeat of
        // the present round again, but no older one.
        missing.retain(|key| {
            let is_lost = key.statement().is_some_and(|said| {
                said.subject == Subject::Heartbeat
                    && self.all_restarted_at >= Some(self.round_start_time(said.round.0 + 1))
            });
            !is_lost
        });

        // A ballot can be lost when its host starts again. The host sends another one as long as
        // the sealed state does not show it.
        let ballots = chained.iter().filter_map(TxKey::statement);
        let ballots: Vec<Statement> =
            ballots.filter(|said| said.subject == Subject::Ballot).collect();
        missing.retain(|key| match key.statement() {
            Some(Statement { subject: Subject::Ballot, sender, round }) => {
                !ballots.iter().any(|later| later.sender == sender && later.round > round)
            }
            Some(_) | None => true,
        });

        // A fork with another anchor plans other tests, and this chain may not include reports on
        // them. All blocks of a round on one chain have the same anchor, so it is enough to ask at
        // the tip.
        for reports in &self.checks.test_report_txs {
            if self.checks.oracle.reports_unplanned_test(&tip.hash, reports) {
                missing.remove(&reports.key());
            }
        }

        for key in missing.into_iter().take(3) {
            let what = format!("a message never came into a block: {key:?}");
            self.checks.report_violation(self.now, None, what);
        }
    }

    /// Checks that each write acknowledged by an honest host is in the chain exactly once, unless
    /// the host has lost its disk. Writes of the last rounds may still be pending, because a node
    /// accepts them two rounds ahead.
    pub(crate) fn check_acked_writes(&mut self, last: Round) {
        let Some(tip) = self.honest_tip() else { return };
        let chain = self.checks.oracle.chain(&tip.hash);
        let mut times: BTreeMap<&str, u64> = BTreeMap::new();
        for record in chain.iter().flat_map(|block| &block.records) {
            *times.entry(record.text.as_str()).or_default() += 1;
        }
        let mut wrong = Vec::new();
        for (host, round, text) in &self.checks.acked_writes {
            if !self.hosts[*host].honest {
                continue;
            }
            let may_be_lost = self.hosts[*host].disk.restore_count > 0 || round.0 + 4 > last.0;
            match times.get(text.as_str()).copied().unwrap_or(0) {
                0 if may_be_lost => {}
                1 => {}
                count => {
                    let what = format!("{text:?} of round {round} is written {count} times");
                    wrong.push((*host, what));
                }
            }
        }
        for (host, what) in wrong.into_iter().take(3) {
            self.checks.blame(self.now, host, what);
        }
    }

    /// Checks that honest jurors fill at least half of their slots in `rounds`, and give a reason
    /// for each one that they miss.
    pub(crate) fn check_duties(&mut self, rounds: std::ops::Range<u64>) {
        let mut filled = 0;
        let mut all = 0;
        let Some(tip) = self.honest_tip() else { return };
        for round in rounds.clone().map(Round) {
            let Some(draw) = self.checks.oracle.draw(&tip.hash, round) else { continue };
            if round.0 % draw.beat_rounds > 0 {
                continue;
            }
            for (slot, juror) in
                draw.jurors.iter().enumerate().take(self.participants.network.clock.slots as usize)
            {
                let slot = Slot(u32::try_from(slot).expect("few slots"));
                let host = self.hosts.iter().position(|host| {
                    host.honest
                        && self.participants.network.address_of(&host.public_key()) == *juror
                });
                let Some(host) = host else { continue };
                all += 1;
                match self.checks.duties.get(&(host, round, slot)) {
                    Some(None) => filled += 1,
                    Some(Some(_)) => {}
                    // The host forged with its clock ahead, and crashed before its note. The slot
                    // is on disk, so `status` shows it.
                    None if self.has_duty(host, round, slot) => {}
                    None => {
                        let what = format!("says nothing of its slot {slot} in round {round}");
                        self.checks.blame(self.now, host, what);
                    }
                }
            }
        }
        if filled * 2 < all {
            let what = format!("{filled} of {all} slots filled in rounds {rounds:?}");
            self.checks.report_violation(self.now, None, what);
        }
    }

    fn has_duty(&self, host: usize, round: Round, slot: Slot) -> bool {
        self.hosts[host].disk.get(Table::Duties, &tables::duty_key(round, slot)).is_some()
    }

    /// Checks that each honest host's disk matches a replay of its chain, and that a node reopened
    /// on it has the same tip.
    pub(crate) fn check_disks(&mut self) {
        for index in 0..self.hosts.len() {
            let host = &self.hosts[index];
            if !host.honest {
                continue;
            }
            let Some(node) = host.node() else { continue };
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
            let reported_tip = node.status(now).tip;
            let what = match Node::open(setup, now, &host.disk) {
                Err(error) => Some(format!("cannot be opened again: {error}")),
                Ok(opened) if opened.status(now).tip != reported_tip => {
                    Some("has another tip when it is opened again".to_owned())
                }
                Ok(_) if reported_tip.point != self.checks.tips[index] => {
                    Some("says another tip than it has".to_owned())
                }
                Ok(_) if Floor::of(&host.disk) != Floor::default() => self
                    .check_pruned(index, &self.checks.oracle.chain(&reported_tip.point.hash))
                    .err(),
                Ok(_) => find_replay_mismatch(
                    host,
                    &self.checks.oracle.chain(&reported_tip.point.hash),
                    &self.participants.anchor,
                ),
            };
            if let Some(what) = what {
                self.checks.blame(self.now, index, what);
            }
        }
    }

    /// Whether every honest host has adopted a seal of this round, or of a later one.
    pub(crate) fn all_have_sealed(&self, round: Round) -> bool {
        let mut adopted = self.honest_hosts().map(|index| self.checks.seals.newest_adopted(index));
        adopted.all(|adopted| adopted.is_some_and(|checkpoint| checkpoint.round >= round))
    }

    /// How long the next seal may take to reach a view with an honest proposer. Each earlier view
    /// may time out twice: before the prepares and after the commits.
    pub(crate) fn time_to_honest_proposer_ms(&self) -> u64 {
        let Some(sealed) = self.newest_honest_seal() else { return 0 };
        let network = &self.participants.network;
        let state = &sealed.state;
        let electorate = Electorate::new(&state.voters);
        let index = sealed.checkpoint.index + 1;
        let lost = (0..PROPOSER_SEARCH_VIEWS_MAX).take_while(|view| {
            let proposer = electorate.proposer(network, &state.beacon, index, *view);
            let key = proposer.and_then(|at| electorate.voter(at)).map(|voter| voter.public_key);
            let host = key.and_then(|key| self.participants.host_of(&key));
            host.is_some_and(|host| !self.hosts[host].honest)
        });
        lost.map(|view| 2 * timeout_ms(network.clock.slot_ms, view)).sum()
    }

    /// Checks that every honest host has adopted a seal of `round` or a later one.
    pub(crate) fn check_seals(&mut self, round: Round) {
        for index in self.honest_hosts().collect::<Vec<_>>() {
            let adopted = self.checks.seals.newest_adopted(index);
            // After a quick seal of a later round, this one can have no seal any more.
            let is_passed = self.final_round(index) > Some(round);
            if is_passed || adopted.is_some_and(|checkpoint| checkpoint.round >= round) {
                continue;
            }
            let newest = match adopted {
                Some(seal) => format!("seal {} of round {}", seal.index, seal.round),
                None => "no seal".to_owned(),
            };
            let what = format!("has {newest}, and not one of round {round}");
            self.checks.blame(self.now, index, what);
        }
    }

    /// If agreement is broken, checks that at least one honest host has halted, and so has each
    /// that saw two checkpoints for its last seal.
    pub(crate) fn check_halts_on_conflict(&mut self) {
        let conflicts: Vec<SealIndex> = self.checks.seals.conflicting_indices().collect();
        let Some(first) = conflicts.first() else { return };
        let halted = &self.checks.seals.halted;
        let has_any_halted = halted.iter().any(|host| self.hosts[*host].honest);
        let unhalted = self.checks.seals.noticed.difference(halted).copied();
        let going_on: Vec<usize> = unhalted.filter(|host| self.hosts[*host].honest).collect();
        if !has_any_halted {
            let what = format!("two checkpoints are certified for seal {first}, and nobody halts");
            self.checks.report_violation(self.now, None, what);
        }
        for host in going_on {
            let what = "goes on with two checkpoints for its last seal";
            self.checks.blame(self.now, host, what);
        }
    }

    /// The index of the newest seal that every honest host has adopted.
    pub(crate) fn common_seal_index(&self) -> SealIndex {
        self.honest_hosts()
            .map(|host| adopted_seal_index(self, host))
            .min()
            .unwrap_or(SealIndex::GENESIS)
    }

    pub(crate) fn honest_tip(&self) -> Option<Point> {
        self.honest_hosts().next().map(|index| self.checks.tips[index])
    }
}

/// Replays a host's best chain from genesis. Returns the first difference from what its disk holds.
fn find_replay_mismatch(host: &Host, chain: &[&CheckedBlock], genesis: &Anchor) -> Option<String> {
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
        // The undo record of the first block above a seal may leave out what the seal has made
        // final.
        let mut header = header.header.header;
        if let Some(seal) = host.listed_checkpoint_at(&block.point) {
            // For its descendants, a listed block counts as naming the listed checkpoint.
            header.seal = seal;
        }
        let undo = state.apply_with_mark(block.beat_schedules(), &header, &body, block.is_marked);
        if undo != record.undo && !sealed.contains(&block.previous) {
            return Some(format!("would undo the block at height {height} wrongly"));
        }
    }
    let stored = host.disk.rows(Table::Main).count();
    if stored != chain.len() {
        return Some(format!("has {stored} blocks in a chain of {}", chain.len()));
    }
    None
}
