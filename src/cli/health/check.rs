//! `check`: looks at everything that a node needs, and says what to do about what is wrong.

use std::path::{Path, PathBuf};

use argh::{ArgsInfo, FromArgs};
use serde::Serialize;

use super::status::beside;
use crate::cli::exit::Exit;
use crate::cli::failure::{Failure, Outcome};
use crate::cli::input::api::{self, Api};
use crate::cli::input::config::Layers;
use crate::cli::text::output::Output;
use crate::cli::text::style::Style;
use crate::shell::http::document::StatusDocument;

mod machine;
mod node;

/// Look at all that a node needs: configuration, key, disk, memory, clock, port, ledger, and the node itself.
#[derive(FromArgs, ArgsInfo, Debug)]
#[argh(subcommand, name = "check")]
pub struct Check {
    /// configuration of the node
    #[argh(option)]
    pub config: Option<PathBuf>,

    /// print one JSON object
    #[argh(switch)]
    pub json: bool,
}

/// How bad it is, the worst last.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "snake_case")]
enum Level {
    /// Worth knowing, and no fault: it does not change the exit code.
    Note,
    Good,
    Warning,
    Critical,
}

/// One thing that was looked at.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
struct Finding {
    /// Stable, for programs.
    subject: &'static str,
    level: Level,
    message: String,
    /// Null where nothing is to be done.
    action: Option<String>,
}

#[derive(Serialize)]
struct Answer {
    /// Of the worst finding.
    level: Level,
    findings: Vec<Finding>,
}

impl Finding {
    fn good(subject: &'static str, message: impl Into<String>) -> Finding {
        Finding { subject, level: Level::Good, message: message.into(), action: None }
    }

    fn warning(subject: &'static str, message: impl Into<String>, action: &str) -> Finding {
        let action = Some(action.to_owned());
        Finding { subject, level: Level::Warning, message: message.into(), action }
    }

    fn critical(subject: &'static str, message: impl Into<String>, action: &str) -> Finding {
        Finding { level: Level::Critical, ..Finding::warning(subject, message, action) }
    }

    /// What a command that failed says.
    fn of(subject: &'static str, failure: &Failure) -> Finding {
        let action = failure.advice().map(ToOwned::to_owned);
        Finding { subject, level: Level::Critical, message: failure.message().to_owned(), action }
    }

    fn line(&self, style: Style) -> String {
        let level = match self.level {
            Level::Note => style.warn("note    "),
            Level::Good => style.good("good    "),
            Level::Warning => style.warn("warning "),
            Level::Critical => style.bad("critical"),
        };
        let line = format!("{level}  {:<13}  {}", self.subject, self.message);
        match &self.action {
            Some(action) => format!("{line}\n{:<25}{action}", ""),
            None => line,
        }
    }
}

/// What is wrong with the machine and may get worse: subject and text. `config` is the node's configuration, as in [`Check`].
pub fn warnings(config: Option<&Path>) -> Vec<(&'static str, String)> {
    let findings = machine::wear(Layers::read(config).ok().map(|layers| layers.data_dir()));
    let text = |finding: Finding| match finding.action {
        Some(action) => format!("{}: {}; {action}.", finding.subject, finding.message),
        None => format!("{}: {}.", finding.subject, finding.message),
    };
    let bad = findings.into_iter().filter(|finding| finding.level > Level::Good);
    bad.map(|finding| (finding.subject, text(finding))).collect()
}

impl Check {
    /// Prints what it finds; the exit code says how bad the worst is.
    pub fn run(self, out: &mut Output) -> Outcome {
        let findings = self.look();
        let level = findings.iter().map(|finding| finding.level).max().unwrap_or(Level::Good);
        if self.json {
            out.json("check", &Answer { level, findings })?;
        } else {
            let style = out.style();
            for finding in &findings {
                out.line(finding.line(style))?;
            }
        }
        Ok(match level {
            Level::Note | Level::Good => Exit::Done,
            Level::Warning => Exit::Failed,
            Level::Critical => Exit::Usage,
        })
    }

    fn look(&self) -> Vec<Finding> {
        let layers = match Layers::read(self.config.as_deref()) {
            Ok(layers) => layers,
            Err(failure) => return vec![Finding::of("configuration", &failure)],
        };
        let config = match layers.validate() {
            Ok(config) => config,
            Err(failure) => return vec![Finding::of("configuration", &failure)],
        };
        let mut findings = vec![match config.network.founders.is_empty() {
            false => Finding::good("configuration", format!("network {}", config.network.name)),
            true => Finding::critical(
                "configuration",
                format!("network {} is not launched yet", config.network.name),
                "name the file of a network that has founders",
            ),
        }];
        let json = Api::choose(None, self.config.as_deref()).and_then(|api| api.text("/v1/status"));
        let away = json.as_deref().map(beside::away).unwrap_or_default();
        let status = json.and_then(|json| api::parse::<StatusDocument>(&json));
        findings.extend(machine::look(&config, &status));
        let is_ready = findings.iter().all(|finding| finding.level != Level::Critical);
        findings.extend(node::look(&status, is_ready));
        findings.extend(node::missing_members(status.ok().and_then(|it| it.status), away));
        findings
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn finding_is_one_line_with_its_action_below() {
        assert!(Level::Good < Level::Warning && Level::Warning < Level::Critical);
        let finding = Finding::warning("clock", "it is wrong", "set it");
        let text = finding.line(Style::for_terminal(false));
        assert_eq!(text, format!("warning   clock          it is wrong\n{}set it", " ".repeat(25)));
        assert_eq!(Finding::good("clock", "x").line(Style::for_terminal(false)).lines().count(), 1);
    }
}
