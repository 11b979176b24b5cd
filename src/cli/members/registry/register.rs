//! `registry register`: builds and checks the PoW transaction that registers a member.

use std::net::Ipv6Addr;
use std::path::{Path, PathBuf};

use argh::{ArgsInfo, FromArgs};
use hypernode_cli_support::error::{CommandError, CommandResult};
use hypernode_cli_support::exit::Exit;
use hypernode_cli_support::global_options::GlobalOptions;
use hypernode_cli_support::input::network_file;
use hypernode_cli_support::text::output::Output;
use hypernode_core::report::holder::{NETWORK_IS_FULL, read_registration, registration_fee};
use hypernode_core::rules::registration::{Registration, Verdict};
use hypernode_core::rules::registry::WEIGHT_MAX;
use hypernode_core::types::checkpoint::REGISTRY_MAX;
use hypernode_core::types::endpoint::is_public;
use hypernode_core::types::network::Network;
use hypernode_core::types::pow::{COIN, Coin, RegistryRequest, RegistryRequestKind, coins};
use hypernode_core::types::text::plain;
use hypernode_node::api_types::wallet::tool_options;
use hypernode_node::api_types::{GivenChange, bis_link};
use hypernode_node::settings::pow_address::has_bad_checksum;
use hypernode_units::number::parse_unsigned;
use serde::Serialize;

use super::default_network;
use super::replay::{ReplayExtent, newest_block, stale_warning};
use super::running_node::{Wanted, fetch_or_replay, prepare_registration};
use super::wallet_steps::WantedSteps;

const NO_IP: &str = "0.0.0.0";

/// Print what to send to the PoW ledger to register a member, and check it. Without --address, the
/// running node does that for itself, and remembers owner, reward address and IP.
#[derive(FromArgs, ArgsInfo, Debug)]
#[argh(subcommand, name = "register")]
pub(crate) struct Register {
    /// owner of the member: the PoW address that holds the collateral and sends the registration
    #[argh(option)]
    pub owner: Option<String>,

    /// address of the member, as `hypernode key show` prints it; otherwise the running node
    #[argh(option)]
    pub address: Option<String>,

    /// an IP address to publish on the coin's chain, for ever; none by default, since the network
    /// needs none
    #[argh(option)]
    pub ip: Option<String>,

    /// the port that goes with --ip; 6969 by default
    #[argh(option)]
    pub port: Option<String>,

    /// who is to receive its rewards on the PoW chain; the owner by default
    #[argh(option)]
    pub reward: Option<String>,

    /// on one of Bitcoin's relatives: 1, 2 or 3 times the collateral; 1 by default
    #[argh(option, from_str_fn(parse_weight))]
    pub weight: Option<u8>,

    /// on one of Bitcoin's relatives: the wallet whose steps to show; it asks by default
    #[argh(option)]
    pub wallet: Option<String>,

    /// on one of Bitcoin's relatives: show the steps that end the registration
    #[argh(switch)]
    pub leave: bool,

    /// the PoW ledger, to check collateral and who has registered
    #[argh(option)]
    pub ledger: Option<PathBuf>,

    /// the path of a network file, or main for Bismuth's own ledger; otherwise the node's
    #[argh(option)]
    pub network: Option<String>,

    /// check against what counts for this round
    #[argh(option, from_str_fn(parse_unsigned))]
    pub round: Option<u64>,

    /// check against the ledger up to this height
    #[argh(option, from_str_fn(parse_unsigned))]
    pub height: Option<u64>,
}

#[derive(Serialize)]
struct RegisterReport {
    network: String,
    /// The address that must send the transaction. The recipient does not matter.
    sender: String,
    operation: &'static str,
    data: String,
    /// The same as a link for Bismuth's wallets. Null on a coin that registers with a command.
    link: Option<String>,
    /// Coins to hold for weight 1, 2 and 3 after the fee of the transaction that registers.
    collateral: Vec<String>,
    /// What Bismuth takes for this transaction, in coins.
    fee: String,
    /// `ok`, `too_early`, `registry_full`, or the code that the row would get.
    code: &'static str,
    message: String,
    /// The owner's balance, or null if no ledger was given.
    balance: Option<String>,
    /// The weight that the owner's balance gives after the fee.
    weight: Option<u8>,
    /// Set if the fee costs the owner a weight: the coins that would make up for it.
    short_by: Option<String>,
    /// Reasons not to trust the verdict, or not to send the transaction although it is accepted.
    warnings: Vec<String>,
}

impl Register {
    /// Prints the transaction. Exits with 1 if the registration would be refused, or would wait
    /// for a place.
    pub(crate) fn run(mut self, global: &GlobalOptions, out: &mut Output) -> CommandResult {
        // Copied texts often have spaces around them.
        let texts =
            [&mut self.owner, &mut self.address, &mut self.ip, &mut self.port, &mut self.reward];
        for text in texts.into_iter().flatten() {
            *text = text.trim().to_owned();
        }

        let extent = ReplayExtent::from_args(self.height, self.round)?;
        let is_offline = self.address.is_some() || self.port.is_some() || self.network.is_some();
        if !is_offline && self.ledger.is_none() && matches!(extent, ReplayExtent::Everything) {
            let api = global.client()?;
            let change = GivenChange { owner: self.owner, reward: self.reward, ip: self.ip };
            let steps = WantedSteps { weight: self.weight, wallet: self.wallet, leave: self.leave };
            return prepare_registration(&api, &change, &steps, global, out);
        }

        self.refuse_coin_offline(global)?;
        if self.ledger.is_none() && !matches!(extent, ReplayExtent::Everything) {
            return Err(CommandError::usage(
                "--round and --height need the --ledger to check against",
            ));
        }
        if self.port.is_some() && self.ip.is_none() {
            return Err(CommandError::usage("--port goes with --ip"));
        }
        let report = self.check_offline(global, extent)?;
        if global.json {
            out.json("registry.register", &report)?;
        } else {
            print(&report, out)?;
        }
        Ok(if report.code == "ok" { Exit::Done } else { Exit::Failed })
    }

    /// Fails on one of Bitcoin's relatives, and if an option for those is given. Such a coin's
    /// registration has no operation and data that could be checked without a node.
    fn refuse_coin_offline(&self, global: &GlobalOptions) -> Result<(), CommandError> {
        let network = self.choose_network(global).ok();
        let action = match network.filter(|network| Coin::of(network).is_some()) {
            Some(network) => format!(
                "give only --reward and --weight, or run `hypernode-wallet register --reward \
                 ADDRESS {} NODE`",
                tool_options(&network, "FILE")
            ),
            None if self.weight.is_some() => "leave out --weight".to_owned(),
            None if self.wallet.is_some() || self.leave => {
                "leave out --wallet and --leave".to_owned()
            }
            None => return Ok(()),
        };
        Err(CommandError::usage("only the running node shows such a registration").action(action))
    }

    fn check_offline(
        &self,
        global: &GlobalOptions,
        extent: ReplayExtent,
    ) -> Result<RegisterReport, CommandError> {
        let (Some(owner), Some(address), None) = (&self.owner, &self.address, &global.api) else {
            let message = "a check without a node needs --owner and --address, and no --api";
            return Err(
                CommandError::usage(message).action("to ask the running node, give only --owner")
            );
        };

        let network = self.choose_network(global)?;
        let ip = self.ip_in_data(&network)?;
        let reward =
            self.reward.as_ref().map(|payee| format!(",reward={payee}")).unwrap_or_default();
        // Under today's rules, 0.0.0.0 stands for an IP that is left out.
        let may_leave_out = network.begins_with_todays_rules();
        let is_left_out = may_leave_out && ip == NO_IP;
        let port = self.port.as_deref().unwrap_or(if is_left_out { "0" } else { "6969" });
        let data = format!("{ip}:{port}:{address}{reward}");
        let request = RegistryRequest {
            height: 0,
            sender: owner.clone(),
            kind: RegistryRequestKind::Register,
            data,
        };

        // The report begins as accepted. The checks below add warnings, and may change its verdict.
        let collateral = (1..=WEIGHT_MAX).map(|weight| u64::from(weight) * network.collateral());
        let link = match network.register_command() {
            Some(_) => None,
            None => Some(bis_link(owner, request.kind.operation(), &request.data)),
        };
        let mut report = RegisterReport {
            network: network.name.clone(),
            sender: owner.clone(),
            operation: request.kind.operation(),
            data: request.data.clone(),
            link,
            collateral: collateral.map(|amount| amount.to_string()).collect(),
            fee: coins(registration_fee(&request.data)),
            code: "ok",
            message:
                "well formed; with --ledger also collateral and who has registered are checked"
                    .to_owned(),
            balance: None,
            weight: None,
            short_by: None,
            warnings: Vec::new(),
        };

        if ip.parse().is_ok_and(|ip| !is_public(ip)) && !is_left_out {
            let advice = if may_leave_out {
                "leave out --ip"
            } else {
                "give the public IP that your router shows"
            };
            report.warnings.push(format!("{ip} is private: {advice}"));
        }
        if is_left_out && self.ip.as_ref().is_some_and(|typed| typed.contains(':')) {
            report.warnings.push("--ip is left out, since this coin has room only for IPv4".into());
        }
        if let Some(command) = network.register_command() {
            report
                .warnings
                .push(format!("on this coin, register with: {command} {}", request.data));
        }

        match self.read(&request, &network) {
            Ok(registration) => {
                if let Some(path) = &self.ledger {
                    report.judge(global, &registration, path, &network, extent)?;
                }
            }
            Err(verdict) => {
                report.code = verdict.code();
                report.message = self.explain_refusal(verdict, &network);
            }
        }
        Ok(report)
    }

    /// The IP as the transaction writes it.
    fn ip_in_data(&self, network: &Network) -> Result<String, CommandError> {
        if !network.begins_with_todays_rules() {
            return self.ip.clone().ok_or_else(|| {
                CommandError::usage("on this network, a check without a node needs --ip")
                    .action("to ask the running node, give only --owner")
            });
        }
        let typed = self.ip.as_deref().unwrap_or_default();
        Ok(match typed.trim_matches(['[', ']']).parse::<Ipv6Addr>() {
            Ok(ip) if network.register_command().is_none() => format!("[{ip}]"),
            Err(_) if !typed.is_empty() => typed.to_owned(),
            // A coin's own command has room only for IPv4.
            Ok(_) | Err(_) => NO_IP.to_owned(),
        })
    }

    /// The network that was named, or else the configured one.
    fn choose_network(&self, global: &GlobalOptions) -> Result<Network, CommandError> {
        match &self.network {
            Some(name) => network_file::load(name),
            None => default_network(global),
        }
    }

    /// Validates the registration as far as is possible without a ledger.
    fn read(&self, request: &RegistryRequest, network: &Network) -> Result<Registration, Verdict> {
        let registration = read_registration(request, network)?;

        // The ledger would accept a reward address with a wrong checksum, and the rewards would be
        // lost. So we look for such typos ourselves.
        match self.find_typo() {
            Some(verdict) => Err(verdict),
            None => Ok(registration),
        }
    }

    /// The verdict for the first address that has a wrong checksum.
    fn find_typo(&self) -> Option<Verdict> {
        if self.owner.as_deref().is_some_and(has_bad_checksum) {
            return Some(Verdict::BadSender);
        }
        if self.reward.as_deref().is_some_and(has_bad_checksum) {
            return Some(Verdict::BadReward);
        }
        None
    }

    /// Says which option has led to a verdict of [`Self::read`], and how to correct it.
    fn explain_refusal(&self, verdict: Verdict, network: &Network) -> String {
        let option = match verdict {
            Verdict::BadSender => "--owner: ",
            Verdict::BadReward => "--reward: ",
            _ => "",
        };

        let has_colon_in_ip = self.ip.as_ref().is_some_and(|ip| ip.contains(':'));
        let message = match verdict {
            _ if self.find_typo() == Some(verdict) => {
                "a Bis1 address is mistyped: its checksum is wrong. Copy it from the wallet"
            }
            Verdict::BadData if has_colon_in_ip => {
                "it would be refused: --ip takes an IPv4 address alone, and --port the port"
            }
            Verdict::BadIp if network.begins_with_todays_rules() => {
                "it would be refused: give --ip a public address without a port, or leave it out"
            }
            Verdict::BadAddress => &format!(
                "no address of a member of network {}: copy it from `hypernode status`, or name \
                 your network with --network",
                network.name
            ),
            _ => &format!("it would be refused: {verdict}"),
        };
        format!("{option}{message}")
    }
}

impl RegisterReport {
    /// Adds what a ledger would make of a well-formed registration.
    fn judge(
        &mut self,
        global: &GlobalOptions,
        registration: &Registration,
        path: &Path,
        network: &Network,
        extent: ReplayExtent,
    ) -> Result<(), CommandError> {
        let replay =
            fetch_or_replay(global, path, network, extent, Wanted::BalanceOf(&self.sender))?;
        let balance = replay.registry.balance(&registration.owner);
        let fee = registration_fee(&self.data);
        let judged = replay.registry.judge_after_fee(registration, fee);

        self.balance = Some(coins(balance));
        self.short_by = collateral_shortfall(balance, fee, network).map(coins);
        self.warnings.extend(stale_warning(path, network, extent));

        let first = network.ledger.first_height;
        let newest = newest_block(path).map_or(replay.height, |tip| tip.height.max(replay.height));
        (self.code, self.message) = match judged {
            Err(verdict) => (verdict.code(), format!("it would be refused: {verdict}")),
            // The transaction goes into the block after the newest, and counts from `first` on.
            Ok(_) if newest < first.saturating_sub(1) => (
                "too_early",
                format!("it would be ignored: wait for block {first}; the newest is {newest}"),
            ),
            Ok(weight) if replay.registry.by_owner().len() >= REGISTRY_MAX => {
                self.weight = Some(weight);
                ("registry_full", NETWORK_IS_FULL.to_owned())
            }
            Ok(weight) => {
                self.weight = Some(weight);
                ("ok", "it would be accepted".to_owned())
            }
        };
        Ok(())
    }
}

fn parse_weight(text: &str) -> Result<u8, String> {
    let weight = text.trim().parse().ok().filter(|weight| (1..=WEIGHT_MAX).contains(weight));
    weight.ok_or_else(|| "expected 1, 2 or 3".to_owned())
}

/// How many units are missing for the weight that a balance would have without the fee.
fn collateral_shortfall(balance: i128, fee: i128, network: &Network) -> Option<i128> {
    let step = i128::from(network.collateral()) * COIN;
    let needed = (balance / step).min(i128::from(WEIGHT_MAX)) * step;
    let missing = needed + fee - balance;
    if needed > 0 && missing > 0 { Some(missing) } else { None }
}

fn print(report: &RegisterReport, out: &mut Output) -> Result<(), CommandError> {
    let style = out.style();
    out.line(format_args!("send from    {}", report.sender))?;
    out.line(format_args!("operation    {}", report.operation))?;
    out.line(format_args!("data         {}", report.data))?;
    if report.code == "ok"
        && let Some(link) = &report.link
    {
        out.line(format_args!("or link      {link}"))?;
    }

    let collateral = report.collateral.join(", ");
    out.line(format_args!(
        "collateral   hold {collateral} coins for weight 1, 2, 3, after the fee of this transaction"
    ))?;
    out.line(format_args!("fee          {}", report.fee))?;
    if let Some(balance) = &report.balance {
        out.line(format_args!("balance      {balance}"))?;
    }
    if let Some(weight) = report.weight {
        out.line(format_args!("weight       {weight}"))?;
    }

    if let Some(short) = &report.short_by {
        let advice = match report.weight {
            Some(_) => format!("the fee costs you one weight: add {short} coins first"),
            None => format!("after the fee too little is left: add {short} coins first"),
        };
        out.line(format_args!("note         {}", style.bad(advice)))?;
    }
    for warning in &report.warnings {
        out.line(format_args!("warning      {}", style.warn(plain(warning))))?;
    }

    let message = match report.code {
        "ok" => style.good(&report.message),
        _ => style.bad(format_args!("{} ({})", report.message, report.code)),
    };
    out.line(format_args!("verdict      {message}"))
}
