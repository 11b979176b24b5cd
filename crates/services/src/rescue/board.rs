//! The files of a node that does not run, and what this process has tried with them. It carries out
//! what `next` decides.

use std::cell::{Cell, RefCell};
use std::path::{Path, PathBuf};
use std::rc::Rc;

use hypernode_cli_support::error::CommandError;
use hypernode_cli_support::exit::Exit;
use hypernode_cli_support::input::config::Layers;
use hypernode_cli_support::input::sign_state::sign_state_failure;
use hypernode_cli_support::input::{file, secret};
use hypernode_cli_support::text::output::print_stderr;
use hypernode_core::contract::event::StopReason;
use hypernode_core::types::key::SecretKey;
use hypernode_core::types::network::Network;
use hypernode_node::disk::file_io::DiskState;
use hypernode_node::disk::file_permissions;
use hypernode_node::disk::lmdb::CheckState;
use hypernode_node::disk::repair_note::Repair;
use hypernode_node::disk::repair_request::RepairRequest;
use hypernode_node::disk::run_mark::{RunMark, RunMarkFile};
use hypernode_node::disk::sign_state_file::SignStateFile;
use hypernode_node::driver::{Rescue, RunError};

use super::database::{self, Checked};
use super::examine::{self, ProcessFacts};
use super::facts::{Attempts, Check, Facts, FailedStart, Origin, Requests};
use super::next::{Next, next_step};
use super::question::Question;
use super::steps::{Step, steps_of_repair};
use super::trouble::{Cause, Diagnosis};
use crate::change::last_good::LastGood;
use crate::change::last_good::review::{Finding, Review, advice_for_an_edit};
use crate::change::repair;

pub(super) struct Board<'a> {
    pub config: &'a Path,
    review: Review,
    pub mark: RunMarkFile,
    /// The requests that were on the disk when the process began.
    requests: Requests,
    checked: RefCell<Option<Checked>>,
    /// The check that the node makes beside its work.
    running_check: Rc<Cell<CheckState>>,
    start_failure: RefCell<Option<CommandError>>,
    repair_failure: RefCell<Option<CommandError>>,
}

impl<'a> Board<'a> {
    pub(super) fn new(config: &'a Path, review: Review) -> Result<Self, CommandError> {
        let data_dir = review.layers.data_dir();
        let requests = Requests {
            choice: RepairRequest::Configuration.exists(&data_dir),
            check: RepairRequest::Check.exists(&data_dir),
            database_repair: RepairRequest::Database.exists(&data_dir),
            wait: RepairRequest::Wait.exists(&data_dir),
        };
        Ok(Board {
            config,
            mark: RunMarkFile::beside(&review.layers.api_socket()?),
            review,
            requests,
            checked: RefCell::default(),
            running_check: Rc::default(),
            start_failure: RefCell::default(),
            repair_failure: RefCell::default(),
        })
    }

    /// A board for `hypernode repair`. The owner has asked, so it also examines the doubts and the
    /// database, which a start would skip.
    pub(super) fn for_command(config: &'a Path, review: Review) -> Result<Self, CommandError> {
        let mut board = Board::new(config, review)?;
        board.requests.choice = true;
        board.requests.check = true;
        Ok(board)
    }

    pub(super) fn layers(&self) -> &Layers {
        &self.review.layers
    }

    /// Looks at the files, and decides.
    pub(super) fn next_step(&self) -> Next {
        next_step(&self.facts())
    }

    pub(super) fn facts(&self) -> Facts {
        let mark = self.mark.read();
        let attempts = Attempts {
            needs_check: mark.needs_check,
            early_deaths: mark.early_deaths,
            has_asked: mark.trouble.is_some(),
            is_unrecorded: DiskState::probe(self.mark.folder()) == DiskState::Full,
            repairs: mark.repairs,
            has_repair_failed: self.repair_failure.borrow().is_some(),
            failed_start: self.start_failure.borrow().as_ref().map(classify_failed_start),
        };
        let check = self.checked.borrow().as_ref().map(|checked| checked.check);
        let known = ProcessFacts { requests: self.requests, attempts, check };
        examine::gather_facts(self.config, &self.review, known)
    }

    pub(super) fn check_database(&self) {
        // The check itself may die.
        self.mark.update(|mark| {
            mark.needs_check = true;
            mark.early_deaths += 1;
        });
        let checked = database::check(self.layers());

        self.mark.update(|mark| {
            mark.needs_check = !matches!(checked.check, Check::Intact { .. });
            mark.early_deaths = mark.early_deaths.saturating_sub(1);
        });
        self.checked.replace(Some(checked));
    }

    /// Notes that the node is about to run, and returns what it needs for that.
    pub(super) fn begin_run(&self, checks_database: bool) -> Rescue {
        if checks_database {
            self.running_check.set(CheckState::Running);
        }
        RepairRequest::delete_all(&self.layers().data_dir());
        self.mark.update(|mark| {
            mark.needs_check = true;
            mark.trouble = None;
            mark.question = None;
            mark.early_deaths += 1;
        });
        self.mark.count_early_panic();

        let config = PathBuf::from(self.config);
        // A node whose request for a check was in vain would restart for ever.
        let may_ask = !self.requests.check;
        let may_fetch_chain = move || {
            may_ask
                && Review::of(&config)
                    .is_ok_and(|review| examine::role(&review.layers).may_fetch_by_itself())
        };
        let doubt = self.doubt();
        if let Some(doubt) = &doubt {
            print_stderr(format_args!("warning: {doubt}"));
        }
        Rescue {
            mark: self.mark.clone(),
            database_check: Rc::clone(&self.running_check),
            may_fetch_chain: Box::new(may_fetch_chain),
            doubt,
        }
    }

    /// Notes that the node has stopped in order. A check that has not passed is left to the next start.
    pub(super) fn end_run(&self) {
        match self.running_check.get() {
            CheckState::Done => self.mark.delete(),
            CheckState::Running => self.mark.update(RunMark::reset_counts),
            // The run still counts as an early death, so the next start checks first.
            CheckState::Failed => {}
        }
    }

    /// Whether the node was to check its database, and has not found it intact.
    pub(super) fn is_unchecked(&self) -> bool {
        self.running_check.get() != CheckState::Done
    }

    /// Notes that the owner is told of this trouble, and resets the counts of deaths and repairs.
    pub(super) fn begin_asking(&self, trouble: &Diagnosis) {
        RepairRequest::delete_all(&self.layers().data_dir());
        let question = serde_json::json!(self.question(trouble.clone()));
        self.mark.update(|mark| {
            mark.trouble = Some(trouble.describe().to_owned());
            mark.question = Some(question);
            mark.reset_counts();
        });
    }

    pub(super) fn question(&self, trouble: Diagnosis) -> Question {
        Question { details: self.explain(&trouble).message_and_advice(), trouble }
    }

    pub(super) fn note_failed_start(&self, failure: CommandError) {
        self.mark.update(|mark| {
            mark.needs_check = self.is_unchecked();
            mark.early_deaths = 0;
        });
        self.start_failure.replace(Some(failure));
    }

    pub(super) fn note_failed_repair(&self, failure: CommandError) {
        self.repair_failure.replace(Some(failure));
    }

    pub(super) fn forget_repairs(&self) {
        self.repair_failure.take();
        if self.mark.read().repairs > 0 {
            self.mark.update(|mark| mark.repairs = 0);
        }
    }

    /// Makes a repair that needs no owner, and returns whether it has worked.
    pub(super) fn repair_by_itself(&self, repair: Repair, trouble: &Diagnosis) -> bool {
        print_stderr(self.failure_of(trouble.cause).message());
        if let Err(failure) = self.take_steps(&steps_of_repair(repair)) {
            print_stderr(failure.clone().after("the repair has failed").line());
            self.note_failed_repair(failure);
            return false;
        }

        print_stderr(format_args!("{}.", repair.describe()));
        repair.note(&self.layers().data_dir());
        true
    }

    /// Stops at the first step that fails.
    pub(super) fn take_steps(&self, steps: &[Step]) -> Result<(), CommandError> {
        steps.iter().try_for_each(|step| self.take_step(*step))
    }

    fn take_step(&self, step: Step) -> Result<(), CommandError> {
        let layers = self.layers();
        let data_dir = layers.data_dir();
        match step {
            Step::CountRepair => {
                let counted = self.mark.count_repair();
                counted.map_err(|error| file::write_failure(self.mark.folder(), &error))?;
            }
            Step::RestoreConfiguration => repair::plan_configuration(layers, self.config, true)?,
            Step::RevertConfiguration => repair::plan_configuration(layers, self.config, false)?,
            Step::KeepConfiguration => repair::plan_keeping_configuration(layers)?,
            Step::RestoreNetworkFile => repair::plan_network_file(layers, &self.network_copy()?)?,
            Step::RestoreKey => repair::plan_key(layers, &self.own_key()?)?,
            Step::SalvageJournal => repair::salvage_journal(layers)?,
            Step::SetChainAside { is_automatic } => repair::set_chain_aside(layers, is_automatic)?,
            Step::SkipCheck => self.mark.update(|mark| mark.needs_check = false),
            Step::BeginWait { is_chosen } => {
                repair::begin_wait(layers, is_chosen || self.facts().has_own_chain())?;
            }
            Step::MarkIncomplete => repair::mark_sign_state_incomplete(layers)?,
            Step::AllowWait => {
                let left = RepairRequest::Wait.leave(&data_dir);
                left.map_err(|error| file::write_failure(&data_dir, &error))?;
            }
            Step::EndWait => repair::end_wait(layers)?,
            Step::ForgetVotes => repair::forget_votes(layers)?,
            Step::PutSignStateAside => repair::put_sign_state_aside(layers)?,
            Step::BeginSignState => repair::begin_sign_state(layers)?,
        }
        Ok(())
    }

    /// The node's key, from its file or from the copy.
    pub(super) fn own_key(&self) -> Result<SecretKey, CommandError> {
        let files = examine::key_files(self.layers());
        let key = match self.facts().key_origin() {
            Some(Origin::File) => files.read_original(),
            Some(Origin::Copy) => files.read_copy().map_err(|_| shortage())?.map(|(key, _)| key),
            None => None,
        };
        key.ok_or_else(copy_lost)
    }

    /// The node's network, from its file or from the copy.
    pub(super) fn own_network(&self) -> Result<Network, CommandError> {
        match self.facts().network_origin().ok_or_else(copy_lost)? {
            Origin::File => self.layers().network(),
            Origin::Copy => Network::parse(&self.network_copy()?).map_err(|_| copy_lost()),
        }
    }

    fn network_copy(&self) -> Result<String, CommandError> {
        LastGood::read(self.config)?.network.ok_or_else(copy_lost)
    }

    /// What the configuration or the network file lacks, if the node runs all the same.
    fn doubt(&self) -> Option<String> {
        if let Some(Finding::Doubt(text)) = &self.review.finding {
            return Some(text.clone());
        }
        let copy = LastGood::read(self.config).ok()?;
        let is_cut = examine::network_file(self.layers(), &copy).lost_end.is_some();
        is_cut.then(|| self.failure_of(Cause::NetworkFileCut).message_and_advice())
    }

    /// The error for the log and the page: what was found, and what keeps it from being repaired.
    pub(super) fn explain(&self, trouble: &Diagnosis) -> CommandError {
        let found = self.failure_of(trouble.cause);
        if !trouble.is_disk_at_fault || matches!(found.exit(), Exit::Storage | Exit::Elsewhere) {
            return found;
        }

        let disk_fault = match (self.repair_failure.borrow().clone(), self.facts().disk) {
            (Some(failure), _) => failure.after("the repair has failed"),
            (None, DiskState::Full) => disk_failure("the disk is full").action("free some space"),
            (None, DiskState::Failing) => disk_failure("the disk takes no writes"),
            (None, DiskState::Writable) => disk_failure("repairs do not last on this disk"),
        };
        // With this exit code, systemd tries again if there is no page.
        let message = format!("{}; {}", found.message(), disk_fault.message());
        disk_failure(&message).action(disk_fault.advice().unwrap_or("check the disk"))
    }

    pub(super) fn failure_of(&self, cause: Cause) -> CommandError {
        let layers = self.layers();
        let data_dir = layers.data_dir();

        let failure = match cause {
            Cause::Configuration => self.review.finding.as_ref().map(Finding::to_failure),
            Cause::NetworkFileDamaged => Some(self.network_failure("is damaged")),
            Cause::NetworkFileUnusable => layers.network().err(),
            Cause::NetworkFileCut => Some(
                self.network_failure("has lost its end").action(advice_for_an_edit(self.config)),
            ),
            Cause::OtherNetwork => Some(self.network_failure("is not this node's network")),
            Cause::KeyUnusable | Cause::KeyExposed | Cause::OtherKey => {
                Some(self.key_failure(cause))
            }
            Cause::DatabaseGone => Some(database::failure(&data_dir, "is missing or empty")),
            Cause::DatabaseDamaged | Cause::CheckFailed => {
                self.checked.borrow().as_ref().and_then(|checked| checked.failure.clone())
            }
            Cause::RepairRequested => {
                let fault = "is damaged, or follows a restart of the network that was voided";
                Some(database::failure(&data_dir, fault))
            }
            Cause::SealsLost => {
                let advice = "if you have an archive with those seals, restore it";
                Some(database::failure(&data_dir, "lacks the newest seals").action(advice))
            }
            Cause::SignStateLost => {
                SignStateFile::look(&layers.sign_state_dir()).err().map(sign_state_failure)
            }
            Cause::NobodyToAsk => {
                let message = "the sign state is incomplete, and there is no other member to ask";
                Some(CommandError::new(Exit::Damaged, "sign_state", message))
            }
            Cause::KeyElsewhere => {
                let error = RunError::Stopped(StopReason::KeyElsewhere);
                Some(CommandError::from_run_error("the node cannot run", &error))
            }
            Cause::DiedTwice => {
                let message = "the node has died twice in a row, just after its start";
                let advice = "`journalctl -u hypernode` shows how; please report it";
                Some(CommandError::new(Exit::Bug, "crash", message).action(advice))
            }
            Cause::Shortage => Some(shortage()),
            Cause::StartFailed => self.start_failure.borrow().clone(),
        };
        failure.unwrap_or_else(|| disk_failure("a file could not be read a moment ago"))
    }

    /// The error for a network file. `fault` follows its path in the message, such as "is damaged".
    fn network_failure(&self, fault: &str) -> CommandError {
        let path = self.layers().network_file().unwrap_or_default();
        CommandError::new(Exit::Configuration, "network", format!("{} {fault}", path.display()))
    }

    fn key_failure(&self, cause: Cause) -> CommandError {
        let path = self.layers().key();
        let has_sign_state = SignStateFile::look(&self.layers().sign_state_dir()).is_ok();

        match secret::read(&path) {
            Err(failure) if cause == Cause::KeyExposed => failure,
            // The usual advice is to make a new key.
            Err(failure) if has_sign_state => {
                failure.action("put the node's own key there, or use the page")
            }
            Err(failure) => failure,
            Ok(_) => {
                let message = format!("{} does not hold this node's key", path.display());
                let failure = CommandError::new(Exit::Configuration, "key_format", message);
                if has_sign_state {
                    failure
                } else {
                    failure.action("if you have replaced it, run `hypernode sign-state wait`")
                }
            }
        }
    }
}

/// The error for a lack of memory or file descriptors. With its exit code, systemd tries again in a
/// moment.
pub(super) fn shortage() -> CommandError {
    CommandError::new(Exit::Later, "shortage", "the node's files cannot be read at present")
        .action(file_permissions::SHORTAGE_ACTION)
}

fn classify_failed_start(failure: &CommandError) -> FailedStart {
    // A node of a devnet ends with the devnet, and needs no page then.
    let exit = if failure.has_code("lives_with") { Exit::Later } else { failure.exit() };
    FailedStart { exit, is_about_database: failure.has_code("database") }
}

fn disk_failure(message: &str) -> CommandError {
    CommandError::new(Exit::Storage, "storage", message).action("check the disk")
}

fn copy_lost() -> CommandError {
    CommandError::new(Exit::Damaged, "file", "the copy cannot be read any more")
}
