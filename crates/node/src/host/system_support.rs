//! Finds out until when this machine's operating system gets security updates, so that an
//! unattended board can warn in time. The dates come from Debian's package `distro-info-data`.
//! Long-term support comes from the same repository, so its later end date counts.

use std::fs;

use hypernode_core::types::clock::{DAY_MS, Timestamp};
use hypernode_units::date;

/// The advice to the owner of a machine whose updates end soon.
pub const OS_UPGRADE_ADVICE: &str =
    "upgrade the system, or move the node to a new card as the manual says under \"Moving a node\"";
/// How long before the end of support the warning appears.
const WARN_BEFORE_SUPPORT_ENDS_MS: u64 = 365 * DAY_MS;

/// A system such as `Debian 13`, and its last day in the form 2028-08-09.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct OsSupport {
    system: String,
    until: String,
}

impl OsSupport {
    /// The end of support for this machine's system, if it is known.
    pub fn of_machine() -> Option<OsSupport> {
        let system = fs::read_to_string("/etc/os-release").ok()?;
        let id = os_release_value(&system, "ID")?;
        let releases = fs::read_to_string(format!("/usr/share/distro-info/{id}.csv")).ok()?;
        OsSupport::find(&system, &releases)
    }

    /// Looks up the system of an `/etc/os-release` text in a CSV table of releases.
    fn find(system: &str, releases: &str) -> Option<OsSupport> {
        let version = os_release_value(system, "VERSION_ID")?;
        let mut lines = releases.lines();
        let header = lines.next()?;
        // Some versions have a word behind them: 24.04 LTS.
        let row = lines.find(|line| line.split([',', ' ']).next() == Some(version))?;
        let last_day = csv_field(header, row, "eol-lts").or(csv_field(header, row, "eol"));
        let until = last_day.filter(|day| !day.is_empty())?.to_owned();
        let name = os_release_value(system, "NAME")?.split(' ').next()?;
        Some(OsSupport { system: format!("{name} {version}"), until })
    }

    /// Whether support ends within a year, or has ended.
    pub fn ends_soon(&self, now: Timestamp) -> bool {
        // ISO dates can be compared as strings.
        self.until <= date::format_day(now.plus(WARN_BEFORE_SUPPORT_ENDS_MS))
    }

    pub fn sentence(&self) -> String {
        format!("the last security updates of {} come on {}", self.system, self.until)
    }
}

/// The field of `row` in the column that `header` calls `column`.
fn csv_field<'a>(header: &str, row: &'a str, column: &str) -> Option<&'a str> {
    let position = header.split(',').position(|name| name == column)?;
    row.split(',').nth(position)
}

/// The value of a key in the text of `/etc/os-release`, without quotes.
fn os_release_value<'a>(text: &'a str, key: &str) -> Option<&'a str> {
    let line = text.lines().find_map(|line| line.strip_prefix(key)?.strip_prefix('='))?;
    Some(line.trim_matches('"'))
}

#[cfg(test)]
mod tests {
    use super::*;

    const RELEASES: &str = "version,codename,series,created,release,eol,eol-lts
12,Bookworm,bookworm,2021-08-14,2023-06-10,2026-07-11,2028-06-30
13,Trixie,trixie,2023-06-10,2025-08-09,2028-08-09,2030-06-30
14,Forky,forky,2025-08-09
";

    fn debian(version: &str) -> Option<OsSupport> {
        let system = format!("NAME=\"Debian GNU/Linux\"\nVERSION_ID=\"{version}\"\nID=debian\n");
        OsSupport::find(&system, RELEASES)
    }

    #[test]
    fn end_of_security_updates_is_told_a_year_before() {
        let support = debian("13").expect("it is in the table");
        assert_eq!(support.sentence(), "the last security updates of Debian 13 come on 2030-06-30");
        let june = |year, day| date::timestamp(jiff::civil::date(year, 6, day).into()).unwrap();
        assert!(!support.ends_soon(june(2029, 29)));
        assert!(support.ends_soon(june(2029, 30)));
        assert!(support.ends_soon(june(2031, 1)));
        assert!(support.ends_soon(Timestamp(u64::MAX)));
    }

    #[test]
    fn nothing_is_said_of_a_system_whose_end_is_not_known() {
        assert_eq!((debian("14"), debian("1"), debian("")), (None, None, None));
        assert_eq!(OsSupport::find("", RELEASES), None);
        let ubuntu = "version,eol\n24.04 LTS,2029-05-31\n";
        let found = OsSupport::find("NAME=\"Ubuntu\"\nVERSION_ID=\"24.04\"\n", ubuntu);
        assert_eq!(found.map(|it| it.until), Some("2029-05-31".to_owned()));
    }
}
