//! What operators do after faults that no node can recover from alone (`docs/friends/recovery.md`).
//!
//! In a network of one or two members, the voters may sign a seal, and then all databases with the
//! seal's block may be replaced by older copies. The votes bind the voters to a block that nobody
//! has any more, so this index is never sealed again. The way out is a checkpoint for the index in
//! the network file, as for voters that are gone for good. If several seals are lost, each needs a
//! checkpoint of its own.
//!
//! Two other losses need a listed checkpoint too:
//!
//! - A voter has locked a checkpoint, and has lost the database with the only copy of the prepare
//!   quorum. It prepares nothing else, and nobody can propose that checkpoint again. If the others
//!   are no quorum without this voter, each view fails.
//! - The lost database had the only copy of a certificate. A voter that has gone on to the next
//!   seal never votes on the previous seal again.

use std::rc::Rc;

use hypernode_core::contract::tables::{self, DbView, Table};
use hypernode_core::rules::quorum::exceeds_two_thirds;
use hypernode_core::types::checkpoint::Checkpoint;
use hypernode_core::types::clock::{Round, SealIndex};
use hypernode_core::types::network::{Listed, Network};

use super::{Task, World};

/// The voters of a listed checkpoint are the members that were heard within this many rounds before
/// it.
const VOTER_ACTIVITY_ROUNDS: u64 = 3;
/// A peer may still have a lost prepare quorum in memory, or the voters may agree without it.
/// Operators wait this many slots for that.
const OPERATOR_WAIT_SLOTS: u64 = 10;

impl World {
    /// Lists a checkpoint if sealing is stuck because a seal or a quorum was lost. Runs again a
    /// slot later if there is no block to list yet, or if a further seal is lost.
    pub(crate) fn recover_by_operators(&mut self) {
        if !self.is_newest_seal_lost() && !self.is_lone_founder_bound() {
            let is_stuck = self.quorum_needs_any(|host| {
                self.has_lost_prepare_quorum(host) || self.has_lost_certificate(host)
            });
            if !is_stuck {
                return;
            }
            let patience = OPERATOR_WAIT_SLOTS * self.participants.network.clock.slot_ms;
            let until = *self.prepare_quorum_lost_since.get_or_insert(self.now) + patience;
            if self.now < until {
                self.queue.add(until, Task::RecoverByOperators);
                return;
            }
        }
        self.make_founder_forget_lost_seal();
        if let Some(listed) = self.checkpoint_to_list() {
            self.checks.oracle.add_listed_checkpoint(&listed);
            self.all_restarted_at = Some(self.now);
            for host in 0..self.hosts.len() {
                self.restart_with_checkpoint(host, &listed);
            }
            if !self.has_voted_beyond(listed.checkpoint.index) {
                return;
            }
        }
        self.queue
            .add(self.now + self.participants.network.clock.slot_ms, Task::RecoverByOperators);
    }

    /// A node that has been sent the lost seal waits for its block, and forges nothing. If its old
    /// copy has no block above its own last seal, there is nothing to list. So the copy is put back
    /// once more, and all others are kept away until the node has forged.
    fn make_founder_forget_lost_seal(&mut self) {
        let [founder] = self.honest_hosts().collect::<Vec<_>>()[..] else { return };
        let host = &self.hosts[founder];
        let adopted = self.checks.seals.newest_adopted(founder);
        let (index, height) =
            adopted.map_or((SealIndex::GENESIS, 0), |seal| (seal.index, seal.height.0));
        let is_waiting = host.disk.get(Table::Seals, &tables::index_key(index + 1)).is_some();
        let has_block_to_list = host.disk.get(Table::Main, &(height + 1).to_be_bytes()).is_some();
        if is_waiting && !has_block_to_list {
            for host in 0..self.hosts.len() {
                self.switch_off(host);
            }
            self.hosts[founder].disk.restore_to_before_seal(index + 1);
            self.start_at(founder, self.now + 3_000);
        }
    }

    /// Whether the key of an honest host has voted on a later seal than the one of this index.
    fn has_voted_beyond(&self, index: SealIndex) -> bool {
        let honest = self.hosts.iter().filter(|host| host.honest);
        honest.filter_map(|host| host.disk.signed.vote).any(|vote| vote.index > index)
    }

    /// Adds a checkpoint to a host's network file, and restarts the host.
    pub(crate) fn restart_with_checkpoint(&mut self, host: usize, listed: &Listed) {
        let present = self.hosts[host].network.as_ref().unwrap_or(&self.participants.network);
        let mut network = Network::clone(present);
        if !network.checkpoints.contains(listed) {
            network.checkpoints.push(listed.clone());
        }
        // Go through the file's text, as an operator's edit would.
        let text = network.to_toml();
        let mut parsed =
            Network::parse(&text).expect("the file of a network that lists a checkpoint");
        parsed.parameters_known = network.parameters_known;
        self.hosts[host].network = Some(Rc::new(parsed));
        self.restart(host, 3_000);
    }

    /// Whether no honest host has the block of the newest seal. Somebody may still have the seal
    /// itself, which is of no use alone.
    fn is_newest_seal_lost(&self) -> bool {
        let newest: Vec<Checkpoint> = self.checks.newest_certified();
        let is_held = newest.iter().any(|seal| {
            let mut honest = self.hosts.iter().filter(|host| host.honest);
            honest.any(|host| tables::header(&host.disk, &seal.point()).is_some())
        });
        !newest.is_empty() && !is_held
    }

    /// Whether a founder that seals without the others, with more than two thirds of the weight,
    /// has committed to a checkpoint, and its database has lost that. Its key stays bound to what
    /// nobody can propose any more.
    fn is_lone_founder_bound(&self) -> bool {
        let founders = &self.participants.network.founders;
        let total = founders.iter().map(|founder| u64::from(founder.weight)).sum();
        let lone =
            founders.iter().find(|founder| exceeds_two_thirds(u64::from(founder.weight), total));
        let Some(lone) = lone else { return false };
        let host =
            self.hosts.iter().find(|host| host.honest && host.key.public() == lone.public_key);
        let Some(host) = host else { return false };

        let Some(vote) = host.disk.signed.vote else { return false };
        let newest = tables::last_seal(&host.disk).ok().flatten();
        if vote.index > newest.map_or(SealIndex::GENESIS, |seal| seal.checkpoint().index) + 1 {
            // The founder already votes on the next seal, but its database has lost the previous
            // one.
            return true;
        }
        if vote.lock.is_none() {
            return false;
        }

        if host.disk.get(Table::Seals, &tables::index_key(vote.index)).is_some() {
            return false;
        }
        let Some(quorum) = host.disk.prepare_quorum(vote.index) else { return true };
        tables::header(&host.disk, &quorum.checkpoint.point()).is_none()
    }

    /// Whether a host with an old database is locked in an open instance, and no honest host has
    /// stored a prepare quorum that it could follow. A node that loses its quorum in any other way
    /// has a fault, which operators must not hide.
    fn has_lost_prepare_quorum(&self, host: usize) -> bool {
        let disk = &self.hosts[host].disk;
        if disk.restore_count == 0 {
            return false;
        }
        let Some(vote) = disk.signed.vote else { return false };
        let Some(lock) = vote.lock else { return false };
        let key = tables::index_key(vote.index);
        let can_any_help = self.hosts.iter().filter(|host| host.honest).any(|host| {
            host.disk.prepare_quorum(vote.index).is_some_and(|quorum| quorum.view >= lock.view)
                || host.disk.get(Table::Seals, &key).is_some()
        });
        !can_any_help
    }

    /// Whether a host with an old database has voted on a seal, and no honest host has the
    /// certificate of the seal before.
    fn has_lost_certificate(&self, host: usize) -> bool {
        let disk = &self.hosts[host].disk;
        let Some(vote) = disk.signed.vote else { return false };
        if disk.restore_count == 0 || vote.index <= SealIndex(1) {
            return false;
        }
        let key = tables::index_key(vote.index - 1);
        !self.hosts.iter().any(|host| host.honest && host.disk.get(Table::Seals, &key).is_some())
    }

    /// What `hypernode network checkpoint` prints for the last round that is over. A node that
    /// waits for a lost block has forged nothing for long: then the rounds are counted from its
    /// last block.
    fn checkpoint_to_list(&self) -> Option<Listed> {
        let over = Round(self.round()?.0.checked_sub(1)?);
        self.honest_hosts().find_map(|index| {
            let last = self.status(index)?.tip.round.map_or(over, |tip| tip.min(over));
            let since = Round(last.0.saturating_sub(VOTER_ACTIVITY_ROUNDS));
            self.hosts[index].node()?.listing(last, since, &[], &self.hosts[index].disk)
        })
    }
}

#[cfg(test)]
mod tests {
    use hypernode_core::types::seal::Step;

    use super::*;
    use crate::honest_network::{adopted_seal_index, honest_network, round_ms, small_spec};
    use crate::participants::NetworkKind;

    /// A network of one member in round 5, whose database has lost `seals` seals after the second
    /// one.
    fn lone_founder_that_lost(seals: u64) -> World {
        let mut world = honest_network("alone", &small_spec(1));
        // Make a backup without the last block of round 2, and restore it when that block is
        // sealed.
        world.run_until(world.end_of_forging(2) - 70_000);
        world.hosts[0].disk.back_up();
        world.run_until(world.end_of_forging(1 + seals) + 30_000);
        assert_eq!(adopted_seal_index(&world, 0), SealIndex(2 + seals));
        world.switch_off(0);
        world.hosts[0].disk.restore();
        world.start_at(0, world.now);
        // The founder is bound to a block that nobody has, so it forges but seals nothing.
        world.run_until(world.end_of_forging(5));
        assert_eq!(adopted_seal_index(&world, 0), SealIndex(2));
        world
    }

    #[test]
    fn lone_founder_seals_again_after_its_newest_seal_was_lost() {
        let mut world = lone_founder_that_lost(1);
        world.recover_by_operators();
        world.run_until(world.now + 2 * round_ms(&world));
        let newest = world.checks.seals.newest_adopted(0).expect("it was sealed before").round;
        assert!(newest >= Round(6), "the newest seal is of round {newest}");
        assert_eq!(world.checks.violations, []);
    }

    #[test]
    fn lone_founder_seals_again_after_two_seals_were_lost() {
        let mut world = lone_founder_that_lost(2);
        world.recover_by_operators();
        world.run_until(world.round_start_time(9));
        let network = world.hosts[0].network.as_ref().expect("the file was changed");
        let listed: Vec<SealIndex> =
            network.checkpoints.iter().map(|it| it.checkpoint.index).collect();
        assert_eq!(listed, [3, 4].map(SealIndex));
        world.check_seals(Round(8));
        assert_eq!(world.checks.violations, []);
    }

    #[test]
    fn lone_founder_seals_again_when_a_stranger_has_the_lost_seal_and_there_is_no_block_to_list() {
        let report = crate::run_on(NetworkKind::Rules1, &crate::Options::drawn("95619".to_owned()));
        assert_eq!(report.violations, []);
    }

    #[test]
    fn two_members_seal_again_after_the_only_certificate_was_lost() {
        let report =
            crate::run_on(NetworkKind::Rules1, &crate::Options::drawn("112647".to_owned()));
        assert_eq!(report.violations, []);
    }

    #[test]
    fn two_members_seal_again_after_the_only_prepare_quorum_was_lost() {
        // With today's rules, these steps do not stop the seals.
        let mut world = honest_network("two", &small_spec(2).with_kind(NetworkKind::Rules1));
        world.run_until(world.end_of_forging(2) - 5_000);
        world.hosts[0].disk.back_up();
        // Only host 0 sees both prepares, and locks the checkpoint.
        let to = vec![false, true];
        world.drop_votes(SealIndex(3), Step::Prepare, to, 10_000);
        world.run_until(world.end_of_forging(2) + 3_000);
        world.switch_off(0);
        world.hosts[0].disk.restore();
        // When host 0 is back, another round is over, and both would seal a later block.
        world.start_at(0, world.round_start_time(4));
        world.run_until(world.round_start_time(7));
        assert_eq!(
            [adopted_seal_index(&world, 0), adopted_seal_index(&world, 1)],
            [SealIndex(2); 2]
        );
        world.recover_by_operators();
        world.run_until(world.round_start_time(11));
        world.check_seals(Round(10));
        assert_eq!(world.checks.violations, []);
    }
}
