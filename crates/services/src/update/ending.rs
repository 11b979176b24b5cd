//! What the end of a trial, or the owner's rollback, leaves in the updater's memory. This has no IO.

use hypernode_cli_support::error::CommandError;
use hypernode_cli_support::exit::Exit;

use super::memory::{Memory, Rejected, Waiting};
use super::trial::{Trial, TrialResult};
use super::version::Version;

/// After so many trials without a clear result a release is rejected.
const TRIALS_PER_RELEASE_MAX: u32 = 3;
/// The codes with which a trial fails. The next release is tried as usual after either.
const REJECTED: &str = "release_rejected";
const INCONCLUSIVE: &str = "update_unknown";

/// Records the result of the running trial, and returns it in words.
pub(super) fn end_trial(memory: &mut Memory, result: TrialResult) -> Result<String, CommandError> {
    let trial = memory.trial.take().expect("a trial has begun");
    let Trial { sequence, version, baseline, earning, .. } = trial;
    let waiting = memory.waiting.take().unwrap_or_default();
    // If the node was not healthy before either, the trial says nothing about the release.
    let tries = waiting.tries + u32::from(waiting.unwell == 0);

    match result {
        TrialResult::Good => {
            memory.sequence = sequence;
            memory.rejected.take_if(|rejected| rejected.version == version);
            let earnings = match earning {
                Some(check) if check.has_earned() => ". The board earns with it",
                Some(_) => ". The trial could not tell whether the board earns with it",
                None => "",
            };
            Ok(format!(
                "hypernode {version} is installed, {}{earnings}",
                baseline.describe_success()
            ))
        }
        TrialResult::Superseded => Ok("another version was installed in the meantime".to_owned()),
        TrialResult::Inconclusive(why) if tries < TRIALS_PER_RELEASE_MAX => {
            memory.waiting = Some(Waiting { tries, looks: 0, unwell: 0, pause: 0, ..waiting });
            let message =
                format!("hypernode {version} was taken back: {why}. The cause may be another one");
            Err(CommandError::new(Exit::Later, INCONCLUSIVE, message)
                .action("it is tried again later; `hypernode status` says what the node lacks"))
        }
        TrialResult::Bad(why) | TrialResult::Inconclusive(why) => {
            let message = format!("hypernode {version} was taken back: {why}");
            memory.reject(Rejected { sequence, version, why });
            Err(CommandError::new(Exit::Failed, REJECTED, message).action(
                "tell its publishers. It is not tried again, unless you say it: sudo hypernode update apply",
            ))
        }
    }
}

/// Whether a run of the updater has only failed because its trial will be repeated.
pub(super) fn is_inconclusive(failure: &CommandError) -> bool {
    failure.has_code(INCONCLUSIVE)
}

/// Rejects the `installed` version at the owner's request, and returns the trial that goes back. The
/// publishers stay as they are.
pub(super) fn begin_rollback(memory: &mut Memory, installed: Version, before: Version) -> Trial {
    let why = "you went back with `update rollback`";
    // By hand a release can be installed that was rejected before.
    let rejected = memory.rejected.as_ref().filter(|rejected| rejected.version == installed);
    let sequence = match rejected {
        Some(rejected) => rejected.sequence.max(memory.sequence),
        None => memory.sequence,
    };

    let mut trial = memory.trial.take().unwrap_or_else(|| Trial::new(sequence, installed, before));
    trial.start_rollback(why.to_owned());

    memory.reject(Rejected { sequence: trial.sequence, version: trial.version, why: why.into() });
    memory.trial = Some(trial.clone());
    memory.waiting = None;
    trial
}
