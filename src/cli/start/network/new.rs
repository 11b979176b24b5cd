//! `network new`: a network for friends, with this machine as its first member.

use std::io::{self, IsTerminal};
use std::path::PathBuf;
use std::str::FromStr;
use std::time::Duration;

use argh::{ArgsInfo, FromArgs};
use hypernode_core::types::contact::Contact;
use hypernode_core::types::endpoint::Endpoint;
use hypernode_core::types::key::PublicKey;
use hypernode_core::types::name::Name;
use hypernode_core::types::network::{ClockSource, Founder, Network, Profile};
use serde::Serialize;

use super::clock_check;
use crate::base::exit::Exit;
use crate::base::failure::{CommandResult, Failure};
use crate::base::input::config::PORT;
use crate::base::input::config::value::parse_listen;
use crate::base::input::host_name::{self, parse_name};
use crate::base::text::duration::{self, words};
use crate::base::text::number::parse_positive;
use crate::base::text::output::{Output, print_stderr, shell_quote};
use crate::cli::start::launch;
use crate::cli::start::new_node::{NewNode, PagePort, parse_http_option, wildcard_endpoint};
use crate::shell::host::clock::SystemClock;
use crate::shell::http::contact::parse_contact;
use crate::shell::net::discovery::route::local_ip;

/// Make a network whose first member is this machine, and start it. Others join with
/// `hypernode invite` and `join`.
#[derive(FromArgs, ArgsInfo, Debug)]
#[argh(subcommand, name = "new")]
pub(crate) struct New {
    /// name of the network, such as village
    #[argh(option)]
    pub name: String,

    /// how the others call you, such as anna; the name of this machine by default
    #[argh(option, long = "as", from_str_fn(parse_name))]
    pub member: Option<Name>,

    /// friends (boards in different homes) or programs (machines in one room, with SSDs). At a
    /// terminal you are asked; a script without it gets rules 1
    #[argh(option, long = "for", from_str_fn(parse_profile))]
    pub profile: Option<Profile>,
    /// how long a slot takes, in which one member may add a block; 10s by default, 1s for programs
    #[argh(option, from_str_fn(parse_slot))]
    pub slot: Option<Duration>,
    /// slots in a round, 5 by default; one more follows in which the round is sealed
    #[argh(option, from_str_fn(parse_positive), default = "5")]
    pub slots: u64,

    /// when the first round begins, 10s from now, 3s for programs, and otherwise 2m with further
    /// founders
    #[argh(option, from_str_fn(duration::parse))]
    pub start: Option<Duration>,
    /// synchronised (default), or local: also sign on a clock that no time server sets
    #[argh(option, from_str_fn(parse_clock_source))]
    pub clock: Option<ClockSource>,

    /// one more member from the beginning, as NAME=PUBLIC-KEY; may be given again
    #[argh(option, long = "member")]
    pub members: Vec<RemoteFounder>,

    /// where you are told when this node fails: a mail address, or a page such as
    /// https://ntfy.sh/a-long-name
    #[argh(option, from_str_fn(parse_contact))]
    pub contact: Option<Contact>,

    /// everything in this one directory; otherwise where an installed node has it
    #[argh(option)]
    pub dir: Option<PathBuf>,

    /// address and port to listen on; [::]:6969 by default, which is all addresses of the machine
    #[argh(option, from_str_fn(parse_listen))]
    pub listen: Option<Endpoint>,

    /// where the page is, such as home:8080, or off; on this machine only by default
    #[argh(option, from_str_fn(parse_http_option))]
    pub http: Option<String>,

    /// only write the files
    #[argh(switch)]
    pub no_start: bool,

    /// print one JSON object
    #[argh(switch)]
    pub json: bool,
}

/// A founder on another machine.
#[derive(Debug, Clone, Copy)]
pub(crate) struct RemoteFounder {
    name: Name,
    public_key: PublicKey,
}

#[derive(Serialize)]
struct Report<'a> {
    network: &'a str,
    id: String,
    /// When round 0 begins, in Unix seconds.
    origin: u64,
    file: PathBuf,
    config: PathBuf,
    public_key: PublicKey,
    name: Name,
}

impl New {
    pub(crate) fn run(mut self, out: &mut Output) -> CommandResult {
        let member = self.member.map_or_else(|| host_name::from_hostname("--as"), Ok)?;
        if self.profile.is_none() && !self.json {
            self.profile = ask_profile(out)?;
        }
        let listen = self.listen.unwrap_or(wildcard_endpoint(PORT));
        // The network is first validated with a dummy key, so that a wrong argument leaves no files
        // behind.
        self.build_network(member, PublicKey([0; 32]), listen, self.origin())?;
        NewNode::refuse_if_configured(self.dir.as_deref())?;
        self.clock = Some(clock_check::choose(self.clock, !self.json, out)?);
        let mut node = NewNode::prepare_unconfigured(self.dir.as_deref())?;
        node.page = PagePort::from_option(self.http.as_deref());
        // The clock may have been set while we waited for it.
        let origin = self.origin();
        let network = self.build_network(member, node.public_key, listen, origin)?;
        let file = node.write_network(&network)?;
        node.finish(&network, &file.to_string_lossy(), listen, &[], self.contact.as_ref())?;
        if self.json {
            let report = Report {
                network: &network.name,
                id: network.id().to_string(),
                origin,
                file,
                config: node.config.clone(),
                public_key: node.public_key,
                name: member,
            };
            out.json("network.new", &report)?;
        } else {
            self.print(&network, member, &node, out)?;
        }
        if self.no_start { Ok(Exit::Done) } else { launch::start(&node.config, out) }
    }

    /// When the first round begins if the network is made now, in Unix seconds.
    fn origin(&self) -> u64 {
        (SystemClock::start().now().wall.0 + ms(self.start_delay())).div_ceil(1000)
    }

    fn slot_duration(&self) -> Duration {
        self.slot.unwrap_or(Duration::from_secs(if self.has_programs_profile() { 1 } else { 10 }))
    }

    fn start_delay(&self) -> Duration {
        let seconds = match self.profile {
            Some(Profile::Programs) => 3,
            // Only further founders need time to set up their nodes.
            _ if self.members.is_empty() => 10,
            _ => 120,
        };
        self.start.unwrap_or(Duration::from_secs(seconds))
    }

    fn has_programs_profile(&self) -> bool {
        self.profile == Some(Profile::Programs)
    }

    fn print(
        &self,
        network: &Network,
        member: Name,
        node: &NewNode,
        out: &mut Output,
    ) -> Result<(), Failure> {
        let (round, start) = (words(network.clock.round_ms()), words(ms(self.start_delay())));
        out.line(format_args!(
            "Network {} begins in {start}, with you as {member}.",
            network.name
        ))?;
        out.line(match self.profile {
            Some(_) => format!("A round takes {round}. From the fourth on, writes are final at once. Only members can read."),
            None => format!("A round takes {round}; at its end it is sealed."),
        })?;
        out.line(format_args!("Your key is {}.", node.key.display()))?;
        out.line(match self.members.is_empty() {
            true => "Keep a copy of it: until you are four, you alone can let others in.",
            false => "Keep a copy of it.",
        })?;
        node.warn_about_contact(self.contact.as_ref(), out)?;
        node.point_to_page(out)?;
        let config = match &self.dir {
            Some(_) => format!(" --config {}", shell_quote(&node.config)),
            None => String::new(),
        };
        if self.no_start {
            out.line(format_args!("Next: {}", launch::start_command_text(&node.config)))?;
        }
        if !self.members.is_empty() {
            out.line("The other members need the network file: hypernode init --network FILE")?;
        }
        out.line(format_args!("To invite a friend: hypernode invite{config}"))
    }

    fn build_network(
        &self,
        member: Name,
        public_key: PublicKey,
        listen: Endpoint,
        origin: u64,
    ) -> Result<Network, Failure> {
        let ip = listen.listening_families().find_map(|family| local_ip(listen, family));
        let endpoint = ip.map(|ip| Endpoint { ip, ..listen });
        let own = Founder { public_key, name: Some(member), weight: 1, endpoint };
        let others = self.members.iter().map(|other| Founder {
            public_key: other.public_key,
            name: Some(other.name),
            weight: 1,
            endpoint: None,
        });
        let founders = std::iter::once(own).chain(others);
        let founders: Vec<String> = founders.map(|it| text(&List { founders: [it] })).collect();
        let clock = match self.clock {
            Some(ClockSource::Synchronised) | None => "synchronised",
            Some(ClockSource::Local) => "local",
        };
        let text = format!(
            "{}name = {}\norigin = {origin}\nslot_seconds = {}\nslots = {}\nseal_slots = 1\nsource = \"members\"\n\
             [constants]\nclock = \"{clock}\"\n{}",
            self.profile.map(Profile::line).unwrap_or_default(),
            toml::Value::String(self.name.clone()),
            self.slot_duration().as_secs(),
            self.slots,
            founders.concat()
        );
        Network::parse(&text)
            .map_err(|error| Failure::usage("this makes no network").with_cause(&error))
    }
}

/// A part of a network file with one founder.
#[derive(Serialize)]
struct List {
    founders: [Founder; 1],
}

fn text(list: &List) -> String {
    toml::to_string(list).expect("a founder is plain data")
}

fn ms(duration: Duration) -> u64 {
    u64::try_from(duration.as_millis()).unwrap_or(u64::MAX / 2)
}

fn parse_profile(text: &str) -> Result<Profile, String> {
    let is_meant = |it: &Profile| it.name().eq_ignore_ascii_case(text.trim());
    let found = [Profile::Friends, Profile::Programs].into_iter().find(is_meant);
    found.ok_or_else(|| format!("{text:?} is neither friends nor programs"))
}

/// Asks at a terminal what the network is for. A script gets no profile, as in release 0.1.0, since
/// it may rely on a block in every slot.
fn ask_profile(out: &mut Output) -> Result<Option<Profile>, Failure> {
    if !(io::stdin().is_terminal() && out.is_terminal()) {
        print_stderr(
            "this network has rules 1. With --for friends or --for programs it is quiet, private and fast",
        );
        return Ok(None);
    }
    out.line("What is the network for?")?;
    out.line("  friends   boards in different homes")?;
    out.line("  programs  machines in one room, with SSDs")?;
    loop {
        out.text("[friends] ")?;
        out.flush()?;
        let mut answer = String::new();
        match io::stdin().read_line(&mut answer).map(|bytes| (bytes, parse_profile(&answer))) {
            Ok((0, _)) | Err(_) => {
                return Err(Failure::usage("give --for friends or --for programs"));
            }
            Ok((_, Ok(profile))) => return Ok(Some(profile)),
            Ok(_) if answer.trim().is_empty() => return Ok(Some(Profile::Friends)),
            Ok(_) => out.line("Type friends or programs.")?,
        }
    }
}

/// Parses the length of a slot.
pub(crate) fn parse_slot(text: &str) -> Result<Duration, String> {
    let slot = duration::parse(text)?;
    if slot.subsec_millis() > 0 { Err("expected whole seconds".to_owned()) } else { Ok(slot) }
}

/// Parses the value of `--clock`.
pub(crate) fn parse_clock_source(text: &str) -> Result<ClockSource, String> {
    match text.to_ascii_lowercase().as_str() {
        "synchronised" | "synchronized" => Ok(ClockSource::Synchronised),
        "local" => Ok(ClockSource::Local),
        _ => Err(format!("{text:?} is neither synchronised nor local")),
    }
}

impl FromStr for RemoteFounder {
    type Err = String;

    fn from_str(text: &str) -> Result<RemoteFounder, String> {
        let (name, key) = text.split_once('=').ok_or("expected NAME=PUBLIC-KEY")?;
        let name = parse_name(name).map_err(|error| format!("{name:?}: {error}"))?;
        let public_key = key.parse().map_err(|_| {
            format!(
                "{key:?} is no public key, which `hypernode key show` prints on the other machine"
            )
        })?;
        Ok(RemoteFounder { name, public_key })
    }
}
