//! The model's publishers, and what their addresses serve.

use std::rc::Rc;

use hypernode_core::types::clock::{DAY_MS, Timestamp};
use hypernode_units::date::date_time;

use crate::update::machine::architecture;
use crate::update::offer::Offer;
use crate::update::publisher_set::{Move, PackagedPublishers, PublisherSet};
use crate::update::release::{Package, Release, Urgency};
use crate::update::version::Version;

const RELEASE_DAYS: u64 = 180;
const BRIDGE_DAYS: u64 = 7_300;
pub(super) const CHANNEL: &str = "stable";

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Quality {
    Good,
    FailsTrial,
    /// It crashes on all boards from the day after its release.
    CrashesLater,
}

/// A version's package.
pub(super) struct Build {
    pub version: Version,
    pub quality: Quality,
    pub day: u64,
    pub packaged: PackagedPublishers,
}

/// What an address has served at some time.
pub(super) struct Files {
    pub offer: Offer,
    pub build: Rc<Build>,
    pub signers: Vec<String>,
    pub address: String,
}

#[derive(Clone)]
pub(super) struct Publishers {
    pub today: u64,
    /// The newest files of an address are the ones that it serves.
    pub history: Vec<Rc<Files>>,
    pub newest: Rc<Build>,
    /// The oldest version that releases can follow.
    pub oldest: Version,
    first: Rc<PublisherSet>,
    present: Rc<PublisherSet>,
    /// The last number that was given to a key, an address, a version or a release.
    counter: u64,
}

impl Publishers {
    pub(super) fn new() -> Publishers {
        let keys = ["a", "b", "c"].map(str::to_owned).to_vec();
        let first = Rc::new(PublisherSet { source: "/0".to_owned(), keys, names: None });
        let packaged = PackagedPublishers { present: (*first).clone(), replaces: Vec::new() };
        let build = Build { version: version(0), quality: Quality::Good, day: 0, packaged };

        let mut publishers = Publishers {
            today: 0,
            history: Vec::new(),
            newest: Rc::new(build),
            oldest: version(0),
            present: Rc::clone(&first),
            first,
            counter: 0,
        };
        publishers.release(Quality::Good);
        publishers
    }

    pub(super) fn present(&self) -> &PublisherSet {
        &self.present
    }

    pub(super) fn now(&self) -> Timestamp {
        Timestamp(self.today * DAY_MS)
    }

    pub(super) fn served_at(&self, address: &str) -> Option<&Rc<Files>> {
        self.history.iter().rfind(|it| it.address == address)
    }

    pub(super) fn build_of(&self, version: Version) -> &Rc<Build> {
        &self.history.iter().rfind(|it| it.build.version == version).expect("released").build
    }

    pub(super) fn release(&mut self, quality: Quality) {
        self.build(quality, Vec::new());
        self.serve(&Rc::clone(&self.present), None);
    }

    pub(super) fn move_with_same_keys(&mut self) {
        let to = PublisherSet { source: self.new_name("/"), ..self.present().clone() };
        self.bridge(to, Quality::Good);
    }

    pub(super) fn replace_lost_key(&mut self) {
        let mut to = PublisherSet { source: self.new_name("/"), ..self.present().clone() };
        to.keys[2] = self.new_name("key");
        self.bridge(to, Quality::FailsTrial);
    }

    pub(super) fn drop_old_versions(&mut self) {
        self.move_with_same_keys();
        self.oldest = self.newest.version;
        self.release(Quality::Good);
    }

    pub(super) fn begin_anew(&mut self) {
        let keys = Vec::from_iter((0..3).map(|_| self.new_name("key")));
        self.present = Rc::new(PublisherSet { source: self.new_name("/"), keys, names: None });
        self.release(Quality::Good);
    }

    pub(super) fn swap_key(&mut self) {
        let mut swapped = self.present().clone();
        swapped.keys.rotate_left(1);
        swapped.keys[2] = self.new_name("key");
        self.present = Rc::new(swapped);
        self.release(Quality::Good);
    }

    pub(super) fn move_back(&mut self) {
        if self.first.source != self.present.source {
            self.bridge((*self.first).clone(), Quality::Good);
        }
    }

    /// A bridge from these publishers to a thief, who has one of their keys.
    pub(super) fn forge_bridge(&self, from: &PublisherSet) -> Files {
        let to = PublisherSet { source: "/thief".into(), keys: vec!["thief".into()], names: None };
        let moved = Some(Move { from: from.clone(), to });
        let files = self.describe(from, moved, u64::MAX);
        Files { signers: from.keys[..1].to_vec(), ..files }
    }

    fn bridge(&mut self, to: PublisherSet, quality: Quality) {
        let from = std::mem::replace(&mut self.present, Rc::new(to.clone()));
        self.build(quality, vec![(*from).clone()]);
        self.serve(&to.clone(), None);
        self.serve(&from, Some(Move { from: (*from).clone(), to }));
    }

    fn build(&mut self, quality: Quality, replaces: Vec<PublisherSet>) {
        self.counter += 1;
        let packaged = PackagedPublishers { present: self.present().clone(), replaces };
        let version = version(self.counter);
        self.newest = Rc::new(Build { version, quality, day: self.today, packaged });
    }

    fn serve(&mut self, publishers: &PublisherSet, moved: Option<Move>) {
        self.counter += 1;
        // A bridge may be renewed at any time, and then outranks the releases that it leads to.
        let sequence = self.counter + if moved.is_some() { 1_000_000 } else { 0 };
        self.history.push(Rc::new(self.describe(publishers, moved, sequence)));
    }

    /// The newest package, signed by the first two of three.
    fn describe(&self, publishers: &PublisherSet, moved: Option<Move>, sequence: u64) -> Files {
        let days = if moved.is_some() { BRIDGE_DAYS } else { RELEASE_DAYS };
        let architecture = architecture().to_owned();
        let release = Release {
            product: String::new(),
            channel: CHANNEL.to_owned(),
            sequence,
            version: self.newest.version,
            oldest: self.oldest,
            expires: date_time(self.now().plus(days * DAY_MS)).date(),
            urgency: Urgency::Normal,
            sign_state_format: 0,
            database_format: 0,
            packages: vec![Package {
                architecture,
                file: String::new(),
                size: 0,
                blake2b: String::new(),
            }],
        };
        Files {
            offer: Offer { release, moved },
            build: Rc::clone(&self.newest),
            signers: publishers.keys[..2].to_vec(),
            address: publishers.source.clone(),
        }
    }

    fn new_name(&mut self, prefix: &str) -> String {
        self.counter += 1;
        format!("{prefix}{}", self.counter)
    }
}

fn version(number: u64) -> Version {
    Version::new([1, 0, number])
}
