//! The files of the front end in `crates/node/page`, which are compiled into the program.

use std::cell::{OnceCell, RefCell};
use std::collections::BTreeMap;
use std::io::Write;
use std::sync::LazyLock;

use flate2::Compression;
use flate2::write::GzEncoder;
use hyper::HeaderMap;
use hyper::body::Bytes;
use hyper::header::ACCEPT_ENCODING;
use hypernode_core::types::hash::hash;
use hypernode_core::types::hex;

macro_rules! include_files {
    ($($name:literal,)*) => {
        &[$(($name, include_str!(concat!("../../page/", $name)))),*]
    };
}

/// Where visitors find the public list.
pub const PUBLIC_LIST_PATH: &str = "/masternodes";

/// The memory of all files once they are compressed, which leaves less than half of each.
pub(crate) const COMPRESSED_BYTES_MAX: usize = 192 * 1024;

/// The name and the content of each file that is served.
static FILES: &[(&str, &str)] = include_files![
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
    "list.js",
    "live.js",
    "login.js",
    "main.js",
    "maintainer.js",
    "masternode.css",
    "masternode.js",
    "members.js",
    "membership.js",
    "monitor-words.js",
    "needs.js",
    "network-state.js",
    "notices.js",
    "picture.js",
    "plot.js",
    "publishers.js",
    "qr.js",
    "recipes.js",
    "reconnect.js",
    "records.js",
    "registration.js",
    "rescue.js",
    "round.js",
    "screens.js",
    "settings.js",
    "setup-form.js",
    "setup-restore.js",
    "setup.css",
    "setup.js",
    "stamp.js",
    "steps.js",
    "tax-export.js",
    "tools.css",
    "tools.js",
    "ui.js",
    "update.js",
    "vendor/standalone.module.js",
    "ways.js",
];

/// The pages, each with the name of its HTML file.
static PAGES: LazyLock<[(&str, String); 4]> = LazyLock::new(|| {
    let health = r#"Without it, <a href="health">health</a> says whether the node is well."#;
    let list = link_to_json("overview/masternodes");
    [
        ("index.html", frame("main", "hypernode", "cards tools masternode", health)),
        ("list.html", frame("list", "Masternodes", "cards masternode", &list)),
        ("setup.html", frame("setup", "Set up hypernode", "setup", "")),
        ("rescue.html", frame("rescue", "Repair hypernode", "setup", "")),
    ]
});

/// The HTML that loads the script `name`. `fallback` is for browsers without JavaScript.
pub fn frame(name: &str, title: &str, styles: &str, fallback: &str) -> String {
    let styles = ["base"].into_iter().chain(styles.split(' '));
    let links: String = styles
        .map(|style| format!(r#"<link rel="stylesheet" href="page/{style}.css" />"#))
        .collect();
    let html = include_str!("../../page/frame.html").replace("<!-- styles -->", &links);
    html.replace("$name", name).replace("$title", title).replace("$fallback", fallback)
}

/// What a page of figures says to a browser without JavaScript.
pub fn link_to_json(path: &str) -> String {
    format!(r#"The same figures are available <a href="{path}">as JSON</a>."#)
}

/// What an application adds to the page.
pub struct Screen {
    /// The name and the content of each file. The first is a script whose default export is a
    /// `Screen` of `screens.js`. A file `NAME.html` is for the route `/NAME`.
    pub files: Vec<(&'static str, Bytes)>,
}

/// The files of the page, with those of the applications.
///
/// A page loads them from a directory that is named after their hash. So a browser may keep them for
/// ever, and still gets the new ones after an update.
#[derive(Default)]
pub struct PageFiles {
    added: Vec<(&'static str, Bytes)>,
    directory: OnceCell<String>,
    /// The files that have been asked for with compression, by name.
    compressed: RefCell<BTreeMap<String, Bytes>>,
}

/// A file as it is sent to one client.
pub struct PageFile {
    pub(crate) media_type: &'static str,
    pub(crate) bytes: Bytes,
    pub(crate) is_compressed: bool,
    /// Whether its path will never lead to other content.
    pub(crate) is_immutable: bool,
}

impl PageFiles {
    /// Replaces `screens.js` by a script that loads these screens.
    pub(crate) fn with_screens(screens: impl Iterator<Item = Screen>) -> PageFiles {
        let mut added = Vec::new();
        let mut imports = String::new();
        let mut names = Vec::new();
        for (number, Screen { files }) in screens.enumerate() {
            imports += &format!("import screen{number} from \"./{}\";\n", files[0].0);
            names.push(format!("screen{number}"));
            added.extend(files);
        }

        let script = format!("{imports}export const SCREENS = [{}];\n", names.join(", "));
        added.push(("screens.js", script.into()));
        PageFiles { added, ..PageFiles::default() }
    }

    /// The file at a path, for a request with these headers.
    pub fn find(&self, path: &str, headers: &HeaderMap) -> Option<PageFile> {
        let hashed = path.strip_prefix('/').and_then(|rest| rest.strip_prefix(self.directory()));
        let name = match path {
            "/" => "index.html",
            PUBLIC_LIST_PATH => "list.html",
            _ => match hashed.or(path.strip_prefix("/page/")) {
                Some(name) => name,
                None => &format!("{}.html", path.strip_prefix('/')?),
            },
        };

        let mut bytes = self.content(name)?;
        let is_compressed = accepts_gzip(headers);
        if is_compressed {
            let mut compressed = self.compressed.borrow_mut();
            bytes = compressed.entry(name.to_owned()).or_insert_with(|| gzip(&bytes)).clone();
        }
        Some(PageFile {
            media_type: media_type(name),
            bytes,
            is_compressed,
            is_immutable: hashed.is_some(),
        })
    }

    fn content(&self, name: &str) -> Option<Bytes> {
        let (_, bytes) = self.all().find(|(file, _)| *file == name)?;
        if !name.ends_with(".html") {
            return Some(bytes);
        }

        let html = String::from_utf8_lossy(&bytes);
        Some(html.replace("\"page/", &format!("\"{}", self.directory())).into())
    }

    /// Each file with its name. Those of applications come first, since they replace ours.
    fn all(&self) -> impl Iterator<Item = (&'static str, Bytes)> {
        let pages = PAGES.iter().map(|(name, html)| (*name, html.as_str()));
        let own = FILES.iter().copied().chain(pages).map(|(name, text)| (name, text.into()));
        self.added.iter().cloned().chain(own)
    }

    fn directory(&self) -> &str {
        self.directory.get_or_init(|| {
            let digests = self.all().flat_map(|(name, bytes)| hash(name, &[&bytes]).0);
            let digest = hash("page", &[&Vec::from_iter(digests)]);
            format!("page/{}/", hex::encode(&digest.0[..8]))
        })
    }

    /// Where to send a browser that asks for a page with a slash at the end. The page cannot be
    /// served there, because its links are relative. The returned location is relative too, since a
    /// proxy may have added a prefix.
    pub(crate) fn find_redirect(&self, path: &str) -> Option<String> {
        let page = path.strip_suffix('/')?;
        let name = page.strip_prefix('/')?;
        let is_added = self.added.iter().any(|(file, _)| file.strip_suffix(".html") == Some(name));
        (is_added || page == PUBLIC_LIST_PATH).then(|| format!("../{name}"))
    }
}

fn accepts_gzip(headers: &HeaderMap) -> bool {
    let accepted = headers.get(ACCEPT_ENCODING).and_then(|header| header.to_str().ok());
    accepted.is_some_and(|codings| codings.split(',').any(|coding| coding.trim() == "gzip"))
}

fn gzip(bytes: &[u8]) -> Bytes {
    let mut encoder = GzEncoder::new(Vec::new(), Compression::best());
    let compressed = encoder.write_all(bytes).and_then(|()| encoder.finish());
    compressed.expect("it writes to memory").into_boxed_slice().into()
}

fn media_type(name: &str) -> &'static str {
    match name.rsplit_once('.').map(|(_, ending)| ending) {
        Some("html") => "text/html; charset=utf-8",
        Some("css") => "text/css; charset=utf-8",
        Some("js" | "mjs") => "text/javascript; charset=utf-8",
        Some("svg") => "image/svg+xml",
        Some(_) | None => "text/plain; charset=utf-8",
    }
}

#[cfg(test)]
mod tests {
    use flate2::read::GzDecoder;

    use super::*;

    fn text(files: &PageFiles, path: &str) -> Option<String> {
        files.find(path, &HeaderMap::new()).map(|it| String::from_utf8(it.bytes.to_vec()).unwrap())
    }

    #[test]
    fn screen_of_an_application_is_loaded_by_the_page_and_may_bring_its_own() {
        let screen = Screen { files: vec![("a.js", "script".into()), ("b.html", "page".into())] };
        let files = PageFiles::with_screens([screen].into_iter());

        let loader = "import screen0 from \"./a.js\";\nexport const SCREENS = [screen0];\n";
        assert_eq!(text(&files, "/page/screens.js").unwrap(), loader);
        assert_eq!(text(&files, "/page/a.js").unwrap(), "script");
        assert_eq!(text(&files, "/b").unwrap(), "page");
        assert_eq!(files.find_redirect("/b/").unwrap(), "../b");
    }

    #[test]
    fn browser_keeps_the_files_until_one_of_them_changes() {
        let with = |text: &'static str| {
            PageFiles::with_screens([Screen { files: vec![("a.js", text.into())] }].into_iter())
        };
        let (old, new) = (with("old"), with("new"));
        let script = format!("{}main.js", old.directory());
        let is_kept = |files: &PageFiles, path: &str| {
            files.find(path, &HeaderMap::new()).map(|it| it.is_immutable)
        };

        assert!(text(&old, "/").unwrap().contains(&format!("src=\"{script}\"")));
        assert_eq!(is_kept(&old, &format!("/{script}")), Some(true));
        assert_eq!(
            (is_kept(&old, "/"), is_kept(&old, "/page/main.js")),
            (Some(false), Some(false))
        );
        assert_eq!(is_kept(&new, &format!("/{script}")), None);
    }

    #[test]
    fn file_is_compressed_only_for_a_client_that_accepts_it() {
        let files = PageFiles::default();
        let find = |accepted: &str| {
            let headers = HeaderMap::from_iter([(ACCEPT_ENCODING, accepted.parse().unwrap())]);
            files.find("/page/main.js", &headers).unwrap()
        };

        let unpacked = std::io::read_to_string(GzDecoder::new(&*find("br, gzip").bytes)).unwrap();
        assert_eq!(Some(unpacked), text(&files, "/page/main.js"));
        assert!(!find("identity").is_compressed && !find("gzip;q=0").is_compressed);
    }

    #[test]
    fn node_without_applications_has_none_of_their_files() {
        let files = PageFiles::with_screens([].into_iter());

        assert_eq!(text(&files, "/page/screens.js").unwrap(), "export const SCREENS = [];\n");
        assert_eq!((text(&files, "/page/a.js"), files.find_redirect("/b/")), (None, None));
    }
}
