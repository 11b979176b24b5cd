//! Archives in a real MinIO. `tests/rust/interop/run` provides that, and runs this.

#![allow(clippy::unwrap_used, clippy::panic, reason = "what fails here fails the test")]
#![allow(
    clippy::disallowed_methods,
    reason = "processes are waited for, and the script names the programs"
)]

use std::process::Output;
use std::time::{Duration, Instant};

use serde_json::{Value, json};

use harness::mesh::Mesh;

#[path = "../harness/lib.rs"]
mod harness;
mod s3;

const PATIENCE: Duration = Duration::from_secs(180);

fn program(variable: &str) -> String {
    std::env::var(variable)
        .unwrap_or_else(|_| panic!("{variable} is not set: run tests/rust/interop/run"))
}

fn wait_until(what: &str, mut is_so: impl FnMut() -> bool) {
    let start = Instant::now();
    while !is_so() {
        assert!(start.elapsed() < PATIENCE, "{what}: not within {PATIENCE:?}");
        std::thread::sleep(Duration::from_millis(50));
    }
}

fn json(output: &Output) -> Value {
    serde_json::from_slice(&output.stdout)
        .unwrap_or_else(|_| json!(String::from_utf8_lossy(&output.stderr)))
}

fn seal(mesh: &Mesh, node: usize) -> u64 {
    let status = mesh.get(node, "/v1/status").map(|(_, status)| status).unwrap_or_default();
    status["seal"]["adopted"].as_u64().unwrap_or(0)
}
