//! `repair`: each button of the repair page as a command.

use std::fs;
use std::io::Write;
use std::path::PathBuf;
use std::process::{Command, Output, Stdio};

use hypernode_core::types::sign::{ProtectionState, SignRecord, SignState, UnprovenReason};
use hypernode_node::disk::sign_state_file::SignStateFile;
use tempfile::TempDir;

use crate::harness::cli::{command, json, stderr, stdout};
use crate::harness::mesh::Mesh;
use crate::harness::sample::{BY_LEDGER, network_text};

const PASSWORD: &str = "correct horse\n";

/// A node that has joined, and has the copies that a first start makes of its files.
struct Board(TempDir);

impl Board {
    fn new() -> Board {
        Board::among(4)
    }

    /// The file of its coin's network names all members, as it does after a restart.
    fn among(members: usize) -> Board {
        let board = Board(tempfile::tempdir().unwrap());
        fs::write(board.path("given.toml"), network_text(&vec![1; members], &BY_LEDGER)).unwrap();
        board.good("join given.toml --no-start --dir .");
        board.install();
        board
    }

    fn path(&self, name: &str) -> PathBuf {
        self.0.path().join(name)
    }

    fn read(&self, name: &str) -> String {
        fs::read_to_string(self.path(name)).unwrap()
    }

    fn run(&self, line: &str, input: &str) -> Output {
        let mut command = command(&Vec::from_iter(line.split(' ')));
        command.current_dir(self.0.path()).stdin(Stdio::piped());
        let mut child = command.stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().unwrap();
        // A command that needs no password may have ended already.
        let _ = child.stdin.take().unwrap().write_all(input.as_bytes());
        child.wait_with_output().unwrap()
    }

    fn good(&self, line: &str) -> String {
        let output = self.run(line, PASSWORD);
        assert!(output.status.success(), "{line}: {}", stderr(&output));
        stdout(&output)
    }

    fn repair(&self, words: &str) {
        self.good(&format!("repair --config . {words}"));
    }

    fn refusal(&self, words: &str, input: &str) -> String {
        let output = self.run(&format!("repair --config . {words}"), input);
        assert!(!output.status.success(), "{words}");
        stderr(&output)
    }

    /// Does what the next start does first.
    fn install(&self) {
        self.good("run --rescue --install-only --config .");
    }

    fn ways(&self) -> Vec<String> {
        let found = json(&self.good("repair --config . --json"));
        let ways = found["trouble"]["ways"].as_array().into_iter().flatten();
        ways.map(|it| it["way"].as_str().unwrap().to_owned()).collect()
    }

    fn protection(&self) -> ProtectionState {
        SignStateFile::look(&self.path("sign")).unwrap().state.protection
    }

    fn note_twin(&self) {
        let (dir, protection) =
            (self.path("sign"), ProtectionState::Unproven(UnprovenReason::Elsewhere));
        let look = SignStateFile::look(&dir).unwrap();
        let mut file = SignStateFile::open(&dir, look.network_id, look.public_key).unwrap();
        file.record(SignRecord::Correction(SignState { protection, ..look.state })).unwrap();
    }

    /// Leaves the mark of a process that has died twice, after which a backup is offered.
    fn die_twice(&self) {
        let mark = self.path("api.sock.mark");
        fs::write(&mark, r#"{"needs_check": true, "early_deaths": 2}"#).unwrap();
    }

    fn damage_database(&self) {
        fs::create_dir_all(self.path("data/chain")).unwrap();
        fs::write(self.path("data/chain/data.mdb"), [7; 16_384]).unwrap();
    }

    /// Whether the key signs only after the other members have answered.
    fn waits_for_members(&self) -> bool {
        self.protection() == ProtectionState::Unproven(UnprovenReason::Missing)
            && self.read("data/restore.json").contains("\"seal\"")
    }
}

#[test]
fn intact_node_is_offered_no_repair() {
    let board = Board::new();
    assert_eq!(board.good("repair --config ."), "No file of this node is damaged.\n");
    assert!(board.refusal("new-key --yes", "").contains("does not fit"));
    assert!(board.refusal("guess", "").contains("is no repair"));
}

#[test]
fn intact_node_gives_a_backup_which_join_tells_from_an_invitation() {
    let board = Board::new();
    assert!(board.refusal("download --file new.hnbackup", "short").contains("at least"));

    board.repair("download --file new.hnbackup");
    let refused = stderr(&board.run("join new.hnbackup --dir other", ""));
    assert!(refused.contains("this is a backup file") && refused.contains("hypernode setup"));
}

#[test]
fn cut_configuration_is_put_back_or_kept() {
    let board = Board::new();
    let short = board.read("hypernode.toml");
    let whole = format!("{short}log = \"warn\"\n");
    fs::write(board.path("hypernode.toml"), &whole).unwrap();
    board.install();

    for (way, expected) in [("last-good", &whole), ("keep", &short)] {
        fs::write(board.path("hypernode.toml"), &short).unwrap();
        assert_eq!(board.ways(), ["last_good", "keep", "retry"]);
        board.repair(way);
        board.install();
        assert_eq!((&board.read("hypernode.toml"), board.ways().len()), (expected, 0));
    }
}

#[test]
fn damaged_database_is_set_aside() {
    let board = Board::new();
    board.damage_database();

    assert!(board.good("repair --config .").contains("hypernode repair fetch-chain\n"));
    board.repair("fetch-chain");

    assert!(board.path("data/old/1/chain/data.mdb").exists() && board.ways().is_empty());
}

#[test]
fn key_whose_sign_state_is_damaged_waits_for_the_members() {
    let board = Board::new();
    fs::write(board.path("sign/sign-state"), "").unwrap();
    board.repair("listen");
    assert!(board.waits_for_members());
}

#[test]
fn key_with_a_twin_waits_for_the_members_once_its_owner_has_confirmed() {
    let board = Board::new();
    board.note_twin();
    assert_eq!(board.ways(), ["sign_again", "new_key"]);

    assert!(board.refusal("sign-again", "").contains("erase its card"));
    assert_eq!(board.protection(), ProtectionState::Unproven(UnprovenReason::Elsewhere));

    board.repair("sign-again --yes");
    assert!(board.waits_for_members() && board.ways().is_empty());
}

#[test]
fn board_with_a_twin_gets_a_new_key_on_the_same_network() {
    let board = Board::new();
    let [key, network] = ["key.pem", "network.toml"].map(|it| board.read(it));
    board.note_twin();

    board.repair("new-key --yes");
    board.install();

    assert_ne!(board.read("key.pem"), key);
    assert_eq!(board.read("network.toml"), network);
}

#[test]
fn friend_with_a_twin_gets_a_new_key_in_a_network_of_its_own() {
    let board = Board(tempfile::tempdir().unwrap());
    let options = "--for friends --clock local --public 127.0.0.1 --no-start --dir .";
    board.good(&format!("network new --name village --as anna {options}"));
    let [key, network] = ["key.pem", "network.toml"].map(|it| board.read(it));
    board.note_twin();

    board.repair("new-key --yes");
    board.install();

    assert!(board.read("key.pem") != key && board.read("network.toml") != network);
}

#[test]
fn backup_of_a_node_that_cannot_start_names_its_board_and_brings_its_key_back() {
    let (board, other) = (Board::new(), Board::new());
    let key = board.read("key.pem");
    let config = board.read("hypernode.toml") + "board_name = \"Attic\"\n";
    fs::write(board.path("hypernode.toml"), config).unwrap();

    board.die_twice();
    assert!(board.ways().contains(&"download".to_owned()));
    assert!(board.refusal("download --file a.hnbackup", "short\n").contains("at least 8"));
    board.repair("download --file a.hnbackup");
    fs::remove_file(board.path("api.sock.mark")).unwrap();

    fs::copy(board.path("a.hnbackup"), other.path("a.hnbackup")).unwrap();
    [&board, &other].iter().for_each(|it| fs::remove_file(it.path("key.pem")).unwrap());
    let restore = "backup --file a.hnbackup --yes";
    assert!(other.refusal(restore, PASSWORD).contains("Attic in sample: another board"));
    assert!(board.refusal(restore, "a guess\n").contains("not its password"));
    assert!(board.refusal("backup --file a.hnbackup", PASSWORD).contains("backup of Attic"));

    board.repair(restore);
    board.install();
    assert_eq!(board.read("key.pem"), key);
}

#[test]
fn each_way_that_a_holder_is_offered_works_among_4096_members() {
    let board = Board::among(4_096);
    let [key, network] = ["key.pem", "network.toml"].map(|it| board.read(it));

    board.repair("download --file a.hnbackup");

    fs::remove_file(board.path("key.pem")).unwrap();
    board.repair("backup --file a.hnbackup --yes");
    board.install();
    assert_eq!(board.read("key.pem"), key);

    fs::remove_file(board.path("network.toml")).unwrap();
    board.repair("last-good");
    board.install();
    assert!(board.read("network.toml") == network);

    board.damage_database();
    board.repair("fetch-chain");
    assert!(!board.path("data/chain").exists());

    fs::write(board.path("sign/sign-state"), "").unwrap();
    board.repair("listen");
    assert!(board.waits_for_members());

    board.note_twin();
    board.repair("sign-again --yes");
    assert!(board.waits_for_members());

    board.note_twin();
    board.repair("new-key --yes");
    board.install();
    assert!(board.read("key.pem") != key && board.read("network.toml") == network);
}

#[test]
fn lack_of_descriptors_at_any_step_is_no_damage() {
    let mut mesh = Mesh::new(1, 10, 2, 10);
    mesh.pass(10);
    mesh.close(0);

    let mut exits = Vec::new();
    for descriptors in 4..16 {
        let script = format!("ulimit -n {descriptors}; exec \"$0\" repair --config . --json");
        let mut shell = Command::new("/bin/sh");
        shell.args(["-c", &script, env!("CARGO_BIN_EXE_hypernode")]).env_clear();
        let output = shell.current_dir(mesh.dir(0)).output().unwrap();

        let said = stdout(&output) + &stderr(&output);
        assert!(!said.contains("damaged") && !said.contains("ways"), "{descriptors}: {said}");
        exits.push(output.status.code().unwrap());
    }
    exits.dedup();
    assert_eq!(exits, [75, 0]);
}
