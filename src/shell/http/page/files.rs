//! The files of the web page, which are compiled into the program.

/// The name and the content of each file that is served.
pub(crate) const FILES: &[(&str, &str)] = &[
    ("index.html", include_str!("index.html")),
    ("icon.svg", include_str!("icon.svg")),
    ("base.css", include_str!("base.css")),
    ("cards.css", include_str!("cards.css")),
    ("api.js", include_str!("api.js")),
    ("chain.js", include_str!("chain.js")),
    ("decisions.js", include_str!("decisions.js")),
    ("format.js", include_str!("format.js")),
    ("health.js", include_str!("health.js")),
    ("history.js", include_str!("history.js")),
    ("invite.js", include_str!("invite.js")),
    ("keys.js", include_str!("keys.js")),
    ("live.js", include_str!("live.js")),
    ("main.js", include_str!("main.js")),
    ("members.js", include_str!("members.js")),
    ("picture.js", include_str!("picture.js")),
    ("plot.js", include_str!("plot.js")),
    ("records.js", include_str!("records.js")),
    ("round.js", include_str!("round.js")),
    ("ui.js", include_str!("ui.js")),
    ("vendor/standalone.module.js", include_str!("vendor/standalone.module.js")),
];
