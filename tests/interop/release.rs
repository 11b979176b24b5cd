//! Three members with this program, and one with the released one.

use std::fs;
use std::process::Command;

use super::{Mesh, json, program, seal, status, wait_until};

const OLD: usize = 3;
const KEEP: (&str, &str) = ("HYPERNODE_KEEP", "1s");
const ROUNDS: u64 = 60;

/// Node 2 gets a disk of 64 MiB.
fn on_small_disk(mesh: &Mesh) {
    let script =
        "cp -a data copy && mount -t tmpfs -o size=64m,mode=700 small data && cp -a copy/. data";
    assert!(
        Command::new("sh")
            .args(["-ec", script])
            .current_dir(mesh.dir(2))
            .status()
            .unwrap()
            .success()
    );
}

#[test]
fn released_program_catches_up_and_is_not_left_behind_unless_room_is_short() {
    let mut mesh = Mesh::new(4, 1, 2, ROUNDS);
    mesh.close(OLD);
    mesh.pass(ROUNDS);
    (0..OLD).for_each(|node| mesh.close(node));
    on_small_disk(&mesh);
    let kept = |mesh: &Mesh, node| status(mesh, node)["kept"].take();
    let mut new: Vec<_> = (0..OLD).map(|node| mesh.start(node, &[])).collect();
    mesh.programs.insert(OLD, program("RELEASED").into());
    let old = mesh.start(OLD, &[]);
    wait_until("the released program catches up", || seal(&mesh, OLD) > ROUNDS);
    fs::write(mesh.dir(0).join("../contract"), "A contract.").unwrap();
    assert!(mesh.run(0, &["stamp", "../contract"]).status.success());
    let stamped = seal(&mesh, 0);
    wait_until("its heartbeats are sealed", || seal(&mesh, 0) > stamped + 1);
    drop(old);
    let left = seal(&mesh, 0);

    new.clear();
    let new: Vec<_> = (0..OLD).map(|node| mesh.start(node, &[KEEP])).collect();
    wait_until("more seals than a node keeps", || seal(&mesh, 0) > left + 14);
    wait_until("all wait for it", || {
        (0..OLD).all(|node| kept(&mesh, node)["pruning_waits_for"] == "dora")
    });
    assert!((0..OLD).all(|node| kept(&mesh, node)["first_seal"].as_u64() <= Some(stamped)));
    fs::write(mesh.dir(2).join("data/photos"), vec![1; 50 << 20]).unwrap();
    wait_until("the node with a short disk prunes", || {
        kept(&mesh, 2)["first_seal"].as_u64() > Some(left)
    });
    let (old, newest) = (mesh.start(OLD, &[]), seal(&mesh, 0));
    wait_until("the released program catches up again", || seal(&mesh, OLD) > newest);

    let before = fs::read(mesh.dir(0).join("../contract.proof")).unwrap();
    for is_renewed in [false, true] {
        assert!(
            !is_renewed || mesh.run(2, &["stamp", "--renew", "../contract.proof"]).status.success()
        );
        for node in [0, OLD] {
            let verified = mesh.run(
                node,
                &[
                    "verify",
                    "--network",
                    "network.toml",
                    "../contract",
                    "../contract.proof",
                    "--json",
                ],
            );
            assert!(verified.status.success(), "{}", json(&verified));
        }
    }
    assert_ne!(fs::read(mesh.dir(0).join("../contract.proof")).unwrap(), before);

    drop(old);
    mesh.programs.clear();
    let _updated = mesh.start(OLD, &[]);
    wait_until("pruning goes on after its update", || {
        kept(&mesh, 0)["first_seal"].as_u64() > Some(left)
    });
    drop(new);
    assert!(Command::new("umount").arg(mesh.dir(2).join("data")).status().unwrap().success());
}
