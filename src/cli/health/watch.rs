//! `watch`: starts `services::watch`, or asks the node to mute or test alerts.

use std::path::PathBuf;
use std::time::Duration;

use argh::{ArgsInfo, FromArgs};
use hypernode_core::types::clock::Timestamp;
use hypernode_core::types::name::title;
use smol::Timer;

use super::alerts;
use crate::base::exit::Exit;
use crate::base::failure::{CommandResult, Failure};
use crate::base::input::api::{self, ApiClient};
use crate::base::input::config::Layers;
use crate::base::input::parent;
use crate::base::text::output::{Output, print_stderr};
use crate::base::text::{date, duration};
use crate::services::watch::notifier::Notifier;
use crate::services::watch::{POLL_INTERVAL, WatchService, now};
use crate::shell::http::document::{WatchDocument, WatchOrder};

/// The latest Unix time until which alerts can be muted: the end of the year 9999.
const MUTE_UNTIL_UNIX_MAX: u64 = 253_402_300_799;
/// How many times `--test` polls before it gives up.
const TEST_ALERT_POLLS_MAX: u32 = 40;

/// Say what an owner should know, as it happens: members that are away or back, missed slots, late
/// seals, open decisions, a full disk, a wrong clock, updates, monitors that are down.
#[derive(FromArgs, ArgsInfo, Debug)]
#[argh(subcommand, name = "watch")]
pub(crate) struct Watch {
    /// configuration of the node
    #[argh(option)]
    pub config: Option<PathBuf>,

    /// socket of the node or http://HOST:PORT, instead
    #[argh(option)]
    pub api: Option<PathBuf>,

    /// program that sends each message. It finds the message in HN_EVENT, HN_MEMBER, HN_TIME,
    /// HN_SUBJECT and HN_TEXT, and where it goes in HN_TO. With it, monitors are probed too
    #[argh(option)]
    pub on_change: Option<PathBuf>,

    /// the program also answers `PROGRAM --check`: whether it can send to what HN_TO begins with,
    /// mailto: or https://, and with HN_CONNECT=1 whether it reaches that server now
    #[argh(switch)]
    pub check_program: bool,

    /// file that remembers what was said, so that nothing is said twice after a restart
    #[argh(option)]
    pub remember: Option<PathBuf>,

    /// probe monitors and send alerts with a built-in program. A node that has monitors starts this
    /// by itself if no `watch --on-change` runs
    #[argh(switch)]
    pub fallback: bool,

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
    pub(crate) fn run(self, out: &mut Output) -> CommandResult {
        let api = self.client()?;
        if self.mute.is_some() && self.test {
            return Err(Failure::usage("--mute and --test exclude each other"));
        }
        if self.fallback {
            return self.run_fallback(api);
        }
        if let Some(time) = self.mute {
            return mute(&api, time, self.json, out);
        }
        if self.test {
            return request_test_alert(&api, self.json, out);
        }
        let program = self.on_change.as_ref().map(|path| Notifier::new(path, self.check_program));
        let mut service = WatchService::new(
            api,
            self.config.clone(),
            program.transpose()?,
            self.remember.as_deref(),
        )?;
        if self.api.is_none() {
            service.load_contact();
        }
        service.start_probing(self.client()?)?;
        service.run(|message| {
            out.line(if self.json { message.json() } else { message.line() })?;
            out.flush()
        })
    }

    /// Runs as a child of the node. The node takes the end of our standard input for our exit, so
    /// we must keep it open, and give each of our children another.
    fn run_fallback(&self, api: ApiClient) -> CommandResult {
        let has_program = self.on_change.is_some() || self.check_program;
        if has_program || self.remember.is_some() || self.mute.is_some() || self.test || self.json {
            return Err(Failure::usage("--fallback goes only with --config or --api"));
        }
        api.require_local()?;
        if self.api.is_none() {
            parent::exit_with_parent(&Layers::read(self.config.as_deref())?)?;
        }
        let mut service = WatchService::fallback(api, self.config.clone())?;
        service.start_probing(self.client()?)?;
        // Standard error is the node's log.
        service.run(|message| {
            print_stderr(message.line());
            Ok(())
        })
    }

    fn client(&self) -> Result<ApiClient, Failure> {
        ApiClient::from_options(self.api.as_deref(), self.config.as_deref())
    }
}

/// Mutes messages to the owner of this node for a time.
fn mute(api: &ApiClient, time: Duration, json: bool, out: &mut Output) -> CommandResult {
    let until = Timestamp::from_secs(now().saturating_add(time.as_secs()).min(MUTE_UNTIL_UNIX_MAX));
    let order = WatchOrder { mute_until: Some(until), ..WatchOrder::default() };
    let text = api.post("/v1/watch", &order)?;
    if json {
        out.line(text)?;
    } else if time.is_zero() {
        out.line("You are told again.")?;
    } else {
        let until = date::format_in_words(until);
        out.line(format_args!("Nobody writes to you until {until}. Your friends still hear it when your board is away. --mute 0s ends it sooner."))?;
    }
    Ok(Exit::Done)
}

/// Asks for a test message from another member, and waits until it is sent.
fn request_test_alert(api: &ApiClient, json: bool, out: &mut Output) -> CommandResult {
    let WatchDocument { contact, mut watchers, .. } = api.fetch_json("/v1/watch")?;
    let Some(contact) = contact else {
        let message = "nobody knows where to write to you";
        return Err(Failure::new(Exit::Configuration, "no_contact", message).action(
            "set a contact on the page; or set contact in the configuration, such as contact = \"mailto:you@example.org\", and restart the node",
        ));
    };
    let status = api.status()?;
    if !contact.is_public() {
        if !status.alerts.is_some_and(|alerts| alerts.is_sending) {
            let message = "only this board may write to your contact, and it sends no messages";
            return Err(Failure::new(Exit::Later, "no_watcher", message)
                .action(alerts::START_WATCH_COMMAND));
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
    let (who, seconds) =
        (watchers.join(", "), POLL_INTERVAL.as_secs() * u64::from(TEST_ALERT_POLLS_MAX));
    print_stderr(format_args!("asked {who} for a test message; waiting up to {seconds} s"));
    for _ in 0..TEST_ALERT_POLLS_MAX {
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
        smol::block_on(Timer::after(POLL_INTERVAL));
        text = api.fetch_text("/v1/watch")?;
    }
    let message = format!("{} could not send a message to {contact}", watchers.join(", "));
    Err(Failure::new(Exit::Failed, "not_sent", message)
        .action("look at the contact; on the boards of these members `journalctl -u hypernode-watch` says why"))
}
