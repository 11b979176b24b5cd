//! Judges the health of a node. This is the only place that does: `status`, `/health`, `check`, the
//! page, the log, systemd and the simulator all use the result.
//!
//! The trap is to call a node well because nothing bad is known. A node that reaches nobody hears
//! of no better chain, so "no blocks are missing" is true and means nothing. Its own blocks do not
//! help either: it may forge alone for hours. So each thing that makes a node useful must be shown
//! by a fact:
//!
//! 1. Other masternodes are connected, and they have our tip.
//! 2. Rounds are sealed: two thirds of the voters' weight agree, and we know of it. This is the
//!    measure of progress.
//! 3. If the node is a masternode, nothing keeps it from signing: sign state, clock, too few
//!    connections.
//!
//! On a coin's network, a node that only waits for one of these is healthy until a time that the
//! `calendar` names.
//!
//! A fact that is missing makes a [`Reason`], and the worst reason is the health. A reason that is
//! only a hint, such as "this node is an observer", leaves the node healthy. Each check sees all
//! the [`Facts`], so no reason is reworded afterwards. `reasons.rs` says how to add one.

use super::facts::Facts;
use super::health::{Health, Reason, Verdict};
use super::held_back::is_software_outdated;
use super::reasons::ReasonKind;
use super::standing::{self, Leaving};
use super::{connections, disk_space, joining, progress, restoring, signing};
use crate::contract::status::Status;

#[cfg(test)]
mod tests;

/// The health of a node. Among equally bad reasons, a cause comes before what follows from it.
pub fn judge(facts: &Facts) -> Verdict {
    let Facts { status, holder, board, .. } = facts;
    let leaving = Leaving::of(facts);
    let mut reasons = Vec::from_iter(leaving.and_then(Leaving::hint));
    if leaving == Some(Leaving::Left) {
        // Nothing else matters about a node that has left.
        return Verdict::new(reasons);
    }

    reasons.extend(restoring::check(facts));
    reasons.extend(connections::cause_of_silence(facts));
    reasons.extend(check_work(facts));
    reasons.extend(holder.iter().flat_map(|holder| holder.reasons()));
    reasons.extend(facts.ports.hint());
    let isolation = connections::check_isolation(facts);
    reasons.extend(isolation.map(|reason| excuse_at_start(reason, status)));
    reasons.extend(disk_space::check(&facts.space, status.ledger.is_some()));
    reasons.extend_from_slice(&board.problems);

    if !facts.trust.is_reader {
        // Only the maintainers can renew a release, and they run the readers.
        reasons.retain(|reason| reason.code != "release_expiring");
    }
    if restoring::is_key_waiting(facts) {
        reasons.retain(|reason| !reason.kind().follows_from_restore);
    }
    Verdict::new(reasons)
}

/// Checks that the node is a member, signs, has peers, and sees rounds sealed.
fn check_work(facts: &Facts) -> Vec<Reason> {
    let status = &facts.status;
    let clock_wait = facts.calendar.and_then(|calendar| calendar.wait_for_clock(status));
    let clock_fault = if clock_wait.is_none() { signing::check_clock(status) } else { None };
    let is_clock_wrong = clock_fault.is_some();
    // The founders have until the launch to start their nodes.
    let awaits_launch = clock_wait.is_some() && status.round.is_none();

    let mut found = vec![
        signing::explain_halt(facts),
        signing::check_sign_state(status),
        clock_wait.or(clock_fault).or_else(|| signing::check_late_clock(status)),
        connections::check_peers(facts),
        signing::check_version(status),
    ];
    // A node that cannot judge blocks, or gets none, knows nothing of the network's progress.
    let is_blind = is_software_outdated(status) || standing::is_dropped_and_refused(status);
    if !is_blind && !awaits_launch {
        found.extend(progress::check(facts, is_clock_wrong));
    }

    let of_table = ReasonKind::all().iter().flat_map(|kind| kind.find(facts));
    let mut reasons = Vec::from_iter(joining::check(facts));
    let found = found.into_iter().flatten().chain(of_table);
    reasons.extend(found.map(|reason| excuse_at_start(reason, status)));

    let is_well = reasons.iter().all(|reason| reason.health == Health::Healthy);
    if let Some(at) = reasons.iter().position(|reason| reason.code == "restart_voided") {
        // Peers and seals are missing because of that, and the advice for them would not help.
        let mut cause = reasons.remove(at);
        reasons.retain(|reason| [Health::Healthy, Health::Halted].contains(&reason.health));
        if status.halt.is_some() {
            cause.health = Health::Halted;
        }
        reasons.insert(0, cause);
    } else if standing::has_lost_membership(status) {
        reasons.extend(standing::describe_loss(facts));
    } else if facts.lacks_quorum && is_well && !awaits_launch {
        reasons.push(excuse_at_start(progress::too_few_voters(facts), status));
    }

    progress::reduce_to_cause(facts, &mut reasons);
    reasons
}

/// Makes a reason milder while the node may not have reached anybody yet.
pub(crate) fn excuse_at_start(reason: Reason, status: &Status) -> Reason {
    let is_excused = status.has_just_started() && reason.health == Health::Degraded;
    if is_excused { reason.with_health(Health::Starting) } else { reason }
}
