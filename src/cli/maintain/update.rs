//! `update`: the arguments and output of the updater (`services::update`).

use std::path::{Path, PathBuf};

use argh::{ArgsInfo, FromArgs};
use hypernode_cli_support::error::CommandResult;
use hypernode_cli_support::exit::Exit;
use hypernode_cli_support::text::output::{Output, print_stderr, shell_quote};
use hypernode_services::update::memory::{Memory, Rejected};
use hypernode_services::update::release::{Release, Urgency};
use hypernode_services::update::settings::{Policy, Settings};
use hypernode_services::update::source::Source;
use hypernode_services::update::trial::{HEALTH_CHECKS_MAX, Step, Trial};
use hypernode_services::update::{
    VerifiedRelease, apply, enable, install, settings, status, version,
};
use hypernode_units::duration::words;
use serde::Serialize;

/// Get newer versions of hypernode from publishers that you trust, by hand or by themselves.
#[derive(FromArgs, ArgsInfo, Debug)]
#[argh(subcommand, name = "update")]
pub(crate) struct UpdateCommand {
    #[argh(subcommand)]
    action: Action,
}

#[derive(FromArgs, ArgsInfo, Debug)]
#[argh(subcommand)]
enum Action {
    Enable(Enable),
    Status(Status),
    Check(Check),
    Download(Download),
    Apply(Apply),
    Rollback(Rollback),
    Pause(Pause),
    Resume(Resume),
}

/// Trust the publishers that the package names, so that this machine updates itself.
#[derive(FromArgs, ArgsInfo, Debug)]
#[argh(subcommand, name = "enable")]
struct Enable {}

/// Say which version runs, whether a newer one waits or is on trial, and which one did not work
/// here.
#[derive(FromArgs, ArgsInfo, Debug)]
#[argh(subcommand, name = "status")]
struct Status {
    /// file with the publishers' keys; /etc/hypernode-update.toml otherwise
    #[argh(option)]
    config: Option<PathBuf>,

    /// print one JSON object
    #[argh(switch)]
    json: bool,
}

/// Say whether there is a newer version, and whether its publishers have signed it.
#[derive(FromArgs, ArgsInfo, Debug)]
#[argh(subcommand, name = "check")]
struct Check {
    /// file with the publishers' keys; /etc/hypernode-update.toml otherwise
    #[argh(option)]
    config: Option<PathBuf>,

    /// where the release is, instead of the place in that file: https://… or a directory
    #[argh(option)]
    source: Option<Source>,

    /// print one JSON object
    #[argh(switch)]
    json: bool,
}

/// Download a newer version for this machine, if its publishers have signed it. The directory is a
/// release then, too: other machines can take it from there.
#[derive(FromArgs, ArgsInfo, Debug)]
#[argh(subcommand, name = "download")]
struct Download {
    /// file with the publishers' keys; /etc/hypernode-update.toml otherwise
    #[argh(option)]
    config: Option<PathBuf>,

    /// where the release is, instead of the place in that file: https://… or a directory
    #[argh(option)]
    source: Option<Source>,

    /// directory for the package; the current one otherwise
    #[argh(option, default = "PathBuf::from(\".\")")]
    dir: PathBuf,

    /// print one JSON object
    #[argh(switch)]
    json: bool,
}

/// Install a newer version. If the node is still worse with it after half an hour, or no longer votes
/// or earns on a coin's network, the version from before comes back.
#[derive(FromArgs, ArgsInfo, Debug)]
#[argh(subcommand, name = "apply")]
struct Apply {
    /// file with the publishers' keys; /etc/hypernode-update.toml otherwise
    #[argh(option)]
    config: Option<PathBuf>,

    /// where the release is, instead of the place in that file: https://… or a directory
    #[argh(option)]
    source: Option<Source>,

    /// only if the settings allow it and it is this node's turn among the members: what the timer
    /// does
    #[argh(switch)]
    unattended: bool,
}

/// Go back to the version before the last update, and do not install that update again.
#[derive(FromArgs, ArgsInfo, Debug)]
#[argh(subcommand, name = "rollback")]
struct Rollback {}

/// Install nothing by itself until `update resume`.
#[derive(FromArgs, ArgsInfo, Debug)]
#[argh(subcommand, name = "pause")]
struct Pause {}

/// Install updates by itself again.
#[derive(FromArgs, ArgsInfo, Debug)]
#[argh(subcommand, name = "resume")]
struct Resume {}

#[derive(Serialize)]
struct UpdateReport<'a> {
    /// The version of this program.
    version: version::Version,
    /// Whether the release is newer than this program.
    newer: bool,
    release: Described<'a>,
    /// Where the package has been put, absolute.
    package: Option<PathBuf>,
    /// The publishers' new address, if the release is a bridge.
    moved_to: Option<&'a str>,
}

#[derive(Serialize)]
struct Described<'a> {
    version: version::Version,
    sequence: u64,
    channel: &'a str,
    urgency: Urgency,
}

impl UpdateCommand {
    pub(crate) fn run(self, out: &mut Output) -> CommandResult {
        let text = match self.action {
            Action::Enable(_) => enable::run()?,
            Action::Check(check) => return check.run(out),
            Action::Download(download) => return download.run(out),
            Action::Status(status) => return status.run(out),
            Action::Apply(Apply { config, source, unattended }) => {
                apply::run(config.as_deref(), source, unattended)?
            }
            Action::Rollback(_) => {
                format!("hypernode {} is installed again", install::roll_back()?)
            }
            Action::Pause(_) => {
                apply::set_paused(true)?;
                "no update is installed by itself, until `sudo hypernode update resume`".to_owned()
            }
            Action::Resume(_) => {
                apply::set_paused(false)?;
                format!("the pause has ended\n{}", status::outlook())
            }
        };
        out.line(text).map(|()| Exit::Done)
    }
}

impl Check {
    fn run(self, out: &mut Output) -> CommandResult {
        let advice = how_to_install(self.config.as_deref(), self.source.as_ref());
        let found = VerifiedRelease::fetch(&Settings::read(self.config.as_deref())?, self.source)?;
        let is_newer = found.is_newer()?;
        if self.json {
            out.json("update.check", &report(&found, is_newer, None))?;
            return Ok(Exit::Done);
        }

        if let Some(moved) = &found.offer.moved {
            out.line(format_args!("the publishers have moved to {}", moved.to.source))?;
        }
        if !is_newer {
            out.line(found.up_to_date_message())?;
            return Ok(Exit::Done);
        }

        let urgent = match found.offer.release.urgency {
            Urgency::Normal => "",
            Urgency::Security => ", which fixes a security fault",
        };
        let new = found.offer.release.version;
        let this = found.machine.version;
        out.line(format_args!("there is hypernode {new}{urgent}; this is {this}"))?;
        out.flush()?;

        if let Some(rejected) = Memory::read().unwrap_or_default().rejected
            && rejected.version == new
        {
            print_stderr(format_args!("it was tried here, and taken back: {}", rejected.why));
        }
        print_stderr(advice);
        Ok(Exit::Done)
    }
}

impl Download {
    fn run(self, out: &mut Output) -> CommandResult {
        let settings = Settings::read(self.config.as_deref())?;
        let found = VerifiedRelease::fetch_for(&self.dir, &settings, self.source)?;

        let Some(path) = found.download(&self.dir)? else {
            let text = found.up_to_date_message();
            return out.report(self.json, "update.download", &report(&found, false, None), &text);
        };
        if self.json {
            out.json("update.download", &report(&found, true, Some(path)))?;
            return Ok(Exit::Done);
        }
        out.verbatim(path.display())?;
        out.flush()?;
        print_stderr(how_to_install(self.config.as_deref(), Some(&Source::Directory(self.dir))));
        Ok(Exit::Done)
    }
}

impl Status {
    fn run(self, out: &mut Output) -> CommandResult {
        let report = status::UpdaterReport::collect(self.config.as_deref())?;
        out.report(self.json, "update.status", &report, &status_text(&report))?;
        let is_well = report.problem.is_none() && !report.is_source_stale();
        Ok(if is_well { Exit::Done } else { Exit::Failed })
    }
}

fn how_to_install(config: Option<&Path>, source: Option<&Source>) -> String {
    let config = config.map(|path| format!(" --config {}", shell_quote(path))).unwrap_or_default();
    let source = source
        .map(|source| format!(" --source {}", shell_quote(source.to_string())))
        .unwrap_or_default();
    format!("to install it: sudo hypernode update apply{config}{source}")
}

fn report(found: &VerifiedRelease, newer: bool, package: Option<PathBuf>) -> UpdateReport<'_> {
    let Release { version, sequence, channel, urgency, .. } = &found.offer.release;
    let release = Described { version: *version, sequence: *sequence, channel, urgency: *urgency };
    let moved_to = found.offer.moved.as_ref().map(|moved| moved.to.source.as_str());
    UpdateReport { version: found.machine.version, newer, release, package, moved_to }
}

fn policy_text(report: &status::UpdaterReport) -> String {
    let policy = match report.policy {
        None if report.problem.is_some() => "none, until the settings are corrected",
        None => &format!(
            "no publisher is trusted: there is no {}; {}",
            settings::FILE,
            settings::how_to_trust_publishers()
        ),
        Some(_) if report.paused => "paused, until `sudo hypernode update resume`",
        Some(Policy::Auto) if report.switched_off => {
            "switched off on the page, under Settings, Updates"
        }
        Some(Policy::Auto | Policy::Notify) if report.timer_disabled => {
            "none, until `sudo systemctl enable --now hypernode-update.timer`"
        }
        Some(Policy::Auto) => "installed by themselves",
        Some(Policy::Notify) => "only announced in the log",
        Some(Policy::Off) => "off",
    };
    policy.to_owned()
}

fn status_text(report: &status::UpdaterReport) -> String {
    let installed = match report.installed {
        Some(version) => format!("hypernode {version}"),
        None => "there is no /usr/bin/hypernode that answers".to_owned(),
    };
    let running = match &report.running {
        Some(version) => format!("hypernode {version}"),
        None => report.no_answer.clone().unwrap_or_default(),
    };
    let mut lines =
        vec![("installed", installed), ("running", running), ("updates", policy_text(report))];

    if let Some(Trial { version, before, step, count, awaits_vote, awaits_earnings, .. }) =
        &report.trial
    {
        lines.push(("trial", match step {
            Step::Install => format!("hypernode {version} is being installed"),
            Step::Watch if *awaits_vote => format!("hypernode {version}: the node is well, and has yet to vote"),
            Step::Compare if *awaits_vote => format!("hypernode {before} is back: the node is well, and has yet to vote"),
            Step::Watch if *awaits_earnings => format!("hypernode {version}: the next seals show whether the board earns"),
            Step::Compare if *awaits_earnings => format!("hypernode {before} is back: the next seals show whether the board earns"),
            Step::Watch => format!("hypernode {version}: the node is watched, check {count} of about {HEALTH_CHECKS_MAX}"),
            Step::GoBack => format!("hypernode {before} is being put back"),
            Step::Compare => format!("hypernode {before} is back: the node is watched with it, check {count} of about {HEALTH_CHECKS_MAX}"),
        }));
    }

    if report.policy.is_some() {
        let fetched = match report.fetched_ms {
            Some(ms) => format!("{} ago", words(ms)),
            None => "not yet; the timer looks every quarter of an hour".to_owned(),
        };
        lines.push(("fetched", fetched));
    }
    if let Some(source) = report.moved_to.as_ref() {
        lines.push(("moved", format!("the publishers are now at {source}")));
    }

    if report.trial.is_none()
        && let Some(waiting) = &report.waiting
        && let Some((version, why)) = waiting.if_newer_than(report.installed)
    {
        lines.push(("waiting", format!("hypernode {version}: {why}")));
    }
    if let Some(Rejected { version, why, .. }) = &report.rejected {
        lines.push(("rejected", format!("hypernode {version}: {why}")));
    }

    if let Some(problem) = &report.problem {
        lines.push(("problem", problem.message().to_owned()));
        lines.extend(problem.advice().map(|advice| ("", advice.to_owned())));
    }
    if let Some(ms) = report.silent_ms
        && report.is_source_stale()
    {
        lines.push((
            "problem",
            format!(
                "no release could be fetched for {}: look at the source in the settings",
                words(ms)
            ),
        ));
    }

    let lines: Vec<String> = lines.iter().map(|(name, text)| format!("{name:<10}{text}")).collect();
    lines.join("\n")
}

#[cfg(test)]
mod tests {
    use hypernode_services::update::status::SOURCE_STALE_AFTER_MS;

    use super::*;

    #[test]
    fn advice_can_be_pasted_into_a_shell() {
        let source = Source::Directory("/media/MY STICK".into());
        let advice = how_to_install(Some(Path::new("a;b.toml")), Some(&source));
        assert!(advice.ends_with("--config 'a;b.toml' --source '/media/MY STICK'"), "{advice}");
    }

    #[test]
    fn source_that_has_never_answered_is_a_problem_after_two_days() {
        let report = |silent_ms| status::UpdaterReport {
            moved_to: None,
            installed: None,
            running: None,
            no_answer: None,
            policy: Some(Policy::Auto),
            paused: false,
            switched_off: false,
            timer_disabled: false,
            trial: None,
            waiting: None,
            rejected: None,
            fetched_ms: None,
            silent_ms: Some(silent_ms),
            problem: None,
        };
        assert!(!status_text(&report(SOURCE_STALE_AFTER_MS)).contains("problem"));
        assert!(
            status_text(&report(SOURCE_STALE_AFTER_MS + 1))
                .contains("no release could be fetched for 2 d")
        );
    }
}
