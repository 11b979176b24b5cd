//! `update` downloads from a web server, with apt's helper.

use std::fs::{self};
use std::io::{Read, Write};
use std::net::{TcpListener, TcpStream};
use std::path::Path;
use std::sync::mpsc::{self, Receiver, Sender};

use crate::harness::cli::{bad, good, json, run, stderr};
use crate::harness::publishers::{CONTENT, DEB, ReleaseDir, words};

const MODIFIED: &str = "Mon, 04 Jan 2027 10:00:00 GMT";

#[test]
#[allow(clippy::disallowed_methods, reason = "a server beside the command that waits for it")]
fn release_is_downloaded_from_a_web_server_but_not_without_end() {
    let place = ReleaseDir::new();
    let listener = TcpListener::bind("127.0.0.1:0").expect("a port");
    let address = listener.local_addr().expect("it has one");
    let root = place.path("release");
    // The server thread ends with the process.
    std::thread::spawn(move || listener.incoming().flatten().for_each(|it| serve(it, &root)));
    let source = format!("http://{address}");
    let arguments = place.arguments("check");
    let arguments = [&words(&arguments)[..], &["--source", &source]].concat();
    let found = json(&good(&[&arguments[..], &["--json"]].concat()));
    assert_eq!(found["newer"], true);

    fs::remove_file(place.path("release/release.toml.minisig")).expect("it is there");
    let said = bad(69, &arguments);
    assert!(said.contains("404"), "{said}");
    fs::remove_file(place.path("release/release.toml")).expect("it is there");
    std::os::unix::fs::symlink("/dev/zero", place.path("release/release.toml")).expect("a link");
    let said = bad(69, &arguments);
    assert!(said.contains("larger than"), "{said}");
}

#[test]
fn download_that_was_cut_off_goes_on_where_it_has_stopped() {
    let server = FlakyServer::start();

    assert_eq!(server.download(69, &[&CONTENT[..3]]), [0]);
    assert_eq!(server.download(69, &[&CONTENT[3..5]]), [3]);
    assert_eq!(server.download(0, &[&CONTENT[5..]]), [5]);

    assert_eq!(fs::read(server.place.path("here").join(DEB)).expect("it is there"), CONTENT);
    assert_eq!(server.files(), ["hypernode_99.0.0-1.deb", "release.toml", "release.toml.minisig"]);
}

#[test]
fn download_with_a_wrong_hash_is_deleted() {
    let server = FlakyServer::start();

    assert_eq!(server.download(1, &[b"A PACKAGE"]), [0]);
    assert!(server.files().is_empty());

    // The publishers are not blamed if only the beginning that was kept is wrong.
    assert_eq!(server.download(69, &[b"A P"]), [0]);
    assert_eq!(server.download(0, &[&CONTENT[3..], CONTENT]), [3, 0]);
}

/// A web server that knows ranges. For the package it sends what a test gives it, and hangs up.
struct FlakyServer {
    place: ReleaseDir,
    source: String,
    bodies: Sender<&'static [u8]>,
    offsets: Receiver<usize>,
}

impl FlakyServer {
    #[allow(clippy::disallowed_methods, reason = "a server beside the command that waits for it")]
    fn start() -> FlakyServer {
        let place = ReleaseDir::new();
        let listener = TcpListener::bind("127.0.0.1:0").expect("a port");
        let source = format!("http://{}", listener.local_addr().expect("it has one"));
        let ((bodies, next_body), (asked, offsets)) = (mpsc::channel(), mpsc::channel());

        let root = place.path("release");
        std::thread::spawn(move || {
            for mut stream in listener.incoming().flatten() {
                let request = read_request(&mut stream);
                if !request.contains(".deb ") {
                    send_file(stream, &request, &root);
                    continue;
                }
                let offset = requested_offset(&request);
                asked.send(offset).expect("the test waits");
                send_part(stream, offset, next_body.try_recv().unwrap_or_default());
            }
        });
        FlakyServer { place, source, bodies, offsets }
    }

    /// Runs `update download`, which must end with `code`. Returns the offsets that it asked for.
    fn download(&self, code: i32, bodies: &[&'static [u8]]) -> Vec<usize> {
        bodies.iter().for_each(|it| self.bodies.send(it).expect("the server runs"));
        let (arguments, dir) = (self.place.arguments("download"), self.place.path("here"));
        let options = ["--source", &self.source, "--dir", dir.to_str().expect("it is text")];

        let output = run(&[&words(&arguments)[..], &options].concat());
        assert_eq!(output.status.code(), Some(code), "{}", stderr(&output));
        self.offsets.try_iter().collect()
    }

    fn files(&self) -> Vec<std::ffi::OsString> {
        let entries = fs::read_dir(self.place.path("here")).expect("it is there");
        let mut names = Vec::from_iter(entries.flatten().map(|it| it.file_name()));
        names.sort();
        names
    }
}

/// As with real servers, a range counts only if the client names the file's date.
fn requested_offset(request: &str) -> usize {
    let range = request.lines().find_map(|it| it.strip_prefix("Range: bytes="));
    let offset = range.and_then(|it| it.trim_end_matches('-').parse().ok());
    offset.filter(|_| request.contains(MODIFIED)).unwrap_or(0)
}

fn send_part(mut stream: TcpStream, offset: usize, body: &[u8]) {
    let size = CONTENT.len();
    let status = match offset {
        0 => "200 OK".to_owned(),
        _ => format!("206 Partial Content\r\nContent-Range: bytes {offset}-{}/{size}", size - 1),
    };
    let head = format!(
        "HTTP/1.1 {status}\r\nLast-Modified: {MODIFIED}\r\nContent-Length: {}\r\nConnection: close\r\n\r\n",
        size - offset
    );
    stream.write_all(&[head.as_bytes(), body].concat()).expect("apt waits");
}

fn read_request(stream: &mut TcpStream) -> String {
    let mut request = [0; 4096];
    let length = stream.read(&mut request).unwrap_or(0);
    String::from_utf8_lossy(&request[..length]).into_owned()
}

/// Answers one request.
fn serve(mut stream: TcpStream, root: &Path) {
    let request = read_request(&mut stream);
    send_file(stream, &request, root);
}

/// A device has no length: it is said to be very long.
fn send_file(mut stream: TcpStream, request: &str, root: &Path) {
    let name = request.split(' ').nth(1).unwrap_or_default().trim_start_matches('/');
    let answer = match fs::File::open(root.join(name)) {
        Ok(mut file) => {
            let length =
                file.metadata().map_or(0, |it| if it.is_file() { it.len() } else { 1 << 40 });
            write!(
                stream,
                "HTTP/1.1 200 OK\r\nContent-Length: {length}\r\nConnection: close\r\n\r\n"
            )
            .and_then(|()| std::io::copy(&mut file, &mut stream).map(|_| ()))
        }
        Err(_) => stream
            .write_all(b"HTTP/1.1 404 Not Found\r\nContent-Length: 0\r\nConnection: close\r\n\r\n"),
    };
    // A client may hang up.
    let _ = answer;
}
