//! Parsers for configuration values. They accept capital letters, spaces and common other
//! spellings.

use std::net::{IpAddr, Ipv4Addr};

use hypernode_core::retention::policy::Keep;
use hypernode_core::types::endpoint::Endpoint;
use hypernode_core::types::host_port::{HostPort, PEERS_MAX, PORT};
use hypernode_units::duration;
use hypernode_units::number::{parse_byte_size, parse_unsigned};
use log::LevelFilter;

use super::log_levels::LogLevels;
use super::memory::{MAP_MAX_BYTES, MIB, MemoryClass};

/// The value that lets the node choose a setting to suit the machine.
pub(crate) const AUTO: &str = "auto";
/// The default port of etcd's clients.
pub const ETCD_PORT: u16 = 2379;
/// The default port of the API, used if the configuration gives only an address.
pub(crate) const HTTP_PORT: u16 = 8080;
/// The smallest size in bytes that the `memory` setting accepts.
const MEMORY_BYTES_MIN: u64 = 256 * MIB;

/// The configuration of the API's TCP port.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct HttpPortConfig {
    pub at: Endpoint,
    /// Whether only clients in the home network are answered.
    pub is_home_network_only: bool,
    /// Whether the node runs without the port if that is taken.
    pub is_optional: bool,
    /// Whether a client on loopback needs a token to claim the node (`require_token`).
    pub requires_token: bool,
    /// Further host names that requests may use (`http_names`), in lower case.
    pub names: Vec<String>,
}

/// Parses `listen`. A port alone means all addresses, and an address alone the default port.
pub fn parse_listen(text: &str) -> Result<Endpoint, String> {
    let named =
        text.to_ascii_lowercase().replacen("localhost", &Ipv4Addr::LOCALHOST.to_string(), 1);
    let endpoint = if let Ok(ip) = named.trim_matches(['[', ']']).parse::<IpAddr>() {
        Endpoint { ip, port: PORT }
    } else if let Ok(endpoint) = named.parse() {
        endpoint
    } else {
        let port = named.trim_start_matches(['*', ':']);
        format!("[::]:{port}").parse().map_err(|_| {
            format!("{text:?} is neither a port nor IP:PORT, such as {PORT} or 0.0.0.0:{PORT}")
        })?
    };

    if endpoint.port == 0 {
        return Err("0 is no port".to_owned());
    }
    Ok(endpoint)
}

/// The TCP port of the API. A port alone is for this machine only, and `home` is for the home
/// network.
pub fn parse_http_port(text: &str) -> Result<Option<HttpPortConfig>, String> {
    let lower = text.to_ascii_lowercase();
    let bare = lower.trim_start_matches("http://").trim_end_matches('/');
    if bare.is_empty() || parse_bool(bare) == Ok(false) {
        return Ok(None);
    }
    let home = bare.strip_prefix("home");
    let at = match home {
        Some("") => parse_listen("80"),
        Some(port) if port.starts_with(':') => parse_listen(port),
        Some(_) | None => endpoint_or_localhost(bare, HTTP_PORT),
    };
    let at = at.map_err(|_| {
        format!(
            "{text:?}: write IP:PORT such as 127.0.0.1:{HTTP_PORT}, or home:{HTTP_PORT}, or off"
        )
    })?;
    let is_home_network_only = home.is_some();
    Ok(Some(HttpPortConfig {
        at,
        is_home_network_only,
        is_optional: false,
        requires_token: false,
        names: Vec::new(),
    }))
}

/// A port for this machine only, without which the node runs too.
pub(crate) fn parse_local_page(text: &str) -> Result<Option<HttpPortConfig>, String> {
    match parse_http_port(text) {
        Ok(None) => Ok(None),
        Ok(Some(port)) if port.at.ip.is_loopback() => {
            Ok(Some(HttpPortConfig { is_optional: true, ..port }))
        }
        Ok(Some(_)) | Err(_) => Err(format!(
            "{text:?}: write a port on loopback, such as 127.0.0.1:{HTTP_PORT}, or off; `http` opens the page to others"
        )),
    }
}

/// At which age the key-value store compacts its history.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum CompactAfter {
    /// Only on a card, and only in key spaces that were first written after the switch.
    Auto,
    Off,
    Age(std::time::Duration),
}

pub fn parse_compact_after(text: &str) -> Result<CompactAfter, String> {
    match text.trim().to_ascii_lowercase().as_str() {
        AUTO | "" => Ok(CompactAfter::Auto),
        "off" | "never" | "0" => Ok(CompactAfter::Off),
        // etcd reads a bare number as hours, and our other times as seconds.
        number if parse_unsigned(number).is_ok() => {
            Err(format!("{text:?} has no unit: write {number}h for hours"))
        }
        time => match duration::parse(time) {
            Ok(age) if age.as_secs() >= 1 => Ok(CompactAfter::Age(age)),
            _ => Err(format!("{text:?}: write {AUTO}, off, or a time such as 12h or 30min")),
        },
    }
}

/// The port for etcd's clients. A port alone is for this machine only.
pub fn parse_etcd_listen(text: &str) -> Result<Option<Endpoint>, String> {
    let lower = text.to_ascii_lowercase();
    let bare = lower.trim_start_matches("http://").trim_end_matches('/');
    if bare.is_empty() || parse_bool(bare) == Ok(false) {
        return Ok(None);
    }
    match endpoint_or_localhost(bare, ETCD_PORT) {
        Ok(at) => Ok(Some(at)),
        Err(_) => Err(format!("{text:?}: write IP:PORT such as 127.0.0.1:{ETCD_PORT}, or off")),
    }
}

/// Parses an address, a port, both, or `on`. The address defaults to localhost.
fn endpoint_or_localhost(text: &str, default_port: u16) -> Result<Endpoint, String> {
    if parse_bool(text) == Ok(true) {
        return parse_listen(&format!("localhost:{default_port}"));
    }

    let is_ip = text == "localhost" || text.trim_matches(['[', ']']).parse::<IpAddr>().is_ok();
    match parse_unsigned(text) {
        Ok(port) => parse_listen(&format!("localhost:{port}")),
        Err(_) if is_ip => parse_listen(text).map(|at| Endpoint { port: default_port, ..at }),
        Err(_) => parse_listen(text),
    }
}

/// Parses a list of host names, dropping any scheme, port or path.
pub(crate) fn parse_host_names(text: &str) -> Result<Vec<String>, String> {
    text.split([',', ' ']).filter(|word| !word.is_empty()).map(parse_host_name).collect()
}

fn parse_host_name(word: &str) -> Result<String, String> {
    let without_scheme = word.rsplit("://").next().unwrap_or(word);
    let host = without_scheme.split([':', '/']).next().unwrap_or(word);
    let is_plain = host.bytes().all(|byte| byte.is_ascii_alphanumeric() || b".-_".contains(&byte));
    let name = host.trim_end_matches('.').to_ascii_lowercase();
    if !is_plain || name.is_empty() {
        return Err(format!("{word:?} is no name such as node.example.org"));
    }
    Ok(name)
}

/// Parses a boolean such as `on`, `yes` or `0`.
pub(crate) fn parse_bool(text: &str) -> Result<bool, String> {
    match text.to_ascii_lowercase().as_str() {
        "on" | "true" | "yes" | "1" => Ok(true),
        "off" | "false" | "no" | "0" => Ok(false),
        _ => Err(format!("{text:?}: write on or off")),
    }
}

/// Parses a list of hosts, which may be empty.
pub fn parse_peers(text: &str) -> Result<Vec<HostPort>, String> {
    let list = HostPort::typed_list(text)?;
    if list.len() > PEERS_MAX {
        return Err(format!("{} peers are given, and {PEERS_MAX} are possible", list.len()));
    }
    Ok(list)
}

/// Parses `line`: whether the owner pays for internet traffic by volume.
pub(crate) fn parse_is_metered(text: &str) -> Result<bool, String> {
    match text.to_ascii_lowercase().as_str() {
        "metered" => Ok(true),
        "unmetered" => Ok(false),
        _ => Err(format!("{text:?}: write metered or unmetered")),
    }
}

/// Parses `memory`: the name of a class, an amount of RAM, or `auto` for this machine's.
pub(crate) fn parse_memory_class(text: &str) -> Result<MemoryClass, String> {
    if text.eq_ignore_ascii_case(AUTO) {
        return Ok(MemoryClass::of_machine());
    }
    let joined = text.replace(' ', "");
    let named =
        MemoryClass::ALL.into_iter().find(|class| class.name().eq_ignore_ascii_case(&joined));
    if let Some(class) = named {
        return Ok(class);
    }
    if let Some(bytes) = parse_byte_size(text)
        && bytes >= MEMORY_BYTES_MIN
    {
        let is_32_bit = false;
        return Ok(MemoryClass::of(bytes, is_32_bit));
    }

    let names = MemoryClass::ALL.map(MemoryClass::name).join(", ");
    Err(format!("{text:?} is not {AUTO}, nor one of {names}"))
}

/// Parses the size of LMDB's map into bytes, rounded up to whole MiB. `auto` gives `None`.
pub(crate) fn parse_map_size(text: &str) -> Result<Option<u64>, String> {
    if text.eq_ignore_ascii_case(AUTO) {
        return Ok(None);
    }
    let Some(bytes) = parse_byte_size(text).filter(|bytes| *bytes >= MIB) else {
        return Err(format!("{text:?} is neither {AUTO} nor a size such as 512MiB or 1GiB"));
    };

    if bytes > MAP_MAX_BYTES {
        let what = if cfg!(target_pointer_width = "32") {
            "a 32-bit process maps in one piece"
        } else {
            "a database may have"
        };
        return Err(format!(
            "{text} is more than {}GiB, the most that {what}",
            MAP_MAX_BYTES >> 30
        ));
    }
    Ok(Some(bytes.next_multiple_of(MIB)))
}

/// Parses how long blocks are kept. Pruning cannot be undone, so ambiguous values are refused.
pub(crate) fn parse_block_retention(text: &str) -> Result<Keep, String> {
    match text.to_ascii_lowercase().as_str() {
        AUTO | "" => Ok(Keep::Auto),
        "all" | "everything" | "forever" => Ok(Keep::All),
        lower if is_number_with_m(lower) => {
            let number = lower.trim_end_matches(['m', ' ']);
            Err(format!("{text:?} may be minutes or months: write {number}min or {number}months"))
        }
        _ => {
            let time = duration::parse(text);
            let time = time.map_err(|_| {
                format!("{text:?}: write {AUTO}, all, or a time such as 30d or 12h")
            })?;
            if time.is_zero() {
                return Err(format!(
                    "{text:?} may mean nothing or no limit: write all, or a time such as 1d"
                ));
            }
            Ok(Keep::For(u64::try_from(time.as_millis()).unwrap_or(u64::MAX)))
        }
    }
}

fn is_number_with_m(text: &str) -> bool {
    text.strip_suffix('m').is_some_and(|number| parse_unsigned(number.trim()).is_ok())
}

/// Parses log levels such as `info,mempool=debug`.
pub(super) fn parse_log_levels(text: &str) -> Result<LogLevels, String> {
    let mut levels = LogLevels::new(LevelFilter::Info);
    for word in text.trim().trim_end_matches(',').split(',') {
        match word.split_once('=') {
            Some((part, level)) => levels.set(part.trim(), parse_level_name(level.trim())?)?,
            None => levels.general = parse_level_name(word.trim())?,
        }
    }
    Ok(levels)
}

fn parse_level_name(text: &str) -> Result<LevelFilter, String> {
    match text.to_ascii_lowercase().as_str() {
        "error" | "errors" | "err" => Ok(LevelFilter::Error),
        "warn" | "warning" | "warnings" => Ok(LevelFilter::Warn),
        "info" => Ok(LevelFilter::Info),
        "debug" => Ok(LevelFilter::Debug),
        "trace" => Ok(LevelFilter::Trace),
        _ => Err(format!("{text:?} is not error, warn, info, debug or trace")),
    }
}

/// Parses a process id. An empty text gives `None`.
pub(crate) fn parse_parent_pid(text: &str) -> Result<Option<u32>, String> {
    if text.is_empty() {
        return Ok(None);
    }
    u32::try_from(parse_unsigned(text)?).map(Some).map_err(|_| format!("{text} is no process"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn other_spellings_mean_the_same() {
        for (typed, clean) in [
            ("6970", "[::]:6970"),
            (":6970", "[::]:6970"),
            ("localhost:1", "127.0.0.1:1"),
            ("0.0.0.0", "0.0.0.0:6969"),
            ("[::1]", "[::1]:6969"),
        ] {
            assert_eq!(parse_listen(typed).unwrap().to_string(), clean);
        }
        assert_eq!(
            parse_peers("anna.local; [::1] ::2"),
            parse_peers("anna.local:6969, [::1]:6969,[::2]:6969")
        );
        assert_eq!(parse_peers(""), Ok(Vec::new()));
        for typed in ["512MiB", "512 mb", "0.5G"] {
            assert_eq!(
                (parse_map_size(typed), parse_memory_class(typed)),
                (Ok(Some(512 << 20)), Ok(MemoryClass::Small))
            );
        }
        for class in MemoryClass::ALL {
            assert_eq!(parse_memory_class(class.name()), Ok(class));
        }
        assert_eq!(
            (parse_map_size("Auto"), parse_memory_class("2 GB")),
            (Ok(None), Ok(MemoryClass::Medium))
        );
        assert_eq!(
            (parse_level_name("WARNING"), parse_bool("No")),
            (Ok(LevelFilter::Warn), Ok(false))
        );
        assert_eq!((parse_parent_pid("12"), parse_parent_pid("")), (Ok(Some(12)), Ok(None)));
    }

    #[test]
    fn what_has_no_meaning_or_two_is_refused() {
        for bad in ["127.0.0.1:+6969", "127.0.0.1:0", "0", "70000", "example.org:1", ""] {
            assert!(parse_listen(bad).is_err(), "{bad:?}");
        }
        let over = parse_map_size(&format!("{}MiB", (MAP_MAX_BYTES >> 20) + 1));
        assert!(over.is_err_and(|why| why.contains("the most that")), "no map can be so large");
        for bad in ["", "512", "0MiB", "1.024MiB", "1,5GiB", "-1GiB", "99999999999GiB"] {
            assert!(parse_map_size(bad).is_err() && parse_memory_class(bad).is_err(), "{bad:?}");
        }
        for bad in ["anna", "example.org", "http://example.org/a", "ftp://example.org/a"] {
            assert!(crate::settings::contact::parse_contact_leniently(bad).is_err(), "{bad:?}");
        }
        assert!(parse_parent_pid("4294967296").is_err());
    }

    #[test]
    fn keep_is_a_time_or_a_word_and_is_never_guessed() {
        for text in ["30d", "30 Days", "720h"] {
            assert_eq!(parse_block_retention(text), Ok(Keep::For(30 * 86_400_000)), "{text}");
        }
        assert_eq!(
            [
                parse_block_retention("ALL"),
                parse_block_retention("auto"),
                parse_block_retention("5min")
            ],
            [Keep::All, Keep::Auto, Keep::For(300_000)].map(Ok)
        );
        for bad in ["0", "30", "6m", "6 M", "off", "never", "true", "-1d", "1GiB"] {
            assert!(parse_block_retention(bad).is_err(), "{bad}");
        }
    }

    #[test]
    fn etcd_port_is_open_to_others_only_where_the_text_says_so() {
        let read = |text: &str| parse_etcd_listen(text).map(|it| it.map(|it| it.to_string()));
        for (text, at) in [
            ("on", "127.0.0.1:2379"),
            ("2479", "127.0.0.1:2479"),
            ("http://0.0.0.0", "0.0.0.0:2379"),
        ] {
            assert_eq!(read(text), Ok(Some(at.to_owned())), "{text}");
        }
        assert_eq!(read("off"), Ok(None));
        assert!(read("home").is_err() && read("https://127.0.0.1:2379").is_err());
    }

    #[test]
    fn http_port_is_open_to_others_only_where_the_text_says_so() {
        let read = |text: &str| {
            parse_http_port(text)
                .map(|it| it.map(|it| (it.at.to_string(), it.is_home_network_only)))
        };
        for (text, at, is_home_only) in [
            ("8081", "127.0.0.1:8081", false),
            ("on", "127.0.0.1:8080", false),
            ("http://localhost:81/", "127.0.0.1:81", false),
            ("0.0.0.0", "0.0.0.0:8080", false),
            ("Home", "[::]:80", true),
            ("home:8080", "[::]:8080", true),
        ] {
            assert_eq!(read(text), Ok(Some((at.to_owned(), is_home_only))), "{text}");
        }
        assert_eq!([read("off"), read("")], [Ok(None), Ok(None)]);
        for bad in ["homely", "home:0", "99999", "https://127.0.0.1:1", "example.org:80"] {
            assert!(read(bad).is_err(), "{bad}");
        }
        assert_eq!(
            parse_host_names("https://A.example:8443/, b.example").unwrap(),
            ["a.example", "b.example"]
        );
    }
}
