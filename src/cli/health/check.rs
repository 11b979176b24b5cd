//! `check`: looks at everything that a node needs, and says what to do about what is wrong.

use std::path::{Path, PathBuf};

use argh::{ArgsInfo, FromArgs};
use hypernode_cli_support::check::{Finding, Level};
use hypernode_cli_support::error::{CommandError, CommandResult};
use hypernode_cli_support::exit::Exit;
use hypernode_cli_support::global_options::GlobalOptions;
use hypernode_cli_support::input::config::Layers;
use hypernode_cli_support::input::file;
use hypernode_cli_support::text::output::{Output, escape_path, print_stderr};
use hypernode_cli_support::text::style::Style;
use hypernode_core::types::network::Network;
use hypernode_node::api_types::StatusDocument;
use hypernode_node::disk::directory::folder_of;
use serde::Serialize;

use super::status::beside;

mod hardware;
mod machine;
mod node;
mod report;

/// Look at all that a node needs: configuration, key, disk, memory, clock, port, ledger, and the
/// node itself.
#[derive(FromArgs, ArgsInfo, Debug)]
#[argh(subcommand, name = "check")]
pub(crate) struct Check {
    /// also write a report about this board into a new file, to send to the developers. It has no
    /// key, address or contact. With -, print only that report
    #[argh(option, arg_name = "file")]
    pub report: Option<PathBuf>,
}

#[derive(Serialize)]
struct Answer {
    /// The level of the worst finding.
    level: Level,
    findings: Vec<Finding>,
}

impl Check {
    /// Prints what it finds; the exit code says how bad the worst is.
    pub(crate) fn run(self, global: &GlobalOptions, out: &mut Output) -> CommandResult {
        let prints_report = self.report.as_deref() == Some(Path::new("-"));
        if prints_report && global.json {
            return Err(CommandError::usage("--report - prints a text, so leave out --json"));
        }
        let report_file = if prints_report { None } else { self.report };
        if let Some(path) = &report_file {
            file::check_creatable(path, "report")?;
        }

        let status = global.client().and_then(|api| api.fetch_json("/v1/status"));
        let mut findings = run_checks(global, &status);
        if let Some(path) = &report_file {
            let text = report::make(folder_of(path), &findings, status.as_ref().ok());
            file::create(path, &text, 0o644, "report")?;
            print_stderr(format_args!("the report is in {}", escape_path(path)));
        }

        let level = findings.iter().map(|finding| finding.level).max().unwrap_or(Level::Good);
        if prints_report {
            // The findings name paths and members, and must not get into a file that is published.
            out.text(report::make(Path::new("."), &findings, status.as_ref().ok()))?;
        } else if global.json {
            out.json("check", &Answer { level, findings })?;
        } else {
            let style = out.style();
            findings.sort_by_key(|finding| match finding.level {
                Level::Critical => 0_u8,
                Level::Warning => 1,
                Level::Note => 2,
                Level::Good => 3,
            });
            for finding in &findings {
                out.line(format_finding(finding, style))?;
            }
        }

        // Here the exit codes stand for the levels: 1 for a warning and 2 for a critical finding,
        // although 2 otherwise means invalid arguments.
        Ok(match level {
            Level::Note | Level::Good => Exit::Done,
            Level::Warning => Exit::Failed,
            Level::Critical => Exit::Usage,
        })
    }
}

/// Looks at a machine that has no node yet. It is measured by what a coin's network needs.
fn check_bare_machine(
    global: &GlobalOptions,
    status: &Result<StatusDocument, CommandError>,
) -> Vec<Finding> {
    let settings =
        Layers::read(global.config()).and_then(|layers| layers.valid_settings(Network::main()));
    match settings {
        Ok(settings) => machine::check(&settings, status),
        Err(_) => Vec::new(),
    }
}

fn run_checks(
    global: &GlobalOptions,
    status: &Result<StatusDocument, CommandError>,
) -> Vec<Finding> {
    let config = match Layers::read(global.config()).and_then(|layers| layers.settings()) {
        Ok(config) => config,
        Err(failure) if failure.has_code("no_network") => {
            let finding = Finding::from_failure("configuration", &failure);
            return [finding].into_iter().chain(check_bare_machine(global, status)).collect();
        }
        Err(failure) => return vec![Finding::from_failure("configuration", &failure)],
    };

    let tokens = if config.requires_token { "; require_token is on" } else { "" };
    let network = &config.network.name;
    let mut findings = vec![if config.network.founders.is_empty() {
        Finding::critical(
            "configuration",
            format!("network {network} is not launched yet"),
            "name the file of a network that has founders",
        )
    } else {
        Finding::good("configuration", format!("network {network}{tokens}"))
    }];

    let away =
        status.iter().flat_map(|document| &document.away).map(beside::away_sentence).collect();
    let holder = status.as_ref().ok().and_then(|document| document.holder.as_ref());
    findings.extend(machine::check(&config, status));
    let is_ready = findings.iter().all(|finding| finding.level != Level::Critical);
    findings.extend(holder.and_then(|holder| node::registration_finding(&holder.status)));
    findings.extend(node::check(status, is_ready));
    findings.extend(node::missing_members(
        status.as_ref().ok().and_then(|document| document.status.as_ref()),
        away,
    ));
    findings
}

fn format_finding(finding: &Finding, style: Style) -> String {
    let level = match finding.level {
        Level::Note => style.warn("note    "),
        Level::Good => style.good("good    "),
        Level::Warning => style.warn("warning "),
        Level::Critical => style.bad("critical"),
    };
    let line = format!("{level}  {:<13}  {}", finding.subject, finding.message);
    match &finding.action {
        Some(action) => format!("{line}\n{:<25}{action}", ""),
        None => line,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn finding_is_one_line_with_its_action_below() {
        assert!(Level::Good < Level::Warning && Level::Warning < Level::Critical);
        let finding = Finding::warning("clock", "it is wrong", "set it");
        let text = format_finding(&finding, Style::for_terminal(false));
        assert_eq!(text, format!("warning   clock          it is wrong\n{}set it", " ".repeat(25)));
        assert_eq!(
            format_finding(&Finding::good("clock", "x"), Style::for_terminal(false))
                .lines()
                .count(),
            1
        );
    }
}
