//! Judges a run by the holders' phones, and by what the boards show.

use hypernode_core::types::contact::Contact;

use super::BOARDS;
use super::world::{MINUTE_MS, Received, World};
use crate::harness::mesh::{EVE, NAMES};

/// What a reader or the board itself says when a node has stopped.
const ALARM_WORDS: [&str; 3] = ["has not answered", "was switched off", "does not answer"];
/// What either says when the registration has ended.
const END_WORDS: [&str; 5] = [
    "no longer registered",
    "eve has ended",
    "registration ended",
    "has ended the registration",
    "has rolled back",
];
/// An alarm may be on its way when the outage ends.
const IN_FLIGHT_MS: u64 = MINUTE_MS;
/// The pause between two attempts grows to an hour and a half.
const PATIENCE_MS: u64 = 100 * MINUTE_MS;

impl World {
    /// Runs until all that is owed has arrived, and long enough for a repeat to follow.
    pub fn settle_and_judge(&mut self) {
        self.note("the troubles end".to_owned());
        self.pass_seal();

        let end = self.now_ms() + PATIENCE_MS;
        while let Some(lack) = self.find_lack() {
            if self.now_ms() >= end {
                self.fail(&lack);
            }
            self.pass(3 * MINUTE_MS);
        }
        self.pass(6 * MINUTE_MS);

        for board in BOARDS {
            self.check_outages(board);
            self.check_news(board);
        }
    }

    /// How many messages with these words the owner of a board has got.
    pub fn count_messages(&self, board: usize, words: &str) -> usize {
        self.messages(board, &[words]).len()
    }

    /// Whether a machine that stays on could tell the owner that the node has stopped. The readers go
    /// by the one contact that the board gives them first.
    pub fn can_tell_of_outage(&self, board: usize, has_power: bool) -> bool {
        let Some(contacts) = self.contacts.get(&board) else { return false };
        let is_watched = board != EVE || !self.has_registration_ended;
        let by_reader = is_watched && contacts.iter().any(|contact| self.can_reader_reach(contact));
        let by_board =
            has_power && contacts.iter().any(|contact| self.means[board].reaches(contact));
        by_reader || by_board
    }

    fn can_reader_reach(&self, contact: &Contact) -> bool {
        let mut readers = self.steady_readers.iter();
        contact.is_public() && readers.any(|reader| self.means[*reader].reaches(contact))
    }

    fn messages(&self, board: usize, words: &[&str]) -> Vec<&Received> {
        let own = self.received.iter().filter(|got| got.contact.as_str().contains(NAMES[board]));
        // An all-clear quotes its alarm.
        let alarms = own.filter(|got| !got.text.contains("This is over"));
        alarms.filter(|got| words.iter().any(|words| got.text.contains(words))).collect()
    }

    /// The first thing that a board does not show as it should, or that an owner has yet to hear.
    fn find_lack(&mut self) -> Option<String> {
        for node in self.coin.mesh.running() {
            let shown = self.coin.says(node, "status")["notices"].take();
            let shown =
                shown.as_array().unwrap().iter().map(|notice| notice["text"].as_str().unwrap());
            let mut shown = Vec::from_iter(shown);
            shown.sort_unstable();
            if shown != self.standing {
                return Some(format!("{} shows {shown:?}, not {:?}", NAMES[node], self.standing));
            }
        }

        for (board, contacts) in &self.contacts {
            let is_reached = |contact: &Contact| {
                self.means[*board].reaches(contact) || self.can_reader_reach(contact)
            };
            if !contacts.iter().any(is_reached) {
                continue;
            }
            let mut untold =
                self.standing.iter().filter(|text| self.count_messages(*board, text) == 0);
            if let Some(text) = untold.next() {
                return Some(format!("{} has not heard of {text}", NAMES[*board]));
            }
            let has_ended = *board == EVE && self.has_registration_ended;
            if has_ended && self.messages(EVE, &END_WORDS).is_empty() {
                return Some("eve has not heard that her registration has ended".to_owned());
            }
        }
        None
    }

    fn check_outages(&self, board: usize) {
        let mut alarms = self.messages(board, &ALARM_WORDS);
        for outage in self.outages.iter().filter(|outage| outage.board == board) {
            let during_ms = outage.during_ms.start..outage.during_ms.end + IN_FLIGHT_MS;
            let (its_own, others): (Vec<&Received>, _) =
                alarms.into_iter().partition(|got| during_ms.contains(&got.at_ms));
            alarms = others;

            if outage.must_be_told && its_own.is_empty() {
                self.fail(&format!("{} has not heard of the outage {during_ms:?}", NAMES[board]));
            }
            self.check_once(&its_own);
        }

        // A copy that one contact could not get at the time says that it is late.
        if let Some(false_alarm) = alarms.iter().find(|got| !got.text.contains("is late")) {
            self.fail(&format!("the board was running: {false_alarm:?}"));
        }
    }

    fn check_news(&self, board: usize) {
        for text in &self.posted {
            self.check_once(&self.messages(board, &[text]));
        }
        for text in &self.unconfirmed {
            if self.count_messages(board, text) > 0 {
                self.fail(&format!("one reader alone has sent {text}"));
            }
        }

        let ends = self.messages(board, &END_WORDS);
        self.check_once(&ends);
        self.check_once(&self.messages(board, &["no longer needs"]));
        if !ends.is_empty() && (board != EVE || !self.has_registration_ended) {
            self.fail(&format!("the registration has not ended: {ends:?}"));
        }
    }

    /// Fails if two of these messages have gone to the same contact.
    fn check_once(&self, messages: &[&Received]) {
        for (at, first) in messages.iter().enumerate() {
            if let Some(second) = messages[at + 1..].iter().find(|got| got.contact == first.contact)
            {
                let senders = [first.from, second.from].map(|node| NAMES[node]);
                self.fail(&format!(
                    "{senders:?} have told {} twice: {}",
                    first.contact, first.text
                ));
            }
        }
    }
}
