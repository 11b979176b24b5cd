//! Installs new versions of hypernode from publishers whom the machine's owner trusts
//! (`docs/internals/releases.md`).
//!
//! A release is a directory with packages for boards, `release.toml`, which describes them, and
//! signatures of that file. Any web server, disk or USB stick can hold it, because nothing about
//! the place is trusted. What counts is that most of the publishers whose keys are in the settings
//! have signed. So we read in this order, and each step trusts only what the step before has
//! proven: the signatures, then the description, then the package, whose size and hash the
//! description gives.
//!
//! An unattended board installs a release (`apply`) when it is its turn among the members (`turn`),
//! and keeps it unless the board is worse with it (`trial`). Keys and addresses change by `bridge`.
//!
//! A signed apt repository would not do, since one online key would be enough to take over all
//! boards. With whole images, as in RAUC, each Debian fix would need one. TUF takes 60 to 80
//! crates.
//!
//! - One service downloads, without privileges. Another is root without a network, and verifies
//!   everything again. A copy of the old version judges the new one.
//! - A card trusts its release's publishers from the start, since whoever flashes it trusts its
//!   makers already. A package goes onto somebody's own system, so it waits for root.
//! - Members cannot report a bad release, or one of them could block all updates.
//! - Whoever takes over a node can hold updates back with the page's switch. `update status` shows
//!   that, and `update apply` ignores the switch.
//! - A board with its clock in the past accepts an expired release.
//!
//! May import: no other service.

use std::path::{Path, PathBuf};

use crate::base::exit::Exit;
use crate::base::failure::Failure;
use crate::base::input::file;
use crate::shell::host::clock::SystemClock;
use machine::Machine;
use memory::Memory;
use release::{Package, Release};
use settings::{Policy, Settings};
use source::Source;

pub(crate) mod apply;
pub(crate) mod bridge;
pub(crate) mod enable;
mod guards;
pub(crate) mod install;
mod look;
mod machine;
pub(crate) mod memory;
mod node_link;
mod package;
pub mod release;
pub mod settings;
pub(crate) mod source;
pub(crate) mod status;
mod system;
pub(crate) mod trial;
mod turn;
pub mod version;

/// What the owner of this machine should know about updates, one sentence for each thing.
pub fn news() -> Vec<String> {
    let Ok(Memory { waiting, rejected, switched_off, .. }) = Memory::read() else {
        return Vec::new();
    };
    let is_asked = Settings::read(None)
        .is_ok_and(|it| it.policy == Policy::Notify || it.policy == Policy::Auto && switched_off);
    let waiting = waiting.and_then(|waiting| waiting.version).filter(|_| is_asked);
    let waiting = waiting
        .map(|version| format!("Hypernode {version} is there. Allow it on your board's page."));
    let rejected = rejected.map(|rejected| {
        let (version, why) = (rejected.version, rejected.why);
        format!("hypernode {version} did not work here, and the version before runs again: {why}.")
    });
    waiting.into_iter().chain(rejected).collect()
}

/// Whether the owner has switched automatic updates off on the page.
pub(crate) fn is_switched_off() -> bool {
    node_link::owners_choice(&Memory::read().unwrap_or_default()).is_switched_off()
}

/// A release that the publishers have signed, and where its packages are.
pub(crate) struct VerifiedRelease {
    pub release: Release,
    /// The description and its signatures, as they came.
    manifest_and_signatures: [String; 2],
    source: Source,
    pub machine: Machine,
    settings: Settings,
}

impl VerifiedRelease {
    pub(crate) fn fetch(
        settings: &Settings,
        source: Option<Source>,
    ) -> Result<VerifiedRelease, Failure> {
        let source = source.unwrap_or_else(|| settings.source.clone());
        let text = source.text(release::FILE, release::FILE_MAX)?;
        let signatures = source.text(release::SIGNATURES, release::SIGNATURES_MAX)?;
        let release = Release::read(&text, &signatures, &settings.keys).map_err(refusal_failure)?;
        let (now, installed) =
            (SystemClock::start().now().wall, Memory::read().unwrap_or_default().sequence);
        let machine = Machine::local(settings.channel.clone(), now, installed);
        let settings = settings.clone();
        Ok(VerifiedRelease {
            release,
            manifest_and_signatures: [text, signatures],
            source,
            machine,
            settings,
        })
    }

    /// The package for this machine, if the release is newer than this program.
    pub(crate) fn package(&self) -> Result<Option<&Package>, Failure> {
        self.machine.package(&self.release).map_err(refusal_failure)
    }

    /// Copies the release into `dir`. Returns the path of its package, if the release is newer.
    pub(crate) fn download(&self, dir: &Path) -> Result<Option<PathBuf>, Failure> {
        let wanted = self.package();
        let path = match &wanted {
            Ok(Some(package)) => Some(package::download(package, &self.source, dir)?),
            Ok(None) | Err(_) => None,
        };
        std::fs::create_dir_all(dir).map_err(|error| package::copy_failure(dir, &error))?;
        // The description is saved even for a refused release, so that `update status` can give the
        // reason.
        for (name, text) in
            [release::FILE, release::SIGNATURES].iter().zip(&self.manifest_and_signatures)
        {
            file::replace(&dir.join(name), text.as_bytes(), 0o644)?;
        }
        wanted.map(|_| path)
    }

    /// The message for a release that is not newer than this program.
    pub(crate) fn up_to_date_message(&self) -> String {
        format!("this is hypernode {}, and there is no newer version", self.machine.version)
    }
}

/// Converts the reason for refusing a release into a failure.
fn refusal_failure(why: release::Refusal) -> Failure {
    Failure::new(Exit::Failed, why.code(), why.to_string()).action(why.action())
}
