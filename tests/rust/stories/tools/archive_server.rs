//! Pushes, with curl, to a server that refuses. `tests/rust/interop/s3.rs` has a real S3 server.

use std::fs;
use std::io::{BufRead, BufReader, Write};
use std::net::TcpListener;
use std::process::{Child, Stdio};

use crate::harness::mesh::Mesh;
use crate::harness::past::json;

#[test]
fn server_that_refuses_to_tell_whether_a_segment_is_there_is_no_damage() {
    let mut mesh = Mesh::new(1, 1_200, 2, 5);
    mesh.pass(5);
    assert!(mesh.run(0, &["archive", "push", "archive"]).status.success());
    let head = fs::read(mesh.dir(0).join("archive/head.zst")).unwrap();
    let pushes = [(403, 77), (429, 69), (503, 69)].map(|(status, exit)| {
        let head = head.clone();
        let server = serve(move |request| match request.starts_with("GET /bucket/head.zst") {
            true => (200, head.clone()),
            false => (status, error("NotNow")),
        });
        (push_to(&mesh, &server), status, exit)
    });
    for (push, status, exit) in pushes {
        let output = push.wait_with_output().unwrap();
        let message = format!("s3://bucket: the server answers {status} NotNow: Come back later");
        assert_eq!(json(&output)["error"]["message"], message);
        assert_eq!(output.status.code(), Some(exit));
    }
}

#[test]
fn each_upload_has_the_checksum_that_amazon_wants_for_object_lock() {
    let mut mesh = Mesh::new(1, 1_200, 2, 5);
    mesh.pass(5);
    let server = serve(|request| match request.starts_with("PUT") {
        true if request.contains("Content-MD5: ") => (200, Vec::new()),
        true => (400, error("InvalidRequest")),
        false => (404, error("NoSuchKey")),
    });
    let output = push_to(&mesh, &server).wait_with_output().unwrap();
    assert_eq!(json(&output)["objects_sent"], 2, "{output:?}");
}

fn push_to(mesh: &Mesh, server: &str) -> Child {
    let mut push =
        mesh.command(0, &["archive", "push", "s3://bucket", "--endpoint", server, "--json"]);
    push.envs([("AWS_ACCESS_KEY_ID", "dummy"), ("AWS_SECRET_ACCESS_KEY", "dummy")]);
    push.env("no_proxy", "*").stdout(Stdio::piped()).spawn().unwrap()
}

fn error(code: &str) -> Vec<u8> {
    format!("<Error><Code>{code}</Code><Message>Come back later.</Message></Error>").into_bytes()
}

/// Starts a server, and returns its URL. `answer` gets the head of each request, and returns a
/// status and a body.
fn serve(answer: impl Fn(&str) -> (u16, Vec<u8>) + Send + 'static) -> String {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let url = format!("http://{}", listener.local_addr().unwrap());
    std::thread::spawn(move || {
        for mut stream in listener.incoming().flatten() {
            let lines = BufReader::new(&stream).lines().map_while(Result::ok);
            let request: String = lines.take_while(|it| !it.is_empty()).collect();
            let (status, body) = answer(&request);
            let length = body.len();
            write!(
                stream,
                "HTTP/1.1 {status} X\r\nConnection: close\r\nContent-Length: {length}\r\n\r\n"
            )
            .unwrap();
            stream.write_all(if request.starts_with("HEAD") { &[] } else { &body }).unwrap();
            // Closing with unread bytes makes a reset, which would overtake the answer.
            let _ = std::io::copy(&mut stream, &mut std::io::sink());
        }
    });
    url
}
