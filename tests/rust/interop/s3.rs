//! Archives in MinIO.

use std::fs;
use std::net::{TcpListener, TcpStream};
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use hypernode_core::types::hex;
use serde_json::Value;
use sha2::{Digest, Sha256};

use super::{Mesh, json, program, seal, wait_until};
use crate::harness::process::NodeProcess;

const URL: &str = "s3://bucket/my nodes/ä+1";
const SECRET: &str = r#"dummy "secret"\/+"#;
const NODES: usize = 4;

/// A server on loopback, with one bucket.
struct Minio {
    folder: tempfile::TempDir,
    address: String,
}

impl Minio {
    fn new() -> Minio {
        let folder = tempfile::tempdir_in("/dev/shm").unwrap();
        // MinIO treats each directory as a bucket.
        fs::create_dir_all(folder.path().join("data/bucket")).unwrap();
        Minio {
            folder,
            address: TcpListener::bind("127.0.0.1:0").unwrap().local_addr().unwrap().to_string(),
        }
    }

    fn start(&self, mesh: &Mesh) -> NodeProcess {
        let mut server = Command::new(program("MINIO"));
        server
            .args(["server", "--address", &self.address, "--certs-dir", "certs", "data"])
            .current_dir(self.folder.path());
        server.envs([
            ("MINIO_ROOT_USER", "dummy"),
            ("MINIO_ROOT_PASSWORD", SECRET),
            ("MINIO_UPDATE", "off"),
            ("MINIO_BROWSER", "off"),
        ]);
        let server =
            NodeProcess(server.stdout(Stdio::null()).stderr(Stdio::null()).spawn().unwrap());
        let is_ready =
            || self.code(mesh, 9, &["restore", "s3://bucket/nothing"]) == "archive_missing";
        wait_until("MinIO is ready", || TcpStream::connect(&self.address).is_ok() && is_ready());
        server
    }

    fn command(&self, mesh: &Mesh, node: usize, arguments: &[&str]) -> Command {
        let mut command = mesh.command(node, &[&["archive"], arguments, &["--json"]].concat());
        command.envs([("AWS_ACCESS_KEY_ID", "dummy"), ("AWS_SECRET_ACCESS_KEY", SECRET)]);
        command.env("AWS_ENDPOINT_URL", format!("http://{}", self.address)).stdout(Stdio::piped());
        command
    }

    fn run(&self, mesh: &Mesh, node: usize, arguments: &[&str]) -> Value {
        json(&self.command(mesh, node, arguments).output().unwrap())
    }

    /// Runs a command and returns its error code, or an empty string if it succeeds.
    fn code(&self, mesh: &Mesh, node: usize, arguments: &[&str]) -> String {
        self.run(mesh, node, arguments)["error"]["code"].as_str().unwrap_or_default().to_owned()
    }

    /// Sends a request whose body, if any, is among the options. Returns the answer.
    fn curl(&self, path: &str, options: &[&str], body: &str) -> String {
        let digest = format!("x-amz-content-sha256: {}", hex::encode(&Sha256::digest(body)));
        let mut curl = Command::new("curl");
        curl.args([
            "-sS",
            "--fail-with-body",
            "--aws-sigv4",
            "aws:amz:us-east-1:s3",
            "-H",
            &digest,
        ]);
        curl.args([
            "--user",
            &format!("dummy:{SECRET}"),
            &format!("http://{}/{path}", self.address),
        ]);
        let output = curl.args(options).output().unwrap();
        assert!(output.status.success(), "{output:?}");
        String::from_utf8(output.stdout).unwrap()
    }

    fn segments(&self) -> usize {
        fs::read_dir(self.folder.path().join("data/bucket/my nodes/ä+1/segments"))
            .map_or(0, Iterator::count)
    }
}

/// Four members that have written a record in each round, and are stopped.
fn past(rounds: u64) -> Mesh {
    let mut mesh = Mesh::new(NODES, 1, 2, rounds);
    for round in 0..rounds {
        mesh.write(0, format!("{round:0>1000}"));
        mesh.pass(1);
    }
    (0..NODES).for_each(|node| mesh.close(node));
    mesh
}

fn start_all(mesh: &Mesh) -> Vec<NodeProcess> {
    (0..NODES).map(|node| mesh.start(node, &[])).collect()
}

fn delete(dir: &Path) {
    fs::remove_dir_all(dir).unwrap();
}

#[test]
fn network_seals_again_from_an_archive_of_more_than_a_thousand_objects() {
    let (mesh, minio) = (past(1_100), Minio::new());
    let (server, nodes) = (minio.start(&mesh), start_all(&mesh));
    let push = ["push", URL, "--object-kib", "1"];
    let wrong =
        minio.command(&mesh, 0, &push).env("AWS_SECRET_ACCESS_KEY", "wrong").output().unwrap();
    assert_eq!(wrong.status.code(), Some(77), "{}", json(&wrong));
    assert_eq!(
        minio.command(&mesh, 0, &["push", "s3://other"]).output().unwrap().status.code(),
        Some(66)
    );

    let pushing = minio.command(&mesh, 0, &push).spawn().unwrap();
    wait_until("half of a push", || minio.segments() >= 500);
    drop(server);
    assert_eq!(pushing.wait_with_output().unwrap().status.code(), Some(69));
    let server = minio.start(&mesh);
    assert_eq!(minio.code(&mesh, 9, &["restore", URL]), "archive_missing");
    let first = minio.run(&mesh, 0, &push);
    let [segments, sent] = ["segments", "objects_sent"].map(|key| first[key].as_u64().unwrap());
    assert!(segments > 1_000 && sent < segments - 450, "{first}");

    wait_until("more seals", || seal(&mesh, 1) > first["seal"].as_u64().unwrap() + 1);
    drop(nodes);
    // The members may have stopped in the middle of a seal. The one with the newest seal must push.
    let pushes = (0..NODES).map(|node| minio.run(&mesh, node, &push));
    let mut pushes: Vec<_> = pushes.filter(|it| it["error"].is_null()).collect();
    for it in &pushes {
        assert!(it["objects_sent"].as_u64() < Some(segments / 10), "{it}");
    }
    let last = pushes.pop().unwrap();

    (0..NODES).for_each(|node| delete(&mesh.dir(node).join("data")));
    let restoring = minio.command(&mesh, 0, &["restore", URL]).spawn().unwrap();
    wait_until("the start of a restore", || mesh.dir(0).join("data/chain/incoming").exists());
    drop(server);
    assert_eq!(restoring.wait_with_output().unwrap().status.code(), Some(69));
    assert!(!mesh.dir(0).join("data/chain/data.mdb").exists());
    let _server = minio.start(&mesh);
    for node in 0..NODES {
        assert_eq!(minio.run(&mesh, node, &["restore", URL])["seal"], last["seal"]);
    }
    let _nodes = start_all(&mesh);
    wait_until("new seals", || {
        (0..NODES).all(|node| seal(&mesh, node) > last["seal"].as_u64().unwrap() + 2)
    });
    assert!(mesh.run(NODES - 1, &["read", "--from", "1"]).stdout.len() > 1_090_000);
}

#[test]
fn bucket_with_object_lock_takes_an_archive_and_keeps_two_snapshots() {
    let (mut mesh, minio) = (Mesh::with_rules_2(20), Minio::new());
    let (_server, url) = (minio.start(&mesh), "s3://locked/my nodes");
    minio.curl("locked", &["-X", "PUT", "-H", "x-amz-bucket-object-lock-enabled: true"], "");
    let rule = "<ObjectLockConfiguration><ObjectLockEnabled>Enabled</ObjectLockEnabled><Rule><DefaultRetention>\
                <Mode>COMPLIANCE</Mode><Days>1</Days></DefaultRetention></Rule></ObjectLockConfiguration>";
    minio.curl("locked?object-lock=", &["-X", "PUT", "--data-binary", rule], rule);
    let mut file = PathBuf::new();
    for calls in 1..=4 {
        file = mesh.call_and_hold_snapshot(calls, &calls.to_be_bytes());
        let pushed = minio.run(&mesh, 0, &["push", url]);
        assert_eq!(pushed["objects_sent"], 3, "a segment, the snapshot and the head: {pushed}");
    }
    let listed = minio.curl("locked?list-type=2", &[], "");
    assert_eq!(listed.matches("/snapshots/").count(), 2, "{listed}");
    assert_eq!(minio.code(&mesh, 1, &["check", url]), "");
    assert_eq!(minio.code(&mesh, 1, &["restore", url]), "");
    assert_eq!(fs::read(mesh.dir(1).join(file)).unwrap(), 4_u64.to_be_bytes());
    let refused = minio.run(&mesh, 0, &["push", "s3://other"]);
    assert!(refused["error"]["message"].as_str().unwrap().ends_with("bucket does not exist"));
}

#[test]
fn members_go_on_from_an_old_archive_once_they_give_up_their_votes() {
    let (mesh, minio) = (past(20), Minio::new());
    let (_server, nodes) = (minio.start(&mesh), start_all(&mesh));
    let pushed = minio.run(&mesh, 0, &["push", URL])["seal"].as_u64().unwrap();
    wait_until("seals that will be lost", || (0..NODES).all(|node| seal(&mesh, node) > pushed + 3));
    drop(nodes);
    for node in 0..NODES {
        delete(&mesh.dir(node).join("data"));
        assert!(minio.run(&mesh, node, &["restore", URL])["voted_on"].as_u64() > Some(pushed + 3));
        delete(&mesh.dir(node).join("sign"));
        assert!(mesh.run(node, &["sign-state", "wait"]).status.success());
    }
    let _nodes = start_all(&mesh);
    wait_until("new seals", || (0..NODES).all(|node| seal(&mesh, node) > pushed + 1));
}
