//! Finds what would go wrong at the launch of a network, as far as its file tells. What a PoW
//! ledger tells is in `ledger_check.rs`.

use hypernode_core::report::trust::OLDER_FORM_FLAWS;
use hypernode_core::types::clock::{Slot, Timestamp};
use hypernode_core::types::endpoint::is_public;
use hypernode_core::types::host_port::HostPort;
use hypernode_core::types::name::title;
use hypernode_core::types::network::coin_profile::CoinProfile;
use hypernode_core::types::network::{Founder, Network, Source};
use hypernode_core::types::pow::Coin;
use hypernode_node::api_types::join_line;
use hypernode_units::duration::words;
use hypernode_units::number::format_count;

/// With fewer founders, one or two machines decide everything until holders have joined.
const ADVISED_FOUNDERS_MIN: usize = 3;
/// A member should keep its vote through an outage of this length.
const ADVISED_VOTING_MS_MIN: u64 = 24 * 3_600_000;

/// Something that would go wrong, and what to do about it.
pub(super) struct Risk {
    /// The stable name of the risk, for programs.
    pub code: &'static str,
    /// The key of the network file that it concerns.
    pub key: &'static str,
    /// The position in a list, if the key belongs to one.
    pub item: Option<usize>,
    pub message: String,
    pub action: String,
}

impl Risk {
    pub(super) fn new(
        code: &'static str,
        key: &'static str,
        message: impl Into<String>,
        action: impl Into<String>,
    ) -> Risk {
        Risk { code, key, item: None, message: message.into(), action: action.into() }
    }
}

/// Whether a finding with this code must be fixed before the first round. An unread ledger counts,
/// since it does not show that the founders are registered.
pub(super) fn stops_launch(code: &str) -> bool {
    let unread = ["ledger_unchecked", "ledger_unreadable", "ledger_empty"];
    ["older_form", "older_revision", "founder_unregistered"].contains(&code)
        || unread.contains(&code)
}

/// When the first round begins.
pub(super) fn launch_time(network: &Network) -> Timestamp {
    network.clock.start_of(network.first_round, Slot(0))
}

/// The risk in the rules of a network without a ledger that has not begun yet.
pub(super) fn check_new_members_rules(network: &Network) -> Option<Risk> {
    if network.source != Source::Members {
        return None;
    }
    let (code, message, action) = match network.genesis_rules() {
        None => (
            "older_form",
            "without a table [rules], anybody can read the records, and writes are slow",
            "add the three lines `[rules]`, `pace_ms = 1000` and `private = true` at the end",
        ),
        Some(rules) if !rules.is_private() => (
            "not_private",
            "anybody who has this file and reaches a member can read all records",
            "set `private = true` in [rules]",
        ),
        Some(_) => return None,
    };
    Some(Risk::new(code, "rules", message, format!("{action}, in the files of all founders")))
}

/// Whether a network takes its members from a ledger, and has founders to launch it.
pub(super) fn applies_to(network: &Network) -> bool {
    network.source == Source::Ledger && !network.founders.is_empty()
}

/// The risks that the file alone shows.
pub(super) fn find_risks(network: &Network) -> Vec<Risk> {
    if !applies_to(network) {
        return Vec::new();
    }
    let checks = [check_rules, check_voters, check_endpoints, find_trust_risks];
    checks.iter().flat_map(|check| check(network)).collect()
}

/// The risks in the choice of readers and restart keys.
pub(super) fn find_trust_risks(network: &Network) -> Vec<Risk> {
    check_readers(network).into_iter().chain(check_restart_keys(network)).collect()
}

/// What is no mistake, but must be known by whoever launches the network.
pub(super) fn notes(network: &Network) -> Vec<String> {
    let mut notes = Vec::new();
    if network.source == Source::Members && !network.begins_with_todays_rules() {
        notes.push(
            "without a table [rules], the file has the older form, so the network has to upgrade \
             before writes are final at once. Only a new network can add the table"
                .to_owned(),
        );
    }

    if !applies_to(network) {
        return notes;
    }

    // A seal needs more than two thirds of the weight, so it needs any founder that has a third.
    let weights = network.founders.iter().map(|founder| u64::from(founder.weight));
    let heaviest = weights.clone().max().unwrap_or(0);
    let total_weight: u64 = weights.sum();
    if 3 * heaviest >= total_weight {
        notes.push(
            "until more members vote, the outage of one founder can stop the seals".to_owned(),
        );
    }

    if network.begins_with_todays_rules() && join_line::hosts(network).iter().all(is_ipv4) {
        notes.push(
            "boards with only IPv6 cannot join until `peers` names a server's IPv6 address"
                .to_owned(),
        );
    }

    let has_only_command = network.register_command().is_some() && Coin::of(network).is_none();
    if has_only_command && network.begins_with_todays_rules() {
        notes.push(
            "on one of Bitcoin's relatives, set `coin` to what `hypernode-wallet check` prints: \
             holders can then use any wallet, and see their own addresses. The id stays the same"
                .to_owned(),
        );
    }

    notes.extend(check_coin_options(network));

    // More than half of the readers, or of the restart keys, decide for all of them.
    let readers = network.readers().len();
    let power = "replace all voters, once nodes without a ledger are a quorum";
    notes.extend(describe_majority(readers, "reader", power));
    let restart_keys = network.restart_keys().len();
    notes.extend(describe_majority(restart_keys, "restart key", "take the network over"));
    notes
}

fn is_ipv4(host: &HostPort) -> bool {
    host.endpoint().is_some_and(|endpoint| endpoint.ip.is_ipv4())
}

/// A note if boards cannot give holders their steps without blanks.
fn check_coin_options(network: &Network) -> Option<String> {
    let profile = match CoinProfile::read_options(network) {
        Ok(profile) => profile,
        Err(error) => {
            let options = network.register_command()?;
            return Some(format!("boards ignore all of `register_with = {options:?}`: {error}"));
        }
    };
    if Coin::of(network)?.has_name() {
        return None;
    }

    let options = [
        ("--ticker", profile.ticker.is_some()),
        ("--rpc-port", profile.rpc_port.is_some()),
        ("--folder", profile.folder.is_some()),
        ("--console", profile.console.is_some()),
    ];
    let missing = options.into_iter().filter(|(_, is_given)| !is_given);
    let missing: Vec<&str> = missing.map(|(name, _)| name).collect();
    if missing.is_empty() {
        return None;
    }
    Some(format!(
        "holders' steps have blanks until `register_with` has {}, each with its value. The id \
         stays the same",
        missing.join(", ")
    ))
}

/// Says what the majority of a group can do. `None` if the group is empty.
fn describe_majority(count: usize, noun: &str, power: &str) -> Option<String> {
    if count == 0 {
        return None;
    }
    let all = format_count(count as u64, noun);
    Some(format!("{} of {all} can {power}", count / 2 + 1))
}

/// A founder's name, or its address if it has none.
pub(super) fn founder_title(network: &Network, founder: &Founder) -> String {
    title(founder.name, &network.address_of(&founder.public_key).to_string())
}

/// The data with which a founder registers. It has an IP only if the file gives an IPv4 endpoint.
pub(super) fn registration_data(network: &Network, founder: &Founder) -> String {
    let endpoint = founder.endpoint.filter(|endpoint| endpoint.ip.is_ipv4());
    let missing = if network.begins_with_todays_rules() { "0.0.0.0:0" } else { "IP:PORT" };
    let endpoint = endpoint.map_or(missing.to_owned(), |endpoint| endpoint.to_string());
    format!("{endpoint}:{}", network.address_of(&founder.public_key))
}

/// Names the flaws of older rules while they can still be avoided.
fn check_rules(network: &Network) -> Vec<Risk> {
    let (code, key, message, change) = match network.genesis_rules().map(|rules| rules.revision()) {
        None => (
            "older_form",
            "source",
            format!("without a table [rules], the file has the older form: {OLDER_FORM_FLAWS}"),
            "add the two lines `[rules]` and `revision = 1` at its end",
        ),
        Some(0) => (
            "older_revision",
            "rules.revision",
            "with revision 0, one heavy holder can keep sellers voting, and seals stop when they switch off".to_owned(),
            "set `revision = 1` in [rules]",
        ),
        Some(_) => return Vec::new(),
    };
    let action = format!(
        "before the launch, {change}. That changes the id, so never do it on a running network"
    );
    vec![Risk::new(code, key, message, action)]
}

fn check_voters(network: &Network) -> Vec<Risk> {
    let mut risks = Vec::new();
    let founders = network.founders.len();
    let needed = network.constants.forge_peers_min;
    if founders < ADVISED_FOUNDERS_MIN {
        let count = format_count(founders as u64, "founder");
        let message = format!("with only {count}, the first few strangers hold most of the votes");
        let action = "begin with four founders in different places, or at least three";
        risks.push(Risk::new("few_founders", "founders", message, action));
    }

    if needed > 1 && needed as usize + 1 >= founders {
        let message = format!(
            "a member needs up to {needed} others to forge, so at first one outage stops all blocks"
        );
        let action = format!("set it to 1, or begin with {} founders", needed + 2);
        risks.push(Risk::new("forge_peers", "constants.forge_peers_min", message, action));
    }

    let round_ms = network.clock.round_ms();
    let voting_ms = round_ms * u64::from(network.parameters.voting_rounds);
    if voting_ms < ADVISED_VOTING_MS_MIN {
        let message =
            format!("whoever keeps members offline for {} takes their votes", words(voting_ms));
        let action = "raise it, or make rounds longer, so that it covers at least a day";
        risks.push(Risk::new("votes_lost_soon", "parameters.voting_rounds", message, action));
    }
    risks
}

fn check_endpoints(network: &Network) -> Vec<Risk> {
    let mut risks = Vec::new();
    for (item, founder) in network.founders.iter().enumerate() {
        let mut earlier = network.founders[..item].iter().filter_map(|other| other.endpoint);
        let (code, problem) = match founder.endpoint.map(|endpoint| endpoint.ip) {
            None => {
                ("endpoint_missing", "has no endpoint at which newcomers can find it".to_owned())
            }
            Some(ip) if !is_public(ip) => {
                ("endpoint_private", format!("is at {ip}, which strangers cannot reach"))
            }
            // Under today's rules, IPv6 and shared addresses can be registered. But many homes can
            // dial only IPv4.
            Some(ip) if network.begins_with_todays_rules() => {
                if ip.is_ipv4() {
                    continue;
                }
                ("endpoint_ipv6", "has an IPv6 address, which many homes cannot reach".to_owned())
            }
            Some(ip) if ip.is_ipv6() => {
                ("endpoint_ipv6", "has an IPv6 address, which cannot be registered".to_owned())
            }
            Some(ip) if earlier.any(|other| other.ip == ip) => (
                "endpoint_shared",
                format!("shares {ip} with another founder, and only one can register it"),
            ),
            Some(_) => continue,
        };

        let message = format!("{} {problem}", founder_title(network, founder));
        let action = "set `endpoint` to a public IPv4 address of its own, with the port";
        risks.push(Risk {
            item: Some(item),
            ..Risk::new(code, "founders.endpoint", message, action)
        });
    }
    risks
}

fn check_readers(network: &Network) -> Vec<Risk> {
    // A file of the older form names its readers in comments, which begin with this label.
    let label = if network.begins_with_todays_rules() { "readers" } else { "Ledger reader" };

    let readers = network.readers();
    let too_few = match readers.len() {
        0 => Some((
            "no_readers",
            "there is none, so nobody can join or leave once a third of the voters have no ledger",
        )),
        1 => Some((
            "one_reader",
            "there is only one: boards believe it if it lies, and learn of no change while it is down",
        )),
        2 => Some((
            "two_readers",
            "there are two and both must agree, so boards learn of no change while one is down",
        )),
        _ => None,
    };
    let action = if network.begins_with_todays_rules() {
        "name three nodes with a ledger in `readers = [\"PUBLIC-KEY@HOST\", …]`, above the tables"
    } else {
        "name three nodes with a ledger, each in a line `# Ledger reader: PUBLIC-KEY@HOST`"
    };
    let mut risks = Vec::from_iter(too_few.map(|(code, why)| Risk::new(code, label, why, action)));

    for (item, reader) in readers.iter().enumerate() {
        let host = &reader.host;
        let is_founder_with_other_key = network.founders.iter().any(|founder| {
            founder.endpoint.is_some()
                && founder.endpoint == host.endpoint()
                && founder.public_key != reader.key
        });
        let is_host_repeated = readers[..item].iter().any(|other| other.host == *host);
        if is_founder_with_other_key || is_host_repeated {
            let message = format!("the file names two keys for the node at {host}");
            let action =
                "give each reader its own host, and the key that `hypernode key show` prints there";
            risks.push(Risk::new("reader_key", label, message, action));
        } else if host.is_private() {
            let message = format!("the boards of strangers cannot reach {host}");
            risks.push(Risk::new(
                "reader_private",
                label,
                message,
                "name its public address or host name",
            ));
        }
    }
    risks
}

fn check_restart_keys(network: &Network) -> Vec<Risk> {
    // A file of the older form names its restart keys in comments, which begin with this label.
    let label = if network.begins_with_todays_rules() { "restart_keys" } else { "Restart key" };

    let too_few = match network.restart_keys().len() {
        0 => Some((
            "no_restart_keys",
            "there is none, so if a third of the voters vanish, seals and payouts stop until every owner acts",
        )),
        1 => Some((
            "one_restart_key",
            "there is only one, so whoever steals it can take the network over",
        )),
        2 => Some((
            "two_restart_keys",
            "there are two and both must sign, so losing one makes restarts impossible",
        )),
        _ => None,
    };
    let action = if network.begins_with_todays_rules() {
        "let three people run `hypernode key new FILE`, and name their keys in `restart_keys = [\"PUBLIC-KEY\", …]`, above the tables"
    } else {
        "let three people run `hypernode key new FILE`, and name each key in a line `# Restart key: PUBLIC-KEY`"
    };
    let mut risks = Vec::from_iter(too_few.map(|(code, why)| Risk::new(code, label, why, action)));

    for key in network.restart_keys() {
        let is_founder = network.founders.iter().any(|founder| founder.public_key == *key);
        if is_founder || network.is_reader(key) {
            let message =
                format!("{key} is a node's key, so it is lost or stolen with that server");
            let action = "make a separate key with `hypernode key new FILE`, and keep it offline";
            risks.push(Risk::new("restart_key_online", label, message, action));
        }
    }
    risks
}
