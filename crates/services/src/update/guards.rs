//! The checks that apt makes before it calls dpkg. The updater calls dpkg itself, since apt refuses
//! all work after an interrupted installation, also our way back.
//!
//! dpkg first replaces the files, and only then finds that a dependency is missing or unconfigured.
//! That would leave the old package as unconfigured as the new one.

use std::path::Path;

use super::system::{self, QUERY_TIMEOUT_SECONDS, capture_output, run, with_timeout};

const PACKAGE: &str = "hypernode";
/// The states in which an interrupted installation leaves a package.
const UNFINISHED: [&str; 3] = ["half-installed", "unpacked", "half-configured"];
const CONFIGURED: [&str; 3] = ["installed", "triggers-pending", "triggers-awaited"];
/// apt then knows only what is installed, which is also much faster on a board.
const WITHOUT_ARCHIVES: [&str; 4] = [
    "-oDir::Etc::SourceList=/dev/null",
    "-oDir::Etc::SourceParts=-",
    "-oDir::Cache::pkgcache=",
    "-oDir::Cache::srcpkgcache=",
];

/// Why no package of ours should be installed now. This needs no download.
pub(super) fn find_refusal() -> Option<String> {
    if query(PACKAGE, "${db:Status-Want}") == "hold" {
        return Some("its package is held, until `sudo apt-mark unhold hypernode`".to_owned());
    }
    describe_unfinished(&query(PACKAGE, "${Pre-Depends}, ${Depends}"))
}

/// Why dpkg could not configure this package now.
pub(super) fn find_unfinished_dependency(deb: &Path) -> Option<String> {
    describe_unfinished(&system::package_fields(deb, "${Pre-Depends}, ${Depends}").ok()?)
}

/// Why apt would not install this package without installing or removing others.
pub(super) fn ask_apt(deb: &Path) -> Option<String> {
    let mut command = with_timeout(QUERY_TIMEOUT_SECONDS, "apt-get");
    command.args(WITHOUT_ARCHIVES).args(["--simulate", "--no-remove", "install"]).arg(deb);
    let (status, stdout, stderr) = capture_output(&mut command).ok()?;
    // 100 is apt's refusal. Without apt, or if it takes too long, dpkg has to decide.
    if status.code() != Some(100) {
        return None;
    }

    let why = stdout
        .lines()
        .chain(stderr.lines())
        .find(|line| line.contains(" : ") || line.starts_with("E: "))
        .unwrap_or("it gives no reason");
    Some(format!("apt would refuse it: {}", why.trim()))
}

fn describe_unfinished(dependencies: &str) -> Option<String> {
    let name = first_unfinished(dependencies, &|name| query(name, "${db:Status-Status}\n"))?;
    Some(format!(
        "the installation of {name}, which it needs, is not finished. A card does that within a \
         day; elsewhere, run `sudo dpkg --configure -a`"
    ))
}

/// Finds a dependency of which no alternative is configured, and one is partly installed. `states`
/// gives a line for each architecture for which a package is installed.
fn first_unfinished<'a>(dependencies: &'a str, states: &dyn Fn(&str) -> String) -> Option<&'a str> {
    dependencies.split(',').find_map(|alternatives| {
        let mut names = alternatives
            .split('|')
            .filter_map(|alternative| alternative.trim().split([' ', '(', ':']).next())
            .filter(|name| !name.is_empty());
        if names.clone().any(|name| has_state(&states(name), &CONFIGURED)) {
            return None;
        }
        names.find(|name| has_state(&states(name), &UNFINISHED))
    })
}

/// Whether one of the lines of `states` is among the `wanted` ones.
fn has_state(states: &str, wanted: &[&str]) -> bool {
    states.lines().any(|state| wanted.contains(&state))
}

fn query(package: &str, format: &str) -> String {
    let mut command = with_timeout(QUERY_TIMEOUT_SECONDS, "dpkg-query");
    run(command.args(["--show", "--showformat", format, "--", package])).unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn dependency_is_unfinished_unless_an_alternative_is_configured() {
        let states = |name: &str| match name {
            "libc6" => "installed".to_owned(),
            "systemd" => "unpacked".to_owned(),
            _ => String::new(),
        };
        let find = |dependencies| first_unfinished(dependencies, &states);
        assert_eq!(find(", libc6 (>= 2.36), other | systemd:any"), Some("systemd"));
        assert_eq!(find("systemd | libc6, absent"), None);
    }
}
