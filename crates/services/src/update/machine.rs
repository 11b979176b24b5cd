//! Whether a release is for this machine: newer, in time, for its processor, and with a way back.

use hypernode_core::types::clock::Timestamp;
use hypernode_node::disk::lmdb;
use hypernode_node::disk::sign_state_file::page;
use hypernode_units::date::date_time;
use jiff::SignedDuration;
use jiff::civil::Date;

use super::release::{Package, Refusal, Release};
use super::version::Version;

/// A release that is valid for longer than this is taken for a bridge: an ordinary release is valid
/// for half a year, and a bridge for twenty years.
const BRIDGE_VALIDITY_MIN: SignedDuration = SignedDuration::from_hours(10 * 365 * 24);

/// The facts about this machine that decide whether it can install a release.
#[derive(Debug)]
pub struct Machine {
    /// The version that a release would replace.
    pub version: Version,
    channel: String,
    /// The current day, which may be wrong. A board without a battery starts in the past, so no
    /// release has expired for it and it still gets updates.
    today: Date,
    /// The highest sequence that was installed here.
    installed_release_sequence: u64,
}

impl Machine {
    /// Describes the machine on which this program runs.
    pub(crate) fn local(
        channel: String,
        now: Timestamp,
        installed_release_sequence: u64,
    ) -> Machine {
        let version = Version::of_this_program();
        Machine { version, channel, today: date_time(now).date(), installed_release_sequence }
    }

    /// Refuses a release that may be an old copy, or was not meant for this machine.
    pub(super) fn check_freshness(&self, release: &Release) -> Result<(), Refusal> {
        if release.channel != self.channel {
            return Err(Refusal::OtherChannel {
                theirs: release.channel.clone(),
                ours: self.channel.clone(),
            });
        }
        // Expiry is checked even for our own version, or a stale mirror would look like "there is
        // nothing newer".
        if release.is_expired(self.today) {
            return Err(Refusal::Expired(release.expires));
        }
        if release.sequence < self.installed_release_sequence {
            return Err(Refusal::Older {
                theirs: release.sequence,
                ours: self.installed_release_sequence,
            });
        }
        Ok(())
    }

    /// Refuses a release that cannot follow our version, or leaves no way back to it.
    pub(super) fn installable_package<'a>(
        &self,
        release: &'a Release,
    ) -> Result<Option<&'a Package>, Refusal> {
        if release.version <= self.version {
            return Ok(None);
        }
        if self.version < release.oldest {
            return Err(Refusal::TooNew { oldest: release.oldest, ours: self.version });
        }
        for (of, theirs, ours) in [
            ("sign state", release.sign_state_format, page::FORMAT),
            ("database", release.database_format, lmdb::FORMAT),
        ] {
            if theirs > ours {
                return Err(Refusal::Format { of, theirs, ours });
            }
        }
        match self.newer_package(release) {
            Some(package) => Ok(Some(package)),
            None => Err(Refusal::NoPackage(architecture())),
        }
    }

    /// The package for our processor if it is newer, even if another one must be installed first.
    pub(super) fn newer_package<'a>(&self, release: &'a Release) -> Option<&'a Package> {
        if release.version <= self.version {
            return None;
        }
        release.packages.iter().find(|package| package.architecture == architecture())
    }

    /// Whether a release is older than our version, and its distant expiry shows it to be a bridge.
    pub(super) fn has_outlived(&self, release: &Release) -> bool {
        release.version < self.version
            && release.expires.duration_since(self.today) > BRIDGE_VALIDITY_MIN
    }
}

/// What Debian calls the processor that this program is made for.
pub(super) fn architecture() -> &'static str {
    match std::env::consts::ARCH {
        "aarch64" => "arm64",
        "arm" => "armhf",
        "x86_64" => "amd64",
        // Debian and Rust agree on riscv64.
        other => other,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn release() -> Release {
        let text = format!(
            r#"product = "hypernode"
channel = "stable"
sequence = 7
version = "99.0.0"
oldest = "0.1.0"
expires = 2027-01-01
urgency = "security"
sign_state_format = 1

[[packages]]
architecture = "{}"
file = "hypernode.deb"
size = 1
blake2b = """#,
            architecture()
        );
        Release::parse(&text).expect("a release")
    }

    #[test]
    fn board_whose_clock_has_stopped_takes_an_update_and_one_that_is_shown_an_old_release_does_not()
    {
        let day: u64 = 24 * 3_600_000;
        let now = |days| Machine::local("stable".to_owned(), Timestamp(days * day), 0);
        // Without a battery a clock starts in 1970.
        assert_eq!(now(0).check_freshness(&release()), Ok(()));
        assert_eq!(now(20_819).check_freshness(&release()), Ok(()), "its last day");
        assert!(matches!(now(20_820).check_freshness(&release()), Err(Refusal::Expired(_))));
    }

    #[test]
    fn only_an_older_release_with_a_distant_expiry_is_taken_for_a_bridge() {
        let machine = Machine::local("stable".to_owned(), Timestamp(20_819 * 86_400_000), 0);
        let is_bridge = |version: Version, year| {
            let expires = Date::new(year, 1, 1).unwrap();
            machine.has_outlived(&Release { version, expires, ..release() })
        };
        let older = "0.1.0".parse().unwrap();

        assert!(is_bridge(older, 2046));
        assert!(!is_bridge(older, 2028), "the owner has installed a newer one by hand");
        assert!(!is_bridge(machine.version, 2046), "its publishers never want to renew");
    }
}
