//! Looks at a node's files before it starts, and makes the repairs.
//!
//! That a file parses does not mean that it is intact. So each is compared with something that has
//! a checksum: its copy, or the sign state, which names the node's key and network.

use std::path::{Path, PathBuf};

use hypernode_core::internal::trust::ListMark;
use hypernode_core::types::network::{Network, Source};
use hypernode_core::types::sign::{ProtectionState, UnprovenReason};

use super::database;
use super::trouble::{Damage, Trouble, Way};
use crate::base::exit::Exit;
use crate::base::failure::Failure;
use crate::base::input::config::Layers;
use crate::base::input::secret;
use crate::base::input::sign_state::sign_state_failure;
use crate::base::text::output::print_stderr;
use crate::services::change::last_good::review::{Finding, Review, advice_for_an_edit};
use crate::services::change::last_good::{Change, LastGood};
use crate::services::change::repair;
use crate::shell::disk::key_copy::{KeyFileState, KeyFiles};
use crate::shell::disk::repair_note::Repair;
use crate::shell::disk::repair_request::RepairRequest;
use crate::shell::disk::restore_file::PendingRestore;
use crate::shell::disk::run_mark::RunMarkFile;
use crate::shell::disk::sign_state_file::{Look, SignStateError, SignStateFile};
use crate::shell::disk::way_back::WayBack;
use crate::shell::driver::Rescue;

/// After so many deaths in a row, the next start serves the page.
const EARLY_DEATHS_MAX: u32 = 2;
/// One repair for each part. A card that needs more does not keep what is written to it.
const REPAIRS_MAX: usize = Repair::ALL.len();

/// The files of a node that does not run.
pub(super) struct Board<'a> {
    pub config: &'a Path,
    pub layers: Layers,
    pub mark: RunMarkFile,
    finding: Option<Finding>,
    /// Whether this process has checked the database.
    has_checked: bool,
    /// Whether the node has asked for that check, and it has found nothing.
    has_checked_in_vain: bool,
}

impl<'a> Board<'a> {
    pub(super) fn new(
        config: &'a Path,
        Review { layers, finding }: Review,
    ) -> Result<Self, Failure> {
        let mark = RunMarkFile::beside(&layers.api_socket()?);
        Ok(Board { config, layers, mark, finding, has_checked: false, has_checked_in_vain: false })
    }

    /// Finds the first damaged part. Fails if the page would not help.
    pub(super) fn examine(&mut self) -> Result<Option<Trouble>, Failure> {
        let wants_choice = RepairRequest::Configuration.take(&self.layers.data_dir());
        let trouble = (self.examine_configuration(wants_choice))
            .or_else(|| self.examine_network_file(wants_choice))
            .or_else(|| self.examine_key());
        // The start says what else is wrong with the configuration, or that a disk is missing.
        if trouble.is_some() || !database::is_in_reach(&self.layers) {
            return Ok(trouble);
        }
        Ok(self.examine_database()?.or_else(|| self.examine_sign_state()))
    }

    /// Notes that the node is about to run, and returns what it needs for that.
    pub(super) fn begin_run(&self) -> Rescue {
        self.mark.update(|mark| {
            (mark.needs_check, mark.trouble) = (true, None);
            // A check has counted this start already.
            mark.early_deaths += u32::from(!self.has_checked);
        });
        self.mark.count_early_panic();
        let (config, may_ask) = (PathBuf::from(self.config), !self.has_checked_in_vain);
        let may_fetch_chain = move || {
            may_ask && Review::of(&config).is_ok_and(|it| database::may_fetch_by_itself(&it.layers))
        };
        let doubt = self.doubt();
        doubt.iter().for_each(|it| print_stderr(format_args!("warning: {it}")));
        Rescue { mark: self.mark.clone(), may_fetch_chain: Box::new(may_fetch_chain), doubt }
    }

    /// Finds the cause of a start that has failed. Returns the failure if the page would not help.
    pub(super) fn explain(&mut self, failure: Failure) -> Result<Trouble, Failure> {
        self.mark.update(|it| (it.needs_check, it.early_deaths) = (false, 0));
        let is_database = failure.has_code("database");
        if is_database && !self.has_checked && failure.exit() != Exit::Later {
            if let Some(trouble) = self.check_database()? {
                return Ok(trouble);
            }
            self.mark.update(|it| (it.needs_check, it.early_deaths) = (false, 0));
        }
        let is_edited = || !LastGood::read(self.config).changed_files(self.config).is_empty();
        Ok(match failure.exit() {
            // Either systemd tries again in a moment, or the node must stay down.
            Exit::Later | Exit::Elsewhere | Exit::Usage => return Err(failure),
            _ if failure.has_code("lives_with") => return Err(failure),
            Exit::Storage => Trouble::new(Damage::Disk, failure, [(Way::Download, true)]),
            Exit::Damaged if is_database => self.database_trouble(failure),
            Exit::Configuration if is_edited() => self.configuration_trouble(failure),
            _ => Trouble::new(Damage::Unknown, failure, []),
        })
    }

    /// Makes the repair if it needs no owner, and returns whether it has.
    pub(super) fn repair_by_itself(&self, trouble: &Trouble) -> bool {
        let Some(repair) = trouble.repair else { return false };
        let may_repair = (self.mark.read().repairs as usize) < REPAIRS_MAX
            && (repair != Repair::Database || database::may_fetch_by_itself(&self.layers));
        if !may_repair {
            return false;
        }
        self.mark.update(|it| it.repairs += 1);
        print_stderr(trouble.failure.message());
        let repaired = self.repair(trouble.damage, trouble.ways[0], true);
        match &repaired {
            Ok(()) => {
                print_stderr(format_args!("{}.", repair.describe()));
                repair.note(&self.layers.data_dir());
            }
            Err(failure) => print_stderr(failure.clone().after("the repair has failed").line()),
        }
        repaired.is_ok()
    }

    /// Carries out one of the ways that need nothing more from the owner.
    pub(super) fn repair(
        &self,
        damage: Damage,
        way: Way,
        is_automatic: bool,
    ) -> Result<(), Failure> {
        let layers = &self.layers;
        let lost = || Failure::new(Exit::Damaged, "file", "the copy cannot be read any more");
        match (way, damage) {
            (Way::LastGood, Damage::Key) => {
                repair::plan_key(layers, &key_files(layers).read_copy().ok_or_else(lost)?.0)?;
            }
            (Way::LastGood, Damage::NetworkFile) => {
                repair::plan_network_file(layers, &self.last_good_network().ok_or_else(lost)?)?;
            }
            (Way::LastGood, _) => repair::plan_configuration(layers, self.config, is_automatic)?,
            (Way::Keep, _) => repair::plan_keeping_configuration(layers)?,
            (Way::FetchChain, _) => repair::set_chain_aside(layers, is_automatic)?,
            (Way::Listen, _) if database::is_complete(layers) => repair::listen(layers)?,
            (Way::Listen, _) => repair::wait_for_members(layers, database::has_signed(layers))?,
            (Way::SignAlone, _) => repair::sign_alone(layers)?,
            (Way::Retry | Way::Backup | Way::Download | Way::NewNetwork, _) => {}
        }
        if damage == Damage::Database {
            self.mark.update(|it| it.needs_check = false);
        }
        Ok(())
    }

    fn examine_configuration(&self, wants_choice: bool) -> Option<Trouble> {
        Some(match self.finding.as_ref()? {
            Finding::Damaged(failure) => {
                self.configuration_trouble(failure.clone()).repaired_if(true, Repair::Configuration)
            }
            Finding::Unusable(failure) => self.configuration_trouble(failure.clone()),
            Finding::Doubt(text) if wants_choice => {
                self.configuration_trouble(Failure::new(Exit::Configuration, "configuration", text))
            }
            Finding::Doubt(_) => return None,
        })
    }

    fn configuration_trouble(&self, failure: Failure) -> Trouble {
        let changed = LastGood::read(self.config).changed_files(self.config);
        let may_keep = changed.iter().any(|it| it.change == Change::Cut) && self.may_keep_files();
        let ways = [(Way::LastGood, !changed.is_empty()), (Way::Keep, may_keep)];
        Trouble::new(Damage::Configuration, failure, ways)
    }

    /// Whether the files as they are describe this node, and none is known to be damaged.
    fn may_keep_files(&self) -> bool {
        let is_usable = |layers: Layers| {
            layers.settings().is_ok_and(|it| fits_node(&it.network, &layers))
                && LastGood::read(self.config).network_change(&layers) != Some(Change::Damaged)
                && layers.key().exists()
        };
        !matches!(self.finding, Some(Finding::Damaged(_)))
            && Layers::read(Some(self.config)).is_ok_and(is_usable)
    }

    fn examine_network_file(&self, wants_choice: bool) -> Option<Trouble> {
        let path = self.layers.network_file()?;
        let change = LastGood::read(self.config).network_change(&self.layers);
        let good = self.last_good_network();
        let failure = |what: &str| {
            Failure::new(Exit::Configuration, "network", format!("{} {what}", path.display()))
        };
        let failure = match self.layers.network() {
            _ if change == Some(Change::Damaged) => failure("is damaged"),
            Err(failure) if failure.exit() == Exit::Permission => return None,
            Err(failure) => failure,
            Ok(found) if !fits_node(&found, &self.layers) => failure("is not this node's network"),
            // No one of two sets of trusted keys is the stricter one, so the node cannot go on.
            Ok(found) => match self.uncut_network(&found) {
                Some(good) if wants_choice || !has_same_trust(&found, &good) => {
                    failure("has lost its end").action(advice_for_an_edit(self.config))
                }
                _ => return None,
            },
        };
        let ways = [
            (Way::LastGood, good.is_some()),
            (Way::Backup, good.is_none()),
            (Way::Keep, change == Some(Change::Cut) && self.may_keep_files()),
        ];
        let is_certain = change == Some(Change::Damaged) && good.is_some();
        Some(
            Trouble::new(Damage::NetworkFile, failure, ways)
                .repaired_if(is_certain, Repair::NetworkFile),
        )
    }

    fn examine_key(&self) -> Option<Trouble> {
        let (layers, own) = (&self.layers, identity(&self.layers).map(|it| it.public_key));
        // A copy of another key than that of the sign state is left from an earlier node.
        let copy =
            key_files(layers).read_copy().filter(|it| own.is_none_or(|own| own == it.0.public()));
        let state = copy.map(|(_, state)| state);
        let failure = match secret::read(&layers.key()) {
            Err(failure)
                if failure.exit() == Exit::Permission && state != Some(KeyFileState::Exposed) =>
            {
                return None;
            }
            Err(failure) if own.is_some() => {
                failure.action("put the node's own key there, or use the page")
            }
            Err(failure) => failure,
            Ok(key)
                if state == Some(KeyFileState::Damaged)
                    || own.is_some_and(|it| it != key.public()) =>
            {
                let message = format!("{} does not hold this node's key", layers.key().display());
                Failure::new(Exit::Configuration, "key_format", message)
            }
            Ok(_) => return None,
        };
        let ways = [
            (Way::LastGood, state.is_some()),
            (Way::Backup, true),
            (Way::NewNetwork, self.may_be_alone()),
        ];
        let trouble = Trouble::new(Damage::Key, failure, ways);
        Some(match state {
            Some(KeyFileState::Exposed) => trouble.repaired_if(true, Repair::KeyPermissions),
            _ => trouble.repaired_if(state == Some(KeyFileState::Damaged), Repair::Key),
        })
    }

    fn examine_database(&mut self) -> Result<Option<Trouble>, Failure> {
        let (dir, mark) = (self.layers.data_dir(), self.mark.read());
        if mark.needs_check && mark.early_deaths >= EARLY_DEATHS_MAX {
            self.mark.update(|it| it.early_deaths = 0);
            let message = "the node has died twice in a row, just after its start";
            let failure = Failure::new(Exit::Bug, "crash", message)
                .action("`journalctl -u hypernode` shows how; please report it");
            return Ok(Some(Trouble::new(Damage::Unknown, failure, [])));
        }
        let [wants_repair, wants_check] =
            [RepairRequest::Database, RepairRequest::Check].map(|it| it.take(&dir));
        let is_gone = database::is_gone(&self.layers, &self.way_back());
        if !(mark.needs_check || wants_repair || wants_check || is_gone) {
            return Ok(None);
        }
        let failure = |what: &str| {
            let message = format!("the database in {} {what}", dir.display());
            Failure::new(Exit::Damaged, "database", message).action(database::ADVICE)
        };
        let trouble = match is_gone {
            true => Some(
                self.database_trouble(failure("is missing or empty"))
                    .repaired_if(true, Repair::Database),
            ),
            false => self.check_database()?,
        };
        self.has_checked_in_vain = wants_check;
        // A lone board has no restarts, so its database is intact and has lost its end.
        let asked = || match self.way_back().is_alone {
            Some(true) => self.lone_trouble(failure("lacks the newest seals")),
            _ => self.database_trouble(failure(
                "is damaged, or follows a restart of the network that was voided",
            )),
        };
        Ok(trouble.or_else(|| wants_repair.then(asked)))
    }

    /// Reads the whole database without LMDB, which a damaged page can crash.
    fn check_database(&mut self) -> Result<Option<Trouble>, Failure> {
        self.has_checked = true;
        self.mark.update(|it| (it.needs_check, it.early_deaths) = (true, it.early_deaths + 1));
        let checked = database::check(&self.layers);
        if !matches!(checked, Ok(None)) {
            self.mark.update(|it| it.early_deaths = 0);
        }
        Ok(match checked {
            Ok(found) => found.map(|database::Damage { failure, is_certain }| {
                self.database_trouble(failure).repaired_if(is_certain, Repair::Database)
            }),
            Err(failure) if failure.exit() == Exit::Storage => {
                Some(Trouble::new(Damage::Disk, failure, [(Way::Download, true)]))
            }
            Err(failure) if failure.exit() == Exit::Later => return Err(failure),
            Err(failure) => Some(Trouble::new(Damage::Unknown, failure, [])),
        })
    }

    fn database_trouble(&self, failure: Failure) -> Trouble {
        let ways = [(Way::FetchChain, true), (Way::NewNetwork, self.may_be_alone())];
        Trouble::new(Damage::Database, failure, ways)
    }

    /// A key that has lost its sign state waits for the other members, unless its chain is complete.
    /// A lone board has nobody to wait for, so its owner decides.
    fn examine_sign_state(&self) -> Option<Trouble> {
        let (layers, way_back) = (&self.layers, self.way_back());
        let is_alone = way_back.is_alone == Some(true);
        let is_waiting_in_vain = |look: &Look| {
            let pending = PendingRestore::read(&layers.data_dir()).unwrap_or_default();
            let is_missing =
                look.state.protection == ProtectionState::Unproven(UnprovenReason::Missing);
            is_alone && is_missing && pending.wait.is_some() && database::has_signed(layers)
        };
        let failure = match SignStateFile::look(&layers.sign_state_dir()) {
            Err(error @ SignStateError::Damaged { .. }) => sign_state_failure(error),
            Err(error @ SignStateError::Missing { .. }) if way_back.has_had_chain() => {
                sign_state_failure(error)
            }
            Ok(look) if is_waiting_in_vain(&look) => {
                let message = "the sign state is incomplete, and there is no other member to ask";
                return Some(self.lone_trouble(Failure::new(Exit::Damaged, "sign_state", message)));
            }
            _ => return None,
        };
        if is_alone && !database::is_complete(layers) {
            return Some(self.lone_trouble(failure));
        }
        Some(
            Trouble::new(Damage::SignState, failure, [(Way::Listen, true)])
                .repaired_if(true, Repair::SignState),
        )
    }

    fn lone_trouble(&self, failure: Failure) -> Trouble {
        if !database::has_chain(&self.layers) {
            return Trouble::new(Damage::Database, failure, [(Way::NewNetwork, true)]);
        }
        let ways = [(Way::SignAlone, true), (Way::NewNetwork, self.may_be_alone())];
        Trouble::new(Damage::SignState, failure, ways)
    }

    fn doubt(&self) -> Option<String> {
        if let Some(Finding::Doubt(text)) = &self.finding {
            return Some(text.clone());
        }
        self.uncut_network(&self.layers.network().ok()?)?;
        let (path, advice) = (self.layers.network_file()?, advice_for_an_edit(self.config));
        Some(format!("{} has lost its end; {advice}", path.display()))
    }

    fn uncut_network(&self, found: &Network) -> Option<Network> {
        uncut_network(&LastGood::read(self.config), &self.layers, found)
    }

    fn last_good_network(&self) -> Option<String> {
        let text = LastGood::read(self.config).network?;
        fits_node(&Network::parse(&text).ok()?, &self.layers).then_some(text)
    }

    fn way_back(&self) -> WayBack {
        database::read_way_back(&self.layers)
    }

    /// Whether this board has founded its network alone, or was its only member. The owner may know
    /// better, as when the others are gone for good.
    fn may_be_alone(&self) -> bool {
        let from_file = || secret::read(&self.layers.key()).ok().map(|it| it.public());
        let own = identity(&self.layers).map(|it| it.public_key).or_else(from_file);
        self.layers.network().is_ok_and(|network| {
            network.source == Source::Members
                && (self.way_back().is_alone == Some(true)
                    || network.founders.iter().all(|it| Some(it.public_key) == own))
        })
    }
}

/// Whether the network file may replace its copy.
pub(super) fn is_network_file_intact(config: &Path, layers: &Layers) -> bool {
    let copy = LastGood::read(config);
    layers.network_file().is_none()
        || copy.network_change(layers) != Some(Change::Damaged)
            && layers.network().is_ok_and(|it| {
                fits_node(&it, layers) && uncut_network(&copy, layers, &it).is_none()
            })
}

/// What the sign state says, if it is intact.
pub(super) fn identity(layers: &Layers) -> Option<Look> {
    SignStateFile::look(&layers.sign_state_dir()).ok()
}

/// The network of the copy, if the file has lost an end that meant something.
fn uncut_network(copy: &LastGood, layers: &Layers, found: &Network) -> Option<Network> {
    let text =
        copy.network.as_ref().filter(|_| copy.network_change(layers) == Some(Change::Cut))?;
    Network::parse(text).ok().filter(|good| good != found && good.id() == found.id())
}

/// Whether nothing speaks against this being the node's network.
fn fits_node(network: &Network, layers: &Layers) -> bool {
    identity(layers).is_none_or(|it| it.network_id == network.id())
}

fn has_same_trust(one: &Network, other: &Network) -> bool {
    one.readers() == other.readers()
        && one.restart_keys() == other.restart_keys()
        && ListMark::of(one) == ListMark::of(other)
}

fn key_files(layers: &Layers) -> KeyFiles {
    KeyFiles::new(&layers.key(), &layers.sign_state_dir())
}
