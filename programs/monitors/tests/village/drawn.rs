//! Drawn networks with drawn faults. Each run has several episodes. In each, boards lose power,
//! line or route while a target may be down; then all is repaired, and the messages are judged.

use hypernode_monitors::JobSignal;
use hypernode_monitors::probe::TargetError;

use crate::for_seeds;
use crate::judge::News;
use crate::world::{MINUTE, Message, MonitoringBoards, SECOND, host};

const EPISODES: usize = 5;
const FAULTY_SECONDS: u64 = 600;
const CALM_SECONDS: u64 = 240;
/// An outage must be told once enough boards have been left in peace for its interval and this.
const TELLING_SECONDS: u64 = 75;
const TARGETS: [&str; 2] = ["cloud", "shop"];

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum FaultKind {
    Power(usize),
    Line(usize),
    Route(usize),
    Target(&'static str, TargetError),
}

/// A fault with its first second in the episode, and the second of its repair.
#[derive(Debug)]
struct Fault {
    kind: FaultKind,
    from: u64,
    to: u64,
}

struct Episode {
    start: u64,
    faults: Vec<Fault>,
}

#[test]
fn drawn_faults_bring_no_false_missing_or_doubled_message() {
    for_seeds(18, |seed| {
        let count = 3 + usize::try_from(seed % 3).unwrap();
        let mut village = MonitoringBoards::new(count, seed);
        for board in &mut village.boards {
            board.clock_ahead_ms = village.rng.below(500);
        }
        let every_seconds = [30, 60, 120][village.rng.index(3)];
        for name in TARGETS {
            let (owner, definition) = (village.rng.index(count), village.port(name, every_seconds));
            village.set(owner, &definition);
        }
        village.run(MINUTE);
        for _ in 0..EPISODES {
            let episode = Episode::draw(&mut village);
            episode.play(&mut village);
            for name in TARGETS {
                if let Err(error) = episode.judge(&village, name, every_seconds.into()) {
                    let (start, faults) = (episode.start, &episode.faults);
                    let messages = village.messages.iter().map(|it| {
                        format!(
                            "\n{} s, board {}: {}",
                            (it.at - start) / SECOND,
                            it.sender,
                            it.text
                        )
                    });
                    panic!("{name}: {error}\n{faults:?}{}", messages.collect::<String>());
                }
            }
            village.messages.clear();
        }
    });
}

#[test]
fn drawn_faults_raise_no_alarm_about_a_job_that_reports_to_all_boards() {
    for_seeds(6, |seed| {
        let count = 3 + usize::try_from(seed % 3).unwrap();
        let mut village = MonitoringBoards::new(count, seed);
        let job = village.job("backup", 120);
        village.set(0, &job);
        village.run(MINUTE);
        for _ in 0..EPISODES {
            let episode = Episode::draw(&mut village);
            for second in 0..FAULTY_SECONDS + CALM_SECONDS {
                // Like a job that tries again, it makes up for a ping that found its board away.
                for board in (0..count).filter(|_| second % 20 == 0) {
                    if village.boards[board].is_online() {
                        village.ping(board, "backup", JobSignal::Succeeded);
                    }
                }
                episode.play_second(&mut village, second);
            }
            assert!(village.messages.is_empty(), "{:?} {:?}", episode.faults, village.messages);
        }
    });
}

impl Episode {
    fn draw(village: &mut MonitoringBoards) -> Episode {
        let (count, rng) = (village.boards.len(), &mut village.rng);
        let mut kinds = Vec::new();
        for name in TARGETS {
            let problem = [TargetError::Refused, TargetError::Timeout][rng.index(2)];
            kinds.extend((!rng.one_in(3)).then_some(FaultKind::Target(name, problem)));
        }
        // A dead route and a second fault can be two failures, or the only home's. Both are alarms.
        if rng.one_in(5) {
            kinds.push(FaultKind::Route(rng.index(count)));
        } else {
            for board in 0..count {
                kinds.extend(rng.one_in(3).then_some(FaultKind::Power(board)));
                kinds.extend(rng.one_in(3).then_some(FaultKind::Line(board)));
            }
        }
        let mut draw_times = |kind| {
            let from = rng.below(FAULTY_SECONDS / 3);
            let longest = [20, 90, 400, 400][rng.index(4)];
            Fault { kind, from, to: from + 1 + rng.below(longest) }
        };
        Episode { start: village.now, faults: kinds.into_iter().map(&mut draw_times).collect() }
    }

    fn play(&self, village: &mut MonitoringBoards) {
        (0..FAULTY_SECONDS + CALM_SECONDS).for_each(|second| self.play_second(village, second));
    }

    fn play_second(&self, village: &mut MonitoringBoards, second: u64) {
        for fault in self.faults.iter().filter(|it| it.from == second || it.to == second) {
            match (fault.kind, fault.from == second) {
                (FaultKind::Power(board), true) => village.power_off(board),
                (FaultKind::Power(board), false) => village.power_on(board),
                (FaultKind::Line(board), true) => village.cut_line(board),
                (FaultKind::Line(board), false) => village.boards[board].is_line_dead = false,
                (FaultKind::Route(board), begins) => village.boards[board].is_route_dead = begins,
                (FaultKind::Target(name, problem), true) => {
                    village.dead_hosts.insert(host(name), problem);
                }
                (FaultKind::Target(name, _), false) => {
                    village.dead_hosts.remove(&host(name));
                }
            }
        }
        village.run(SECOND);
    }

    fn judge(
        &self,
        village: &MonitoringBoards,
        name: &str,
        every_seconds: u64,
    ) -> Result<(), &'static str> {
        let told = village.messages.iter().filter_map(|it| Some((it, it.news_about(name)?)));
        let told: Vec<(&Message, News)> = told.collect();
        let is_outage = |it: &&Fault| matches!(it.kind, FaultKind::Target(of, _) if of == name);
        let Some(outage) = self.faults.iter().find(is_outage) else {
            return if told.is_empty() { Ok(()) } else { Err("a false alarm") };
        };
        let second_of = |message: &Message| (message.at - self.start) / SECOND;
        for (index, (message, news)) in told.iter().enumerate() {
            if second_of(message) < if *news == News::Down { outage.from } else { outage.to } {
                return Err("a message before its event");
            }
            // News repeats earlier news unless it is the end of an outage that was told.
            let mut repeated =
                told[..index].iter().filter(|it| (it.1, *news) != (News::Down, News::Up));
            if repeated.any(|(earlier, _)| !was_lost_with_sender(village, earlier, message)) {
                return Err("a doubled message");
            }
        }
        let deadline = self.deadline(outage, village.boards.len(), every_seconds + TELLING_SECONDS);
        if deadline.is_some_and(|at| told.first().is_none_or(|it| second_of(it.0) > at)) {
            return Err("an outage that was not told in time");
        }
        match told.last() {
            Some((message, News::Down)) if !has_sender_died(village, message) => {
                Err("an end that was not told")
            }
            _ => Ok(()),
        }
    }

    /// The end of the first `needed` seconds of an outage in which no board came or went, at least
    /// two were online, and at most two were not.
    fn deadline(&self, outage: &Fault, board_count: usize, needed: u64) -> Option<u64> {
        let is_away = |board, second| {
            let kinds = [FaultKind::Power(board), FaultKind::Line(board)];
            self.faults
                .iter()
                .any(|it| kinds.contains(&it.kind) && (it.from..it.to).contains(&second))
        };
        let away = |second| (0..board_count).filter(|it| is_away(*it, second)).collect::<Vec<_>>();
        let mut calm_seconds = 0;
        (outage.from..outage.to).find(|second| {
            let now = away(*second);
            let is_calm = now == away(second + 1) && now.len() <= 2.min(board_count - 2);
            calm_seconds = if is_calm { calm_seconds + 1 } else { 0 };
            calm_seconds >= needed
        })
    }
}

/// Whether a board has lost its power or line before it could tell the others of its message.
fn has_sender_died(village: &MonitoringBoards, message: &Message) -> bool {
    let moment = message.at..message.at + 2 * SECOND;
    village.boards[message.sender].failures.iter().any(|at| moment.contains(at))
}

/// Whether the sender of a message has died before the sender of a later one could learn of it.
fn was_lost_with_sender(village: &MonitoringBoards, earlier: &Message, later: &Message) -> bool {
    let between = earlier.at..later.at;
    let has_died = village.boards[earlier.sender].failures.iter().any(|at| between.contains(at));
    has_sender_died(village, earlier) || has_died && earlier.absent.contains(&later.sender)
}
