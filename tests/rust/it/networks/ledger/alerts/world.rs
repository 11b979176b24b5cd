//! The network, its alert services, and all that has happened in it.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use hypernode_cli_support::input::api::ApiClient;
use hypernode_core::types::clock::SealIndex;
use hypernode_core::types::contact::Contact;
use hypernode_core::types::rng::Rng;
use serde_json::{Value, json};

use super::super::coin::{Coin, MAIN};
use super::super::keepers::launch_with_readers_and_timing;
use super::service::{Means, Service, Web};
use super::{BOARDS, READERS};
use crate::harness::mesh::{ANNA, CLEO, EVE, NAMES, Timing};

pub const MINUTE_MS: u64 = 60_000;
/// Each seal ends an absence, so short rounds would hide a false alarm.
const SLOT_SECONDS: u64 = 90;
const STEP_MS: u64 = 15_000;

pub struct World {
    pub coin: Coin,
    seed: u64,
    /// What has been done, for the message of a run that fails.
    pub story: Vec<String>,
    pub services: BTreeMap<usize, Service>,
    pub means: [Means; 5],
    pub readers: BTreeSet<usize>,
    /// Those that have been readers from the start.
    pub steady_readers: BTreeSet<usize>,
    pub contacts: BTreeMap<usize, Vec<Contact>>,
    pub received: Vec<Received>,
    pub outages: Vec<Outage>,
    /// The texts of the notices that a majority has confirmed, and nobody has withdrawn.
    pub standing: Vec<String>,
    /// The texts that only one reader has posted.
    pub unconfirmed: Vec<String>,
    /// All texts that were posted.
    pub posted: Vec<String>,
    pub has_registration_ended: bool,
}

/// A message on a holder's phone.
#[derive(Debug)]
pub struct Received {
    pub at_ms: u64,
    pub from: usize,
    pub contact: Contact,
    pub text: String,
}

/// A time in which a board's node did not run, or could not be reached.
pub struct Outage {
    pub board: usize,
    pub during_ms: Range<u64>,
    /// Whether it has lasted long enough for an alarm, and somebody could send that.
    pub must_be_told: bool,
}

impl World {
    /// A network with so many readers, in which nobody has a contact or a mail account.
    pub fn launch(seed: u64, readers: usize) -> World {
        let timing = Timing { origin: 1_700_000_000 + seed, slot_seconds: SLOT_SECONDS };
        let mut coin = launch_with_readers_and_timing(readers, timing);
        coin.add_ledger(CLEO, MAIN);
        // The ledger grows only in steps that begin with a slot.
        coin.pass_until("a step", |mesh| mesh.now().mono.0 % STEP_MS == 0);
        coin.step_ms = STEP_MS;

        let readers = BTreeSet::from_iter(READERS.into_iter().take(readers));
        World {
            services: (ANNA..=EVE).map(|node| (node, Service::start(&coin.mesh, node))).collect(),
            coin,
            seed,
            story: Vec::new(),
            means: [Means::USUAL; 5],
            steady_readers: readers.clone(),
            readers,
            contacts: BTreeMap::new(),
            received: Vec::new(),
            outages: Vec::new(),
            standing: Vec::new(),
            unconfirmed: Vec::new(),
            posted: Vec::new(),
            has_registration_ended: false,
        }
    }

    pub fn draw(seed: u64, rng: &mut Rng) -> World {
        let mut world = World::launch(seed, 2 + rng.index(2));
        let have_readers_mail = !rng.one_in(3);
        for reader in READERS {
            let mail = have_readers_mail && !rng.one_in(4);
            world.set_means(reader, Means { mail, web: Web::Works });
        }
        for board in BOARDS {
            let web = [Web::Works, Web::Works, Web::NoCurl, Web::Filtered][rng.index(4)];
            world.set_means(board, Means { mail: rng.one_in(3), web });
            world.draw_contacts(board, rng.index(5));
        }
        world.pass(2 * MINUTE_MS);
        world
    }

    /// Gives a board new contacts of one of five kinds.
    pub fn draw_contacts(&mut self, board: usize, kind: usize) {
        let name = format!("{}{}", NAMES[board], self.story.len());
        let web = format!("https://example.org/{name}");
        let mail = format!("mailto:{name}@example.org");
        let at_home = format!("http://nas.local/{name}");
        match kind {
            0 => self.set_contacts(board, &[&web]),
            1 => self.set_contacts(board, &[&mail, &web]),
            2 => self.set_contacts(board, &[&at_home, &mail]),
            _ => self.set_contacts(board, &[&mail]),
        }
    }

    pub fn set_contacts(&mut self, board: usize, contacts: &[&str]) {
        self.note(format!("{} has the contacts {contacts:?}", NAMES[board]));
        let second = contacts.get(1).unwrap_or(&"");
        self.post(board, "/v1/settings", json!({"contact": contacts[0], "second_contact": second}));
        let contacts = contacts.iter().map(|text| Contact::parse_own(text).unwrap());
        self.contacts.insert(board, contacts.collect());
    }

    pub fn set_means(&mut self, node: usize, means: Means) {
        self.note(format!("{} has {means:?}", NAMES[node]));
        self.means[node] = means;
    }

    pub fn post(&mut self, node: usize, path: &'static str, body: Value) {
        let socket = self.coin.mesh.dir(node).join("api.sock");
        let api = ApiClient::from_options(Some(&socket), None).unwrap();
        self.coin.mesh.serve(node, move || api.post(path, &body).unwrap());
    }

    pub fn now_ms(&self) -> u64 {
        self.coin.mesh.now().mono.0
    }

    pub fn note(&mut self, what: String) {
        self.story.push(format!("{:>6} s  {what}", self.now_ms() / 1000));
    }

    /// Runs all nodes and services.
    pub fn pass(&mut self, ms: u64) {
        let end = self.now_ms() + ms;
        while self.now_ms() < end {
            self.step();
        }
    }

    /// Runs until nobody is sending. A message that is cut off may come twice, which is a stated limit.
    pub fn pass_until_quiet(&mut self) {
        self.pass_until("a quiet moment", |world| {
            !world.services.values().any(Service::is_sending)
        });
    }

    pub fn pass_seal(&mut self) {
        let index = self.newest_seal_index();
        self.pass_until("a seal", |world| world.newest_seal_index() > index);
    }

    pub fn pass_until(&mut self, what: &str, is_so: impl Fn(&World) -> bool) {
        let end = self.now_ms() + 60 * MINUTE_MS;
        while !is_so(self) {
            if self.now_ms() >= end {
                self.fail(&format!("an hour has passed without {what}"));
            }
            self.step();
        }
    }

    fn newest_seal_index(&self) -> SealIndex {
        let mesh = &self.coin.mesh;
        let index = |node| mesh.engine(node).node().unwrap().newest_seal().index;
        mesh.running().into_iter().map(index).max().unwrap()
    }

    fn step(&mut self) {
        self.coin.pass_step();

        for node in ANNA..=EVE {
            let Some(service) = self.services.get_mut(&node) else { continue };
            for envelope in service.step(&mut self.coin.mesh, self.means[node]) {
                let contact = envelope.contact.unwrap();
                let text = envelope.message.text;
                self.note(format!("    {} to {contact}: {text}", NAMES[node]));
                self.received.push(Received { at_ms: self.now_ms(), from: node, contact, text });
            }
            // What a node sends after a poll takes no time.
            self.coin.mesh.deliver_inputs();
        }
    }

    #[track_caller]
    pub fn fail(&self, why: &str) -> ! {
        panic!("TEST_SEED={}: {why}\n{}", self.seed, self.story.join("\n"));
    }
}
