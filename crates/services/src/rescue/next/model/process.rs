//! One process of `run --rescue` in the model: it installs a plan, gathers the facts from the card,
//! and carries out what the shipped code decides.

use hypernode_cli_support::exit::Exit;
use hypernode_node::disk::file_io::DiskState;
use hypernode_node::disk::key_copy::KeyFileState;

use super::card::{
    Date, Disk, Journal, Key, KeyText, Kind, Mark, NETWORK, NO_DATABASE, Pages, Plan, Protection,
    SignFile, Text, TextFile, World,
};
use super::configuration::{InForce, NETWORK_ID, Reviews, change_of, network_file};
use crate::change::last_good::Change;
use crate::rescue::facts::{
    Attempts, Check, ConfigurationState, Database, DatabaseFile, Facts, FailedStart, KeyFile,
    Origin, Requests, Role, SignState,
};
use crate::rescue::next::{Next, next_step};
use crate::rescue::steps::{Step, steps_of_action, steps_of_repair};
use crate::rescue::trouble::{DamagedPart, Diagnosis, RepairAction};
pub(super) use node::Health;
use node::Stop;

mod node;

/// A process decides at most so often: start, check, repair, and ask.
const DECISIONS_MAX: usize = 5;

pub(super) enum End {
    Restart,
    Page(Diagnosis),
    Runs(Health),
}

/// The disk has refused a write.
pub(super) struct WriteError;

pub(super) struct Process {
    pub world: World,
    pub at_start: World,
    /// The card after each write, as a power cut would leave it.
    pub power_cuts: Vec<World>,
    /// `None` until a plan is installed.
    in_force: Option<InForce>,
    requests: Requests,
    check: Option<Check>,
    failed_start: Option<FailedStart>,
    has_repair_failed: bool,
}

impl Process {
    pub(super) fn new(world: World) -> Process {
        Process {
            world,
            at_start: world,
            power_cuts: Vec::new(),
            in_force: None,
            requests: world.requests,
            check: None,
            failed_start: None,
            has_repair_failed: false,
        }
    }

    pub(super) fn run(&mut self, reviews: &mut Reviews) -> End {
        self.install();
        self.in_force = Some(reviews.of(&self.world));
        let is_open = !self.in_force().is_guarded && !self.world.excuses.has_changed_settings;
        assert!(!is_open, "it lets anybody in: {:#?}", self.world);
        assert!(self.in_force().has_page, "a phone finds no page: {:#?}", self.world);

        for _ in 0..DECISIONS_MAX {
            match next_step(&self.facts()) {
                next @ (Next::Start | Next::StartAndCheck) => match self.start() {
                    Ok(health) => return End::Runs(health),
                    Err(Stop::Crash) => return End::Restart,
                    // The node meets the damage at once, or its check finds it later.
                    Err(Stop::Failure(failure))
                        if next == Next::StartAndCheck && failure.is_about_database =>
                    {
                        return End::Restart;
                    }
                    Err(Stop::Failure(failure)) => self.note_failed_start(failure),
                },
                Next::CheckDatabase => self.check_database(),
                Next::Repair(repair, _) => match self.take_steps(&steps_of_repair(repair)) {
                    Ok(()) => return End::Restart,
                    Err(WriteError) => self.has_repair_failed = true,
                },
                Next::Restart => return End::Restart,
                Next::Ask(trouble) => {
                    self.delete_requests();
                    self.mark(|it| (it.early_deaths, it.repairs) = (0, 0));
                    self.mark(|mark| mark.has_asked = true);
                    return End::Page(trouble);
                }
                Next::Exit(cause) => panic!("there is no page after {cause:?}: {:#?}", self.world),
            }
        }
        panic!("the process decides for ever: {:#?}", self.world);
    }

    pub(super) fn first_step(&mut self, reviews: &mut Reviews) -> Next {
        self.in_force = Some(reviews.of(&self.world));
        next_step(&self.facts())
    }

    pub(super) fn in_force(&self) -> InForce {
        self.in_force.expect("it has been reviewed")
    }

    /// The board at its next start after this button. `None` if this node has none.
    pub(super) fn press(&mut self, way: RepairAction, trouble: &Diagnosis) -> Option<World> {
        let before = self.world;
        self.world.excuses.may_sign_twice |= way == RepairAction::SignAlone;
        self.world.excuses.has_changed_settings |= way == RepairAction::Keep;
        self.world.excuses.has_kept_cut_file |= way == RepairAction::Keep;

        // After a failure the page stays, until the owner or the board starts again.
        let _ = match way {
            RepairAction::Download | RepairAction::NewNetwork | RepairAction::NewKey => {
                return None;
            }
            RepairAction::Backup if trouble.part == DamagedPart::Key => {
                self.plan(Plan::Key(Key::Own))
            }
            RepairAction::Backup => self.plan(Plan::Network(Text::Whole)),
            _ => self.take_steps(steps_of_action(way, trouble)),
        };
        Some(std::mem::replace(&mut self.world, before))
    }

    /// The board at its next try, which comes within a minute.
    pub(super) fn after_the_disk_recovers(&self) -> World {
        World { disk: Disk::Sound, mark: Mark { repairs: 0, ..self.world.mark }, ..self.world }
    }

    /// Stops the running node in order. The disk has recovered by then.
    pub(super) fn restart_with(&self, request: impl FnOnce(&mut Requests)) -> World {
        let mut world = World { disk: Disk::Sound, mark: Mark::default(), ..self.world };
        request(&mut world.requests);
        world
    }

    pub(super) fn sign_again(&self) -> World {
        World { plan: Some(Plan::SignAgain), ..self.restart_with(|_| ()) }
    }

    pub(super) fn assert_page_is_true(&self, trouble: &Diagnosis) {
        let world = &self.world;
        let is_proven = matches!(
            world.sign_state,
            SignFile::Intact { protection: Protection::Proven, vote } if vote == world.database.seal
        );
        let is_true = match trouble.damage() {
            DamagedPart::Disk => world.disk != Disk::Sound,
            DamagedPart::Configuration => {
                world.texts[..NETWORK].iter().any(|it| !it.text.is_meant())
            }
            DamagedPart::NetworkFile => !world.texts[NETWORK].text.is_meant(),
            DamagedPart::Key => world.key != KeyText::Holds(Key::Own),
            DamagedPart::Database => !world.database.has_seals(),
            DamagedPart::Twin => sign_state(world).has_twin(),
            DamagedPart::SignState => !is_proven || world.database.vote > world.database.seal,
            DamagedPart::Unknown => false,
        };
        assert!(is_true, "the page says {trouble:?}: {world:#?}");

        let has_network = world.texts[NETWORK].text.is_meant() || world.last_good().is_some();
        let (is_on_card, is_offered) = match trouble.damage() {
            DamagedPart::Disk => (world.has_own_key() && has_network, RepairAction::Download),
            DamagedPart::Key => (world.has_own_key(), RepairAction::LastGood),
            _ => return,
        };
        assert_eq!(trouble.ways.contains(&is_offered), is_on_card, "{trouble:?}: {world:#?}");
        if is_on_card {
            assert_eq!(self.find_key(), Some(Key::Own), "it offers another key: {world:#?}");
        }
    }

    /// Makes one write, after which the power may fail.
    pub(super) fn write(&mut self, change: impl FnOnce(&mut World)) -> Result<(), WriteError> {
        let before = self.world;
        if before.disk.is_full() || before.disk.is_read_only() {
            return Err(WriteError);
        }
        if before.disk != Disk::Forgetful {
            change(&mut self.world);
        }

        assert!(self.world.has_own_key() || !before.has_own_key(), "the key is lost: {before:#?}");
        if self.world != before {
            self.power_cuts.push(World { mark: Mark::default(), ..self.world });
        }
        Ok(())
    }

    pub(super) fn mark(&mut self, change: impl FnOnce(&mut Mark)) {
        if self.world.disk.keeps_mark() {
            change(&mut self.world.mark);
        }
    }

    fn delete_requests(&mut self) {
        if !self.world.disk.is_read_only() {
            self.world.requests = Requests::default();
        }
    }

    fn plan(&mut self, plan: Plan) -> Result<(), WriteError> {
        self.write(|it| it.plan = Some(plan))
    }

    fn install(&mut self) {
        let Some(plan) = self.world.plan else { return };
        let installed = match plan {
            Plan::SignAgain => {
                self.take_steps(&[Step::BeginWait { is_chosen: true }, Step::MarkIncomplete])
            }
            _ if self.world.disk == Disk::Locked => Err(WriteError),
            _ => self.write(|world| replace_files(world, plan)),
        };
        self.has_repair_failed = installed.is_err();

        if self.world.disk.is_read_only() {
            self.failed_start = Some(FailedStart { exit: Exit::Storage, is_about_database: false });
        } else {
            self.world.plan = None;
        }
    }

    fn start(&mut self) -> Result<Health, Stop> {
        let facts = self.facts();
        let is_intact = facts.configuration.state == ConfigurationState::Intact
            && facts.network_file.is_intact(facts.sign_state);
        if is_intact && self.world.disk != Disk::Locked {
            let _ = self.write(|it| it.last_good[0] = Some(it.texts));
            let _ = self.write(|it| it.last_good[1] = Some(it.texts));
        }

        self.delete_requests();
        self.mark(|it| (it.needs_check, it.early_deaths) = (true, it.early_deaths + 1));
        self.mark(|mark| mark.has_asked = false);
        self.run_node()
    }

    fn note_failed_start(&mut self, failure: FailedStart) {
        self.mark(|it| (it.needs_check, it.early_deaths) = (false, 0));
        self.failed_start = Some(failure);
    }

    fn check_database(&mut self) {
        let database = self.world.database;
        let check = match database.pages {
            Pages::Empty | Pages::Missing => Check::Intact { has_seals: false },
            Pages::Broken => Check::Damaged,
            _ if database.journal == Journal::NeededButUnreadable => Check::JournalUnreadable,
            Pages::Whole => Check::Intact { has_seals: database.has_seals() },
            Pages::Crashing => Check::Damaged,
            Pages::Unreadable => Check::Unreadable,
        };
        self.mark(|it| it.needs_check = !matches!(check, Check::Intact { .. }));
        self.check = Some(check);
    }

    fn take_steps(&mut self, steps: &[Step]) -> Result<(), WriteError> {
        steps.iter().try_for_each(|step| self.take_step(*step))
    }

    fn take_step(&mut self, step: Step) -> Result<(), WriteError> {
        match step {
            Step::CountRepair if !self.world.disk.keeps_mark() => return Err(WriteError),
            Step::CountRepair => self.mark(|it| it.repairs += 1),
            Step::SkipCheck => self.mark(|it| it.needs_check = false),
            Step::RestoreConfiguration => self.plan(Plan::RestoreConfiguration)?,
            Step::RevertConfiguration => self.plan(Plan::RevertConfiguration)?,
            Step::KeepConfiguration => self.plan(Plan::KeepConfiguration)?,
            Step::RestoreNetworkFile => {
                self.plan(Plan::Network(self.world.last_good().ok_or(WriteError)?[NETWORK].text))?;
            }
            Step::RestoreKey => self.plan(Plan::Key(self.find_key().ok_or(WriteError)?))?,
            Step::SalvageJournal => self.write(|it| it.database.lose_journal())?,
            Step::SetChainAside { is_automatic } => {
                let is_rare = !matches!(self.world.kind, Kind::Holder | Kind::NeededHolder);
                assert!(!(is_automatic && is_rare), "it gives up its chain: {:#?}", self.world);
                self.write(|it| {
                    (it.database, it.has_fetched_lately) = (NO_DATABASE, is_automatic)
                })?;
            }
            Step::BeginWait { is_chosen } => self.write(|it| {
                let has_chain = is_chosen || it.database.vote > 0;
                it.has_kept_chain = has_chain && (!it.is_waiting || it.has_kept_chain);
                (it.is_waiting, it.is_confirmed) = (true, false);
            })?,
            Step::MarkIncomplete => self.mark_incomplete()?,
            Step::AllowWait => self.write(|it| it.requests.wait = true)?,
            Step::EndWait => {
                self.write(|it| (it.is_waiting, it.has_kept_chain) = (false, false))?
            }
            Step::ForgetVotes => self.write(|it| it.database.vote = 0)?,
            Step::PutSignStateAside => self.write(|it| it.sign_state = SignFile::Missing)?,
            Step::BeginSignState => self.write(|it| it.make_sign_state(Protection::Waiting))?,
        }
        Ok(())
    }

    fn mark_incomplete(&mut self) -> Result<(), WriteError> {
        if self.world.sign_state == SignFile::Damaged {
            self.write(|it| it.sign_state = SignFile::Missing)?;
        }
        self.write(World::make_sign_state_if_missing)?;
        self.write(|world| {
            if let SignFile::Intact { protection, .. } = &mut world.sign_state {
                *protection = Protection::Incomplete;
            }
        })
    }

    /// The key that a repair or a backup would take.
    fn find_key(&self) -> Option<Key> {
        match self.facts().key_origin()? {
            Origin::File => self.world.key.key(),
            Origin::Copy => self.world.key_copy,
        }
    }

    fn facts(&self) -> Facts {
        let world = &self.world;
        let network_file = network_file(world);
        let mut configuration = self.in_force().facts;
        configuration.usable_for.take_if(|_| network_file.change == Some(Change::Damaged));

        Facts {
            disk: match world.disk {
                disk if disk.is_full() => DiskState::Full,
                disk if disk.is_read_only() => DiskState::Failing,
                _ => DiskState::Writable,
            },
            configuration,
            network_file,
            key_file: match world.key {
                KeyText::Holds(key) => KeyFile::Holds(key.public()),
                KeyText::Exposes(key) => KeyFile::Exposes(key.public()),
                KeyText::Unusable | KeyText::Missing => KeyFile::Unusable,
            },
            key_copy: world.key_copy.map(|copy| (copy.public(), compare_key(world.key, copy))),
            is_database_in_reach: true,
            has_met_shortage: false,
            database: Database {
                file: database_file(world),
                voter: (world.database.vote > 0).then(|| Key::Own.public()),
                check: self.check,
            },
            sign_state: sign_state(world),
            is_waiting: world.is_waiting,
            has_kept_chain: world.has_kept_chain,
            role: role(world),
            requests: self.requests,
            attempts: Attempts {
                needs_check: world.mark.needs_check,
                early_deaths: world.mark.early_deaths,
                has_asked: world.mark.has_asked,
                is_unrecorded: world.disk == Disk::FullWithMark,
                repairs: world.mark.repairs,
                has_repair_failed: self.has_repair_failed,
                failed_start: self.failed_start,
            },
        }
    }
}

fn replace_files(world: &mut World, plan: Plan) {
    let new = |text| TextFile { text, date: Date::New };
    match plan {
        Plan::RestoreConfiguration | Plan::RevertConfiguration => {
            for index in 0..NETWORK {
                let (Some(change), Some(copy)) = (change_of(world, index), world.last_good())
                else {
                    continue;
                };
                if change == Change::Damaged || plan == Plan::RevertConfiguration {
                    world.texts[index] = new(copy[index].text);
                }
            }
        }
        // The files are read for their copy, which fails if one is unusable.
        Plan::KeepConfiguration if world.texts[NETWORK].text >= Text::Empty => {}
        Plan::KeepConfiguration => world.last_good = [Some(world.texts); 2],
        Plan::Network(text) => world.texts[NETWORK] = new(text),
        Plan::Key(key) => world.key = KeyText::Holds(key),
        Plan::SignAgain => {}
    }
}

fn compare_key(file: KeyText, copy: Key) -> KeyFileState {
    match file {
        KeyText::Holds(key) if key == copy => KeyFileState::Intact,
        KeyText::Exposes(key) if key == copy => KeyFileState::Exposed,
        KeyText::Unusable => KeyFileState::Damaged,
        _ if file.key() == Some(Key::Flipped) && copy == Key::Own => KeyFileState::Damaged,
        _ => KeyFileState::Gone,
    }
}

fn database_file(world: &World) -> DatabaseFile {
    match world.database.pages {
        Pages::Empty => DatabaseFile::Empty,
        Pages::Missing if world.database.journal == Journal::Missing => DatabaseFile::Absent,
        Pages::Missing => DatabaseFile::Vanished,
        Pages::Whole | Pages::Broken | Pages::Crashing | Pages::Unreadable => DatabaseFile::Present,
    }
}

fn sign_state(world: &World) -> SignState {
    match world.sign_state {
        SignFile::Intact { protection, vote } => SignState::Intact {
            key: Key::Own.public(),
            network: NETWORK_ID,
            has_voted: vote > 0,
            is_incomplete: protection == Protection::Incomplete,
            has_twin: protection == Protection::Elsewhere,
        },
        SignFile::Damaged => SignState::Damaged,
        SignFile::Missing | SignFile::FolderMissing => SignState::Missing,
    }
}

fn role(world: &World) -> Role {
    let is_on_a_coin = matches!(world.kind, Kind::Holder | Kind::NeededHolder | Kind::Reader);
    Role {
        is_on_a_coin,
        is_alone: world.believes_it_is_alone(),
        only_founder: (!is_on_a_coin).then(|| Key::Own.public()),
        has_rare_chain: world.kind == Kind::Reader,
        has_fetched_lately: world.has_fetched_lately,
        is_update_on_trial: false,
    }
}
