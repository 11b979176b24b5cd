//! What can happen to the network, to a board, and to the maintainers' notices.

use std::fs;

use hypernode_core::retention::policy::Keep;
use hypernode_core::types::rng::Rng;

use super::super::coin::owner;
use super::super::keepers::KEYS;
use super::service::Service;
use super::world::{MINUTE_MS, Outage, World};
use super::{BOARDS, READERS};
use crate::harness::mesh::{ANNA, BEN, CLEO, EVE, key};

/// An owner gets ten alerts of one kind in a day without delay.
const NOTICES_MAX: usize = 10;
/// A reader's alarm comes within five minutes. Each reader that cannot send adds one.
const LONG_OUTAGE_MS: u64 = 8 * MINUTE_MS;

#[derive(Debug, Clone, Copy)]
pub enum Trouble {
    /// So many are posted, and confirmed if the readers take them.
    Notices {
        count: usize,
    },
    UnconfirmedNotice,
    Withdrawal,
    /// Cleo becomes a reader, or stops being one.
    ReadersChange,
    PowerCut {
        board: usize,
    },
    /// The board's alert service goes on.
    NodeDies {
        board: usize,
    },
    Restart {
        node: usize,
    },
    /// The node fetches the chain again, and its peers are slow to answer.
    Repair {
        board: usize,
    },
    /// A node restarts with this error, and a reader and a board cannot connect with each other.
    WrongClock {
        node: usize,
        error_ms: i64,
        reader: usize,
        board: usize,
    },
    NewContacts {
        board: usize,
        kind: usize,
    },
    /// Eve sells her collateral.
    RegistrationEnds {
        while_off: bool,
    },
}

impl Trouble {
    pub fn draw(world: &World, rng: &mut Rng) -> Trouble {
        // The first notice comes early, so that the other troubles have one to repeat or lose.
        if world.posted.is_empty() {
            return Trouble::Notices { count: if rng.one_in(6) { 9 } else { 1 } };
        }

        let board = BOARDS[rng.index(BOARDS.len())];
        let reader = READERS[rng.index(2)];
        let either = if rng.one_in(3) { board } else { reader };
        let error_ms = [-3_600_000, -80_000, 80_000, 600_000][rng.index(4)];
        match rng.index(15) {
            0 => Trouble::Notices { count: 1 },
            1 => Trouble::UnconfirmedNotice,
            2 => Trouble::Withdrawal,
            3 => Trouble::ReadersChange,
            4 => Trouble::PowerCut { board },
            5 | 6 => Trouble::NodeDies { board },
            7 => Trouble::Restart { node: either },
            8 | 9 => Trouble::Repair { board },
            10 | 11 => Trouble::WrongClock { node: either, error_ms, reader, board },
            12 => Trouble::NewContacts { board, kind: rng.index(5) },
            _ => Trouble::RegistrationEnds { while_off: rng.one_in(3) },
        }
    }

    pub fn happen(self, world: &mut World) {
        world.pass_until_quiet();
        world.note(format!("{self:?}"));

        match self {
            Trouble::Notices { count } => world.publish(count),
            Trouble::UnconfirmedNotice => {
                let posted = world.post_notice();
                world.unconfirmed.extend(posted.map(|(text, _)| text));
            }
            Trouble::Withdrawal => world.withdraw(),
            Trouble::ReadersChange => world.change_readers(),
            Trouble::PowerCut { board } => world.stop_for_long(board, false, |_| {}),
            Trouble::NodeDies { board } => world.stop_for_long(board, true, |_| {}),
            Trouble::Restart { node } => world.restart(node),
            Trouble::Repair { board } => world.repair(board),
            Trouble::WrongClock { node, error_ms, reader, board } => {
                world.coin.mesh.clock_errors_ms.insert(node, error_ms);
                world.restart(node);
                world.coin.mesh.separate(reader, board);
                world.pass(LONG_OUTAGE_MS);
                world.coin.mesh.clock_errors_ms.clear();
                world.pass(4 * MINUTE_MS);
                world.coin.mesh.reunite();
                world.pass(2 * MINUTE_MS);
            }
            Trouble::NewContacts { board, kind } => {
                world.draw_contacts(board, kind);
                world.pass(2 * MINUTE_MS);
            }
            Trouble::RegistrationEnds { while_off } => world.end_registration(while_off),
        }
    }
}

impl World {
    /// Returns the text and the id, unless the reader refuses it.
    fn post_notice(&mut self) -> Option<(String, String)> {
        if self.posted.len() >= NOTICES_MAX {
            return None;
        }
        let text = format!("News-{}!", self.posted.len());
        self.posted.push(text.clone());

        // Later notices end sooner, as urgent ones do.
        let days = 60 - self.posted.len();
        let answer = self.coin.says(ANNA, &format!("notice post --until {days}d {text}"));
        let posting =
            answer["postings"].as_array()?.iter().find(|posting| posting["text"] == text)?;
        Some((text, posting["id"].as_str()?.to_owned()))
    }

    fn publish(&mut self, count: usize) {
        let posted = Vec::from_iter((0..count).filter_map(|_| self.post_notice()));
        self.pass_seal();
        self.pass_seal();

        for (text, id) in posted {
            let answer = self.coin.says(BEN, &format!("notice confirm {id}"));
            if answer["error"].is_null() {
                self.standing.push(text);
            } else {
                self.note(format!("{text} is not confirmed: {}", answer["error"]));
            }
        }
        self.pass_seal();
    }

    fn withdraw(&mut self) {
        let Some(text) = self.standing.last().cloned() else { return };
        let postings = self.coin.says(BEN, "notice")["postings"].take();
        let posting = postings.as_array().unwrap().iter().find(|posting| posting["text"] == text);
        let id = posting.unwrap()["id"].as_str().unwrap();

        if self.coin.says(BEN, &format!("notice withdraw {id}"))["error"].is_null() {
            self.standing.pop();
        }
    }

    fn change_readers(&mut self) {
        let change = if self.readers.remove(&CLEO) {
            self.steady_readers.remove(&CLEO);
            "--remove 127.1.0.3".to_owned()
        } else {
            self.readers.insert(CLEO);
            format!("--add-reader {}@127.1.0.3", key(CLEO).public())
        };

        let file = format!("--file ../list-{}.json", self.story.len());
        self.coin.says(ANNA, &format!("network trust {change} {file} --key ../1.pem"));
        let answer = self.coin.says(BEN, &format!("network trust {file} {KEYS} --force"));
        if answer["missing_signatures"] != 0 {
            self.fail(&format!("the list is not in force: {answer}"));
        }
        self.pass(2 * MINUTE_MS);
    }

    fn start(&mut self, node: usize) {
        self.coin.mesh.open(node, Keep::All);
        if !self.services.contains_key(&node) {
            self.services.insert(node, Service::start(&self.coin.mesh, node));
        }
    }

    fn restart(&mut self, node: usize) {
        self.services.remove(&node);
        self.coin.mesh.close(node);
        self.start(node);
    }

    /// Stops a board's node for longer than an alarm takes, and does something `meanwhile`.
    fn stop_for_long(&mut self, board: usize, has_power: bool, meanwhile: impl FnOnce(&mut World)) {
        // The board must have had the time to hear what its readers can send.
        self.pass(2 * MINUTE_MS);
        self.pass_until_quiet();

        let from = self.now_ms();
        let must_be_told = self.can_tell_of_outage(board, has_power);
        if !has_power {
            self.services.remove(&board);
        }
        self.coin.mesh.close(board);
        self.pass(LONG_OUTAGE_MS);
        meanwhile(self);

        self.outages.push(Outage { board, during_ms: from..self.now_ms(), must_be_told });
        self.start(board);
        self.pass(2 * MINUTE_MS);
    }

    fn repair(&mut self, board: usize) {
        let from = self.now_ms();
        self.coin.mesh.close(board);
        fs::remove_dir_all(self.coin.mesh.dir(board).join("data/chain")).unwrap();
        (ANNA..=EVE).for_each(|other| self.coin.mesh.separate(board, other));
        self.start(board);
        self.pass(MINUTE_MS / 2);

        self.coin.mesh.reunite();
        self.pass(2 * MINUTE_MS);
        self.outages.push(Outage { board, during_ms: from..self.now_ms(), must_be_told: false });
    }

    fn end_registration(&mut self, while_off: bool) {
        if self.has_registration_ended {
            return;
        }
        let sell = |world: &mut World| {
            let buyer = "7".repeat(56);
            world.coin.pow("pay", &["--from", &owner(EVE), "--to", &buyer, "--amount", "5000"]);
            world.has_registration_ended = true;
        };
        if !while_off {
            return sell(self);
        }

        self.stop_for_long(EVE, false, |world| {
            sell(world);
            let address = world.coin.mesh.address(EVE);
            world.pass_until("the end of eve's membership", |world| {
                let engine = world.coin.mesh.engine(ANNA);
                engine.node().unwrap().sealed_state().member(&address).is_none()
            });
            for reader in READERS {
                world.restart(reader);
            }
        });
    }
}
