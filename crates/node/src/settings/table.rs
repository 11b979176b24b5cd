//! The table of all settings. Files, the environment, `config show`, SIGHUP, `/v1/settings` and
//! backups all take them from here.
//!
//! An entry is `Key => field: Type = parser, row;`, and `row.rs` says what a row can hold. To add a
//! setting:
//!
//! 1. Write its entry at the end of the table, and a short parser below. A running node reads the
//!    field from `OwnerSettings::in_force`.
//! 2. Explain it in `config/hypernode.toml`, with a valid line. Comment that out if it has no
//!    default.
//! 3. If the page may change it, give its row `on_page`. The API then shows, checks and saves it.
//!    Give the page a component for it, like `TimeZone` in `crates/node/page/alerts.js`.
//!
//! `BLESS=1 cargo test -- reference shapes` and `BLESS=1 tests/system/run test_examples.py` then
//! write the generated files.

use std::path::PathBuf;
use std::rc::Rc;

use hypernode_core::retention::policy::Keep;
use hypernode_core::types::contact::Contact;
use hypernode_core::types::endpoint::Endpoint;
use hypernode_core::types::host_port::HostPort;
use hypernode_core::types::network::{LedgerReader, Network};
use hypernode_units::time_zone;

use super::board_name::parse_board_name;
use super::contact::parse_contact_leniently;
use super::followed::parse_followed;
use super::log_levels::LogLevels;
use super::mailbox::{MailboxChoice, parse_stun_servers};
use super::memory::MemoryClass;
use super::pow_address::{parse_owner, parse_reward};
use super::row::Form::{List, Path, Switch, Text};
use super::row::{Given, Row, key, settings};
use super::value::{self, AUTO, CompactAfter, HttpPortConfig, parse_bool};
use super::{API_SOCKET, DATA_DIR, KEY_FILE, SIGN_DIR};

settings! {
    /// The path of a network file, or else `main` or `test`.
    Network => network_source: String = from_text(|text| Ok(text.to_owned())),
        key("network", Path).reloads();
    Secret => key: PathBuf = path,
        key("key", Path).default(KEY_FILE);
    Listen => listen: Endpoint = from_text(value::parse_listen),
        key("listen", Text).default("[::]:6969").aliases(&["port", "bind", "address", "ip", "host"]);
    /// Where other nodes listen, for a node that knows nobody yet.
    Peers => peers: Vec<HostPort> = from_text(value::parse_peers),
        key("peers", List).aliases(&["seeds", "bootstrap"]);
    /// Where other members should dial this node. `/v1/reconnect` can set a name.
    Public => public: Option<HostPort> = optional(HostPort::typed),
        key("public", Text);
    PortMapping => port_mapping: bool = from_text(parse_bool),
        key("port_mapping", Switch).default("on").aliases(&["upnp"]);
    LocalDiscovery => local_discovery: bool = from_text(parse_bool),
        key("local_discovery", Switch).default("on");
    Contact => contact: Option<Contact> = optional(parse_contact_leniently),
        key("contact", Text)
            .aliases(&["mail", "email", "notify", "alerts"])
            .on_page("Where alerts go.", |settings| to_strings(&settings.contact));
    /// Whether the owner pays for traffic.
    Line => is_metered: bool = from_text(value::parse_is_metered),
        key("line", Text).default("unmetered");
    DataDir => data_dir: PathBuf = path,
        key("data_dir", Path).default(DATA_DIR);
    SignDir => sign_dir: PathBuf = path,
        key("sign_dir", Path).default(SIGN_DIR);
    ApiSocket => api_socket: PathBuf = path,
        key("api_socket", Path).default(API_SOCKET);
    /// The PoW ledger to read. A node needs none to follow, forge and vote.
    Ledger => ledger: Option<PathBuf> = optional_path,
        key("ledger", Path);
    Memory => memory: MemoryClass = from_text(value::parse_memory_class),
        key("memory", Text).default(AUTO).aliases(&["ram"]);
    MapSize => map_bytes: Option<u64> = from_text(value::parse_map_size),
        key("map_size", Text).default(AUTO);
    Log => log: LogLevels = from_text(value::parse_log_levels),
        key("log", Text).default("info").reloads();
    /// The id of a process, usually a devnet's. The node exits when that process does.
    LivesWith => lives_with: Option<u32> = from_text(value::parse_parent_pid),
        key("lives_with", Text);
    Http => http: Option<HttpPortConfig> = from_text(value::parse_http_port),
        key("http", Switch).default("off").aliases(&["web", "page", "metrics", "http_port"]);
    HttpNames => http_names: Vec<String> = from_text(value::parse_host_names),
        key("http_names", List);
    /// For how long blocks without records are kept.
    Keep => keep: Keep = from_text(value::parse_block_retention),
        key("keep", Text).default(AUTO).aliases(&["prune", "pruning", "retention", "archive"]);
    Etcd => etcd_listen: Option<Endpoint> = from_text(value::parse_etcd_listen),
        key("etcd", Switch).default("off");
    ProbeForOthers => probes_for_others: bool = from_text(parse_bool),
        key("probe_for_others", Switch).default("on");
    /// The port on loopback that is used while `http` is not set. It has a key of its own, because
    /// scripts append `http` to the file that `network new` and `join` write.
    LocalPage => local_page: Option<HttpPortConfig> = from_text(value::parse_local_page),
        key("local_page", Switch);
    CompactAfter => compact_after: CompactAfter = from_text(value::parse_compact_after),
        key("compact_after", Text).default(AUTO);
    /// The readers that replace those of the network file, if any.
    Readers => readers: Vec<LedgerReader> = from_text(LedgerReader::parse_list),
        key("readers", List).default("");
    /// `/v1/masternode` can set this and `reward`.
    Owner => owner: Option<String> = owner_address,
        key("owner", Text);
    Reward => reward: Option<String> = reward_address,
        key("reward", Text);
    SecondContact => second_contact: Option<Contact> = optional(parse_contact_leniently),
        key("second_contact", Text).on_page(
            "Gets a copy of every alert.",
            |settings| to_strings(&settings.second_contact),
        );
    TimeZone => time_zone: Option<String> = from_text(time_zone::parse_name),
        key("time_zone", Text).on_page(
            "The zone in which alerts give times, such as `Europe/Berlin`.",
            |settings| to_strings(&settings.time_zone),
        );
    Follow => follow: Vec<String> = from_text(parse_followed),
        key("follow", List).on_page(
            "All members of a public network about which the owner gets alerts, by name or address.",
            |settings| to_strings(&settings.follow),
        );
    /// `None` until the owner has chosen, which counts as off. `/v1/reconnect` can set it.
    Mailbox => mailbox: Option<MailboxChoice> = optional(MailboxChoice::parse),
        key("mailbox", Switch);
    Stun => stun_servers: Vec<HostPort> = from_text(parse_stun_servers),
        key("stun", List).default("stun.cloudflare.com:3478, stun.nextcloud.com:3478");
    /// Whether clients on loopback need a token like all others.
    RequireToken => requires_token: bool = from_text(parse_bool),
        key("require_token", Switch).default("off");
    PublicList => has_public_list: bool = from_text(parse_bool),
        key("public_list", Switch).default("off").aliases(&["explorer", "masternodes"]);
    BoardName => board_name: Option<String> = optional(parse_board_name),
        key("board_name", Text).on_page(
            "What the page and the alerts call this board on a coin's network.",
            |settings| to_strings(&settings.board_name),
        );
}

fn from_text<T>(parse: fn(&str) -> Result<T, String>) -> impl Fn(&Given) -> Result<T, String> {
    move |given| parse(given.text)
}

/// For a setting in which an empty text means `None`.
fn optional<T>(
    parse: fn(&str) -> Result<T, String>,
) -> impl Fn(&Given) -> Result<Option<T>, String> {
    move |given| if given.text.is_empty() { Ok(None) } else { parse(given.text).map(Some) }
}

fn path(given: &Given) -> Result<PathBuf, String> {
    Ok(given.path.clone())
}

fn optional_path(given: &Given) -> Result<Option<PathBuf>, String> {
    Ok((!given.text.is_empty()).then(|| given.path.clone()))
}

fn owner_address(given: &Given) -> Result<Option<String>, String> {
    parse_owner(given.text, given.forms, given.coin.as_ref())
}

fn reward_address(given: &Given) -> Result<Option<String>, String> {
    parse_reward(given.text, given.forms, given.coin.as_ref())
}

fn to_strings(values: impl IntoIterator<Item = impl ToString>) -> Vec<String> {
    values.into_iter().map(|value| value.to_string()).collect()
}
