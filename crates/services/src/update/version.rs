//! Version numbers of hypernode.

use std::fmt;
use std::str::FromStr;

use serde::{Deserialize, Serialize};

/// A version such as 0.2.0, ordered by major, minor and patch number.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub struct Version([u64; 3]);

impl Version {
    #[cfg(test)]
    pub(super) fn new(numbers: [u64; 3]) -> Version {
        Version(numbers)
    }

    /// The version of this program.
    pub fn of_this_program() -> Version {
        env!("CARGO_PKG_VERSION").parse().expect("Cargo.toml has three numbers")
    }
}

impl FromStr for Version {
    type Err = String;

    fn from_str(text: &str) -> Result<Version, String> {
        match semver::Version::parse(text) {
            Ok(version) if version.pre.is_empty() && version.build.is_empty() => {
                Ok(Version([version.major, version.minor, version.patch]))
            }
            _ => Err(format!("{text:?} is no version such as 0.2.0")),
        }
    }
}

impl TryFrom<String> for Version {
    type Error = String;

    fn try_from(text: String) -> Result<Version, String> {
        text.parse()
    }
}

impl From<Version> for String {
    fn from(version: Version) -> String {
        version.to_string()
    }
}

impl fmt::Display for Version {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Version([major, minor, patch]) = self;
        write!(f, "{major}.{minor}.{patch}")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn versions_are_ordered_by_their_numbers() {
        let version = |text: &str| text.parse::<Version>();
        assert!(version("0.10.0") > version("0.9.9"));
        assert!(version("1.0.0") > version("0.99.0"));
        assert_eq!(version("0.2.0").map(|version| version.to_string()), Ok("0.2.0".to_owned()));
        for bad in ["", "1", "1.2", "1.2.3.4", "1.2.x", "1.-2.3", "1.2.3 ", "v1.2.3", "1.2.3-rc.1"]
        {
            assert!(version(bad).is_err(), "{bad:?}");
        }
    }
}
