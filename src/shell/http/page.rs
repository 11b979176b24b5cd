//! The files of the front end in `src/page`, which are compiled into the program.

use std::sync::LazyLock;

macro_rules! include_files {
    ($($name:literal,)*) => {
        &[$(($name, include_str!(concat!("../../page/", $name)))),*]
    };
}

pub(crate) const PUBLIC_LIST_PATH: &str = "/masternodes";

/// The name and the content of each file that is served.
static FILES: &[(&str, &str)] = include_files![
    "advice.js",
    "alerts.js",
    "api.js",
    "backup.js",
    "base.css",
    "before-node.js",
    "blake2b.js",
    "board-name.js",
    "cards.css",
    "chain.js",
    "change.js",
    "decisions.js",
    "directory.js",
    "format.js",
    "guide.js",
    "health.js",
    "history.js",
    "home.js",
    "icon.svg",
    "income.js",
    "invite.js",
    "keys.js",
    "leave.js",
    "list.js",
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
    "network-state.js",
    "picture.js",
    "plot.js",
    "publishers.js",
    "qr.js",
    "reconnect.js",
    "records.js",
    "registration.js",
    "rescue.js",
    "round.js",
    "settings.js",
    "setup-form.js",
    "setup-restore.js",
    "setup.css",
    "setup.js",
    "stamp.js",
    "status.js",
    "steps.js",
    "tools.css",
    "tools.js",
    "ui.js",
    "update.js",
    "vendor/standalone.module.js",
    "ways.js",
];

/// The pages, each with the name of its HTML file.
static PAGES: LazyLock<[(&str, String); 5]> = LazyLock::new(|| {
    let json = |path| format!(r#"The same figures are available <a href="{path}">as JSON</a>."#);
    let health = r#"Without it, <a href="health">health</a> says whether the node is well."#;
    let list = json("overview/masternodes");
    [
        ("index.html", frame("main", "hypernode", "cards tools masternode", health)),
        ("status.html", frame("status", "Status", "cards", &json("overview/monitors"))),
        ("list.html", frame("list", "Masternodes", "cards masternode", &list)),
        ("setup.html", frame("setup", "Set up hypernode", "setup", "")),
        ("rescue.html", frame("rescue", "Repair hypernode", "setup", "")),
    ]
});

/// The HTML that loads the script `name`. `fallback` is for browsers without JavaScript.
fn frame(name: &str, title: &str, styles: &str, fallback: &str) -> String {
    let link = |it| format!(r#"<link rel="stylesheet" href="page/{it}.css" />"#);
    let links: String = ["base"].into_iter().chain(styles.split(' ')).map(link).collect();
    let html = include_str!("../../page/frame.html").replace("<!-- styles -->", &links);
    html.replace("$name", name).replace("$title", title).replace("$fallback", fallback)
}

/// Where to send a browser that asks for a page with a slash at the end. The page cannot be served
/// there, because its links are relative. So is the result, since a proxy may have added a prefix.
pub(crate) fn find_redirect(path: &str) -> Option<&'static str> {
    match path {
        "/status/" => Some("../status"),
        "/masternodes/" => Some("../masternodes"),
        _ => None,
    }
}

/// The media type and the text of the file at a path.
pub(crate) fn file(path: &str) -> Option<(&'static str, &'static str)> {
    let name = match path {
        "/" => "index.html",
        "/status" => "status.html",
        PUBLIC_LIST_PATH => "list.html",
        _ => path.strip_prefix("/page/")?,
    };
    let pages = PAGES.iter().map(|(name, html)| (*name, html.as_str()));
    let (_, text) = FILES.iter().copied().chain(pages).find(|(it, _)| *it == name)?;
    let kind = match name.rsplit_once('.').map(|(_, ending)| ending) {
        Some("html") => "text/html; charset=utf-8",
        Some("css") => "text/css; charset=utf-8",
        Some("js" | "mjs") => "text/javascript; charset=utf-8",
        Some("svg") => "image/svg+xml",
        Some(_) | None => "text/plain; charset=utf-8",
    };
    Some((kind, text))
}
