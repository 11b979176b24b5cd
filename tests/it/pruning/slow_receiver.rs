//! Exports and pushes whose receiver is slow or refuses. `tests/interop/s3.rs` has a real S3
//! server.

#![allow(clippy::disallowed_methods, reason = "a server runs beside the command")]

use std::fs;
use std::io::{BufRead, BufReader, Read, Write};
use std::net::TcpListener;
use std::process::{Child, Stdio};

use hypernode_core::types::hash::hash;

use super::{assert_valid, json};
use crate::mesh::Mesh;

/// A founder with so many records of 57,600 bytes, which compress to half of that at best.
fn with_long_records(count: u64) -> Mesh {
    let mut mesh = Mesh::with_rules_2(100);
    for record in 0..count {
        let word = |it: u64| hash("text", &[&(900 * record + it).to_be_bytes()]).to_string();
        mesh.write(0, (0..900).map(word).collect());
        (record % 10 == 9).then(|| mesh.pass(1));
    }
    mesh
}

#[test]
fn export_into_a_stalled_pipe_does_not_grow_the_database() {
    // Both are more than a pipe holds. The first is read in one transaction, and the second in
    // many.
    for records in [10, 100] {
        let mut mesh = with_long_records(records);
        let mut export = mesh.command(0, &["db", "export"]);
        let mut export = export.stdout(Stdio::piped()).stderr(Stdio::null()).spawn().unwrap();
        let (mut pipe, mut bytes) = (export.stdout.take().unwrap(), vec![0]);
        pipe.read_exact(&mut bytes).unwrap();
        let file = mesh.dir(0).join("data/chain/data.mdb");
        let before = fs::metadata(&file).unwrap().len();
        for number in 0..60 {
            mesh.write(0, format!("record {number}"));
            mesh.pass(1);
        }
        let grown = fs::metadata(&file).unwrap().len() - before;
        assert!(grown < 2 << 20, "{grown} bytes beside {records} records");
        pipe.read_to_end(&mut bytes).unwrap();
        assert!(export.wait().unwrap().success());
        assert_eq!(bytes.len() > 2 << 20, records == 100);
        fs::write(mesh.dir(1).join("export"), bytes).unwrap();
        assert!(mesh.run(1, &["db", "import", "export"]).status.success());
        assert_valid(&mesh, 1);
    }
}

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
