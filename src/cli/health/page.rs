//! `page`: a link that logs a browser in to the node's page.

use std::path::PathBuf;

use argh::{ArgsInfo, FromArgs};
use hypernode_core::types::endpoint::{Endpoint, Family};
use qrcodegen::{QrCode, QrCodeEcc};
use serde::Serialize;

use crate::base::exit::Exit;
use crate::base::failure::{CommandResult, Failure};
use crate::base::text::output::{Output, print_stderr};
use crate::cli::maintain::token::{NO_HTTP_PORT_ADVICE, TokenStore};
use crate::shell::net::discovery::route;

/// The prefix of the names of the tokens in links. A number follows it.
const TOKEN_PREFIX: &str = "page-";
/// The most links that work at once. A further one revokes the oldest.
const LOGIN_LINKS_MAX: usize = 32;
/// The light border around a QR code, in its squares.
const QR_BORDER_MODULES: i32 = 2;

/// Print a link that logs a browser in to the node's page, and its QR code for a phone. Whoever has
/// the link can write, vote and invite.
#[derive(FromArgs, ArgsInfo, Debug)]
#[argh(subcommand, name = "page")]
pub(crate) struct Page {
    /// configuration of the node
    #[argh(option)]
    pub config: Option<PathBuf>,

    /// unix socket of the node, instead
    #[argh(option)]
    pub api: Option<PathBuf>,

    /// a link that can only read
    #[argh(switch)]
    pub read_only: bool,

    /// where the browser finds the page, such as https://node.example.org behind a proxy; that name
    /// must be in http_names
    #[argh(option)]
    pub url: Option<String>,

    /// print one JSON object
    #[argh(switch)]
    pub json: bool,
}

#[derive(Serialize)]
struct Report {
    link: String,
    /// The name of the link's token, for `token revoke`.
    name: String,
    write: bool,
}

impl Page {
    /// Makes a token, and prints the link with it.
    pub(crate) fn run(self, out: &mut Output) -> CommandResult {
        let store = TokenStore::via_api_or_file(self.api.as_deref(), self.config.as_deref())?;
        let is_url =
            |url: &str| ["http://", "https://"].iter().any(|it| url.trim().starts_with(it));
        if !self.url.as_deref().is_none_or(is_url) {
            return Err(Failure::usage("--url begins with https:// or http://"));
        }
        let known = store.list()?;
        let at = known.http.ok_or_else(|| {
            Failure::new(
                Exit::Configuration,
                "no_page",
                "this node has no HTTP port, and so no page",
            )
            .action(NO_HTTP_PORT_ADVICE)
        })?;
        let number = |name: &str| name.strip_prefix(TOKEN_PREFIX)?.parse::<u32>().ok();
        let links: Vec<u32> = known.tokens.iter().filter_map(|token| number(&token.name)).collect();
        let next = links.iter().max().map_or(1, |last| u64::from(*last) + 1);
        let made = store.add(&format!("{TOKEN_PREFIX}{next}"), !self.read_only, false)?;
        if let Some(oldest) = links.first().filter(|_| links.len() >= LOGIN_LINKS_MAX) {
            store.revoke(&format!("{TOKEN_PREFIX}{oldest}"))?;
            print_stderr(format_args!("the oldest link, {TOKEN_PREFIX}{oldest}, no longer works"));
        }
        // A browser does not send what follows the #, so no log has the token.
        let link = format!("{}/#token={}", self.base_url(at), made.token);
        let report = Report { link, name: made.known.name, write: made.known.write };
        if self.json {
            return out.json("page", &report).map(|()| Exit::Done);
        }
        if matches!(store, TokenStore::File(..)) {
            print_stderr("the node is not running: the link works once it is");
        }
        if at.ip.is_loopback() && self.url.is_none() {
            print_stderr(
                "the link works on this machine only; for a phone, set http = \"home:8080\"",
            );
        }
        if at.ip.is_unspecified() && report.link.starts_with("http://127.") {
            print_stderr("this machine has no route: for a phone, give its address with --url");
        }
        print_stderr(format_args!(
            "keep it secret; `hypernode token revoke {}` ends it",
            report.name
        ));
        let code = QrCode::encode_text(&report.link, QrCodeEcc::Low).ok();
        code.iter().flat_map(qr_lines).try_for_each(|row| out.line(row))?;
        out.line(report.link).map(|()| Exit::Done)
    }

    fn base_url(&self, at: Endpoint) -> String {
        match self.url.as_deref().map(|url| url.trim().trim_end_matches('/')) {
            Some(url) => url.to_owned(),
            None => port_url(at),
        }
    }
}

/// The URL by which other machines reach the HTTP port that listens at `at`.
pub(super) fn port_url(at: Endpoint) -> String {
    // Use an IP address, since some phones cannot resolve NAME.local.
    let own =
        || [Family::V4, Family::V6].into_iter().find_map(|family| route::local_ip(at, family));
    let ip = if at.ip.is_unspecified() { own().unwrap_or([127, 0, 0, 1].into()) } else { at.ip };
    let base_url = format!("http://{}", Endpoint { ip, ..at });
    base_url.strip_suffix(":80").unwrap_or(&base_url).to_owned()
}

/// A QR code as text, two squares in each character. The ink is the light part, as most terminals
/// are dark.
fn qr_lines(code: &QrCode) -> Vec<String> {
    let all = -QR_BORDER_MODULES..code.size() + QR_BORDER_MODULES;
    let sign = |x, y| match (code.get_module(x, y), code.get_module(x, y + 1)) {
        (false, false) => '█',
        (false, true) => '▀',
        (true, false) => '▄',
        (true, true) => ' ',
    };
    all.clone().step_by(2).map(|y| all.clone().map(|x| sign(x, y)).collect()).collect()
}
