//! `watch`: reports what an owner should know, as it happens: members that are away, problems of this node, open decisions.
//!
//! With `--on-change` it starts a program for each message, which sends it to the owner. Then it also does what other members ask of
//! this node: it sends messages to their owners when they are away (`core/src/monitor/watchers.rs`).
//!
//! It polls the node every few seconds for the present situation, and compares that with what it has reported. So everything is reported
//! once, also when the node restarts, and with `--remember` when this command restarts. A list of events in the node would be simpler. But a
//! client that starts late would miss some of them, or report them twice.

use std::path::PathBuf;
use std::time::Duration;

use argh::{ArgsInfo, FromArgs};
use hypernode_core::types::clock::Timestamp;
use hypernode_core::types::name::title;
use smol::Timer;

use super::alerts;
use crate::cli::exit::Exit;
use crate::cli::failure::{Failure, Outcome};
use crate::cli::input::api::{self, Api};
use crate::cli::input::config::Layers;
use crate::cli::text::date;
use crate::cli::text::duration;
use crate::cli::text::output::{Output, note};
use crate::shell::host::clock::SystemClock;
use crate::shell::http::document::{NoticeDocument, SentNotice, WatchDocument, WatchOrder};

mod condition;
mod line;
mod memory;
mod outbox;
mod tell;

use condition::{Event, Facts, Isolation};
use memory::Memory;
use tell::Program;

/// Between two looks.
const PAUSE: Duration = Duration::from_secs(5);
/// The end of the year 9999.
const LAST_SECOND: u64 = 253_402_300_799;
/// For so many looks after the node has lost the other members, we try our line although no message waits yet.
const EARLY_LOOKS: u32 = 36;
/// How many times `--test` polls before it gives up.
const TEST_LOOKS: u32 = 40;

/// Say what an owner should know, as it happens: members that are away or back, missed slots, late seals, open decisions, a full
/// disk, a wrong clock, updates.
#[derive(FromArgs, ArgsInfo, Debug)]
#[argh(subcommand, name = "watch")]
pub struct Watch {
    /// configuration of the node
    #[argh(option)]
    pub config: Option<PathBuf>,

    /// socket of the node or http://HOST:PORT, instead
    #[argh(option)]
    pub api: Option<PathBuf>,

    /// program that sends each message. It finds the message in HN_EVENT, HN_MEMBER, HN_TIME and HN_TEXT, and where it goes in HN_TO
    #[argh(option)]
    pub on_change: Option<PathBuf>,

    /// the program also answers `PROGRAM --check`: whether it can send to what HN_TO begins with, mailto: or https://, and with HN_CONNECT=1 whether it reaches that server now
    #[argh(switch)]
    pub check_program: bool,

    /// file that remembers what was said, so that nothing is said twice after a restart
    #[argh(option)]
    pub remember: Option<PathBuf>,

    /// have another member write to you now, to see whether it arrives
    #[argh(switch)]
    pub test: bool,

    /// nobody writes to you for this time, such as 4h; 0s ends it
    #[argh(option, from_str_fn(duration::parse))]
    pub mute: Option<Duration>,

    /// print one JSON object for each message
    #[argh(switch)]
    pub json: bool,
}

impl Watch {
    /// Watches until it is stopped. With `--test` or `--mute` it does only that.
    pub fn run(self, out: &mut Output) -> Outcome {
        let api = Api::choose(self.api.as_deref(), self.config.as_deref())?;
        if self.mute.is_some() && self.test {
            return Err(Failure::usage("--mute and --test exclude each other"));
        }
        if let Some(time) = self.mute {
            return mute(&api, time, self.json, out);
        }
        if self.test {
            return test(&api, self.json, out);
        }
        let program = self
            .on_change
            .as_deref()
            .map(|path| Program::new(path, self.check_program))
            .transpose()?;
        let mut memory = Memory::read(self.remember.as_deref())?;
        // For a node that is down from the beginning.
        if let (None, Ok(contact)) =
            (&self.api, Layers::read(self.config.as_deref()).and_then(|it| it.contact()))
        {
            memory.contact = contact.or(memory.contact);
        }
        let mut watching = Watching {
            memory,
            has_looked: false,
            config: self.config.clone(),
            sent: Vec::new(),
            is_gone: false,
            isolation: Isolation::None,
            isolated_looks: 0,
            program,
            api,
            json: self.json,
        };
        loop {
            watching.look(out)?;
            smol::block_on(Timer::after(PAUSE));
        }
    }
}

/// The command while it runs.
struct Watching {
    api: Api,
    config: Option<PathBuf>,
    program: Option<Program>,
    memory: Memory,
    /// Messages to the owners of other members that were sent, and not yet reported to the node.
    sent: Vec<SentNotice>,
    /// The node did not answer at the last look.
    is_gone: bool,
    /// What the last look has found.
    isolation: Isolation,
    /// How many looks in a row have found the node isolated.
    isolated_looks: u32,
    has_looked: bool,
    json: bool,
}

impl Watching {
    /// Looks once, says what is new, and sends what is due.
    fn look(&mut self, out: &mut Output) -> Result<(), Failure> {
        let now = now();
        let own = (self.memory.contact.as_ref(), self.memory.outbox.error());
        let order = WatchOrder {
            can_tell: self.program.is_some(),
            sending: self.program.as_mut().map(|program| program.report(now, own)),
            sent: std::mem::take(&mut self.sent),
            ..WatchOrder::default()
        };
        let watch = match ask(&self.api, &order) {
            Ok(watch) => {
                self.is_gone = false;
                Some(watch)
            }
            // It may be restarting. What was sent is reported to it again later. Only a mistake at the start ends this command.
            Err(failure)
                if self.has_looked
                    || matches!(failure.exit(), Exit::Unreachable | Exit::Storage) =>
            {
                self.sent = order.sent;
                if !std::mem::replace(&mut self.is_gone, true) {
                    note(format_args!("{}; waiting for it", failure.line()));
                }
                None
            }
            Err(failure) => return Err(failure),
        };
        self.has_looked = true;
        let facts = Facts::gather(&self.api, self.config.as_deref(), watch.as_ref());
        for message in self.memory.compare(now, &facts) {
            out.line(if self.json { message.json() } else { message.line() })?;
        }
        out.flush()?;
        // The node may have reconnected between two of our questions, so the look before counts, too.
        let isolation =
            facts.isolation.max(std::mem::replace(&mut self.isolation, facts.isolation));
        if let Some(watch) = &watch {
            if self.memory.contact != watch.contact {
                self.memory.outbox.try_at_once();
            }
            (self.memory.contact, self.memory.muted_until) =
                (watch.contact.clone(), watch.muted_until);
            self.try_line_early(now, isolation);
            self.write_to_others(now, &watch.notices, isolation);
        }
        let doubted = self.doubted(now, isolation, watch.as_ref());
        let Memory { outbox, contact, muted_until, .. } = &mut self.memory;
        let is_muted = muted_until.is_some_and(|until| Timestamp::from_secs(now) < until);
        // Without a program, to print a message is all that is asked.
        let send = |message: &_| {
            self.program.as_ref().map_or(Ok(()), |it| it.send(message, contact.as_ref(), true))
        };
        outbox.send(now, is_muted, doubted, send);
        self.memory.write();
        Ok(())
    }

    /// Tries the line while the node is still waiting for the members that it has lost, so that the two waits overlap.
    /// Friends mostly use one server, so that of our own contact stands for theirs.
    fn try_line_early(&mut self, now: u64, isolation: Isolation) {
        self.isolated_looks = match isolation {
            Isolation::None => 0,
            _ => self.isolated_looks.saturating_add(1),
        };
        if let (1..=EARLY_LOOKS, Some(program), Some(contact)) =
            (self.isolated_looks, &mut self.program, &self.memory.contact)
        {
            program.has_steady_line(now, contact, true);
        }
    }

    /// The kinds of messages to our own owner that must wait, since a dead line of ours may be all that is wrong.
    fn doubted(
        &mut self,
        now: u64,
        isolation: Isolation,
        watch: Option<&WatchDocument>,
    ) -> &'static [Event] {
        // Watchers tell our owner of a dead line. Without any, the owner learns of it from us when the line is back.
        let kinds: &[Event] = match watch.is_some_and(|watch| watch.watchers.is_empty()) {
            true => &[Event::MemberAway],
            false => &[Event::MemberAway, Event::CutOff],
        };
        let is_doubtful = isolation != Isolation::None || watch.is_none();
        let (Some(program), Some(contact)) = (&mut self.program, &self.memory.contact) else {
            return &[];
        };
        let must_wait = is_doubtful
            && self.memory.outbox.has_condition(kinds)
            && program.has_steady_line(now, contact, true) == Some(false);
        if must_wait { kinds } else { &[] }
    }

    /// Writes to the owners of other members, and reports each message at once: or another member would write as well.
    fn write_to_others(&mut self, now: u64, notices: &[NoticeDocument], isolation: Isolation) {
        for notice in notices {
            let Some(program) = &mut self.program else { return };
            match program.send_once(now, notice, isolation) {
                None => {}
                Some(Ok(())) => {
                    let (public_key, event) = (notice.public_key, notice.event);
                    note(format_args!("told the owner of {}: {}", notice.member, event.name()));
                    self.sent.push(SentNotice { public_key, event });
                    let order = WatchOrder {
                        can_tell: true,
                        sent: self.sent.clone(),
                        ..WatchOrder::default()
                    };
                    if ask(&self.api, &order).is_ok() {
                        self.sent.clear();
                    }
                }
                Some(Err(why)) => {
                    note(format_args!("the owner of {} was not told: {why}", notice.member));
                }
            }
        }
    }
}

/// Mutes messages to the owner of this node for a time.
fn mute(api: &Api, time: Duration, json: bool, out: &mut Output) -> Outcome {
    let until = Timestamp::from_secs(now().saturating_add(time.as_secs()).min(LAST_SECOND));
    let order = WatchOrder { mute_until: Some(until), ..WatchOrder::default() };
    let text = api.post("/v1/watch", &order)?;
    if json {
        out.line(text)?;
    } else if time.is_zero() {
        out.line("You are told again.")?;
    } else {
        let until = date::in_words(until);
        out.line(format_args!("Nobody writes to you until {until}. Your friends still hear it when your board is away. --mute 0s ends it sooner."))?;
    }
    Ok(Exit::Done)
}

/// Asks for a test message from another member, and waits until it is sent.
fn test(api: &Api, json: bool, out: &mut Output) -> Outcome {
    let WatchDocument { contact, mut watchers, .. } = api.value("/v1/watch")?;
    let Some(contact) = contact else {
        let message = "nobody knows where to write to you";
        return Err(Failure::new(Exit::Configuration, "no_contact", message).action(
            "set contact in the configuration, such as contact = \"mailto:you@example.org\", and restart the node",
        ));
    };
    let status = api.status()?;
    if !contact.is_public() {
        if !status.alerts.is_some_and(|alerts| alerts.is_sending) {
            let message = "only this board may write to your contact, and it sends no messages";
            return Err(
                Failure::new(Exit::Later, "no_watcher", message).action(alerts::START_WATCH)
            );
        }
        watchers = vec![title(status.name, &status.address)];
    }
    if watchers.is_empty() {
        let message = "no connected member can send messages to your contact";
        return Err(Failure::new(Exit::Later, "no_watcher", message).action(
            "a friend has to let his board send them: `sudo systemctl enable --now hypernode-watch`, or `hypernode watch --on-change PROGRAM`. \
             After that it takes a minute",
        ));
    }
    let begun = now();
    let order = WatchOrder { test: true, ..WatchOrder::default() };
    let mut text = api.post("/v1/watch", &order)?;
    let (who, seconds) = (watchers.join(", "), PAUSE.as_secs() * u64::from(TEST_LOOKS));
    note(format_args!("asked {who} for a test message; waiting up to {seconds} s"));
    for _ in 0..TEST_LOOKS {
        let answer: WatchDocument = api::parse(&text)?;
        if let Some(sent) = answer.last_test.filter(|sent| sent.at >= Timestamp::from_secs(begun)) {
            match json {
                true => out.line(text)?,
                false => out.line(format_args!(
                    "{} has sent a message to {contact}. Look whether it is there.",
                    sent.by
                ))?,
            }
            return Ok(Exit::Done);
        }
        smol::block_on(Timer::after(PAUSE));
        text = api.text("/v1/watch")?;
    }
    let message = format!("{} could not send a message to {contact}", watchers.join(", "));
    Err(Failure::new(Exit::Failed, "not_sent", message)
        .action("look at the contact; on the boards of these members `journalctl -u hypernode-watch` says why"))
}

fn ask(api: &Api, order: &WatchOrder) -> Result<WatchDocument, Failure> {
    api::parse(&api.post("/v1/watch", order)?)
}

/// In Unix seconds.
fn now() -> u64 {
    SystemClock::start().now().wall.0 / 1000
}
