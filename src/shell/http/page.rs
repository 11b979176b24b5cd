//! The files of the page, which are inside the program.

mod files;

/// The media type and the text of the file at a path.
pub(crate) fn file(path: &str) -> Option<(&'static str, &'static str)> {
    let name = match path {
        "/" => "index.html",
        "/status" => "status.html",
        _ => path.strip_prefix("/page/")?,
    };
    let (_, text) = files::FILES.iter().find(|(it, _)| *it == name)?;
    let kind = match name.rsplit_once('.').map(|(_, ending)| ending) {
        Some("html") => "text/html; charset=utf-8",
        Some("css") => "text/css; charset=utf-8",
        Some("js" | "mjs") => "text/javascript; charset=utf-8",
        Some("svg") => "image/svg+xml",
        Some(_) | None => "text/plain; charset=utf-8",
    };
    Some((kind, text))
}
