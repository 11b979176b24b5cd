//! The last message that an owner got is true, or another is on its way.
//!
//! Each seed draws a network, one monitor of anna's, and a story of failures, pauses, changes, power
//! cuts, clock steps and lies. Then the story halts, and the truth must reach anna in time.

use hypernode_core::types::clock::{DAY_MS, Timestamp};
use hypernode_core::types::codec;
use hypernode_monitors::JobSignal;
use hypernode_monitors::definition::{Definition, MonitorId};
use hypernode_monitors::probe::{Outcome, TargetError};

use crate::judge::News;
use crate::liar::{ABOUT, ALERTED, JOB, PINGED, TOLD};
use crate::world::{MINUTE, MonitoringBoards, SECOND, UP, host, key};
use crate::{ANNA, for_seeds};

const NAME: &str = "cloud";
const EVERY_SECONDS: u32 = 60;
const EVERY_MS: u64 = EVERY_SECONDS as u64 * SECOND;
/// The story advances in steps of this length. To save time, so do boards that get no input.
const BEAT_MS: u64 = 5 * SECOND;
/// How long the homes may take to confirm a result.
const CONFIRMATION_MS: u64 = 40 * SECOND;
/// How long the truth may take to reach anna, and how long if a liar has had the turn to send it.
const TELLING_MS: u64 = 6 * MINUTE;
const REMINDER_MS: u64 = 70 * MINUTE;

struct Story {
    village: MonitoringBoards,
    definition: Definition,
    liar: Option<usize>,
    steps_clocks: bool,
    /// Whether a job starts again right after each run, and whether it fails by staying silent.
    is_looping: bool,
    fails_silently: bool,
    is_down: bool,
    has_failed: bool,
    /// Whether anna's board has been unable to send at some time, so that it was a watcher's turn.
    was_owner_away: bool,
    pinged_at: u64,
    changed_at: u64,
    total_ms: u64,
    /// The time up and the time down that anna's board must have noticed.
    certain_ms: [u64; 2],
    events: Vec<String>,
}

#[test]
fn last_message_is_true_and_uptime_is_right() {
    for_seeds(2_000, |seed| {
        let mut story = Story::draw(seed);
        if let Err(error) = story.play() {
            let Story { village, definition, liar, events, .. } = story;
            let (count, messages) = (village.boards.len(), village.messages);
            panic!(
                "{error}\n{count} boards, liar {liar:?}, {definition:?}\n{events:#?}\n{messages:?}"
            );
        }
    });
}

impl Story {
    fn draw(seed: u64) -> Story {
        let count = 1 + usize::try_from(seed % 4).expect("it is small");
        let mut village = MonitoringBoards::new(count, seed);
        village.tick_ms = BEAT_MS;
        let mut definition = match village.rng.below(4) {
            0 => village.job(NAME, EVERY_SECONDS),
            1 => Definition { home: true, ..village.port(NAME, EVERY_SECONDS) },
            _ => village.port(NAME, EVERY_SECONDS),
        };
        let rng = &mut village.rng;
        let patience = [(); 2].map(|()| rng.one_in(4).then(|| rng.below_u32(60)));
        [definition.timing.down_after_seconds, definition.timing.up_after_seconds] = patience;
        Story {
            liar: (count > 2 && rng.one_in(2)).then(|| 1 + rng.index(count - 1)),
            steps_clocks: rng.one_in(2),
            is_looping: rng.one_in(2),
            fails_silently: rng.one_in(3),
            is_down: false,
            has_failed: false,
            was_owner_away: false,
            pinged_at: 0,
            changed_at: village.now,
            total_ms: 0,
            certain_ms: [0; 2],
            events: Vec::new(),
            village,
            definition,
        }
    }

    fn play(&mut self) -> Result<(), &'static str> {
        self.village.set(ANNA, &self.definition);
        // Until the boards have caught up with each other, anna's cannot send.
        self.village.run(30 * SECOND);
        self.total_ms = 30 * SECOND;
        for _ in 0..2 {
            for _ in 0..6 {
                let longest = [2, 8, 30][self.village.rng.index(3)];
                (0..=self.village.rng.below(longest)).for_each(|_| self.beat());
                self.draw_event();
            }
            self.repair();
            self.await_truth()?;
        }
        self.judge_uptime()
    }

    fn draw_event(&mut self) {
        let (count, rng) = (self.village.boards.len(), &mut self.village.rng);
        let board = if rng.one_in(3) { ANNA } else { rng.index(count) };
        let (kind, step_ms) = (rng.below(10), [5 * MINUTE, DAY_MS, 400 * DAY_MS][rng.index(3)]);
        let (is_ahead, is_owner_on) = (!rng.one_in(3), self.village.boards[ANNA].is_online());
        match kind {
            0 if is_owner_on => self.redefine(!self.definition.paused),
            1 if is_owner_on => self.redefine(self.definition.paused),
            2 => self.switch_power(board),
            3 => [board; 2].into_iter().for_each(|board| self.switch_power(board)),
            4 | 5 if self.steps_clocks && is_ahead => self.set_clock(board, step_ms, 0),
            4 | 5 if self.steps_clocks => self.set_clock(board, 0, step_ms),
            _ => self.switch_target(),
        }
    }

    fn note(&mut self, event: &str) {
        self.changed_at = self.village.now;
        self.events.push(format!("{}: {event}", self.village.now));
    }

    fn switch_target(&mut self) {
        (self.is_down, self.has_failed, self.pinged_at) = (!self.is_down, true, 0);
        let problem = [TargetError::Refused, TargetError::Timeout][self.village.rng.index(2)];
        self.village.dead_hosts = self.is_down.then(|| (host(NAME), problem)).into_iter().collect();
        self.note(if self.is_down { "the target fails" } else { "the target works" });
    }

    fn redefine(&mut self, paused: bool) {
        (self.definition.paused, self.definition.since) = (paused, self.village.clock(ANNA));
        self.village.set(ANNA, &self.definition);
        self.note(if paused { "paused" } else { "changed or resumed" });
    }

    fn switch_power(&mut self, board: usize) {
        let is_on = !self.village.boards[board].is_online();
        if is_on {
            self.village.power_on(board)
        } else {
            self.village.power_off(board)
        }
        let online = self.village.boards.iter().filter(|it| it.is_online());
        self.was_owner_away |= board == ANNA || online.count() < 2;
        self.note(&format!("board {board} has power: {is_on}"));
    }

    fn set_clock(&mut self, index: usize, ahead_ms: u64, behind_ms: u64) {
        let board = &mut self.village.boards[index];
        if (board.clock_ahead_ms, board.clock_behind_ms) != (ahead_ms, behind_ms) {
            (board.clock_ahead_ms, board.clock_behind_ms) = (ahead_ms, behind_ms);
            self.was_owner_away |= index == ANNA;
            self.note(&format!("the clock of board {index} is +{ahead_ms} -{behind_ms} ms"));
        }
    }

    /// Ends all trouble but the target's and the liar.
    fn repair(&mut self) {
        for board in 0..self.village.boards.len() {
            self.set_clock(board, 0, 0);
            if !self.village.boards[board].is_online() {
                self.switch_power(board);
            }
        }
        if self.definition.paused {
            self.redefine(false);
        }
    }

    fn beat(&mut self) {
        if self.definition.is_job() && self.village.now >= self.pinged_at + EVERY_MS {
            self.run_job();
        }
        let rarity = if self.village.now < self.changed_at + 2 * MINUTE { 3 } else { 20 };
        if let Some(liar) = self.liar.filter(|_| self.village.rng.one_in(rarity)) {
            self.lie(liar);
        }
        // A liar can waste its turn, and a silent job has its grace time.
        let is_slow =
            if self.definition.is_job() { self.fails_silently } else { self.liar.is_some() };
        let noticed_at = self.changed_at + (1 + u64::from(is_slow)) * EVERY_MS + CONFIRMATION_MS;
        let is_watched =
            self.village.boards.iter().all(|it| it.is_online()) && !self.definition.paused;
        if is_watched && self.village.now >= noticed_at {
            self.certain_ms[usize::from(self.is_down)] += BEAT_MS;
        }
        self.total_ms += BEAT_MS;
        self.village.run(BEAT_MS);
    }

    /// The job reports to any honest board that runs.
    fn run_job(&mut self) {
        let village = &mut self.village;
        let board = village.rng.index(village.boards.len());
        let mut boards = (board..village.boards.len()).chain(0..board);
        let board = boards.find(|it| Some(*it) != self.liar && village.boards[*it].is_online());
        let Some(board) = board.filter(|_| !(self.is_down && self.fails_silently)) else { return };
        self.pinged_at = village.now;
        let signal = if self.is_down { JobSignal::Failed(None) } else { JobSignal::Succeeded };
        village.ping(board, NAME, signal);
        if self.is_looping {
            village.ping(board, NAME, JobSignal::Started);
            self.pinged_at -= 2 * BEAT_MS;
        }
    }

    /// Reports the opposite of the truth about the target, and claims to have told anna the truth.
    fn lie(&mut self, liar: usize) {
        let about = (ABOUT, MonitorId::new(&key(ANNA), NAME), self.definition.since);
        let now = Timestamp(self.village.now);
        let alerted = (now, now, self.is_down, now, 10_u8);
        let reports =
            (Some(now), Some(now), (!self.is_down).then_some(TargetError::JobFailed(Some(66))));
        let items = vec![
            codec::encode(&(about, ALERTED, alerted)),
            codec::encode(&(about, TOLD, alerted, true, true)),
            codec::encode(&(about, JOB, reports)),
            codec::encode(&(about, PINGED, reports, key(liar), [[7_u8; 32]; 2], true)),
        ];
        self.village.broadcast(liar, &codec::encode(&items));
        let board = &mut self.village.boards[liar];
        board.lie = Some(if self.is_down { UP } else { Outcome::Down(TargetError::Refused) });
        board.drops_alerts = true;
    }

    /// Runs until the last message has been true for two minutes.
    fn await_truth(&mut self) -> Result<(), &'static str> {
        let has_liar_had_turn = self.liar.is_some() && self.was_owner_away;
        let limit_ms = if has_liar_had_turn && self.is_down { REMINDER_MS } else { TELLING_MS };
        let (start, mut false_at) = (self.village.now, self.village.now);
        while self.village.now < false_at + 2 * MINUTE {
            self.beat();
            let last = self.village.messages.last().and_then(|it| it.news_about(NAME));
            if (last == Some(News::Down)) != self.is_down {
                false_at = self.village.now;
            }
            match self.is_down {
                _ if false_at <= start + limit_ms => {}
                true => return Err("the alarm is missing"),
                // Only an alarm is repeated, so a watcher can swallow an all-clear in its turn.
                false if has_liar_had_turn => break,
                false => return Err("the all-clear is missing"),
            }
        }
        let mut messages = self.village.messages.iter();
        if messages.clone().any(|it| it.text.contains("exited with 66")) {
            return Err("the liar has reported the job");
        }
        // A job can miss boards that are off.
        let may_alarm = self.has_failed || self.definition.is_job();
        match !may_alarm && messages.any(|it| it.news_about(NAME) != Some(News::Up)) {
            true => Err("a false alarm"),
            false => Ok(()),
        }
    }

    /// Only the interval after each change may be counted either way, or not at all.
    fn judge_uptime(&self) -> Result<(), &'static str> {
        let days = self.village.show(ANNA, ANNA, NAME).expect("it runs").summary.days;
        let sum = |pick: fn(&_) -> u32| u64::from(days.iter().map(pick).sum::<u32>()) * SECOND;
        let shown_ms = [sum(|it| it.up_seconds), sum(|it| it.down_seconds)];
        // Time under a wrong clock is filed under a wrong date, and the others supply it again.
        let was_clock_wrong = self.steps_clocks && self.was_owner_away;
        let is_right = |side: usize| match was_clock_wrong {
            true => shown_ms[side] <= 2 * self.total_ms,
            false => {
                let most_ms = self.total_ms - self.certain_ms[1 - side];
                (self.certain_ms[side]..=most_ms + SECOND).contains(&(shown_ms[side] + SECOND))
            }
        };
        if is_right(0) && is_right(1) { Ok(()) } else { Err("the uptime is wrong") }
    }
}
