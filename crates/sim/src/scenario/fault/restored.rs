//! A backup of the database and the sign state is restored after the host has signed more
//! (`docs/protocol/13-storage.md`). The node recognises the copy, and signs nothing until its owner
//! confirms and it has listened for two rounds. If only the sign state's file was overwritten, the
//! database reveals that.

use hypernode_core::types::clock::{Round, SealIndex};
use hypernode_core::types::seal::Step;
use hypernode_core::types::sign::{ProtectionState, SignState};

use crate::checks::Violation;
use crate::host::{CrashTrigger, ScheduledCrash};
use crate::participants::NetworkKind;
use crate::scenario::runner;

const NODES: usize = 7;
/// The host whose backup is restored.
const RESTORED_HOST: usize = 2;
const BACKUP_ROUND: u64 = 2;
const CRASH_ROUND: u64 = 4;
const ROUNDS: u64 = 10;

/// The result of [`restored`].
#[derive(Debug)]
pub struct Restored {
    /// Whether the host crashed and its backup was restored.
    pub restored: bool,
    /// Whether the backup was older than the host's last vote.
    pub older: bool,
    /// The protection of the host's sign state at the end.
    pub protection: ProtectionState,
    /// The rounds from the crash until the host signed a vote again. `None` if it never did.
    pub signs_after: Option<u64>,
    /// The last round that all others have sealed.
    pub sealed: Option<Round>,
    pub violations: Vec<Violation>,
}

/// The index, view and step of the last signed vote.
fn last_vote(signed: &SignState) -> Option<(SealIndex, u32, Step)> {
    signed.vote.map(|vote| (vote.index, vote.view, vote.step))
}

/// Cuts a host's power `outputs` outputs into a vote, and restores its backup. The restored sign
/// state gets `protection`. With `Proven`, only the sign state is restored, as if its file were
/// overwritten in place.
pub fn restored(
    seed: &str,
    kind: NetworkKind,
    outputs: u64,
    protection: ProtectionState,
) -> Restored {
    let spec = runner::short_slot_spec(NODES, 5).with_kind(kind);
    let participants = runner::find_participants(seed, &spec, |_| true);
    let (mut world, _) = runner::observed_world(seed, participants, 0);
    let round_ms = world.round_start_time(1) - world.round_start_time(0);
    world.run_until(world.round_start_time(BACKUP_ROUND) + round_ms / 2);
    world.checks.unproven_sign_state_hosts.insert(RESTORED_HOST);
    let disk = &mut world.hosts[RESTORED_HOST].disk;
    disk.back_up();
    disk.sign_state_restore_mode = Some(protection);
    let backed_up = last_vote(&disk.signed);
    world.run_until(world.round_start_time(CRASH_ROUND));
    let until = world.now + round_ms;
    world.hosts[RESTORED_HOST].crash = Some(ScheduledCrash {
        trigger: CrashTrigger::Voting,
        outputs_left: outputs,
        until,
        down_ms: 2_000,
        power: true,
        restore: true,
    });
    let mut vote_before_crash = None;
    while world.now < until && world.hosts[RESTORED_HOST].disk.restore_count == 0 {
        vote_before_crash = last_vote(&world.hosts[RESTORED_HOST].disk.signed);
        world.run_until(world.now + 20);
    }
    let older = backed_up < vote_before_crash;
    let lost_at = world.now;
    let mut signs_after = None;
    while world.now < world.round_start_time(ROUNDS) && !world.checks.should_stop() {
        world.run_until(world.now + round_ms / 10);
        let signed = world.hosts[RESTORED_HOST].disk.signed;
        if signed.protection == ProtectionState::Proven
            && last_vote(&signed) > vote_before_crash
            && signs_after.is_none()
        {
            signs_after = Some((world.now - lost_at) / round_ms);
        }
    }
    let others = (0..NODES).filter(|host| *host != RESTORED_HOST);
    let sealed = others.map(|host| world.checks.seals.newest_adopted(host).map(|seal| seal.round));
    Restored {
        restored: world.hosts[RESTORED_HOST].disk.restore_count == 1,
        older,
        protection: world.hosts[RESTORED_HOST].disk.signed.protection,
        signs_after,
        sealed: sealed.min().flatten(),
        violations: world.checks.violations,
    }
}
