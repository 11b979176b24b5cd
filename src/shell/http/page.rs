//! The files of the front end in `src/page`, which are compiled into the program.

macro_rules! include_files {
    ($($name:literal,)*) => {
        &[$(($name, include_str!(concat!("../../page/", $name)))),*]
    };
}

/// The name and the content of each file that is served.
static FILES: &[(&str, &str)] = include_files![
    "advice.js",
    "alerts.js",
    "api.js",
    "backup.js",
    "base.css",
    "blake2b.js",
    "cards.css",
    "chain.js",
    "change.js",
    "decisions.js",
    "directory.js",
    "format.js",
    "health.js",
    "history.js",
    "home.js",
    "icon.svg",
    "index.html",
    "invite.js",
    "keys.js",
    "leave.js",
    "live.js",
    "login.js",
    "main.js",
    "masternode.css",
    "masternode.js",
    "members.js",
    "membership.js",
    "monitor-file.js",
    "monitor-form.js",
    "monitor-list.js",
    "monitors.js",
    "needs.js",
    "picture.js",
    "plot.js",
    "publishers.js",
    "qr.js",
    "reconnect.js",
    "records.js",
    "registration.js",
    "rescue.html",
    "rescue.js",
    "round.js",
    "settings.js",
    "setup-form.js",
    "setup-restore.js",
    "setup.css",
    "setup.html",
    "setup.js",
    "stamp.js",
    "status.html",
    "status.js",
    "steps.js",
    "tools.css",
    "tools.js",
    "ui.js",
    "update.js",
    "vendor/standalone.module.js",
    "ways.js",
];

/// The package in `programs/wallet` as one file, which `build.rs` makes.
static WALLET_TOOL: &str = include_str!(concat!(env!("OUT_DIR"), "/bitcoin_ledger.py"));

/// The media type and the text of the file at a path.
pub(crate) fn file(path: &str) -> Option<(&'static str, &'static str)> {
    let name = match path {
        "/" => "index.html",
        "/status" => "status.html",
        // As `text/plain`, some browsers would save it with the ending `.txt`.
        "/page/bitcoin_ledger.py" => return Some(("text/x-python; charset=utf-8", WALLET_TOOL)),
        _ => path.strip_prefix("/page/")?,
    };
    let (_, text) = FILES.iter().find(|(it, _)| *it == name)?;
    let kind = match name.rsplit_once('.').map(|(_, ending)| ending) {
        Some("html") => "text/html; charset=utf-8",
        Some("css") => "text/css; charset=utf-8",
        Some("js" | "mjs") => "text/javascript; charset=utf-8",
        Some("svg") => "image/svg+xml",
        Some(_) | None => "text/plain; charset=utf-8",
    };
    Some((kind, text))
}
