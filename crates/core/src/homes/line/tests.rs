//! Stories of one board in virtual time, which is counted in seconds.

use super::VerdictKind::{LineDown, Moved, PowerOff, Stopped, Unreachable};
use super::*;
use crate::types::key::SecretKey;

/// A board whose owner has a contact, and the world around it.
#[derive(Default)]
struct Board {
    line: HomeLine,
    mark: Option<RunMark>,
    time: u64,
    started_at: u64,
    booted_at: u64,
    has_friend: bool,
    friend_heard_at: Option<u64>,
    is_friend_gone: bool,
    is_line_dead: bool,
    is_unplugged: bool,
    is_contact_down: bool,
    is_clock_unset: bool,
    /// Whether the only server to call is a target in the friend's home.
    calls_friends_home: bool,
    is_contact_a_target: bool,
    test_count: u32,
    mark_count: u32,
    next_step: Option<Monotonic>,
}

fn friend() -> PublicKey {
    SecretKey::from_seed([1; 32]).public()
}

fn verdict(kind: VerdictKind, from: u64, to: u64) -> LineVerdict {
    LineVerdict { kind, from: Timestamp::from_secs(from), to: Some(Timestamp::from_secs(to)) }
}

impl Board {
    /// A board that has run until second 1,000.
    fn new(has_friend: bool) -> Board {
        let mut board = Board { has_friend, ..Board::default() };
        board.start_at(20);
        board.run_until(1_000);
        board
    }

    fn now(&self) -> Now {
        let wall = Timestamp::from_secs(if self.is_clock_unset { 5 } else { self.time });
        Now { wall, mono: self.mono(self.time), synchronised: !self.is_clock_unset }
    }

    fn mono(&self, time: u64) -> Monotonic {
        Monotonic((time - self.started_at) * 1_000)
    }

    fn start_at(&mut self, time: u64) {
        (self.time, self.started_at, self.friend_heard_at) = (time, time, None);
        let boot = Boot { id: None, age_ms: (time - self.booted_at) * 1_000 };
        self.line = HomeLine::open(self.now(), boot, self.mark, self.line.verdicts.clone());
    }

    fn boot_at(&mut self, time: u64) {
        self.booted_at = time;
        self.start_at(time + 20);
    }

    fn run_until(&mut self, end: u64) {
        while self.time < end {
            self.time += 1;
            let has_line = !self.is_line_dead && !self.is_unplugged;
            if self.has_friend && has_line && !self.is_friend_gone {
                self.friend_heard_at = Some(self.time);
            }
            let heard_at = self.friend_heard_at.filter(|at| self.time < at + 25);
            let link = heard_at.map(|at| MemberLink::new(PeerId(1), friend(), self.mono(at)));
            let lost_at = Timestamp::from_secs(self.friend_heard_at.unwrap_or(self.started_at));
            let observed = Observations {
                links: Vec::from_iter(link),
                expects_members: self.has_friend,
                suspects: Vec::from_iter(link.is_none().then_some((friend(), lost_at))),
                is_among_friends: true,
                is_clock_right: !self.is_clock_unset,
                has_route: !self.is_unplugged,
                host_count: 1,
                ..Observations::default()
            };
            let effects = self.line.step(self.now(), &observed);
            self.next_step = self.line.next_step(self.now().mono, &observed);
            self.mark = effects.mark.or(self.mark);
            self.mark_count += u32::from(effects.mark.is_some());
            if effects.starts_test {
                self.test_count += 1;
                let is_contact_a_target = self.is_contact_a_target;
                let silent =
                    |targets, others| TestResult::Silent { targets, others, is_contact_a_target };
                let result = match has_line && !self.is_contact_down {
                    _ if self.calls_friends_home => silent(1, 0),
                    true => TestResult::Answered,
                    false => silent(usize::from(is_contact_a_target), 1),
                };
                self.line.on_test_result(self.now().mono.plus(100), result);
            }
        }
    }

    fn run_without_line_until(&mut self, end: u64) {
        self.is_line_dead = true;
        self.run_until(end);
        self.is_line_dead = false;
    }

    fn hear_report(&mut self, report: &VerdictsFrame) {
        self.line.on_frame(friend(), &codec::encode(report));
    }

    /// Times may be off by half of the time between two marks.
    #[track_caller]
    fn assert_own(&self, expected: &[LineVerdict]) {
        let found = self.line.verdicts.own();
        let is_near = |a: Timestamp, b: Timestamp| a.0.abs_diff(b.0) <= 35_000;
        let agree = |(a, b): (&LineVerdict, &LineVerdict)| {
            let ends = a.to.zip(b.to);
            a.kind == b.kind && is_near(a.from, b.from) && ends.is_some_and(|(a, b)| is_near(a, b))
        };
        assert!(
            found.len() == expected.len() && found.iter().zip(expected).all(agree),
            "{found:?}"
        );
    }

    fn kinds_of_friend(&self) -> Vec<VerdictKind> {
        self.line.verdicts.compare(&friend()).iter().map(|it| it.kind).collect()
    }
}

#[test]
fn idle_board_calls_nobody_and_writes_only_its_marks() {
    for (has_friend, marks) in [(false, 14), (true, 9)] {
        let board = Board::new(has_friend);
        assert_eq!((board.test_count, board.mark_count), (0, marks));
        board.assert_own(&[]);
    }
}

#[test]
fn power_cut_is_dated_when_the_clock_is_set_and_a_slow_router_is_part_of_it() {
    for has_friend in [false, true] {
        let mut board = Board::new(has_friend);
        board.is_clock_unset = true;
        board.boot_at(5_000);
        board.run_without_line_until(5_200);
        board.run_until(5_210);
        board.assert_own(&[]);
        if has_friend {
            board.hear_report(&(Vec::new(), Some(Timestamp::from_secs(995))));
        }
        board.is_clock_unset = false;
        board.run_until(5_300);
        board.assert_own(&[verdict(PowerOff, 1_000, 5_000)]);
    }
}

#[test]
fn line_that_stays_dead_after_a_power_cut_is_a_second_outage() {
    let mut board = Board::new(false);
    board.is_clock_unset = true;
    board.boot_at(2_000);
    board.run_without_line_until(4_000);
    board.run_until(4_100);
    board.is_clock_unset = false;
    board.run_until(4_200);
    board.assert_own(&[verdict(PowerOff, 1_000, 2_000), verdict(LineDown, 2_000, 4_000)]);
}

#[test]
fn mark_keeps_its_interval_when_a_friend_connects() {
    let mut board = Board::new(false);
    board.has_friend = true;
    board.run_until(1_095);
    board.boot_at(2_000);
    board.run_until(2_100);
    board.assert_own(&[verdict(PowerOff, 1_095, 2_000)]);
}

#[test]
fn crash_and_reboot_are_no_power_cuts() {
    let mut board = Board::new(false);
    board.start_at(1_005);
    board.run_until(2_000);
    board.mark = board.line.stop(board.now(), true);
    board.boot_at(3_000);
    board.run_until(4_000);
    board.assert_own(&[verdict(Stopped, 1_000, 1_005), verdict(Stopped, 2_000, 3_020)]);
    assert_eq!(board.test_count, 0);
}

#[test]
fn dead_line_is_one_outage_across_a_restart_and_blames_no_friend() {
    let mut board = Board::new(true);
    board.run_without_line_until(1_500);
    board.start_at(1_505);
    board.run_without_line_until(2_000);
    assert!(board.line.state() == LineState::Down && !board.line.is_settled(board.now().mono));
    board.is_friend_gone = true;
    board.run_until(2_120);
    board.is_friend_gone = false;
    board.run_until(2_200);
    let line = verdict(LineDown, 1_000, 2_000);
    board.assert_own(&[line, verdict(Stopped, 1_500, 1_505), verdict(Moved, 2_000, 2_120)]);
    assert_eq!(board.kinds_of_friend(), []);
}

#[test]
fn short_break_for_a_new_address_is_no_outage() {
    let mut board = Board::new(true);
    board.run_without_line_until(1_040);
    board.run_until(1_100);
    board.assert_own(&[verdict(Moved, 1_000, 1_040)]);
}

#[test]
fn silent_friend_is_unreachable_until_it_explains_most_of_that_time() {
    let mut board = Board::new(true);
    board.is_friend_gone = true;
    board.run_until(1_140);
    assert_eq!(board.kinds_of_friend(), []);
    board.run_until(1_160);
    assert_eq!(board.kinds_of_friend(), [Unreachable]);
    board.is_contact_down = true;
    board.run_until(2_000);
    board.is_friend_gone = false;
    board.run_until(2_010);
    board.assert_own(&[verdict(Moved, 1_000, 2_000)]);
    for kind in [PowerOff, LineDown, Moved] {
        board.hear_report(&(vec![verdict(kind, 1_010, 1_950)], None));
        assert_eq!(board.kinds_of_friend(), [kind]);
    }
    board.hear_report(&(vec![verdict(Stopped, 1_500, 1_510)], None));
    board.line.on_frame(friend(), b"\xff\xff\xff\xff\x0f");
    assert_eq!(board.kinds_of_friend(), [Stopped, Unreachable]);
}

#[test]
fn failed_probe_of_a_lone_board_counts_only_if_the_contact_answers() {
    let mut board = Board::new(false);
    let failed_at = board.now().wall;
    board.line.evidence.doubt_at = Some(failed_at);
    assert!(board.line.probe_limits(board.now()).1 < failed_at);
    board.run_until(1_002);
    let (void_until, cleared_until) = board.line.probe_limits(board.now());
    assert!(void_until < failed_at && failed_at <= cleared_until);
    board.run_without_line_until(1_030);
    board.line.evidence.doubt_at = Some(board.now().wall);
    board.run_without_line_until(1_500);
    board.run_until(1_600);
    assert!(board.line.probe_limits(board.now()).0 >= Timestamp::from_secs(1_500));
    board.assert_own(&[verdict(LineDown, 1_002, 1_500)]);
}

#[test]
fn dark_home_of_a_friend_with_our_only_target_is_not_our_dead_line() {
    let mut board = Board::new(true);
    (board.is_friend_gone, board.calls_friends_home) = (true, true);
    board.run_until(1_200);
    assert!(board.line.state() == LineState::Unknown && board.line.is_settled(board.now().mono));
    board.assert_own(&[]);
}

#[test]
fn lone_board_notices_a_pulled_cable() {
    let mut board = Board::new(false);
    board.is_unplugged = true;
    board.run_until(1_500);
    board.is_unplugged = false;
    board.run_until(1_600);
    board.assert_own(&[verdict(LineDown, 980, 1_500)]);
}

#[test]
fn many_crashes_do_not_push_out_a_power_cut() {
    let mut verdicts = Verdicts::default();
    verdicts.add(verdict(PowerOff, 0, 1));
    (1..500).for_each(|at| verdicts.add(verdict(Stopped, at, at + 1)));
    assert_eq!((verdicts.own().len(), verdicts.own()[0].kind), (OWN_VERDICTS_MAX, PowerOff));
}

#[test]
fn line_sleeps_until_its_next_mark_unless_there_is_trouble() {
    let mut board = Board::new(true);
    let (marks, due) = (board.mark_count, board.started_at + board.next_step.unwrap().0 / 1_000);
    board.run_until(due - 1);
    assert_eq!(board.mark_count, marks);
    board.run_until(due);
    assert_eq!(board.mark_count, marks + 1);
    board.run_without_line_until(due + 30);
    assert_eq!(board.next_step, Some(board.now().mono));
    board.run_until(due + 60);
    assert!(board.next_step > Some(board.now().mono));
}

#[test]
fn monitor_on_the_contacts_server_does_not_hide_a_dead_line() {
    let mut board = Board { is_contact_a_target: true, ..Board::new(true) };
    board.run_without_line_until(1_600);
    board.run_until(1_700);
    board.assert_own(&[verdict(LineDown, 1_000, 1_600)]);
}
