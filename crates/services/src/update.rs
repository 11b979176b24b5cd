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
//! What to do next is decided in `next`.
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

use hypernode_cli_support::error::CommandError;
use hypernode_core::types::clock::Timestamp;
use hypernode_node::host::clock::SystemClock;

use description::Description;
use machine::Machine;
use memory::{Memory, Rejected};
use next::{Facts, Next, next_step};
use offer::Offer;
use release::Package;
use settings::{Policy, Settings};
use source::{FETCH_DIR, Source};
use stuck::StuckUpdateError;

pub mod apply;
mod bridge;
mod description;
mod earning;
pub mod enable;
mod ending;
mod guards;
pub mod install;
mod look;
mod machine;
pub mod memory;
mod next;
mod node_link;
mod offer;
mod package;
mod partial;
mod postpone;
mod publisher_set;
pub mod release;
pub mod settings;
pub mod source;
pub mod status;
mod stuck;
mod system;
pub mod trial;
mod turn;
pub mod version;

/// What the owner of this machine should know about updates, one sentence for each thing.
pub fn news() -> Vec<String> {
    let Ok(Memory { waiting, rejected, switched_off, .. }) = Memory::read() else {
        return Vec::new();
    };
    let must_ask_owner = Settings::read(None).is_ok_and(|settings| {
        settings.policy == Policy::Notify || (settings.policy == Policy::Auto && switched_off)
    });

    let mut news = Vec::new();
    if must_ask_owner && let Some(version) = waiting.and_then(|waiting| waiting.version) {
        news.push(format!("Hypernode {version} is there. Allow it on your board's page."));
    }
    if let Some(Rejected { version, why, .. }) = rejected {
        news.push(format!(
            "hypernode {version} did not work here, and the version before runs again: {why}."
        ));
    }
    news
}

/// Whether the owner has switched automatic updates off on the page.
pub(crate) fn is_switched_off() -> bool {
    node_link::owners_choice(&Memory::read().unwrap_or_default()).is_switched_off()
}

/// A release that the publishers have signed, and where its packages are.
pub struct VerifiedRelease {
    pub offer: Offer,
    description: Description,
    source: Source,
    pub machine: Machine,
}

impl VerifiedRelease {
    pub fn fetch(
        settings: &Settings,
        source: Option<Source>,
    ) -> Result<VerifiedRelease, CommandError> {
        let source = source.unwrap_or_else(|| settings.source.clone());
        let description = Description::fetch(&source)?;
        let offer = description.verify(settings).map_err(refusal_failure)?;

        let sequence = bridge::sequence_in_force(&Memory::read().unwrap_or_default());
        let machine = Machine::local(settings.channel.clone(), now(), sequence);
        Ok(VerifiedRelease { offer, description, source, machine })
    }

    /// Fetches a release that will be copied into `dir`. If `dir` is the timer's download
    /// directory, a description that fails verification is saved there, so that root can say why.
    pub fn fetch_for(
        dir: &Path,
        settings: &Settings,
        source: Option<Source>,
    ) -> Result<VerifiedRelease, CommandError> {
        let found = VerifiedRelease::fetch(settings, source.clone());
        if dir == Path::new(FETCH_DIR) {
            match found {
                Ok(_) => description::forget_unverified(),
                Err(_) => description::keep_unverified(source.as_ref().unwrap_or(&settings.source)),
            }
        }
        found
    }

    /// Whether the release is newer than this program. Fails if this machine cannot update to it.
    pub fn is_newer(&self) -> Result<bool, CommandError> {
        self.wanted_package().map(|package| package.is_some())
    }

    /// The package that this machine needs next, and where it is.
    fn wanted_package(&self) -> Result<Option<(Package, Source)>, CommandError> {
        let Offer { release, moved } = &self.offer;
        self.machine.check_freshness(release).map_err(refusal_failure)?;
        // A bridge is kept even if another one must be installed first.
        if moved.is_some() {
            let package = self.machine.newer_package(release);
            return Ok(package.map(|package| (package.clone(), self.source.clone())));
        }

        let facts = Facts {
            trust: None,
            offer: Some(&self.offer),
            kept_bridges: &bridge::kept_bridges(),
            machine: &self.machine,
            memory: &Memory::default(),
            is_unattended: false,
        };
        let candidate = match next_step(facts) {
            Next::Install(candidate) => candidate,
            Next::Stop(why) => return Err(why.failure()),
            Next::Fetch | Next::Follow(..) | Next::AwaitFix(_) | Next::Rest => return Ok(None),
        };

        let source = if candidate.is_kept {
            bridge::find_package(candidate.release.version, candidate.package).into_source()
        } else {
            self.source.clone()
        };
        Ok(Some((candidate.package.clone(), source)))
    }

    /// Copies the release into `dir`. Returns the path of the package to install, if there is one.
    pub fn download(&self, dir: &Path) -> Result<Option<PathBuf>, CommandError> {
        let path = match self.wanted_package() {
            Ok(Some((package, source))) => match package::download(&package, &source, dir) {
                // A bridge leads on even if its package is gone.
                Err(failure) if self.offer.moved.is_none() => return Err(failure),
                path => path.map(Some),
            },
            Ok(None) => {
                partial::delete(dir);
                Ok(None)
            }
            Err(refusal) => Err(refusal),
        };

        // The description is saved even for a refused release, so that `update status` can give the
        // reason.
        std::fs::create_dir_all(dir).map_err(|error| package::copy_failure(dir, &error))?;
        self.description.save(dir)?;
        path
    }

    /// The message for a release that is not newer than this program.
    pub fn up_to_date_message(&self) -> String {
        let version = self.machine.version;
        match self.offer.moved {
            Some(_) => {
                format!("this is hypernode {version}, and this address has no newer version")
            }
            None => format!("this is hypernode {version}, and there is no newer version"),
        }
    }
}

fn refusal_failure(why: release::Refusal) -> CommandError {
    StuckUpdateError::Refused(why).failure()
}

fn now() -> Timestamp {
    SystemClock::start().now().wall
}
