//! `page`: a link that logs a browser in to the node's page.

use std::path::Path;

use argh::{ArgsInfo, FromArgs};
use hypernode_cli_support::error::{CommandError, CommandResult};
use hypernode_cli_support::exit::Exit;
use hypernode_cli_support::global_options::GlobalOptions;
use hypernode_cli_support::input::config::raw::Raw;
use hypernode_cli_support::input::config::{self, Layers};
use hypernode_cli_support::input::file;
use hypernode_cli_support::text::advice::NO_HTTP_PORT_ADVICE;
use hypernode_cli_support::text::output::{Output, escape_path, print_stderr};
use hypernode_core::types::endpoint::Endpoint;
use hypernode_node::api_types::{NewToken, Token};
use hypernode_node::disk::directory::folder_of;
use hypernode_node::disk::tokens::{LINK_NAME_PREFIX, TokenFile};
use hypernode_node::http::login::LoginFile;
use hypernode_node::settings::{self, SettingKey};
use hypernode_services::new_node::DATA_DIR_NAME;
use hypernode_services::setup;
pub(super) use hypernode_services::setup::port_url;
use qrcodegen::{QrCode, QrCodeEcc};
use serde::Serialize;

use crate::cli::maintain::token::TokenStore;

/// The most links that work at once. A further one revokes the oldest.
const LOGIN_LINKS_MAX: usize = 32;
/// The light border around a QR code, in its squares.
const QR_BORDER_MODULES: i32 = 2;

/// Print a link that logs a browser in to the node's page, and its QR code for a phone. Whoever has
/// the link can write, vote and invite.
#[derive(FromArgs, ArgsInfo, Debug)]
#[argh(subcommand, name = "page")]
pub(crate) struct Page {
    /// a link that can only read
    #[argh(switch)]
    pub read_only: bool,

    /// a link that may also set a new password, once
    #[argh(switch)]
    pub reset_password: bool,

    /// where the browser finds the page, such as https://node.example.org behind a proxy; that name
    /// must be in http_names
    #[argh(option)]
    pub url: Option<String>,
}

#[derive(Serialize)]
struct PageReport {
    link: String,
    /// The name of the link's token, for `token revoke`.
    name: String,
    write: bool,
}

#[derive(Serialize)]
struct ResetReport {
    /// The link with which the new password is set.
    link: String,
}

impl Page {
    /// Makes a token, and prints the link with it.
    pub(crate) fn run(self, global: &GlobalOptions, out: &mut Output) -> CommandResult {
        if self.reset_password && (global.api.is_some() || self.read_only) {
            return Err(CommandError::usage(
                "--reset-password goes with neither --api nor --read-only",
            ));
        }

        let store = match waiting_setup(global)? {
            Some(layers) => TokenStore::File(TokenFile::in_dir(&layers.data_dir()), layers.into()),
            None => TokenStore::via_api_or_file(global)?,
        };

        if let Some(url) = &self.url
            && !is_web_url(url)
        {
            return Err(CommandError::usage("--url begins with https:// or http://"));
        }

        let known = store.list()?;
        let at = known.http.ok_or_else(|| {
            CommandError::new(
                Exit::Configuration,
                "no_page",
                "this node has no HTTP port, and so no page",
            )
            .action(NO_HTTP_PORT_ADVICE)
        })?;

        let made = add_link_token(&store, &known.tokens, !self.read_only)?;
        if self.reset_password
            && let Err(failure) = reserve_claim(global, &made.token)
        {
            drop(store.revoke(&made.known.name));
            return Err(failure);
        }

        // A browser does not send what follows the #, so no log has the token.
        let link = format!("{}/#token={}", self.base_url(at), made.token);
        let report = PageReport { link, name: made.known.name, write: made.known.write };
        if global.json {
            if self.reset_password {
                out.json("page.reset", &ResetReport { link: report.link })?;
            } else {
                out.json("page", &report)?;
            }
            return Ok(Exit::Done);
        }

        if matches!(store, TokenStore::File(..)) && waiting_setup(global)?.is_none() {
            print_stderr(
                "the node is not running: the link works once it runs or waits for a repair",
            );
        }
        self.say_how_to_open_to_home(global, at);
        if at.ip.is_unspecified() && report.link.starts_with("http://127.") {
            print_stderr("this machine's address is unknown: for a phone, give it with --url");
        }
        if self.reset_password {
            print_stderr("open it, and choose a password there, which ends the link");
        }
        print_stderr(format_args!(
            "keep it secret; `hypernode token revoke {}` ends it",
            report.name
        ));

        if let Ok(code) = QrCode::encode_text(&report.link, QrCodeEcc::Low) {
            for row in qr_lines(&code) {
                out.verbatim(row)?;
            }
        }
        out.line(report.link)?;
        Ok(Exit::Done)
    }

    fn say_how_to_open_to_home(&self, global: &GlobalOptions, at: Endpoint) {
        if !at.ip.is_loopback()
            || self.url.is_some()
            || matches!(waiting_setup(global), Ok(Some(_)))
        {
            return;
        }
        // A file in `conf.d` would override the main one.
        let layers = if global.api.is_none() { Layers::read(global.config()).ok() } else { None };
        let files = layers.as_ref().map(|layers| layers.raw.files()).unwrap_or_default();
        let place = match files {
            [only] => escape_path(only).to_string(),
            _ => "the configuration".to_owned(),
        };
        let is_installed = files.first().is_some_and(|file| file == Path::new(config::FILE));
        let how = if is_installed { ": sudo systemctl restart hypernode" } else { "" };
        print_stderr(format_args!(
            "the link works on this machine only. For phones and computers at home, set http = \"home:8080\" in {place}, and restart the node{how}"
        ));
    }

    fn base_url(&self, at: Endpoint) -> String {
        match self.url.as_deref().map(|url| url.trim().trim_end_matches('/')) {
            Some(url) => url.to_owned(),
            None => port_url(at),
        }
    }
}

fn is_web_url(url: &str) -> bool {
    let url = url.trim();
    url.starts_with("http://") || url.starts_with("https://")
}

/// Lets this token set the password. No route does that: only whoever can write the data directory
/// may, since the password guards the cold key.
fn reserve_claim(global: &GlobalOptions, token: &str) -> Result<(), CommandError> {
    let layers = match waiting_setup(global)? {
        Some(layers) => layers,
        None => Layers::read(global.config())?,
    };
    let data_dir = layers.data_dir();
    let reserved = LoginFile::in_dir(&data_dir).reserve_claim(TokenFile::digest(token));
    reserved.map_err(|error| file::write_failure(&data_dir, &error))
}

/// Makes the token of a new link, numbered after the links among `tokens`. Revokes the oldest link if
/// there would be too many.
fn add_link_token(
    store: &TokenStore,
    tokens: &[Token],
    write: bool,
) -> Result<NewToken, CommandError> {
    let links: Vec<u32> = tokens
        .iter()
        .filter_map(|token| token.name.strip_prefix(LINK_NAME_PREFIX)?.parse().ok())
        .collect();
    let number = links.iter().max().map_or(1, |highest| u64::from(*highest) + 1);
    let write_data = false;
    let made = store.add(&format!("{LINK_NAME_PREFIX}{number}"), write, write_data)?;

    if links.len() >= LOGIN_LINKS_MAX {
        let oldest = format!("{LINK_NAME_PREFIX}{}", links[0]);
        store.revoke(&oldest)?;
        print_stderr(format_args!("the oldest link, {oldest}, no longer works"));
    }
    Ok(made)
}

/// If there is no configuration yet and `hypernode setup` has noted the address of its page,
/// returns a configuration with that address and the data directory.
fn waiting_setup(global: &GlobalOptions) -> Result<Option<Layers>, CommandError> {
    let installed = Path::new(config::FILE);
    let here = Path::new(config::CONFIG_FILE_NAME);
    let files = match &global.config {
        _ if global.api.is_some() => Vec::new(),
        Some(dir) if dir.is_dir() => vec![dir.join(here)],
        Some(file) => vec![file.clone()],
        None => vec![installed.to_owned(), here.to_owned()],
    };
    if files.iter().any(|file| file.exists()) {
        return Ok(None);
    }

    let mut waiting = files.iter().filter_map(|file| {
        let data_dir = if file == installed {
            settings::DATA_DIR.into()
        } else {
            std::path::absolute(folder_of(file).join(DATA_DIR_NAME)).ok()?
        };
        Some((file, setup::address(&data_dir)?, data_dir))
    });
    let Some((file, at, data_dir)) = waiting.next() else { return Ok(None) };

    let mut raw = Raw::default();
    raw.set_by_flag("setup", SettingKey::Http, Some(at.to_string()));
    raw.set_by_flag("setup", SettingKey::DataDir, Some(data_dir.to_string_lossy().into_owned()));
    Layers::of(raw, Some(file)).map(Some)
}

/// A QR code as text, two squares in each character. The ink is the light part, as most terminals
/// are dark.
fn qr_lines(code: &QrCode) -> Vec<String> {
    let coordinates = -QR_BORDER_MODULES..code.size() + QR_BORDER_MODULES;
    let mut lines = Vec::new();
    for y in coordinates.clone().step_by(2) {
        lines.push(coordinates.clone().map(|x| qr_character(code, x, y)).collect());
    }
    lines
}

/// The character for the square at `x` and `y`, and the one below it.
fn qr_character(code: &QrCode, x: i32, y: i32) -> char {
    match (code.get_module(x, y), code.get_module(x, y + 1)) {
        (false, false) => '█',
        (false, true) => '▀',
        (true, false) => '▄',
        (true, true) => ' ',
    }
}
