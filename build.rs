//! What the binary knows of its own making: target, commit and date, for `version` and for the
//! clock. A release also gets the options that make it smaller, if its linker knows them.

#![allow(
    clippy::disallowed_methods,
    reason = "cargo speaks to build scripts through the environment"
)]

use std::path::Path;
use std::process::Command;
use std::time::{SystemTime, UNIX_EPOCH};

fn main() {
    println!("cargo:rerun-if-changed=build.rs");
    // Cargo does not know which files the linker reads.
    println!("cargo:rerun-if-changed=boards/no-unwinding.ld");
    println!("cargo:rerun-if-env-changed=SOURCE_DATE_EPOCH");
    let target = std::env::var("TARGET").expect("cargo names the target");
    println!("cargo:rustc-env=HYPERNODE_TARGET={target}");
    // Only a release names its commit: a development build would be made again after every commit.
    if std::env::var("PROFILE").is_ok_and(|profile| profile == "release") {
        shrink_program(&target);
        if let Some(commit) = git(&["rev-parse", "--short=12", "HEAD"]) {
            println!("cargo:rustc-env=HYPERNODE_COMMIT={commit}");
        }
        for reference in ["HEAD".to_owned()].into_iter().chain(git(&["symbolic-ref", "HEAD"])) {
            // cargo would run this each time for a file that is not there (a packed reference).
            let file = git(&["rev-parse", "--git-path", &reference]);
            if let Some(file) = file.filter(|file| Path::new(file).exists()) {
                println!("cargo:rerun-if-changed={file}");
            }
        }
    }
    // The date of the commit, not of the build: the same source gives the same binary. A commit
    // from the future is left out, or the node would not trust the clock of the machine that built
    // it.
    let given = std::env::var("SOURCE_DATE_EPOCH").ok();
    let built = given.or_else(|| git(&["log", "-1", "--format=%ct"])).unwrap_or_default();
    let now = SystemTime::now().duration_since(UNIX_EPOCH).map_or(0, |since| since.as_secs());
    let built = built.parse::<u64>().ok().filter(|built| *built <= now).unwrap_or(0);
    println!("cargo:rustc-env=HYPERNODE_BUILT={built}");
}

/// Merges identical functions, packs relocations, and drops the tables for unwinding: a panic ends
/// the program before anything unwinds (`src/main.rs`). Each option is first tried on an empty
/// program. `boards/build` sets them for its own linker.
fn shrink_program(target: &str) {
    let variable = |name| std::env::var(name).unwrap_or_default();
    let is_plain_build = variable("HOST") == target
        && variable("CARGO_ENCODED_RUSTFLAGS").is_empty()
        && variable("RUSTC_LINKER").is_empty()
        // Debuggers and profilers read the tables.
        && variable("DEBUG") == "false";
    let (directory, source) = (variable("OUT_DIR"), "empty.rs");
    if !is_plain_build
        || std::fs::write(Path::new(&directory).join(source), "fn main() {}").is_err()
    {
        return;
    }
    let script = format!("{}/boards/no-unwinding.ld", variable("CARGO_MANIFEST_DIR"));
    let without_unwinding = format!("-Wl,--no-eh-frame-hdr,-T,{script}");
    for option in ["-Wl,--icf=all", "-Wl,-z,pack-relative-relocs", &without_unwinding] {
        let mut link = Command::new(variable("RUSTC"));
        link.current_dir(&directory).arg(source).arg(format!("-Clink-arg={option}"));
        let run = Command::new(format!("{directory}/empty"));
        if [link, run].iter_mut().all(|it| it.output().is_ok_and(|it| it.status.success())) {
            println!("cargo:rustc-link-arg-bins={option}");
        }
    }
}

/// What git says, in a checkout and where there is a git.
fn git(arguments: &[&str]) -> Option<String> {
    let output = Command::new("git").args(arguments).output().ok()?;
    let text = String::from_utf8(output.stdout).ok()?;
    let text = text.trim();
    (output.status.success() && !text.is_empty()).then(|| text.to_owned())
}
