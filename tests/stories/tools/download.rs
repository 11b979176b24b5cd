//! `update` downloads from a web server, with apt's helper.

use std::fs::{self};
use std::io::{Read, Write};
use std::net::TcpListener;
use std::path::Path;

use crate::harness::cli::{bad, good, json};
use crate::harness::publishers::{ReleaseDir, words};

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

/// Answers one request. A device has no length: it is said to be very long.
fn serve(mut stream: std::net::TcpStream, root: &Path) {
    let mut request = [0; 4096];
    let length = stream.read(&mut request).unwrap_or(0);
    let request = String::from_utf8_lossy(&request[..length]).into_owned();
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
