//! The part of `network new` that makes a public network, whose members register on a PoW ledger.

use hypernode_cli_support::error::CommandError;
use hypernode_cli_support::input::join_target::line_failure;
use hypernode_cli_support::text::output::{Output, shell_quote};
use hypernode_core::types::host_port::HostPort;
use hypernode_core::types::name::Name;
use hypernode_core::types::network::coin_profile::CoinProfile;
use hypernode_core::types::network::{Founder, LedgerReader, LedgerRules, Network};
use hypernode_core::types::pow::Coin;
use hypernode_node::api_types::join_line::JoinLineDocument;
use hypernode_node::api_types::wallet::{shorten_node, tool_options};
use hypernode_services::new_node::{NewNode, systemd};
use hypernode_services::server::coin_node::CoinNode;
use hypernode_services::server::{self, LedgerSource, follower};
use hypernode_units::date;
use hypernode_units::duration::words;
use serde::Serialize;

use super::super::launch_check::{founder_title, registration_data};
use super::super::{review, serve};
use super::{New, invalid_network};
use crate::cli::start::hints;

/// The founders need time to register, and their registrations must get deep enough.
pub(super) const START_DELAY_SECONDS: u64 = 24 * 3600;
/// The step of the network `main` would add hours of waiting on a coin with slow blocks.
const DEFAULT_STEP: u64 = 10;
/// The most founders that become readers by default. Each board asks all readers in every round.
const DEFAULT_READERS_MAX: usize = 5;
/// A seal needs more than two thirds of the weight, so with fewer founders one outage stops seals.
const RECOMMENDED_FOUNDERS: usize = 4;

/// What a founder has to register on the ledger.
#[derive(Serialize)]
pub(super) struct FounderRegistration {
    name: Option<Name>,
    data: String,
}

impl New {
    pub(super) fn is_public(&self) -> bool {
        self.collateral.is_some() || self.ledger.is_some()
    }

    /// What each founder has to register. This machine's IP is in it only if `--public` is given.
    pub(super) fn registrations(&self, network: &Network) -> Vec<FounderRegistration> {
        let mut registrations = Vec::new();
        for (number, founder) in network.founders.iter().enumerate() {
            let is_typed = number > 0 || self.public.is_some();
            let endpoint = if is_typed { founder.endpoint } else { None };
            let data = registration_data(network, &Founder { endpoint, ..*founder });
            registrations.push(FounderRegistration { name: founder.name, data });
        }
        registrations
    }

    /// Fails if an option is given that only a public network has.
    pub(super) fn refuse_public_options(&self) -> Result<(), CommandError> {
        let given = [
            ("--reader", !self.readers.is_empty()),
            ("--restart-key", !self.restart_keys.is_empty()),
            ("--no-restart-keys", self.no_restart_keys),
            ("--depth", self.depth.is_some()),
            ("--step", self.step.is_some()),
            ("--first-height", self.first_height.is_some()),
            ("--controller", self.controller.is_some()),
            ("--coin", self.coin.is_some()),
            ("--coin-user", self.coin_user.is_some()),
            ("--rpc", self.rpc.is_some()),
            ("--cookie", self.cookie.is_some()),
            ("--register-with", self.register_with.is_some()),
        ];
        let Some((option, _)) = given.iter().find(|(_, is_given)| *is_given) else { return Ok(()) };
        let ledger = if self.coin_user.is_some() { "" } else { " and --ledger FILE" };
        Err(CommandError::usage(format!("{option} is for the public network of a coin"))
            .action(format!("add --collateral COINS{ledger}")))
    }

    /// Fails if an option is given that a public network has no use for.
    pub(super) fn refuse_private_options(&self) -> Result<(), CommandError> {
        let given = [("--for", self.profile.is_some()), ("--mailbox", self.mailbox.is_some())];
        let Some((option, _)) = given.iter().find(|(_, is_given)| *is_given) else { return Ok(()) };
        Err(CommandError::usage(format!("{option} is not for the public network of a coin"))
            .action("leave it out"))
    }

    /// Fails if a coin's network would have no restart keys, unless that is asked for.
    pub(super) fn require_restart_keys(&self) -> Result<(), CommandError> {
        let has_keys = !self.restart_keys.is_empty();
        if has_keys && self.no_restart_keys {
            return Err(CommandError::usage(
                "--restart-key and --no-restart-keys exclude each other",
            ));
        }
        if !has_keys && !self.no_restart_keys && self.is_public() {
            return Err(CommandError::usage(
                "a coin's network needs restart keys, or its seals and payouts stop when a third of \
                 the voters vanish",
            )
            .action(
                "let three people run `hypernode key new restart.pem`, and give each public key \
                 with --restart-key. For a trial, add --no-restart-keys",
            ));
        }
        Ok(())
    }

    /// With `--coin-user`, fills in the ledger and the first height. The node is not started, since
    /// its ledger is not written yet.
    pub(super) fn ask_coin_node(&mut self) -> Result<(), CommandError> {
        let Some(coin_node) = self.coin_node()? else { return Ok(()) };
        let Some(coin) = &self.coin else {
            return Err(CommandError::usage("--coin-user goes with --coin"));
        };
        if self.dir.is_some() || self.ledger.is_some() {
            return Err(CommandError::usage(
                "with --coin-user, the package's service writes the ledger",
            )
            .action("leave out --dir and --ledger, or --coin-user"));
        }

        server::require_package()?;
        let height = coin_node.find(coin, None)?.height;
        self.first_height.get_or_insert(height.max(1));
        self.ledger = Some(follower::LEDGER_FILE.into());
        self.no_start = true;
        Ok(())
    }

    fn coin_node(&self) -> Result<Option<CoinNode>, CommandError> {
        serve::coin_node(self.coin_user.as_deref(), self.rpc.as_deref(), self.cookie.as_deref())
    }

    /// The command that sets up each server. Only the package has the services for it.
    pub(super) fn server_command(&self, network: &Network) -> Result<Option<String>, CommandError> {
        let ledger = match (self.coin_node()?, &self.ledger) {
            (Some(coin_node), _) => LedgerSource::Follower(coin_node),
            (None, Some(ledger)) if self.dir.is_none() => LedgerSource::File(ledger.clone()),
            (None, _) => return Ok(None),
        };
        Ok(JoinLineDocument::new(network)
            .ok()
            .map(|document| serve::command_text(&ledger, &document.line)))
    }

    /// The tables `[parameters]` and `[ledger]`. Most defaults are those of the network `main`.
    pub(super) fn public_tables(&self) -> String {
        let main = Network::main();
        let unset = LedgerRules::default();
        let depth = self.depth.unwrap_or(main.ledger.depth);
        let step = self.step.unwrap_or(DEFAULT_STEP);
        let first_height = self.first_height.unwrap_or(unset.first_height);
        let controller = self
            .controller
            .as_ref()
            .map_or(unset.controller, |address| address.trim().to_ascii_lowercase());
        format!(
            "[parameters]\n{}[ledger]\ndepth = {depth}\nstep = {step}\nfirst_height = {first_height}\n\
             controller = {}\naddresses = \"all\"\ncollateral = {}\n",
            toml::to_string(&main.parameters).expect("they are plain data"),
            toml::Value::String(controller),
            self.collateral.unwrap_or(main.collateral()),
        )
    }

    /// Gives the network its readers, its restart keys, its coin and the command that registers.
    pub(super) fn complete_public(&self, network: &mut Network) -> Result<(), CommandError> {
        let readers = match self.readers.as_slice() {
            [] => network.founders.iter().filter_map(to_reader).take(DEFAULT_READERS_MAX).collect(),
            named => {
                named.iter().map(|text| parse_reader(text, network)).collect::<Result<_, _>>()?
            }
        };
        network.set_readers(readers).map_err(|error| invalid_network(&error))?;
        network
            .set_restart_keys(self.restart_keys.clone())
            .map_err(|error| invalid_network(&error))?;
        if let Some(coin) = self.coin.clone() {
            coin.put_into(network);
        }
        if let Some(command) = &self.register_with {
            network.set_register_command(command).map_err(|error| invalid_network(&error))?;
        }

        let profile = CoinProfile::read_options(network)
            .map_err(|error| CommandError::usage(format!("--register-with: {error}")))?;
        // Boards would ignore a command, and so also options that lack their dashes.
        if self.coin.is_some() && self.register_with.is_some() && profile == CoinProfile::default()
        {
            return Err(CommandError::usage("with --coin, --register-with takes only options")
                .action("write them as in \"--ticker VTC --rpc-port 5888\", or leave it out"));
        }
        Ok(())
    }

    pub(super) fn print_public(
        &self,
        network: &Network,
        node: &NewNode,
        out: &mut Output,
    ) -> Result<(), CommandError> {
        let start = date::format_to_second(network.clock.origin);
        let round = words(network.clock.round_ms());
        out.line(format_args!(
            "Network {} begins on {start}. A round takes {round}.",
            network.name
        ))?;
        out.line(format_args!("Your key is {}. Keep a copy of it.", node.key.display()))?;
        hints::print_contact_and_page(node, self.contact.as_ref(), out)?;

        let file = &node.network_file();
        let path = shell_quote(file);
        let server_command = self.server_command(network)?;
        out.line("\nBefore it begins:")?;
        match &server_command {
            Some(command) => self.print_steps_with_package(network, command, out)?,
            None => self.print_steps_by_hand(network, &path, out)?,
        }

        if network.founders.len() < RECOMMENDED_FOUNDERS {
            out.line(
                "Four founders are recommended. With fewer, each one that is down stops the seals, \
                 until holders vote too.",
            )?;
        }
        let (_, warnings) = review::find_errors_and_warnings(&network.to_toml());
        for warning in warnings {
            warning.print(file, "warning", out)?;
        }

        if self.ledger.is_none() {
            let config = node.config.display();
            out.line(format_args!(
                "This node reads no ledger until you set `ledger` in {config}."
            ))?;
        }
        if self.no_start && server_command.is_none() {
            out.line(format_args!(
                "To start this node: {}",
                systemd::start_command_text(&node.config)
            ))?;
        }
        Ok(())
    }

    fn print_steps_with_package(
        &self,
        network: &Network,
        server_command: &str,
        out: &mut Output,
    ) -> Result<(), CommandError> {
        // The wallets are on other machines, which do not have the network file.
        let line = JoinLineDocument::new(network).map_err(line_failure)?.line;
        print_registrations(network, &self.registrations(network), &line, out)?;
        out.line(
            "2. Once they are mined, run this on each server, and on this one first. Keep it, since \
             it also replaces a dead server:",
        )?;
        out.verbatim(format_args!("     {server_command}"))?;
        out.line("3. Publish the line by which holders join, which is that command's last word.\n")
    }

    fn print_steps_by_hand(
        &self,
        network: &Network,
        path: &str,
        out: &mut Output,
    ) -> Result<(), CommandError> {
        print_registrations(network, &self.registrations(network), path, out)?;
        let ledger = self.ledger.as_ref().map_or("FILE".to_owned(), shell_quote);
        out.line(format_args!(
            "2. Check the launch once they are mined: hypernode network check {path} --ledger {ledger}"
        ))?;
        let dir = if self.dir.is_some() { " --dir DIRECTORY" } else { "" };
        out.line(format_args!(
            "3. Set up the other founders and readers with the final file, and start all nodes: \
             hypernode init --network FILE --ledger FILE{dir}"
        ))?;
        out.line(format_args!(
            "4. Publish the line by which holders join: hypernode network line {path}\n"
        ))
    }
}

/// Prints the first step of a launch. `line_or_file` is how the wallet tool learns of the network.
fn print_registrations(
    network: &Network,
    registrations: &[FounderRegistration],
    line_or_file: &str,
    out: &mut Output,
) -> Result<(), CommandError> {
    let (source, how) = match Coin::of(network) {
        Some(_) => (
            "a wallet",
            format!("hypernode-wallet register {}", tool_options(network, line_or_file)),
        ),
        None => (
            "an address",
            network.register_command().unwrap_or("operation hypernode:register, data").to_owned(),
        ),
    };
    out.line(format_args!(
        "1. Register each founder on the ledger, from {source} of its own that holds {} {} plus the fee:",
        network.collateral(),
        network.unit()
    ))?;
    for (founder, FounderRegistration { data, .. }) in network.founders.iter().zip(registrations) {
        let who = founder_title(network, founder);
        let data = if Coin::of(network).is_some() { shorten_node(data) } else { data };
        out.verbatim(format_args!("     {who}: {how} {data}"))?;
    }
    if Coin::of(network).is_some() {
        out.line("   The rewards go to the same wallet, unless you add --reward ADDRESS. For a cold wallet, add --psbt FILE.")?;
    }
    Ok(())
}

fn to_reader(founder: &Founder) -> Option<LedgerReader> {
    Some(LedgerReader::new(founder.public_key, HostPort::Ip(founder.endpoint?)))
}

/// Parses `KEY@HOST`, `FOUNDER@HOST`, or the name of a founder that has an endpoint.
fn parse_reader(text: &str, network: &Network) -> Result<LedgerReader, CommandError> {
    let (who, host) = text.split_once('@').map_or((text, None), |(who, host)| (who, Some(host)));
    let founder = network.founders.iter().find(|founder| {
        founder.name.is_some_and(|name| name.to_string().eq_ignore_ascii_case(who.trim()))
    });
    let reader = match (founder, host) {
        (Some(founder), Some(host)) => format!("{}@{host}", founder.public_key).parse(),
        (Some(founder), None) => {
            to_reader(founder).ok_or_else(|| format!("{who} has no address; write {who}@HOST"))
        }
        (None, Some(_)) => text.parse(),
        (None, None) => Err(format!("{who:?} is neither a founder's name nor PUBLIC-KEY@HOST")),
    };
    reader.map_err(|why| CommandError::usage(format!("--reader: {why}")))
}
