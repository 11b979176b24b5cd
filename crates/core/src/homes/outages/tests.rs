//! Four members with their records of outages, on a model of connections and presence. Times are
//! seconds.

use super::*;
use crate::contract::event::{Outbox, Output};
use crate::contract::event_context::SignatureBudget;
use crate::contract::tables::{self, Overlay};
use crate::fixture::Disk;
use crate::homes::watchers::Watched;
use crate::types::message::outage::{Entry, OutageObservation};

const START: u64 = 2_000_000_000;
/// A connection on which nothing arrives ends after this time.
const TIMEOUT: u64 = 30;
/// Presence calls a member away when it has not been heard for this long.
const AWAY: u64 = 90;
/// The member with the open port.
const HUB: usize = 0;

/// An outage as the tests compare it: the member, the start and end, and the cause.
type Listed = (usize, u64, Option<u64>, OutageCause);

#[derive(Default)]
struct Board {
    disk: Disk,
    /// The node's record of outages. `None` while it is off, or runs release 0.2.0.
    outages: Option<Outages>,
    is_old: bool,
    runs: bool,
    is_line_dead: bool,
    has_said_goodbye: bool,
    started: u64,
    /// When the node last heard each member, and whether their connection is open.
    heard: BTreeMap<usize, (u64, bool)>,
    changes: u64,
    writes: usize,
}

struct Homes {
    boards: Vec<Board>,
    /// Whether two members other than the hub are connected only through it.
    is_relayed: bool,
    second: u64,
    frames: usize,
}

fn address(member: usize) -> Address {
    Address([u8::try_from(member).unwrap(); 25])
}

fn peer(member: usize) -> PeerId {
    PeerId(member as u64)
}

fn time(second: u64) -> Timestamp {
    Timestamp::from_secs(START + second)
}

fn missed(member: usize, from: u64, to: u64) -> Entry {
    let fact =
        OutageObservation::Missed { member: address(member), was_heard: true, said_goodbye: false };
    Entry { from: time(from), to: Some(time(to)), fact }
}

impl Homes {
    /// Four members that have been running for 1,000 s.
    fn new(count: usize, old: &[usize], is_relayed: bool) -> Homes {
        let boards = (0..count).map(|it| Board { is_old: old.contains(&it), ..Board::default() });
        let mut homes = Homes { boards: boards.collect(), is_relayed, second: 0, frames: 0 };
        (0..count).for_each(|member| homes.start(member));
        homes.run_until(1_000);
        homes
    }

    fn now(&self) -> Now {
        Now { wall: time(self.second), mono: Monotonic(self.second * 1000), synchronised: true }
    }

    fn start(&mut self, member: usize) {
        let mono = self.now().mono;
        let board = &mut self.boards[member];
        (board.runs, board.has_said_goodbye, board.started) = (true, false, self.second);
        board.heard.clear();
        let open = || Outages::open(address(member), mono, Timestamp(0), &board.disk);
        board.outages = (!board.is_old).then(open);
        // The restart resets what is left of the member's old connections.
        self.others(member).for_each(|other| self.disconnect(other, member));
    }

    fn cut_power(&mut self, member: usize) {
        (self.boards[member].runs, self.boards[member].outages) = (false, None);
    }

    fn stop(&mut self, member: usize) {
        self.run_event(member, Outages::record_shutdown);
        self.cut_power(member);
        self.boards[member].has_said_goodbye = true;
        self.others(member).for_each(|other| self.disconnect(other, member));
    }

    fn others(&self, member: usize) -> impl Iterator<Item = usize> + use<> {
        (0..self.boards.len()).filter(move |other| *other != member)
    }

    fn reach(&self, a: usize, b: usize) -> bool {
        let is_up = |member: usize| self.boards[member].runs && !self.boards[member].is_line_dead;
        is_up(a) && is_up(b) && (!self.is_relayed || is_up(HUB))
    }

    fn disconnect(&mut self, member: usize, other: usize) {
        let was_direct_and_not_evicted = !self.is_relayed || member == HUB || other == HUB;
        let board = &mut self.boards[member];
        let Some((heard, is_open @ true)) = board.heard.get_mut(&other) else { return };
        *is_open = false;
        board.changes += 1;
        let loss = LostConnection {
            member: address(other),
            heard_at: time(*heard),
            was_direct_and_not_evicted,
        };
        board.outages.iter_mut().for_each(|it| it.on_disconnected(peer(other), Some(loss)));
    }

    fn run_until(&mut self, end: u64) {
        while self.second < end {
            self.second += 1;
            (0..self.boards.len()).for_each(|member| self.listen(member));
            (0..self.boards.len()).for_each(|member| self.look(member));
        }
    }

    fn listen(&mut self, member: usize) {
        for other in self.others(member) {
            let (reaches, board) = (self.reach(member, other), &mut self.boards[member]);
            if reaches {
                let before = board.heard.insert(other, (self.second, true));
                board.changes += u64::from(before.is_none_or(|(_, is_open)| !is_open));
            } else if board.heard.get(&other).is_some_and(|(at, _)| at + TIMEOUT <= self.second) {
                self.disconnect(member, other);
            }
        }
    }

    fn look(&mut self, member: usize) {
        let board = &self.boards[member];
        let (mut connected, mut sights) = (Vec::new(), BTreeMap::new());
        for other in self.others(member) {
            let (heard, is_open) =
                board.heard.get(&other).copied().unwrap_or((board.started, false));
            let said_goodbye = self.boards[other].has_said_goodbye;
            let is_away = heard + AWAY <= self.second;
            // Presence may give a time that is up to a minute too early.
            let missing = PresenceObservation::Missing {
                since: time(heard.saturating_sub(50)),
                said_goodbye,
                is_away,
            };
            sights.insert(
                address(other),
                if is_open { PresenceObservation::Online } else { missing },
            );
            connected.extend(is_open.then_some((peer(other), address(other))));
        }
        let (changes, sights) = (board.changes, Observations::new(sights));
        self.run_event(member, |outages, ctx| {
            if outages.is_update_due(ctx.now.mono, changes) {
                outages.update(ctx, changes, &connected, &sights, ctx.now.wall);
            }
        });
    }

    /// Gives a member an event, and carries out what follows.
    fn run_event(&mut self, member: usize, event: impl FnOnce(&mut Outages, &mut EventContext)) {
        let now = self.now();
        let Board { outages: Some(outages), disk, .. } = &mut self.boards[member] else { return };
        let (db, out, budget) = (Overlay::new(disk), Outbox::default(), SignatureBudget::default());
        let mut ctx = EventContext { now, db, out, budget };
        event(outages, &mut ctx);
        for output in ctx.out.take(ctx.db.into_batch()) {
            if let Output::Persist(batch) = output {
                self.boards[member].disk.write(batch);
                self.boards[member].writes += 1;
            } else if let Output::Send { peers, message } = output {
                let PeerMessage::Outage(message) = &*message else { panic!("{message:?}") };
                for to in peers.iter().map(|it| usize::try_from(it.0).unwrap()) {
                    self.frames += 1;
                    self.deliver(member, to, message);
                }
            }
        }
    }

    fn deliver(&mut self, from: usize, to: usize, message: &OutageMessage) {
        if self.reach(from, to) {
            self.run_event(to, |it, ctx| it.receive(ctx, peer(from), Some(address(from)), message));
        }
    }

    /// Makes a member send a false log to all others.
    fn send_false_log(&mut self, liar: usize, entries: Vec<Entry>) {
        let log = Log { since: time(0), entries };
        self.others(liar)
            .for_each(|it| self.deliver(liar, it, &OutageMessage::Offer(digest(&log))));
        self.run_until(self.second + 1);
        self.others(liar).for_each(|it| self.deliver(liar, it, &OutageMessage::Log(log.clone())));
    }

    fn history(&self, node: usize, member: usize) -> History {
        let outages = self.boards[node].outages.as_ref().unwrap();
        outages.review(self.now()).history(&address(member), time(0))
    }

    fn list(&self, node: usize) -> Vec<Listed> {
        let second = |time: Timestamp| time.0 / 1000 - START;
        let of = |member: usize| {
            let outages = self.history(node, member).outages().into_iter();
            outages.map(move |it| (member, second(it.from), it.to.map(second), it.cause))
        };
        (0..self.boards.len()).flat_map(of).collect()
    }

    /// Every running node that keeps a log lists just these outages, and is sure of them.
    #[track_caller]
    fn assert_all_list(&self, expected: &[Listed]) {
        let count = self.boards.len();
        for node in (0..count).filter(|it| self.boards[*it].outages.is_some()) {
            assert_eq!(self.list(node), expected, "on node {node}");
            for history in (0..count).map(|member| self.history(node, member)) {
                let is_sure = |it: &Outage| it.from_known && it.to_known && it.confirmed;
                assert!(history.outages().iter().all(is_sure), "{:?}", history.outages());
                assert_eq!(history.unattributed_outages(), [], "on node {node}");
            }
        }
    }

    fn per_mille(&self, node: usize, member: usize) -> Option<u16> {
        self.history(node, member).tally(time(0), time(self.second)).uptime_per_mille()
    }

    fn off_until(&mut self, member: usize, end: u64) {
        self.cut_power(member);
        self.run_until(end);
        self.start(member);
        self.run_until(end + 10);
    }

    fn line_dead_until(&mut self, member: usize, end: u64) {
        self.boards[member].is_line_dead = true;
        self.run_until(end - 1);
        self.boards[member].is_line_dead = false;
        self.run_until(end + 10);
    }
}

#[test]
fn calm_network_writes_and_sends_nothing() {
    let mut homes = Homes::new(4, &[], false);
    let before = (homes.boards[1].writes, homes.frames);
    homes.run_until(10_000);
    assert_eq!((homes.boards[1].writes, homes.frames), before);
    homes.assert_all_list(&[]);
    assert_eq!(homes.per_mille(1, 2), Some(1000));
}

#[test]
fn each_cause_is_listed_alike_on_all_nodes_whoever_is_hit() {
    for (member, is_relayed) in [(2, false), (2, true), (HUB, false), (HUB, true)] {
        let mut homes = Homes::new(4, &[], is_relayed);
        homes.off_until(member, 1_360);
        homes.run_until(2_000);
        homes.line_dead_until(member, 2_400);
        homes.run_until(3_000);
        homes.stop(member);
        homes.run_until(3_240);
        homes.start(member);
        homes.run_until(4_000);
        homes.assert_all_list(&[
            (member, 1_000, Some(1_360), OutageCause::Off),
            (member, 2_000, Some(2_400), OutageCause::CutOff),
            (member, 3_000, Some(3_240), OutageCause::Stopped),
        ]);
        for node in 0..4 {
            assert_eq!([member, 1].map(|it| homes.per_mille(node, it)), [Some(750), Some(1000)]);
        }
    }
}

#[test]
fn power_cut_too_short_for_presence_is_dated_by_the_last_frame() {
    let mut homes = Homes::new(4, &[], false);
    homes.off_until(2, 1_020);
    homes.assert_all_list(&[(2, 1_000, Some(1_020), OutageCause::Off)]);
}

#[test]
fn node_that_was_off_learns_what_happened_meanwhile() {
    for (old, cause) in [(&[][..], OutageCause::Off), (&[2][..], OutageCause::Unknown)] {
        let mut homes = Homes::new(4, old, false);
        homes.stop(3);
        homes.run_until(1_500);
        homes.off_until(2, 2_000);
        homes.run_until(3_000);
        homes.start(3);
        homes.run_until(3_010);
        // Without the member's word, the outage ends when it is connected again.
        let back = if old.is_empty() { 2_000 } else { 2_001 };
        let expected =
            [(2, 1_500, Some(back), cause), (3, 1_000, Some(3_000), OutageCause::Stopped)];
        homes.assert_all_list(&expected);
    }
}

#[test]
fn restart_of_the_only_link_does_not_split_a_dead_line() {
    let mut homes = Homes::new(4, &[], true);
    homes.boards[2].is_line_dead = true;
    homes.run_until(1_300);
    homes.stop(HUB);
    homes.run_until(1_303);
    homes.start(HUB);
    homes.line_dead_until(2, 1_360);
    let expected = [
        (HUB, 1_300, Some(1_303), OutageCause::Stopped),
        (2, 1_000, Some(1_360), OutageCause::CutOff),
    ];
    homes.assert_all_list(&expected);
}

#[test]
fn node_without_a_line_lists_itself_unless_it_had_only_one_link() {
    let mut homes = Homes::new(4, &[], false);
    homes.boards[2].is_line_dead = true;
    homes.run_until(1_300);
    assert_eq!(homes.list(2), [(2, 1_000, None, OutageCause::CutOff)]);
    assert_eq!(homes.list(1), [(2, 1_000, None, OutageCause::Unknown)]);

    let mut homes = Homes::new(4, &[], true);
    homes.cut_power(HUB);
    homes.run_until(1_300);
    assert_eq!(homes.list(2), []);
    let undecided = UnattributedOutage { other: address(HUB), from: time(1_000), to: None };
    assert_eq!(homes.history(2, 2).unattributed_outages(), [undecided]);
}

#[test]
fn two_members_cannot_tell_whose_line_was_dead() {
    let mut homes = Homes::new(2, &[], false);
    homes.line_dead_until(1, 1_400);
    assert_eq!((homes.list(0), homes.history(0, 1).unattributed_outages().len()), (Vec::new(), 1));
    assert_eq!(homes.history(0, 1).tally(time(1), time(1_410)).unknown_ms, 400_000);
}

#[test]
fn those_behind_an_old_hub_agree_that_it_was_out() {
    let mut homes = Homes::new(4, &[HUB], true);
    homes.off_until(HUB, 1_400);
    homes.assert_all_list(&[(HUB, 1_000, Some(1_401), OutageCause::Unknown)]);
}

#[test]
fn power_cut_that_nobody_saw_has_no_known_beginning() {
    let mut homes = Homes::new(3, &[], false);
    (0..3).for_each(|member| homes.cut_power(member));
    homes.run_until(2_000);
    (0..3).for_each(|member| homes.start(member));
    homes.run_until(2_100);
    let [outage] = homes.history(0, 1).outages()[..] else { panic!("{:?}", homes.list(0)) };
    assert_eq!(
        (outage.from_known, outage.to, outage.cause),
        (false, Some(time(2_000)), OutageCause::Off)
    );
    assert_eq!(homes.per_mille(0, 1), Some(999));
}

#[test]
fn false_log_cannot_add_or_hide_an_outage_of_another_member() {
    const LIAR: usize = 3;
    let mut homes = Homes::new(4, &[2, LIAR], false);
    homes.stop(0);
    homes.run_until(2_000);
    homes.start(0);
    homes.run_until(3_000);
    homes.off_until(2, 3_400);
    homes.send_false_log(LIAR, vec![missed(1, 100, 2_900), missed(2, 100, 2_900)]);
    assert!(homes.boards[0].outages.as_ref().unwrap().peer_logs.contains_key(&address(LIAR)));
    let expected = [
        (0, 1_000, Some(2_000), OutageCause::Stopped),
        (2, 3_000, Some(3_401), OutageCause::Unknown),
    ];
    homes.assert_all_list(&expected);
}

#[test]
fn word_of_a_single_witness_is_marked_and_does_not_count() {
    let mut homes = Homes::new(3, &[1, 2], false);
    homes.stop(0);
    homes.run_until(2_000);
    homes.start(0);
    homes.run_until(2_010);
    homes.send_false_log(2, vec![missed(1, 1_200, 1_800)]);
    let [outage] = homes.history(0, 1).outages()[..] else { panic!("{:?}", homes.list(0)) };
    assert_eq!((outage.confirmed, homes.per_mille(0, 1)), (false, Some(1000)));
}

#[test]
fn member_that_keeps_coming_and_going_fills_no_disk_and_pushes_out_only_its_own_past() {
    let mut homes = Homes::new(4, &[2, 3], false);
    homes.off_until(2, 1_400);
    let (began, writes) = (homes.second, homes.boards[0].writes);
    for turn in 0..300 {
        homes.stop(3);
        homes.run_until(homes.second + 8);
        homes.start(3);
        homes.run_until(homes.second + 1);
        homes.send_false_log(3, (0..200).map(|it| missed(1, turn + it, turn + it + 1)).collect());
    }
    let allowed = 2 * (WRITE_BURST + (homes.second - began) * 1000 / WRITE_INTERVAL_MS + 1);
    assert!((homes.boards[0].writes - writes) as u64 <= allowed);
    assert!(homes.boards[0].disk.entries.len() <= 3 * (LOG_ENTRIES_MAX + 1));
    assert_eq!(
        homes.boards[0].outages.as_ref().unwrap().recorder.log().entries.len(),
        LOG_ENTRIES_MAX
    );
    assert_eq!(homes.list(0)[0], (2, 1_000, Some(1_401), OutageCause::Unknown));
}

#[test]
fn log_that_was_not_asked_for_is_ignored_and_each_offer_is_answered_once() {
    let mut homes = Homes::new(3, &[2], false);
    homes.deliver(2, 0, &OutageMessage::Log(Log::default()));
    assert!(!homes.boards[0].outages.as_ref().unwrap().peer_logs.contains_key(&address(2)));
    let before = homes.frames;
    (0..5).for_each(|_| homes.deliver(2, 0, &OutageMessage::Want));
    assert_eq!(homes.frames, before + 1);
}

#[test]
fn outages_survive_a_restart_in_rows_that_the_last_release_accepts() {
    let mut homes = Homes::new(4, &[], false);
    homes.off_until(2, 1_400);
    (0..4).for_each(|member| homes.stop(member));
    homes.start(1);
    homes.run_until(1_420);
    assert!(homes.list(1).contains(&(2, 1_000, Some(1_400), OutageCause::Off)));
    for ((_, key), value) in &homes.boards[1].disk.entries {
        assert!(key.len() > 32 && tables::parse::<Watched>(value).is_some());
    }
}

#[test]
fn time_in_which_the_node_was_suspended_is_unknown_and_old_outages_are_forgotten() {
    let mut homes = Homes::new(4, &[], false);
    homes.off_until(2, 1_400);
    homes.second += OUTAGE_RETENTION_MS / 1000;
    homes.run_until(homes.second + 10);
    homes.assert_all_list(&[]);
    assert!(homes.history(0, 1).tally(time(0), time(homes.second)).present_ms <= 20_000);
    assert_eq!(homes.boards[0].outages.as_ref().unwrap().recorder.log().entries.len(), 1);
}
