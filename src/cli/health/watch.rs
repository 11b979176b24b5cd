//! `watch`: starts `services::watch`, or asks the node to mute or test alerts.

use std::path::PathBuf;

use argh::{ArgsInfo, FromArgs};
use hypernode_cli_support::error::{CommandError, CommandResult};
use hypernode_cli_support::exit::Exit;
use hypernode_cli_support::global_options::GlobalOptions;
use hypernode_cli_support::input::api::{self, ApiClient};
use hypernode_cli_support::input::config::Layers;
use hypernode_cli_support::input::parent;
use hypernode_cli_support::input::period::{Deadline, parse_deadline};
use hypernode_cli_support::text::advice::START_WATCH_COMMAND;
use hypernode_cli_support::text::output::{Output, print_stderr};
use hypernode_core::types::clock::Timestamp;
use hypernode_core::types::name::title;
use hypernode_node::api_types::{WatchDocument, WatchRequest};
use hypernode_node::host::clock::sleep;
use hypernode_services::alerts::sender::{self, Sender};
use hypernode_services::rescue;
use hypernode_services::watch::{POLL_INTERVAL, WatchService, now};
use hypernode_units::date;

use super::alerts::why_own_alerts_fail;
use crate::cli::input::contact;
use crate::side_products::SIDE_PRODUCTS;

/// The latest Unix time until which alerts can be muted: the end of the year 9999.
const MUTE_UNTIL_UNIX_MAX: u64 = 253_402_300_799;
/// How many times `--test` polls before it gives up.
const TEST_ALERT_POLLS_MAX: u32 = 40;

/// Say what an owner should know, as it happens: members that are away or back, missed slots, late
/// seals, open decisions, a full disk, a wrong clock, updates, monitors that are down.
#[derive(FromArgs, ArgsInfo, Debug)]
#[argh(subcommand, name = "watch")]
pub(crate) struct Watch {
    /// send each message to its contact, and probe monitors
    #[argh(switch)]
    pub send: bool,

    /// like --send, but this program sends each message. It finds the message in HN_EVENT,
    /// HN_MEMBER, HN_TIME, HN_SUBJECT and HN_TEXT, and where it goes in HN_TO
    #[argh(option)]
    pub on_change: Option<PathBuf>,

    /// the program also answers `PROGRAM --check`: whether it can send to what HN_TO begins with,
    /// mailto: or https://, and with HN_CONNECT=1 whether it reaches that server now
    #[argh(switch)]
    pub check_program: bool,

    /// file that remembers what was said, so that nothing is said twice after a restart
    #[argh(option)]
    pub remember: Option<PathBuf>,

    /// like --send, as a node with a contact or monitors starts it if nothing else sends for it
    #[argh(switch)]
    pub fallback: bool,

    /// only send the message in HN_TEXT to HN_TO, as `tell` does; with --check-program, answer as
    /// `tell --check`
    #[argh(switch)]
    pub tell: bool,

    /// have another member and this board write to you now, to see whether it arrives
    #[argh(switch)]
    pub test: bool,

    /// nobody writes to you for this time, such as 4h, or until a day or time in UTC; 0s ends it
    #[argh(option, from_str_fn(parse_mute_time))]
    pub mute: Option<Deadline>,

    /// set where your alerts go; - asks for it, which keeps it out of the shell's history; "" for
    /// nowhere
    #[argh(option)]
    pub contact: Option<String>,

    /// set a second contact, which gets all your alerts too; - asks for it; "" for none
    #[argh(option)]
    pub second_contact: Option<String>,

    /// set the time zone of your alerts, such as Europe/Berlin; "" for the system's
    #[argh(option)]
    pub time_zone: Option<String>,

    /// on a coin's network: set what your alerts and the page call this board; "" for its address
    #[argh(option)]
    pub board_name: Option<String>,
}

impl Watch {
    /// Connects to the node. With `--send`, a damaged configuration does not stop the watcher,
    /// since it must be able to alert the owner about that.
    fn client(&self, global: &GlobalOptions) -> Result<ApiClient, CommandError> {
        let failure = match global.client() {
            Ok(api) => return Ok(api),
            Err(failure) => failure,
        };
        if self.send
            && global.api.is_none()
            && let Some(socket) = rescue::find_socket(global.config())
        {
            return ApiClient::from_options(Some(&socket), None);
        }
        Err(failure)
    }

    fn changes_settings(&self) -> bool {
        let settings = [&self.contact, &self.second_contact, &self.time_zone, &self.board_name];
        settings.iter().any(|setting| setting.is_some())
    }

    /// The command does one of several things, and would ignore the options of the others.
    fn refuse_unused_options(&self) -> Result<(), CommandError> {
        let watches =
            self.send || self.fallback || self.on_change.is_some() || self.remember.is_some();
        let tasks = [watches, self.tell, self.test, self.mute.is_some(), self.changes_settings()];
        if tasks.into_iter().filter(|is_asked| *is_asked).count() > 1 {
            if self.changes_settings() {
                let message = "set contacts, the time zone and the name in a command of their own";
                return Err(CommandError::usage(message));
            }
            if self.mute.is_some() && self.test {
                return Err(CommandError::usage("--mute and --test exclude each other"));
            }
            return Err(CommandError::usage(
                "--mute, --test and --tell each need a command of their own: leave out the other \
                 options, such as --send",
            ));
        }
        if self.check_program && self.on_change.is_none() && !self.tell {
            return Err(CommandError::usage("--check-program goes with --on-change or --tell"));
        }
        Ok(())
    }

    /// Watches until it is stopped. With `--tell`, `--test`, `--mute` or a setting it does only that.
    pub(crate) fn run(self, global: &GlobalOptions, out: &mut Output) -> CommandResult {
        self.refuse_unused_options()?;
        if self.tell {
            let Err(error) = sender::tell(self.check_program) else { return Ok(Exit::Done) };
            // We are the child of another `watch`, which passes this line on to `status`.
            print_stderr(error.why);
            return Ok(if error.needs_contact { Exit::Configuration } else { Exit::Failed });
        }

        let api = self.client(global)?;
        if self.changes_settings() {
            return self.change_settings(&api, global.json, out);
        }

        if self.fallback {
            self.become_fallback(global, &api)?;
        }
        if let Some(time) = self.mute {
            return mute(&api, time, global.json, out);
        }
        if self.test {
            return request_test_alert(&api, global.json, out);
        }

        let sender = match &self.on_change {
            Some(path) => Some(Sender::with_program(path, self.check_program)?),
            None if self.send || self.fallback => Some(Sender::built_in()),
            None => None,
        };
        let config = global.config.clone();
        let state_file = self.remember.as_deref();
        let mut service = WatchService::new(sender, state_file, self.fallback)?;
        if global.api.is_none() {
            service.load_contacts(config.as_deref());
        }
        if let Some(alerts) = (SIDE_PRODUCTS.alerts)() {
            service.add_side_alerts(alerts, self.client(global)?)?;
        }

        service.run(api, config, &mut |message| {
            if self.fallback {
                // Standard error is the node's log.
                print_stderr(message.line());
                return Ok(());
            }
            out.line(if global.json { message.json() } else { message.line() })?;
            out.flush()
        })
    }

    /// Saves the contacts and the time zone in the node, and shows what is in force.
    fn change_settings(&self, api: &ApiClient, json: bool, out: &mut Output) -> CommandResult {
        let change = serde_json::json!({
            "contact": contact::read_option("--contact", self.contact.as_deref())?,
            "second_contact":
                contact::read_option("--second-contact", self.second_contact.as_deref())?,
            "time_zone": self.time_zone,
            "board_name": self.board_name,
        });

        let text = api.post("/v1/settings", &change)?;
        if json {
            out.line(text)?;
            return Ok(Exit::Done);
        }

        let settings: serde_json::Value = api::parse(&text)?;
        for (label, key) in [("contact", "contact"), ("second contact", "second_contact")] {
            let note = settings[format!("{key}_note")].as_str().map(|note| format!(" ({note})"));
            let contact = settings[key].as_str().unwrap_or("none");
            out.line(format_args!("{label:16}{contact}{}", note.unwrap_or_default()))?;
        }
        let zone = settings["time_zone"].as_str().or(settings["system_time_zone"].as_str());
        out.line(format_args!("time zone       {}", zone.unwrap_or_default()))?;
        if let Some(name) = settings["board_name"].as_str() {
            out.line(format_args!("board name      {name}"))?;
        }
        let has_contact = settings["contact"].is_string() || settings["second_contact"].is_string();
        if has_contact && (self.contact.is_some() || self.second_contact.is_some()) {
            out.line("In a minute, `hypernode watch --test` shows whether alerts arrive there.")?;
        }
        Ok(Exit::Done)
    }

    /// Runs as a child of the node. When our standard input closes, the node concludes that we have
    /// exited. So we must keep it open, and our own children must not inherit it.
    fn become_fallback(&self, global: &GlobalOptions, api: &ApiClient) -> Result<(), CommandError> {
        if self.on_change.is_some() || global.json {
            return Err(CommandError::usage(
                "--fallback goes only with --config, --api or --remember",
            ));
        }
        api.require_local()?;
        if global.api.is_none() {
            parent::exit_with_parent(&Layers::read(global.config())?)?;
        }
        Ok(())
    }
}

fn parse_mute_time(text: &str) -> Result<Deadline, String> {
    parse_deadline(text).map_err(|why| format!("{why}; --mute 0s turns alerts on again"))
}

/// Mutes messages to the owner of this node for a time.
fn mute(api: &ApiClient, time: Deadline, json: bool, out: &mut Output) -> CommandResult {
    let seconds = match time.at {
        Some(at) => at.0 / 1000,
        None => now().saturating_add(time.delay.as_secs()),
    };
    let until = Timestamp::from_secs(seconds.min(MUTE_UNTIL_UNIX_MAX));
    let request = WatchRequest { mute_until: Some(until), ..WatchRequest::default() };
    let text = api.post("/v1/watch", &request)?;
    if json {
        out.line(text)?;
    } else if time.delay.is_zero() {
        out.line("You are told again.")?;
    } else {
        let until = date::format_to_second(until);
        out.line(format_args!(
            "Nobody writes to you until {until}. Other owners still get their alerts, also those \
             about your board. --mute 0s ends it sooner."
        ))?;
    }
    Ok(Exit::Done)
}

/// Asks for a test message from another member, and waits until it is sent.
fn request_test_alert(api: &ApiClient, json: bool, out: &mut Output) -> CommandResult {
    let WatchDocument { contact, mut watchers, .. } = api.fetch_json("/v1/watch")?;
    let Some(contact) = contact else {
        let message = "nobody knows where to write to you";
        return Err(CommandError::new(Exit::Configuration, "no_contact", message)
            .action("set a contact on the page, or with `hypernode watch --contact -`"));
    };

    let status = api.status()?;
    let own = title(status.name, &status.address);
    let is_sending = status.alerts.is_some_and(|alerts| alerts.is_sending);
    let is_alone = watchers.is_empty() && status.peers.masternodes == 0;
    // The board sends the test itself if others may not write to the contact, or if it is alone.
    if !contact.is_public() || (is_alone && is_sending) {
        if !is_sending {
            let message = "only this board may write to your contact, and it sends no messages";
            return Err(
                CommandError::new(Exit::Later, "no_watcher", message).action(START_WATCH_COMMAND)
            );
        }
        watchers = vec![own.clone()];
    }
    if watchers.is_empty() && status.ledger.is_some() {
        let message = "no reader watches this board";
        return Err(CommandError::new(Exit::Later, "no_watcher", message)
            .action("readers watch it while it is registered; `hypernode status` says more"));
    }
    if watchers.is_empty() {
        let message = "no connected member can send messages to your contact";
        return Err(CommandError::new(Exit::Later, "no_watcher", message).action(
            "try again in a minute. A friend's node sends for you once that friend has set a contact too, \
             or with the package after `sudo systemctl enable --now hypernode-watch`",
        ));
    }

    let begun = now();
    let request = WatchRequest { test: true, ..WatchRequest::default() };
    let mut text = api.post("/v1/watch", &request)?;
    let who = watchers.join(", ");
    let seconds = POLL_INTERVAL.as_secs() * u64::from(TEST_ALERT_POLLS_MAX);
    print_stderr(format_args!("asked {who} for a test message; waiting up to {seconds} s"));

    for _ in 0..TEST_ALERT_POLLS_MAX {
        let answer: WatchDocument = api::parse(&text)?;
        if let Some(sent) = answer.last_test.filter(|sent| sent.at >= Timestamp::from_secs(begun)) {
            if json {
                out.line(text)?;
            } else {
                out.line(format_args!(
                    "{} has sent a message to {contact}. Check that it has arrived.",
                    sent.by
                ))?;
            }
            return explain_test(api, sent.by == own, json, out);
        }

        sleep(POLL_INTERVAL);
        text = api.fetch_text("/v1/watch")?;
    }

    let message = format!("{who} could not send a message to {contact}");
    Err(CommandError::new(Exit::Failed, "not_sent", message).action(match status.ledger {
        Some(_) => "look at the contact; `hypernode status` says whether the readers can send there",
        None => "look at the contact; on the boards of these members `journalctl -u hypernode-watch` says why",
    }))
}

/// Says which alerts the test has not proved. Another member reports a power cut, while this board
/// sends all other alerts itself, so both ways must work.
fn explain_test(api: &ApiClient, is_own: bool, json: bool, out: &mut Output) -> CommandResult {
    if is_own {
        print_stderr(
            "warning: your own board has sent it, and no other member, so you may not hear of a \
             power cut; `hypernode status` says why",
        );
    } else if let Some(why) = api.status()?.alerts.as_ref().and_then(why_own_alerts_fail) {
        print_stderr(format_args!(
            "warning: you would hear of a power cut, but of nothing that this board has to say: {why}"
        ));
    } else if !json {
        out.line(
            "A second test follows, in the way that this board's own alerts take. You need both.",
        )?;
    }
    Ok(Exit::Done)
}
