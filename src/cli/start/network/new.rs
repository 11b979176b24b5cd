//! `network new`: a network for friends or for a coin, with this machine as its first member.

use std::io::{self, IsTerminal};
use std::path::PathBuf;
use std::time::Duration;

use argh::{ArgsInfo, FromArgs};
use hypernode_cli_support::error::{CommandError, CommandResult};
use hypernode_cli_support::exit::Exit;
use hypernode_cli_support::global_options::GlobalOptions;
use hypernode_cli_support::input::config::PORT;
use hypernode_cli_support::input::host_name::{self, parse_name};
use hypernode_cli_support::input::period::{Deadline, parse_deadline};
use hypernode_cli_support::text::output::{Output, shell_quote};
use hypernode_core::types::contact::Contact;
use hypernode_core::types::endpoint::Endpoint;
use hypernode_core::types::host_port::HostPort;
use hypernode_core::types::key::PublicKey;
use hypernode_core::types::name::Name;
use hypernode_core::types::network::{
    ClockSource, Constants, Founder, Network, NetworkError, Profile,
};
use hypernode_core::types::pow::Coin;
use hypernode_node::host::clock::SystemClock;
use hypernode_node::net::discovery::route::local_ip;
use hypernode_node::settings::contact::parse_contact;
use hypernode_node::settings::mailbox::MailboxChoice;
use hypernode_node::settings::value::parse_listen;
use hypernode_services::new_node::outcome::NodeOutcome;
use hypernode_services::new_node::{
    NewNode, NodeOptions, PagePort, absolute, parse_http_option, systemd, wildcard_endpoint,
};
use hypernode_units::duration::{self, words};
use hypernode_units::number::{parse_positive, parse_unsigned};
use serde::Serialize;

use super::clock_check;
use super::review::{self, Finding};
use crate::cli::input::contact;
use crate::cli::start::{hints, launch, mailbox_question};
use public::FounderRegistration;

mod public;

/// Make a network whose first member is this machine, and start it. Others join with
/// `hypernode invite` and `join`. With --collateral or --ledger it is the public network of a coin.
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
    /// terminal you are asked, and elsewhere it is friends. Leave it out for a coin
    #[argh(option, long = "for", from_str_fn(parse_profile))]
    pub profile: Option<Profile>,
    /// how long a slot takes, in which one member may add a block; 10s by default, 1s for programs,
    /// 3m for a coin, 6m for Bitcoin
    #[argh(option, from_str_fn(parse_slot))]
    pub slot: Option<Duration>,
    /// slots in a round, 5 by default, 19 for a coin; one more follows in which it is sealed
    #[argh(option, from_str_fn(parse_positive))]
    pub slots: Option<u64>,

    /// when the first round begins, 10s from now, 3s for programs, and otherwise 2m with further
    /// founders; 24h for a coin. It may also be a day or time in UTC
    #[argh(option, from_str_fn(parse_deadline))]
    pub start: Option<Deadline>,
    /// synchronised (default), or local: also sign on a clock that no time server sets
    #[argh(option, from_str_fn(parse_clock_source))]
    pub clock: Option<ClockSource>,

    /// one more member from the beginning, as NAME=PUBLIC-KEY[@IP[:PORT]]; may be given again
    #[argh(option, long = "member", from_str_fn(parse_founder))]
    pub members: Vec<Founder>,
    /// where others reach this machine, as IP[:PORT]; its own address by default
    #[argh(option)]
    pub public: Option<String>,
    /// the first byte of the members' addresses, 127 by default
    #[argh(option)]
    pub prefix: Option<u8>,

    /// for a coin: whole coins that a member must hold for each unit of weight; 10000 by default
    #[argh(option, from_str_fn(parse_positive))]
    pub collateral: Option<u64>,
    /// for a coin: the file of its PoW ledger, which this node is to read
    #[argh(option)]
    pub ledger: Option<PathBuf>,
    /// a node that tells boards what the ledger says, as PUBLIC-KEY@HOST or FOUNDER[@HOST]; may be
    /// given again; by default the first five founders with an address
    #[argh(option, long = "reader")]
    pub readers: Vec<String>,
    /// for a coin: a public key that signs a restart when too many voters are gone; give three
    #[argh(option, long = "restart-key", from_str_fn(parse_public_key))]
    pub restart_keys: Vec<PublicKey>,
    /// make a coin's network without restart keys, which stops when a third of its voters vanish
    #[argh(switch)]
    pub no_restart_keys: bool,
    /// how many of the ledger's newest blocks do not count yet; 30 by default
    #[argh(option, from_str_fn(parse_unsigned))]
    pub depth: Option<u64>,
    /// the ledger counts in steps of this many blocks; 10 by default
    #[argh(option, from_str_fn(parse_positive))]
    pub step: Option<u64>,
    /// the first block of the ledger in which registrations count; 1 by default, and with
    /// --coin-user the coin's newest
    #[argh(option, from_str_fn(parse_positive))]
    pub first_height: Option<u64>,
    /// the PoW address that may unregister any member; nobody by default
    #[argh(option)]
    pub controller: Option<String>,
    /// for one of Bitcoin's relatives: bitcoin, litecoin, dogecoin, dash, or the value that
    /// `hypernode-wallet check` prints
    #[argh(option)]
    pub coin: Option<Coin>,
    /// with --coin: the user that the coin's node runs as. The ledger and the first height then come
    /// from that node, and `network serve` starts this one
    #[argh(option)]
    pub coin_user: Option<String>,
    /// with --coin-user: the coin's node, as HOST:PORT; by default the coin's usual port
    #[argh(option)]
    pub rpc: Option<String>,
    /// with --coin-user: that node's .conf or .cookie; by default the one in that user's home
    #[argh(option)]
    pub cookie: Option<PathBuf>,
    /// the command with which holders register, on a coin that is like neither Bismuth nor Bitcoin.
    /// With --coin: what boards should know of a fork, as in "--ticker VTC --rpc-port 5888 --folder
    /// Vertcoin --console stored-locks"
    #[argh(option)]
    pub register_with: Option<String>,

    /// where you are told when this node fails: a mail address, or a page such as
    /// https://ntfy.sh/a-long-name
    #[argh(option, from_str_fn(parse_contact))]
    pub contact: Option<Contact>,

    /// among friends: on, off, or the URL of an ntfy server, where members find each other after a
    /// new address. At a terminal you are asked
    #[argh(option, from_str_fn(MailboxChoice::parse))]
    pub mailbox: Option<MailboxChoice>,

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
}

/// The new node, and what is left to do before its network begins.
#[derive(Serialize)]
struct NewNetworkDocument {
    #[serde(flatten)]
    outcome: NodeOutcome,
    /// What the founders have to register; null without a ledger.
    registrations: Option<Vec<FounderRegistration>>,
    /// The command that sets up each server; null without a ledger, and with `--dir`.
    server_command: Option<String>,
    /// What `network check` says of the new file.
    warnings: Vec<Finding>,
}

impl New {
    pub(crate) fn run(mut self, global: &GlobalOptions, out: &mut Output) -> CommandResult {
        let member = match self.member {
            Some(member) => member,
            None => host_name::from_hostname("--as")?,
        };
        if self.is_public() {
            self.refuse_private_options()?;
        } else {
            self.refuse_public_options()?;
            if self.profile.is_none() && !global.json {
                self.profile = ask_profile(out)?;
            }
        }
        self.ledger = self.ledger.as_deref().map(absolute).transpose()?;

        let listen = self.listen.unwrap_or(wildcard_endpoint(PORT));
        // The network is first validated with a dummy key, so that a wrong argument leaves no files
        // behind.
        self.build_network(member, PublicKey([0; 32]), listen)?;
        self.require_restart_keys()?;
        NewNode::refuse_if_configured(self.dir.as_deref())?;
        self.ask_coin_node()?;

        self.clock = Some(clock_check::choose(self.clock, !global.json, out)?);
        if self.contact.is_none() && self.coin_user.is_some() && !global.json {
            self.contact = contact::ask(out)?;
        }
        let mut node = NewNode::prepare_unconfigured(NodeOptions {
            dir: self.dir.clone(),
            listen: self.listen,
            public: self.public_endpoint(listen)?,
            page: PagePort::from_option(self.http.as_deref()),
            contact: self.contact.clone(),
            ledger: self.ledger.clone(),
        })?;

        let may_ask = self.profile() == Profile::Friends && !self.is_public() && !global.json;
        mailbox_question::save_choice(&node, self.mailbox.as_ref(), may_ask, out)?;

        // The network is built anew with the real key. Its origin is computed again too, since the
        // clock may have been set while we waited for it.
        let network = self.build_network(member, node.public_key, listen)?;
        // A public network that we do not start is only a draft, since `network check` may advise
        // edits that change its id.
        let is_draft = self.is_public() && self.no_start;
        let outcome = node.found(&network, member, is_draft)?;

        if global.json {
            let document = NewNetworkDocument {
                outcome,
                registrations: self.is_public().then(|| self.registrations(&network)),
                server_command: self.server_command(&network)?,
                warnings: review::find_errors_and_warnings(&network.to_toml()).1,
            };
            out.json("network.new", &document)?;
        } else if self.is_public() {
            self.print_public(&network, &node, out)?;
        } else {
            self.print(&network, member, &node, out)?;
        }

        if self.coin_user.is_none() {
            hints::warn_about_ledger(&node);
        }
        if self.no_start { Ok(Exit::Done) } else { launch::start(&node.config, out) }
    }

    fn profile(&self) -> Profile {
        self.profile.unwrap_or(if self.is_public() { Profile::Ledger } else { Profile::Friends })
    }

    /// The seconds of a slot, and the forging slots of a round.
    fn round_shape(&self) -> (u64, u64) {
        let main = Network::main().clock;
        let is_bitcoin = self.coin.as_ref().is_some_and(|coin| coin.to_string() == "bitcoin");
        let (seconds, slots) = if is_bitcoin {
            // A registration counts only if a round outlasts the lag of the blocks' median time.
            (2 * main.slot_ms / 1000, main.slots.into())
        } else if self.is_public() {
            (main.slot_ms / 1000, main.slots.into())
        } else if self.profile == Some(Profile::Programs) {
            (1, 5)
        } else {
            (10, 5)
        };
        (self.slot.map_or(seconds, |slot| slot.as_secs()), self.slots.unwrap_or(slots))
    }

    fn start_delay(&self) -> Duration {
        let seconds = if self.is_public() {
            public::START_DELAY_SECONDS
        } else if self.profile == Some(Profile::Programs) {
            3
        } else if self.members.is_empty() {
            10
        } else {
            // Further founders need time to set up their nodes.
            120
        };
        self.start.map_or(Duration::from_secs(seconds), |start| start.delay)
    }

    /// The value of `--public`. Its port defaults to the one on which the node listens.
    fn public_endpoint(&self, listen: Endpoint) -> Result<Option<Endpoint>, CommandError> {
        let endpoint = self.public.as_deref().map(|text| parse_endpoint(text, listen.port));
        endpoint.transpose().map_err(|why| CommandError::usage(format!("--public: {why}")))
    }

    fn print(
        &self,
        network: &Network,
        member: Name,
        node: &NewNode,
        out: &mut Output,
    ) -> Result<(), CommandError> {
        let round = words(network.clock.round_ms());
        let start = words(ms(self.start_delay()));
        out.line(format_args!(
            "Network {} begins in {start}, with you as {member}.",
            network.name
        ))?;
        out.line(format_args!(
            "A round takes {round}. Writes are final at once, and only members can read."
        ))?;

        out.line(format_args!("Your key is {}.", node.key.display()))?;
        out.line(if self.members.is_empty() {
            "Keep a copy of it: in a network of up to three boards, only yours can let others in."
        } else {
            "Keep a copy of it."
        })?;
        hints::print_contact_and_page(node, self.contact.as_ref(), out)?;

        let config = match &self.dir {
            Some(_) => format!(" --config {}", shell_quote(&node.config)),
            None => String::new(),
        };
        if self.no_start {
            out.line(format_args!("Next: {}", systemd::start_command_text(&node.config)))?;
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
    ) -> Result<Network, CommandError> {
        let ip = listen.listening_families().find_map(|family| local_ip(listen, family));
        let endpoint = self.public_endpoint(listen)?.or(ip.map(|ip| Endpoint { ip, ..listen }));
        let own = Founder { public_key, name: Some(member), weight: 1, endpoint };
        let founders = [&[own], &self.members[..]].concat();
        let founders = toml::to_string(&List { founders }).expect("they are plain data");

        let clock = match self.clock {
            Some(ClockSource::Synchronised) | None => "synchronised",
            Some(ClockSource::Local) => "local",
        };
        let delayed = SystemClock::start().now().wall.0 + ms(self.start_delay());
        let start_at = self.start.and_then(|start| start.at);
        let origin = start_at.map_or(delayed, |at| at.0).div_ceil(1000);
        let (slot_seconds, slots) = self.round_shape();
        let source = if self.is_public() { "ledger" } else { "members" };
        let tables = if self.is_public() { self.public_tables() } else { String::new() };

        // The network is parsed from text, so that it passes the same checks as any network file.
        let text = format!(
            "name = {}\norigin = {origin}\nslot_seconds = {slot_seconds}\nslots = {slots}\nseal_slots = 1\n\
             source = \"{source}\"\n[constants]\nclock = \"{clock}\"\nprefix = {}\n{tables}{founders}",
            toml::Value::String(self.name.clone()),
            self.prefix.unwrap_or(Constants::default().prefix),
        );
        let mut network = Network::parse(&text)
            .and_then(|network| network.with_todays_rules(self.profile()))
            .map_err(|error| invalid_network(&error))?;
        if self.is_public() {
            self.complete_public(&mut network)?;
        }
        Ok(network)
    }
}

fn invalid_network(error: &NetworkError) -> CommandError {
    CommandError::usage("this makes no network").with_cause(error)
}

/// A part of a network file with its founders.
#[derive(Serialize)]
struct List {
    founders: Vec<Founder>,
}

fn ms(duration: Duration) -> u64 {
    u64::try_from(duration.as_millis()).unwrap_or(u64::MAX / 2)
}

fn parse_profile(text: &str) -> Result<Profile, String> {
    [Profile::Friends, Profile::Programs]
        .into_iter()
        .find(|profile| profile.name().eq_ignore_ascii_case(text.trim()))
        .ok_or_else(|| format!("{text:?} is neither friends nor programs"))
}

/// Asks what the network is for. `None` if there is no terminal.
fn ask_profile(out: &mut Output) -> Result<Option<Profile>, CommandError> {
    if !(io::stdin().is_terminal() && out.is_terminal()) {
        return Ok(None);
    }
    out.line("What is the network for?")?;
    out.line("  friends   boards in different homes")?;
    out.line("  programs  machines in one room, with SSDs")?;
    loop {
        out.text("[friends] ")?;
        out.flush()?;
        let mut answer = String::new();
        let bytes_read = io::stdin().read_line(&mut answer).unwrap_or(0);
        if bytes_read == 0 {
            return Err(CommandError::usage("give --for friends or --for programs"));
        }
        match parse_profile(&answer) {
            Ok(profile) => return Ok(Some(profile)),
            Err(_) if answer.trim().is_empty() => return Ok(Some(Profile::Friends)),
            Err(_) => out.line("Type friends or programs.")?,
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

fn parse_founder(text: &str) -> Result<Founder, String> {
    let (name, key) = text.split_once('=').ok_or("expected NAME=PUBLIC-KEY")?;
    let name = parse_name(name).map_err(|error| format!("{name:?}: {error}"))?;
    let (key, host) = key.split_once('@').map_or((key, None), |(key, host)| (key, Some(host)));
    let endpoint = host.map(|host| parse_endpoint(host, PORT)).transpose()?;
    Ok(Founder { name: Some(name), public_key: parse_public_key(key)?, weight: 1, endpoint })
}

fn parse_public_key(text: &str) -> Result<PublicKey, String> {
    text.trim().to_ascii_lowercase().parse().map_err(|_| {
        format!("{text:?} is no public key, which `hypernode key show` prints on the other machine")
    })
}

/// Parses a founder's `IP[:PORT]`.
fn parse_endpoint(text: &str, default_port: u16) -> Result<Endpoint, String> {
    let text = text.trim();
    let endpoint = HostPort::typed(text)?
        .endpoint()
        .ok_or_else(|| format!("{text:?} is a name, and a founder needs an IP address"))?;
    let has_port = text.parse::<Endpoint>().is_ok();
    Ok(if has_port { endpoint } else { Endpoint { port: default_port, ..endpoint } })
}
