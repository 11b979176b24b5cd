//! Weighs the members' logs against each other, and finds out how each member was at each moment (`docs/protocol.md` §21).
//!
//! In this order, the first that knows decides:
//!
//! 1. The member itself, if it admits that it did not run or reached nobody. It can harm only its own record with that.
//! 2. This node, if it ran and reached some member.
//! 3. The member itself, if it says that all was well. So nobody can blacken a member that keeps a log.
//! 4. The other members. What only one of them says is marked, and does not count against the member.
//!
//! A member that reached nobody is not always to blame: the only member that it was connected with may have failed. See
//! [`Review::blame`].

use std::collections::{BTreeMap, BTreeSet};

use super::history::{Cause, History, Source, State};
use super::horizon;
use super::timeline::{Piece, Timeline};
use crate::types::address::Address;
use crate::types::clock::Timestamp;
use crate::types::extension::outage::{Entry, Fact, Log};

/// Two members date the same loss up to this far apart, because each has last heard the other at a different ping.
const PING_MS: u64 = 45_000;
/// When a member is back, it takes up to this long until all connections are there again. That time is nobody's outage.
const RECONNECT_MS: u64 = 2 * 60_000;

/// The logs of all members, as far as this node holds them.
pub(crate) struct Review<'a> {
    own: Address,
    writers: BTreeMap<Address, Writer<'a>>,
    now: Timestamp,
}

/// A member that keeps a log.
struct Writer<'a> {
    log: &'a Log,
    /// The log is complete up to this time.
    until: Timestamp,
    account: Timeline<Account<'a>>,
}

/// What a member says about itself.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Account<'a> {
    Unknown,
    /// It ran, and was connected with some member.
    InTouch,
    /// It did not run.
    Down(Cause, Source),
    /// It ran, and had lost its direct connections to these members, and all others.
    Alone(&'a [Address]),
}

/// What a member says about another one.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Testimony {
    None,
    There,
    Missing(Cause),
    /// The witness reached nobody. But the member had said goodbye, or was its only direct connection.
    Lost(Cause),
}

impl<'a> Review<'a> {
    /// Takes each log with its writer and the time up to which it is complete.
    pub(super) fn new(
        own: Address,
        logs: impl Iterator<Item = (Address, &'a Log, Timestamp)>,
        now: Timestamp,
    ) -> Review<'a> {
        let writer = |log, until| Writer { log, until, account: Timeline::new(Account::Unknown) };
        let writers = logs.map(|(member, log, until)| (member, writer(log, until))).collect();
        let mut review = Review { own, writers, now };
        let accounts: Vec<_> =
            review.writers.iter().map(|(member, it)| review.account(member, it)).collect();
        for (writer, account) in review.writers.values_mut().zip(accounts) {
            writer.account = account;
        }
        review
    }

    /// The past of a member. That nobody missed it before `joined` means nothing.
    pub fn history(&self, member: &Address, joined: Timestamp) -> History {
        let witnesses = self.writers.iter().filter(|(witness, _)| *witness != member);
        let testimonies: Vec<_> =
            witnesses.map(|(it, writer)| (*it, writer.about(member))).collect();
        let nothing = Timeline::new(Account::Unknown);
        let account = self.writers.get(member).map_or(&nothing, |writer| &writer.account);
        let changes = testimonies.iter().flat_map(|(_, it)| it.changes());
        let changes = changes.chain(account.changes()).chain([joined]);
        let mut states = Timeline::new(State::Unknown);
        for (from, to) in spans(changes, horizon(self.now), self.now) {
            let state = match account.at(from) {
                Account::Down(cause, source) => State::Out(cause, source),
                Account::Alone(_) => State::Unknown,
                account => self.weigh(account == Account::InTouch, &testimonies, from),
            };
            let is_too_early = state == State::Present && from < joined;
            states.set(from, to, if is_too_early { State::Unknown } else { state });
        }
        for piece in account.pieces(horizon(self.now), self.now) {
            if let Account::Alone(links) = piece.value {
                self.judge_alone(member, links, (piece.from, piece.to), &mut states);
            }
        }
        drop_fringes(&mut states, account, self.now);
        History { states, now: self.now }
    }

    /// What a log says about its writer.
    fn account(&self, member: &Address, writer: &Writer<'a>) -> Timeline<Account<'a>> {
        let mut account = Timeline::new(Account::Unknown);
        account.set(writer.log.since, writer.until, Account::InTouch);
        for (entry, to) in writer.entries() {
            match &entry.fact {
                Fact::Stopped => {
                    account.set(entry.from, to, Account::Down(Cause::Stopped, Source::Itself));
                }
                Fact::Alone { links } => account.set(entry.from, to, Account::Alone(links)),
                Fact::Off => {
                    // Nobody heard the last moments of a member that was alone.
                    let was_alone = matches!(account.before(entry.from), Account::Alone(_));
                    let heard_at = self.last_heard(member, entry.from, to).filter(|_| !was_alone);
                    let source = heard_at.map_or(Source::ItselfUndated, |_| Source::Itself);
                    let from = heard_at.unwrap_or(entry.from).max(entry.from);
                    // What it saw between its last write and the power cut is lost.
                    account.set(entry.from, from, Account::Unknown);
                    account.set(from, to, Account::Down(Cause::Off, source));
                }
                Fact::Unrecorded | Fact::Missed { .. } | Fact::Unsure { .. } => {}
            }
        }
        // A process that was frozen finds its connections dead, and must not blame its line for that.
        for (entry, to) in writer.entries().filter(|(it, _)| it.fact == Fact::Unrecorded) {
            account.set(entry.from, to, Account::Unknown);
        }
        account
    }

    /// When a member that went off between these times was last heard by anybody. The latest time counts, so a liar can only shorten
    /// the outage.
    fn last_heard(
        &self,
        member: &Address,
        ran: Timestamp,
        started: Timestamp,
    ) -> Option<Timestamp> {
        let entries = self.writers.values().flat_map(|witness| &witness.log.entries);
        let fitting = entries.filter(|entry| {
            matches!(entry.fact, Fact::Missed { member: it, was_heard: true, .. } if it == *member)
                && (ran <= entry.from.plus(PING_MS) && entry.from < started)
                && entry.to.is_none_or(|to| started <= to.plus(PING_MS))
        });
        fitting.map(|entry| entry.from).max()
    }

    /// How a member was at a time for which it admits nothing.
    fn weigh(
        &self,
        denies: bool,
        testimonies: &[(Address, Timeline<Testimony>)],
        time: Timestamp,
    ) -> State {
        let own = testimonies.iter().find(|(witness, _)| *witness == self.own);
        let own = own.map_or(Testimony::None, |(_, testimony)| testimony.at(time));
        match own {
            Testimony::There => return State::Present,
            Testimony::Missing(cause) => return State::Out(cause, Source::Witnesses),
            Testimony::None | Testimony::Lost(_) if denies => return State::Present,
            Testimony::None | Testimony::Lost(_) => {}
        }
        let (mut there, mut missing, mut lost, mut goodbyes) = (0, 0, 0, 0);
        for testimony in testimonies.iter().map(|(_, it)| it.at(time)) {
            match testimony {
                Testimony::None => {}
                Testimony::There => there += 1,
                Testimony::Missing(_) => missing += 1,
                Testimony::Lost(_) => lost += 1,
            }
            let is_goodbye = matches!(
                testimony,
                Testimony::Missing(Cause::Stopped) | Testimony::Lost(Cause::Stopped)
            );
            goodbyes += usize::from(is_goodbye);
        }
        let cause = if goodbyes > 0 { Cause::Stopped } else { Cause::Unknown };
        if missing >= 2 && missing > there {
            State::Out(cause, Source::Witnesses)
        } else if there > 0 {
            State::Present
        } else if lost >= 2 || own == Testimony::Lost(Cause::Stopped) {
            State::Out(cause, Source::Witnesses)
        } else if missing == 1 {
            State::Out(cause, Source::Hearsay)
        } else {
            State::Unknown
        }
    }

    /// Sets the states for a span in which a member reached nobody.
    fn judge_alone(
        &self,
        member: &Address,
        links: &[Address],
        (start, end): (Timestamp, Timestamp),
        states: &mut Timeline<State>,
    ) {
        let mut blames = Timeline::new(State::Unknown);
        let changes = self.writers.values().flat_map(|writer| writer.account.changes());
        for (from, to) in spans(changes, start, end) {
            blames.set(from, to, self.blame(member, links, from));
        }
        for piece in blames.pieces(start, end) {
            // The logs disagree about the edges of what has happened to another member. That must not become an outage of this one.
            let is_substantial = match piece.from == start && !links.is_empty() {
                true => piece.to == end || piece.ms() >= PING_MS,
                false => piece.ms() >= RECONNECT_MS,
            };
            match piece.value {
                // Once its line is known to be dead, it stays dead until it reaches somebody, whatever happens to the others.
                State::Out(..) if is_substantial => {
                    return states.set(piece.from, end, piece.value);
                }
                state if is_substantial => states.set(piece.from, piece.to, state),
                _ => states.set(piece.from, piece.to, State::Present),
            }
        }
    }

    /// Whether it was a member's own fault that it reached nobody at this time. `links` are the direct connections that it had lost.
    ///
    /// When the line of the only open port dies, all members say that they ran and reached nobody. The one that has lost several
    /// direct connections at once is to blame, and those that had only the one to it are not.
    fn blame(&self, member: &Address, links: &[Address], time: Timestamp) -> State {
        let cut_off = State::Out(Cause::CutOff, Source::Itself);
        let running = self.running(member, links, time);
        let others = || self.writers.iter().filter(|(other, _)| *other != member);
        let is_anybody_in_touch =
            || others().any(|(_, it)| it.account.at(time) == Account::InTouch);
        match running[..] {
            [] if !links.is_empty() => State::Present,
            [link] if self.is_failed_hub(&link, time) => State::Present,
            [_, _, ..] => cut_off,
            _ if is_anybody_in_touch() || self.is_failed_hub(member, time) => cut_off,
            [link] => State::Undecided(link),
            [] => State::Unknown,
        }
    }

    /// Whether a member has lost several direct connections and has no other, or several members have lost their only one, to it.
    fn is_failed_hub(&self, hub: &Address, time: Timestamp) -> bool {
        let lost_by = |member: &Address| match self.account_at(member, time) {
            Account::Alone(links) => self.running(member, links, time),
            Account::Unknown | Account::InTouch | Account::Down(..) => Vec::new(),
        };
        let dependants = || self.writers.keys().filter(|it| lost_by(it) == [*hub]).count();
        self.account_at(hub, time) != Account::InTouch
            && (lost_by(hub).len() >= 2 || dependants() >= 2)
    }

    /// Those of a member's links that are not known to have been down at this time.
    fn running(&self, member: &Address, links: &[Address], time: Timestamp) -> Vec<Address> {
        let has_left = |link: &Address| {
            let mut goodbyes =
                self.writers.get(member).into_iter().flat_map(|it| it.goodbyes(link));
            goodbyes.any(|(from, to)| from <= time.plus(PING_MS) && time < to)
        };
        let is_running = |link: &&Address| match self.account_at(link, time) {
            Account::Down(..) => false,
            Account::Unknown => !has_left(link),
            Account::InTouch | Account::Alone(_) => true,
        };
        links.iter().filter(is_running).copied().collect()
    }

    fn account_at(&self, member: &Address, time: Timestamp) -> Account<'a> {
        self.writers.get(member).map_or(Account::Unknown, |writer| writer.account.at(time))
    }
}

impl<'a> Writer<'a> {
    /// The entries, each with its end. None reaches beyond the time that the log covers.
    fn entries(&self) -> impl Iterator<Item = (&'a Entry, Timestamp)> + use<'a> {
        let until = self.until;
        self.log.entries.iter().map(move |entry| (entry, entry.to.unwrap_or(until).min(until)))
    }

    /// The spans in which a member was missed after its goodbye.
    fn goodbyes(&self, member: &Address) -> impl Iterator<Item = (Timestamp, Timestamp)> {
        let goodbyes = self.entries().filter(move |(entry, _)| {
            matches!(entry.fact, Fact::Missed { member: it, said_goodbye: true, .. } if it == *member)
        });
        goodbyes.map(|(entry, to)| (entry.from, to))
    }

    /// What this writer says about another member.
    fn about(&self, member: &Address) -> Timeline<Testimony> {
        let mut said = Timeline::new(Testimony::None);
        said.set(self.log.since, self.until, Testimony::There);
        for (entry, to) in self.entries().filter(|(it, _)| it.fact.subject() == Some(*member)) {
            let testimony = match entry.fact {
                Fact::Missed { said_goodbye: true, .. } => Testimony::Missing(Cause::Stopped),
                Fact::Missed { .. } => Testimony::Missing(Cause::Unknown),
                _ => Testimony::None,
            };
            said.set(entry.from, to, testimony);
        }
        for Piece { from, to, value } in self.account.pieces(Timestamp(0), self.until) {
            match value {
                Account::InTouch => {}
                Account::Unknown | Account::Down(..) => said.set(from, to, Testimony::None),
                Account::Alone(links) => {
                    let is_only_link = links == [*member];
                    let lost = Testimony::Lost(Cause::Unknown);
                    said.set(from, to, if is_only_link { lost } else { Testimony::None });
                    for (left, back) in self.goodbyes(member) {
                        said.set(left.max(from), back.min(to), Testimony::Lost(Cause::Stopped));
                    }
                }
            }
        }
        // A witness that goes or comes back loses and finds the others one after another. They are not away in between.
        for piece in said.pieces(Timestamp(0), self.until) {
            let is_going = piece.to < self.until && self.account.at(piece.to) != Account::InTouch;
            let is_coming = self.account.before(piece.from) != Account::InTouch;
            let is_fringe =
                is_going && piece.ms() < PING_MS || is_coming && piece.ms() < RECONNECT_MS;
            if matches!(piece.value, Testimony::Missing(_)) && is_fringe {
                said.set(piece.from, piece.to, Testimony::None);
            }
        }
        said
    }
}

/// Witnesses miss a member a little before and after the times that it gives itself. Its own times are the better ones.
fn drop_fringes(states: &mut Timeline<State>, account: &Timeline<Account>, now: Timestamp) {
    let admits = |account: Account| matches!(account, Account::Down(..) | Account::Alone(_));
    for piece in states.pieces(Timestamp(0), now) {
        let is_seen = matches!(piece.value, State::Out(_, Source::Witnesses | Source::Hearsay));
        let is_fringe = admits(account.at(piece.to)) && piece.ms() < PING_MS
            || admits(account.before(piece.from)) && piece.ms() < RECONNECT_MS;
        if is_seen && is_fringe {
            states.set(piece.from, piece.to, State::Present);
        }
    }
}

/// Cuts the time from `start` to `end` at each of these moments.
fn spans(
    cuts: impl Iterator<Item = Timestamp>,
    start: Timestamp,
    end: Timestamp,
) -> Vec<(Timestamp, Timestamp)> {
    let cuts: BTreeSet<_> =
        cuts.filter(|at| start < *at && *at < end).chain([start, end]).collect();
    cuts.iter().copied().zip(cuts.iter().copied().skip(1)).collect()
}
