//! Decides what a node that does not run does next: start, repair a part, or ask its owner.
//!
//! The parts are judged in the order of [`DamagedPart`], and the first damaged one decides. The board
//! repairs it by itself only if that loses nothing and undoes nothing that a person may have done.
//! Whatever keeps a repair from being made is the disk's trouble, and then saving the key comes first.
//!
//! This file has no IO. `examine` gathers the facts, `steps` lists the writes of a repair, and `board`
//! makes them. `next/model.rs` does the same in a model world.

use hypernode_cli_support::exit::Exit;
use hypernode_node::disk::file_io::DiskState;
use hypernode_node::disk::key_copy::KeyFileState;
use hypernode_node::disk::repair_note::Repair;

use super::facts::{
    Check, ConfigurationState, DatabaseFile, Facts, FailedStart, KeyFile, LostEnd, NetworkContents,
    Origin, SignState,
};
use super::trouble::{Cause, DamagedPart, Diagnosis, RepairAction};
use crate::change::last_good::Change;

#[cfg(test)]
mod model;

/// After so many deaths in a row, the next start serves the page.
const EARLY_DEATHS_MAX: u32 = 2;
/// One repair for each part. A card that needs more does not keep what is written to it.
const REPAIRS_MAX: usize = Repair::ALL.len();

#[derive(Debug, PartialEq, Eq)]
pub(super) enum Next {
    Start,
    /// Start, and check the database beside the node's work. If that fails, start the process again.
    StartAndCheck,
    /// Read the whole database without LMDB, which a damaged page can crash. Then decide again.
    CheckDatabase,
    /// Make this repair, and start the process again.
    Repair(Repair, Diagnosis),
    /// Start the process again, so that nothing of the node that has run stays on the network.
    Restart,
    /// Serve the page.
    Ask(Diagnosis),
    /// The page would not help. Either systemd tries again in a moment, or the node must stay down.
    Exit(Cause),
}

/// Chooses the next step. The caller carries it out, gathers the facts again, and asks again.
pub(super) fn next_step(facts: &Facts) -> Next {
    // A node that has stopped for its twin must stay down, whatever else is known.
    let has_twin = facts.attempts.failed_start.is_some_and(|start| start.exit == Exit::Elsewhere);
    if facts.has_met_shortage && !has_twin {
        return Next::Exit(Cause::Shortage);
    }

    let next = match facts.attempts.failed_start {
        Some(failure) => judge_failed_start(facts, failure),
        None => judge_files(facts).unwrap_or(Next::Start),
    };

    let is_disk_at_fault = facts.disk != DiskState::Writable || facts.attempts.has_repair_failed;
    match next {
        Next::Repair(_, trouble) if !may_repair(facts) => Next::Ask(blame_disk(facts, trouble)),
        Next::Ask(trouble) if is_disk_at_fault => Next::Ask(blame_disk(facts, trouble)),
        next => next,
    }
}

/// Whether the board may try a repair by itself. A full disk may still have room for one, but on a
/// failing disk a file may only seem to be lost.
fn may_repair(facts: &Facts) -> bool {
    facts.disk != DiskState::Failing
        && !facts.attempts.has_repair_failed
        && (facts.attempts.repairs as usize) < REPAIRS_MAX
}

/// Marks the disk as the fault, and offers a backup first if one can be made. The trouble's own
/// buttons stay if the disk takes writes, since another repair may still work.
fn blame_disk(facts: &Facts, trouble: Diagnosis) -> Diagnosis {
    let mut ways =
        if facts.disk == DiskState::Writable { trouble.ways } else { vec![RepairAction::Retry] };
    ways.retain(|way| *way != RepairAction::Download);
    if can_make_backup(facts) {
        ways.insert(0, RepairAction::Download);
    }
    Diagnosis { is_disk_at_fault: true, ways, ..trouble }
}

fn can_make_backup(facts: &Facts) -> bool {
    facts.key_origin().is_some() && facts.network_origin().is_some()
}

/// The step for the first damaged part, or `None` if the node may start. The functions for the
/// single parts return `None` in the same way.
fn judge_files(facts: &Facts) -> Option<Next> {
    let next = judge_configuration(facts)
        .or_else(|| judge_network_file(facts))
        .or_else(|| judge_key(facts));

    // The start itself reports other faults of the configuration, and a missing disk.
    if next.is_some() || !facts.is_database_in_reach {
        return next;
    }
    judge_database(facts).or_else(|| judge_twin(facts)).or_else(|| judge_sign_state(facts))
}

fn judge_configuration(facts: &Facts) -> Option<Next> {
    match facts.configuration.state {
        ConfigurationState::Intact => None,
        // A node runs with a doubtful configuration, unless its owner has asked for the choice.
        ConfigurationState::InDoubt if !facts.requests.choice => None,
        ConfigurationState::InDoubt | ConfigurationState::Unusable => {
            Some(Next::Ask(configuration_trouble(facts, Cause::Configuration)))
        }
        ConfigurationState::Damaged => {
            let trouble = configuration_trouble(facts, Cause::Configuration);
            Some(Next::Repair(Repair::Configuration, trouble))
        }
    }
}

fn configuration_trouble(facts: &Facts, cause: Cause) -> Diagnosis {
    Diagnosis::new(DamagedPart::Configuration, cause)
        .offer_if(facts.configuration.differs_from_copy, RepairAction::LastGood)
        .offer_if(facts.configuration.is_cut && may_keep_files(facts), RepairAction::Keep)
        .offer(RepairAction::Retry)
}

/// Whether the files as they are describe this node, and none is known to be damaged. They must also
/// have the page, or this button would be the last one that an owner with a phone can press.
fn may_keep_files(facts: &Facts) -> bool {
    facts.configuration.state != ConfigurationState::Damaged
        && !facts.configuration.lacks_page
        && facts.configuration.usable_for.is_some_and(|id| facts.sign_state.allows(id))
}

fn judge_network_file(facts: &Facts) -> Option<Next> {
    let file = &facts.network_file;
    let is_damaged = file.change == Some(Change::Damaged);
    let cause = match file.contents {
        _ if is_damaged => Cause::NetworkFileDamaged,
        NetworkContents::Unknown => return None,
        NetworkContents::Unusable => Cause::NetworkFileUnusable,
        NetworkContents::Valid(id) if !facts.sign_state.allows(id) => Cause::OtherNetwork,
        NetworkContents::Valid(_) => match file.lost_end? {
            // Neither of two sets of trusted keys is the stricter one, so the node cannot go on.
            LostEnd::Trust => Cause::NetworkFileCut,
            LostEnd::Other if facts.requests.choice => Cause::NetworkFileCut,
            LostEnd::Other => return None,
        },
    };

    let has_copy = facts.has_network_copy();
    let trouble = Diagnosis::new(DamagedPart::NetworkFile, cause)
        .offer(if has_copy { RepairAction::LastGood } else { RepairAction::Backup })
        .offer_if(file.change == Some(Change::Cut) && may_keep_files(facts), RepairAction::Keep)
        .offer(RepairAction::Retry);
    Some(repair_or_ask(is_damaged && has_copy, Repair::NetworkFile, trouble))
}

fn judge_key(facts: &Facts) -> Option<Next> {
    let origin = facts.key_origin();
    let beside_copy = facts.key_file_beside_copy();
    let is_known = facts.own_key().is_some() || beside_copy.is_some();
    let cause = match facts.key_file {
        KeyFile::Unknown => return None,
        KeyFile::Unusable => Cause::KeyUnusable,
        KeyFile::Holds(_) | KeyFile::Exposes(_) if origin != Some(Origin::File) => Cause::OtherKey,
        KeyFile::Exposes(_) if is_known => Cause::KeyExposed,
        KeyFile::Holds(_) | KeyFile::Exposes(_) => return None,
    };

    let trouble = Diagnosis::new(DamagedPart::Key, cause)
        .offer_if(origin.is_some(), RepairAction::LastGood)
        .offer(RepairAction::Backup)
        .offer(RepairAction::Retry)
        .offer_if(may_be_alone(facts), RepairAction::NewNetwork);
    if cause == Cause::KeyExposed {
        return Some(Next::Repair(Repair::KeyPermissions, trouble));
    }
    // A key that was deleted or replaced may run on another board by now.
    Some(repair_or_ask(beside_copy == Some(KeyFileState::Damaged), Repair::Key, trouble))
}

fn judge_database(facts: &Facts) -> Option<Next> {
    let Facts { attempts, requests, .. } = facts;
    if attempts.needs_check && attempts.early_deaths >= EARLY_DEATHS_MAX {
        return Some(Next::Ask(unknown_trouble(facts, Cause::DiedTwice)));
    }
    if is_database_gone(facts) {
        return Some(give_up_database(facts, Cause::DatabaseGone));
    }

    let Some(check) = facts.database.check else {
        // A crash that cannot be recorded would be repeated for ever, so then we check first.
        let may_have_died = attempts.needs_check || attempts.is_unrecorded;
        let is_requested = requests.check || requests.database_repair;
        if !is_requested && may_check_while_running(facts) {
            return Some(Next::StartAndCheck);
        }
        if may_have_died || is_requested {
            return Some(Next::CheckDatabase);
        }
        return None;
    };
    let Check::Intact { has_seals } = check else { return judge_check(facts, check) };
    if !requests.database_repair {
        return None;
    }

    // A lone board has no restarts, so its database is intact and has lost its end.
    let trouble = match facts.role.is_alone {
        Some(true) => lone_trouble(facts, Cause::SealsLost, has_seals),
        Some(false) | None => database_trouble(facts, Cause::RepairRequested),
    };
    Some(Next::Ask(trouble))
}

/// Whether a node that ran well has died, and nothing else is wrong. Most such deaths come from a
/// kill or from a lack of memory, so the node need not wait for the check. After any further trouble
/// the check comes first. So a page that crashes the node cannot keep it from ever being found.
fn may_check_while_running(facts: &Facts) -> bool {
    let attempts = &facts.attempts;
    let is_first_trouble =
        attempts.early_deaths == 0 && attempts.repairs == 0 && !attempts.has_asked;
    let can_write =
        facts.disk == DiskState::Writable && !attempts.is_unrecorded && !attempts.has_repair_failed;

    attempts.needs_check
        && is_first_trouble
        && can_write
        && facts.database.file == DatabaseFile::Present
        && judge_twin(facts).is_none()
        && judge_sign_state(facts).is_none()
}

/// Whether a node that has had a chain finds an empty file in its place, or none. LMDB would take
/// that for a new database. Friends fetch a vanished one as usual, and so does a node whose owner
/// has moved the whole folder away.
fn is_database_gone(facts: &Facts) -> bool {
    let is_among_friends = !facts.role.is_on_a_coin && facts.role.is_alone != Some(true);
    let is_gone = match facts.database.file {
        DatabaseFile::Empty => true,
        DatabaseFile::Vanished => !is_among_friends,
        DatabaseFile::Present | DatabaseFile::Absent => false,
    };
    let has_voted = matches!(facts.sign_state, SignState::Intact { has_voted: true, .. });
    is_gone && (has_voted || facts.role.has_had_chain())
}

fn judge_check(facts: &Facts, check: Check) -> Option<Next> {
    Some(match check {
        Check::Intact { .. } => return None,
        // A disk that has failed as a whole is another matter than one bad page.
        Check::Unreadable | Check::JournalUnreadable if facts.disk == DiskState::Failing => {
            Next::Ask(unknown_trouble(facts, Cause::CheckFailed))
        }
        Check::JournalUnreadable => {
            Next::Repair(Repair::Journal, database_trouble(facts, Cause::DatabaseDamaged))
        }
        Check::Damaged | Check::Unreadable => give_up_database(facts, Cause::DatabaseDamaged),
        Check::Foreign => Next::Ask(database_trouble(facts, Cause::DatabaseDamaged)),
        Check::Failed(exit) => judge_exit(facts, Cause::CheckFailed, exit),
    })
}

fn give_up_database(facts: &Facts, cause: Cause) -> Next {
    let trouble = database_trouble(facts, cause);
    repair_or_ask(facts.role.may_fetch_by_itself(), Repair::Database, trouble)
}

fn database_trouble(facts: &Facts, cause: Cause) -> Diagnosis {
    Diagnosis::new(DamagedPart::Database, cause)
        .offer(RepairAction::FetchChain)
        .offer(RepairAction::Retry)
        .offer_if(may_be_alone(facts), RepairAction::NewNetwork)
}

/// A board whose key signs elsewhere stays off the network, also after a power cut. Otherwise the
/// members could talk to it in place of its twin, which works.
fn judge_twin(facts: &Facts) -> Option<Next> {
    facts.sign_state.has_twin().then(|| Next::Ask(twin_trouble()))
}

fn twin_trouble() -> Diagnosis {
    Diagnosis::new(DamagedPart::Twin, Cause::KeyElsewhere)
        .offer(RepairAction::SignAgain)
        .offer(RepairAction::NewKey)
}

/// A key that has lost its sign state waits for the other members. Its database cannot tell it what
/// it has signed, however whole it is, because it may be an old copy. A lone board has nobody to
/// wait for, so its owner decides.
fn judge_sign_state(facts: &Facts) -> Option<Next> {
    let is_alone = facts.role.is_alone == Some(true);
    let cause = if facts.has_lost_sign_state() {
        Cause::SignStateLost
    } else if is_alone && is_waiting_with_own_chain(facts) && !facts.requests.wait {
        Cause::NobodyToAsk
    } else {
        return None;
    };

    if !is_alone {
        let trouble = Diagnosis::new(DamagedPart::SignState, cause)
            .offer(RepairAction::Listen)
            .offer(RepairAction::Retry);
        return Some(Next::Repair(Repair::SignState, trouble));
    }
    let Some(check) = facts.database.check else { return Some(Next::CheckDatabase) };
    let has_seals = check == Check::Intact { has_seals: true };
    let mut trouble = lone_trouble(facts, cause, has_seals);

    // A copied folder has no sign state. If the files are such an old copy, somebody may have joined
    // since, so listening comes first. Otherwise it comes just before the button that loses all.
    let place = if facts.sign_state == SignState::Missing {
        0
    } else {
        trouble
            .ways
            .iter()
            .position(|way| *way == RepairAction::NewNetwork)
            .unwrap_or(trouble.ways.len())
    };
    trouble.ways.insert(place, RepairAction::Listen);
    Some(Next::Ask(trouble))
}

/// Whether the key waits for the other members, although the node has its own chain. A founder's
/// key from a backup file waits too, and seems alone while it fetches its first seals. But it has
/// begun without a chain, and its database knows no vote.
fn is_waiting_with_own_chain(facts: &Facts) -> bool {
    let is_incomplete = matches!(facts.sign_state, SignState::Intact { is_incomplete: true, .. });
    is_incomplete && facts.is_waiting && (facts.has_kept_chain || facts.has_own_chain())
}

/// The choices of a lone board. Signing alone is offered only if it has seals, since otherwise the
/// key would sign its first seal again.
fn lone_trouble(facts: &Facts, cause: Cause, has_seals: bool) -> Diagnosis {
    let damage = if has_seals { DamagedPart::SignState } else { DamagedPart::Database };
    Diagnosis::new(damage, cause)
        .offer(RepairAction::Retry)
        .offer_if(has_seals, RepairAction::SignAlone)
        .offer_if(!has_seals || may_be_alone(facts), RepairAction::NewNetwork)
}

/// Whether this board has founded its network alone, or was its only member. The owner may know
/// better than the board, as when the others are gone for good.
fn may_be_alone(facts: &Facts) -> bool {
    let role = &facts.role;
    let key = facts.own_key().or(facts.key_file.key());
    let is_only_founder = key.is_some() && role.only_founder == key;
    !role.is_on_a_coin && (role.is_alone == Some(true) || is_only_founder)
}

fn judge_failed_start(facts: &Facts, failure: FailedStart) -> Next {
    let FailedStart { exit, is_about_database } = failure;
    let is_explained =
        exit == Exit::Later || (exit == Exit::Storage && facts.disk != DiskState::Writable);
    if is_about_database && !is_explained {
        let Some(check) = facts.database.check else { return Next::CheckDatabase };
        if let Some(next) = judge_check(facts, check) {
            return next;
        }
    }

    if exit == Exit::Damaged && is_about_database {
        Next::Ask(database_trouble(facts, Cause::StartFailed))
    } else if exit == Exit::Configuration && facts.configuration.differs_from_copy {
        Next::Ask(configuration_trouble(facts, Cause::StartFailed))
    } else {
        judge_exit(facts, Cause::StartFailed, exit)
    }
}

/// Judges a failure that no damaged file explains.
fn judge_exit(facts: &Facts, cause: Cause, exit: Exit) -> Next {
    match exit {
        Exit::Later | Exit::Usage => Next::Exit(cause),
        Exit::Elsewhere if facts.sign_state.has_twin() => Next::Restart,
        // The disk has not taken the note of the twin, so only this process knows of it.
        Exit::Elsewhere => Next::Ask(twin_trouble()),
        Exit::Storage => Next::Ask(blame_disk(facts, unknown_trouble(facts, cause))),
        _ => Next::Ask(unknown_trouble(facts, cause)),
    }
}

fn unknown_trouble(facts: &Facts, cause: Cause) -> Diagnosis {
    Diagnosis::new(DamagedPart::Unknown, cause)
        .offer(RepairAction::Retry)
        .offer_if(can_make_backup(facts), RepairAction::Download)
}

fn repair_or_ask(needs_no_owner: bool, repair: Repair, trouble: Diagnosis) -> Next {
    if needs_no_owner { Next::Repair(repair, trouble) } else { Next::Ask(trouble) }
}
