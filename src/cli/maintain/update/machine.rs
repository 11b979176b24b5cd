//! Whether a release is for this machine: newer, in time, for its processor, and with a way back.

use hypernode_core::types::clock::Timestamp;
use time::OffsetDateTime;

use super::release::{Package, Refusal, Release};
use super::version::Version;

/// What counts here.
#[derive(Debug)]
pub struct Machine {
    /// Of this program.
    pub version: Version,
    architecture: &'static str,
    channel: String,
    /// The newest forms of the sign state and of the database that this program reads.
    formats: [u32; 2],
    /// By a clock that may be wrong. A board without a battery starts in the past: then nothing is too old for it, and it gets
    /// the update that it needs.
    now: OffsetDateTime,
    /// The highest sequence that was installed here.
    sequence: u64,
}

impl Machine {
    /// This one.
    pub fn this(channel: String, formats: [u32; 2], now: Timestamp, sequence: u64) -> Machine {
        let seconds = i64::try_from(now.0 / 1000).ok();
        let time = seconds.and_then(|it| OffsetDateTime::from_unix_timestamp(it).ok());
        Machine {
            version: Version::of_this_program(),
            architecture: architecture(),
            channel,
            formats,
            now: time.unwrap_or(OffsetDateTime::UNIX_EPOCH),
            sequence,
        }
    }

    /// The package of a release for this machine; nothing if the release is not newer.
    pub fn package<'a>(&self, release: &'a Release) -> Result<Option<&'a Package>, Refusal> {
        if release.channel != self.channel {
            let (theirs, ours) = (release.channel.clone(), self.channel.clone());
            return Err(Refusal::OtherChannel { theirs, ours });
        }
        // Also if we have that version already: an old directory must not read as "there is nothing newer".
        if release.is_expired(self.now) {
            return Err(Refusal::Expired(release.expires));
        }
        if release.sequence < self.sequence {
            return Err(Refusal::Older { theirs: release.sequence, ours: self.sequence });
        }
        if release.version <= self.version {
            return Ok(None);
        }
        if self.version < release.oldest {
            return Err(Refusal::TooNew { oldest: release.oldest, ours: self.version });
        }
        let written =
            [("sign state", release.sign_state_format), ("database", release.database_format)];
        for ((of, theirs), ours) in written.into_iter().zip(self.formats) {
            if theirs > ours {
                return Err(Refusal::Format { of, theirs, ours });
            }
        }
        let mut packages = release.packages.iter();
        let package = packages.find(|package| package.architecture == self.architecture);
        package.map(Some).ok_or(Refusal::NoPackage(self.architecture))
    }
}

/// What Debian calls the processor that this program is made for.
fn architecture() -> &'static str {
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
        let now = |days| Machine::this("stable".to_owned(), [1, 1], Timestamp(days * day), 0);
        // Without a battery a clock starts in 1970.
        assert!(matches!(now(0).package(&release()), Ok(Some(_))));
        assert!(matches!(now(20_819).package(&release()), Ok(Some(_))), "its last day");
        assert!(matches!(now(20_820).package(&release()), Err(Refusal::Expired(_))));
    }
}
