//! A devnet whose HNs are registered on a PoW ledger: people join and leave while it runs, the
//! ledger rolls back, stands still, lags, is missing, differs. Blocks and seals go on throughout,
//! and all nodes agree.

use std::collections::BTreeSet;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};
use std::thread::JoinHandle;

use rusqlite::Connection;

use super::*;

/// Blocks of the ledger come this fast; four of them in the shortest slot would do as well.
const BLOCK: Duration = Duration::from_millis(500);

/// The owner of a newcomer: an Ed25519 address, which is too long for a registry's entry.
const OWNER: &str = "Bis11ts5cGHRMjfxG9eshT2sSaFBTofqkFbRCYSB6KtyQ3gfFiGaVW";

/// Mines on ledgers, until it is dropped.
struct Miner {
    /// Whether mining is paused. The miner holds the lock while it mines.
    paused: Arc<Mutex<bool>>,
    copy_held: Arc<AtomicBool>,
    ended: Arc<AtomicBool>,
    thread: Option<JoinHandle<()>>,
}

impl Miner {
    /// Starts a thread that keeps mining a block on each ledger. It then copies the first ledger to
    /// `copy`, unless that is held back.
    fn start(ledgers: Vec<PathBuf>, copy: Option<PathBuf>) -> Miner {
        let (paused, ended) = (Arc::new(Mutex::new(false)), Arc::new(AtomicBool::new(false)));
        let copy_held = Arc::new(AtomicBool::new(false));
        let (pause, held, end) = (paused.clone(), copy_held.clone(), ended.clone());
        let thread = std::thread::spawn(move || {
            while !end.load(Ordering::Relaxed) {
                let is_paused = pause.lock().expect("nobody has panicked");
                if !*is_paused {
                    for ledger in &ledgers {
                        pow(ledger, "mine", &[]);
                    }
                    if let Some(copy) = copy.as_ref().filter(|_| !held.load(Ordering::Relaxed)) {
                        copy_ledger(&ledgers[0], copy);
                    }
                }
                drop(is_paused);
                std::thread::sleep(BLOCK);
            }
        });
        Miner { paused, copy_held, ended, thread: Some(thread) }
    }

    fn hold_copy_back(&self, is_held: bool) {
        self.copy_held.store(is_held, Ordering::Relaxed);
    }

    /// Pauses or resumes mining. No block is being mined when this returns.
    fn pause(&self, paused: bool) {
        *self.paused.lock().expect("nobody has panicked") = paused;
    }
}

impl Drop for Miner {
    fn drop(&mut self) {
        self.ended.store(true, Ordering::Relaxed);
        if let Some(thread) = self.thread.take() {
            let _ = thread.join();
        }
    }
}

/// `pow-ledger` with an action on a ledger.
fn pow(ledger: &Path, action: &str, arguments: &[&str]) {
    let file = ledger.display().to_string();
    let output = hypernode(&[&["pow-ledger", action, &file], arguments].concat());
    assert!(output.status.success(), "{action}: {}", String::from_utf8_lossy(&output.stderr));
}

/// The height of a ledger.
fn height(ledger: &Path) -> i64 {
    let connection = Connection::open(ledger).expect("a ledger");
    connection.busy_timeout(PATIENCE).expect("it waits");
    let sql = "SELECT max(block_height) FROM transactions";
    connection.query_row(sql, [], |row| row.get(0)).expect("it has blocks")
}

/// Replaces `to` atomically with a consistent copy of the ledger `from`.
fn copy_ledger(from: &Path, to: &Path) {
    let draft = to.with_extension("draft");
    let connection = Connection::open(from).expect("a ledger");
    connection.busy_timeout(PATIENCE).expect("it waits");
    let sql = format!("VACUUM INTO '{}'", draft.display());
    connection.execute_batch(&sql).expect("a copy");
    fs::rename(draft, to).expect("it moves");
}

impl Devnet {
    fn ledger(&self) -> PathBuf {
        self.dir.join("ledger.db")
    }

    /// Adds a drop-in file to a node's configuration, for its next start.
    fn drop_in(&self, node: usize, text: &str) {
        let folder = self.dir.join(format!("node-{node}/conf.d"));
        fs::create_dir(&folder).expect("a folder");
        fs::write(folder.join("ledger.toml"), text).expect("a file");
    }

    /// Waits until a seal makes a node a masternode, or no longer one.
    fn wait_for_masternode(&mut self, node: usize, is: bool) -> Value {
        let what = if is { "a registration in force" } else { "its end" };
        self.wait(what, |net| net.ask(node).filter(|status| status["masternode"] == is))
    }

    /// Waits until `rounds` more rounds are sealed.
    fn wait_for_seals(&mut self, rounds: u64) -> Value {
        let round = self.wait_until_answering(1)["round"].as_u64().expect("a number") + rounds;
        let sealed = move |status: &Value| status["seal"]["round"].as_u64() >= Some(round);
        self.wait("seals", |net| net.ask(1).filter(sealed))
    }
}

/// One more HN, which is no founder.
struct Newcomer {
    _process: NodeProcess,
    number: usize,
    owner: String,
    address: String,
    endpoint: String,
}

impl Newcomer {
    fn start(net: &Devnet, number: usize) -> Newcomer {
        let network = net.dir.join("network.toml").display().to_string();
        let dir = net.dir.join(format!("node-{number}"));
        let made = hypernode(&[
            "init",
            "--network",
            &network,
            "--dir",
            &dir.display().to_string(),
            "--json",
        ]);
        let address = json(&made)["address"].as_str().expect("an address").to_owned();
        let config = fs::read_to_string(net.dir.join("node-1/hypernode.toml")).expect("text");
        let listen =
            config.lines().find_map(|line| line.strip_prefix("listen = \"")).expect("a line");
        let net_of = listen.rsplit_once('.').expect("an address").0;
        let endpoint = format!("{net_of}.{number}:6969");
        let ledger = net.ledger().display().to_string();
        let variables = [("HYPERNODE_LISTEN", &*endpoint), ("HYPERNODE_LEDGER", &*ledger)];
        let process = NodeProcess::start(&["run", "--config", &net.config(number)], &variables);
        let owner = OWNER.to_owned();
        Newcomer { _process: process, number, owner, address, endpoint }
    }

    fn data(&self) -> String {
        format!("{}:{}", self.endpoint, self.address)
    }

    /// Gets its collateral and registers.
    fn register(&self, ledger: &Path) {
        pow(ledger, "pay", &["--to", &self.owner, "--amount", "10001"]);
        pow(ledger, "register", &["--owner", &self.owner, "--data", &self.data()]);
    }
}

/// The owner and the data of a founder's registration.
fn founder(net: &Devnet, node: usize) -> (String, String) {
    let (ledger, network) = (net.ledger(), net.dir.join("network.toml"));
    let address = net.ask(node).expect("it answers")["address"].clone();
    let output = hypernode(&[
        "registry",
        "list",
        "--ledger",
        &ledger.display().to_string(),
        "--network",
        &network.display().to_string(),
        "--height",
        "1000000",
        "--json",
    ]);
    let list = json(&output);
    let hns = list["registry"].as_array().expect("a list");
    let hn = hns.iter().find(|hn| hn["address"] == address).expect("it is registered");
    let text = |field: &str| hn[field].as_str().expect("text").to_owned();
    (text("owner"), format!("{}:{}:{}", text("ip"), hn["port"], text("address")))
}

fn controller(net: &Devnet) -> String {
    let text = fs::read_to_string(net.dir.join("network.toml")).expect("text");
    let line = text.lines().find_map(|line| line.strip_prefix("controller = \""));
    line.expect("a line").trim_end_matches('"').to_owned()
}

/// A devnet whose nodes may each have a ledger of their own: what they are told is read at their
/// second start.
fn devnet_with_ledgers(drop_ins: &[(usize, &str)]) -> Devnet {
    let slots = ["--nodes", "5", "--slot", "1s", "--slots", "3"];
    let mut net = Devnet::start(&[&slots[..], &["--ledger", "--json"]].concat());
    // With `--rounds`, a busy machine would have less than a slot to agree on one tip.
    for node in 1..=5 {
        net.wait("the first seal", |net| net.ask(node).filter(|it| it["seal"]["index"] != 0));
    }
    net.signal(Signal::INT);
    // The nodes may stop on different tips. The second start brings them together.
    net.finish();
    for (node, text) in drop_ins {
        net.drop_in(*node, text);
    }
    net
}

/// Five founders with a ledger that grows by itself. The fourth has a copy of it, and the fifth has
/// none.
fn devnet_with_late_ledger() -> (Devnet, PathBuf, Miner) {
    let mut net = devnet_with_ledgers(&[(4, "ledger = \"../late.db\""), (5, "ledger = \"\"")]);
    let (ledger, late) = (net.ledger(), net.dir.join("late.db"));
    copy_ledger(&ledger, &late);
    net.again(&["--keep", "--no-mining", "--json"]);
    let miner = Miner::start(vec![ledger.clone()], Some(late));
    assert_eq!(net.wait_until_answering(5)["ledger"]["state"], "none");
    (net, ledger, miner)
}

/// Waits until these nodes have one newest block, and ends the network. Nobody may have halted or
/// signed twice.
fn end_in_agreement(mut net: Devnet, nodes: &[usize]) {
    net.wait("one tip", |net| {
        let tip = |node: &usize| Some(net.ask(*node)?["tip"]["hash"].clone());
        let tips: Option<Vec<Value>> = nodes.iter().map(tip).collect();
        tips.filter(|tips| tips.iter().all(|tip| *tip == tips[0])).map(|_| ())
    });
    for node in nodes {
        let status = net.ask(*node).expect("it answers");
        let figures = (&status["halt"], &status["evidence_count"]);
        assert_eq!(figures, (&Value::Null, &0.into()), "{node}");
    }
    net.signal(Signal::INT);
    assert!(net.finish().status.success(), "the nodes agree");
}

/// The second and the third founder have left. They get their part, whatever the periods are, at
/// nodes with and without a ledger.
fn leavers_are_paid(net: &mut Devnet, owners: [&str; 3]) {
    let last = net.wait_for_seals(2)["seal"]["round"].as_u64().expect("a number");
    net.wait("that seal everywhere", |net| {
        net.ask(5).filter(|it| it["seal"]["round"].as_u64() >= Some(last))
    });
    let second = net.ask(2).expect("it answers")["address"].clone();
    let rewards = |node: usize, from: &str, to: u64, form: &str| {
        let config = net.config(node);
        hypernode(&["rewards", "--config", &config, "--from", from, "--to", &to.to_string(), form])
    };
    let csv = |node: usize, from: &str| {
        let output = rewards(node, from, last, "--csv");
        assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
        String::from_utf8(output.stdout).expect("text")
    };
    let all = csv(1, "0");
    assert!(owners.iter().all(|it| all.contains(it)) && all.contains(OWNER), "{all}");
    assert_eq!(csv(1, "2020-01-01"), all);
    let rounds_at = |owner: &str| -> u64 {
        let line = all.lines().find(|line| line.contains(owner)).expect("its line");
        line.split(',').nth(3).expect("a column").parse().expect("a number")
    };
    assert!(rounds_at(owners[2]) < rounds_at(owners[1]), "the new owner gets no old round: {all}");
    assert_eq!(csv(5, "0"), all.replace(OWNER, ""), "only a ledger has this text");

    // The last rounds of a leaver are in no reading, but in the blocks.
    let config = net.config(1);
    let headers = json(&hypernode(&[
        "headers", "--config", &config, "--start", "1", "--count", "200", "--json",
    ]));
    let headers = headers["headers"].as_array().expect("a list");
    let forged = headers
        .iter()
        .filter(|it| it["forger_address"] == second && it["round"].as_u64() <= Some(last));
    let forged: BTreeSet<u64> = forged.map(|it| it["round"].as_u64().expect("a number")).collect();
    let rounds_of = |from: u64, to: u64| -> u64 {
        let answer = json(&rewards(1, &from.to_string(), to, "--json"));
        let list = answer["rewards"].as_array().into_iter().flatten();
        list.filter(|it| it["address"] == second)
            .map(|it| it["rounds"].as_u64().expect("a number"))
            .sum()
    };
    let first = headers[0]["round"].as_u64().expect("a number");
    let each: Vec<u64> = (first..=last).map(|round| rounds_of(round, round)).collect();
    assert_eq!(each.iter().sum::<u64>(), rounds_of(0, last), "{each:?}");
    assert!(rounds_of(0, last) >= forged.len() as u64 && !forged.is_empty(), "{each:?} {forged:?}");
    assert_eq!(each.last(), Some(&0), "it has left");
}

#[test]
fn registrations_follow_a_ledger_that_two_of_five_lack() {
    let (mut net, ledger, miner) = devnet_with_late_ledger();
    let sixth = Newcomer::start(&net, 6);
    let before = net.wait_until_answering(1)["round"].as_u64().expect("a number");
    // While the copy is old, three of five have the registration. That is not enough, and seals go
    // on.
    miner.hold_copy_back(true);
    net.wait_for_seals(0);
    sixth.register(&ledger);
    assert_eq!(net.wait_for_seals(2)["ledger"]["registered"], 6);
    assert_eq!(net.wait_until_answering(6)["masternode"], false);
    miner.hold_copy_back(false);
    let sealed = net.wait_for_masternode(sixth.number, true);
    let forged = net.wait("a block of the sixth", |net| {
        net.ask(6).filter(|status| status["duties"]["forged"].as_u64() > Some(0))
    });
    let (sealed, forged) = (&sealed["round"], &forged["round"]);
    println!("registered in round {before}, sealed in by round {sealed}, forged in round {forged}");

    let (owner, _) = founder(&net, 2);
    pow(&ledger, "pay", &["--from", &owner, "--to", "shop", "--amount", "200"]);
    net.wait_for_masternode(2, false);

    let (_, data) = founder(&net, 3);
    let reasoned = format!("{data},reason=test");
    pow(&ledger, "unregister", &["--sender", &controller(&net), "--data", &reasoned]);
    net.wait_for_masternode(3, false);
    // Somebody else takes the fourth over, in one block.
    let ((fourth_owner, data), taker) = (founder(&net, 4), "7".repeat(56));
    miner.pause(true);
    pow(&ledger, "unregister", &["--sender", &fourth_owner, "--data", &data]);
    pow(&ledger, "pay", &["--to", &taker, "--amount", "10001"]);
    pow(&ledger, "register", &["--owner", &taker, "--data", &data]);
    miner.pause(false);
    let config = net.config(1);
    let address = data.rsplit(':').next().expect("an address");
    net.wait("the new owner", |_| {
        let account = json(&hypernode(&["address", address, "--config", &config, "--json"]));
        (account["registered"]["owner"] == taker.as_str()).then_some(())
    });
    leavers_are_paid(&mut net, [&owner, &fourth_owner, &taker]);
    drop(miner);
    end_in_agreement(net, &[1, 2, 3, 4, 5, 6]);
}

#[test]
fn registrations_follow_a_ledger_that_rolls_back_and_stalls() {
    let (mut net, ledger, miner) = devnet_with_late_ledger();
    // A registration is sealed, and then the ledger rolls it back.
    let sixth = Newcomer::start(&net, 6);
    let before = height(&ledger);
    sixth.register(&ledger);
    net.wait_for_masternode(6, true);
    miner.pause(true);
    let blocks = height(&ledger) - before;
    pow(&ledger, "rollback", &["--blocks", &blocks.to_string()]);
    miner.pause(false);
    net.wait_for_masternode(6, false);

    // The ledger stalls for three rounds. A new registration has to wait, and seals go on.
    miner.pause(true);
    sixth.register(&ledger);
    net.wait_for_seals(3);
    assert_eq!(net.ask(6).expect("it answers")["masternode"], false);
    miner.pause(false);
    net.wait_for_masternode(6, true);
    drop(miner);
    end_in_agreement(net, &[1, 2, 3, 4, 5, 6]);
}

#[test]
fn two_differing_ledgers_of_five_only_delay_registry_changes() {
    let other = "ledger = \"../other.db\"";
    let mut net = devnet_with_ledgers(&[(4, other), (5, other)]);
    let (ledger, other) = (net.ledger(), net.dir.join("other.db"));
    copy_ledger(&ledger, &other);
    net.again(&["--keep", "--no-mining", "--json"]);
    let miner = Miner::start(vec![ledger.clone(), other.clone()], None);
    let sixth = Newcomer::start(&net, 6);
    net.wait_for_seals(1);
    sixth.register(&ledger);
    for node in [4, 5] {
        net.wait("a word on the difference", |net| {
            net.ask(node).filter(|status| status["ledger"]["proposed"] == "differs")
        });
    }
    net.wait_for_seals(3);
    assert_eq!(net.ask(6).expect("it answers")["masternode"], false, "60 % are not enough");
    // Once both ledgers agree, the registration comes into force.
    miner.pause(true);
    copy_ledger(&ledger, &other);
    miner.pause(false);
    net.wait_for_masternode(6, true);
    drop(miner);
    net.signal(Signal::INT);
    assert!(net.finish().status.success(), "the nodes agree");
}
