//! `/metrics`, in the text format of Prometheus (`docs/operate/monitoring.md`). It needs no token, so its labels are names and codes only.

use std::fmt::{Display, Write};

use hypernode_core::contract::status::Status;
use hypernode_core::monitor::health;
use hypernode_core::monitor::health::{Health, Verdict};
use hypernode_core::types::name::title;

use super::history::DELAY_BOUNDS_MS;
use super::service::Service;
use crate::shell::host::process;
use crate::shell::http::document::{MemberDocument, MemberState, MembersDocument, health_of};
use crate::shell::net::byte_count;

/// Its media type.
pub const TYPE: &str = "text/plain; version=0.0.4; charset=utf-8";
/// So many members at most have series of their own.
const MEMBERS_MAX: usize = 64;
const HEALTHS: [Health; 6] = [
    Health::Healthy,
    Health::Starting,
    Health::Syncing,
    Health::Degraded,
    Health::Halted,
    Health::StorageFailed,
];

/// The text so far.
#[derive(Default)]
struct Metrics(String);

/// Milliseconds, shown as seconds.
struct Seconds(i128);

/// All metrics. What is not known is left out.
pub fn text(service: &Service) -> String {
    let (engine, now) = (service.context.engine.borrow(), service.context.clock.now());
    let (status, mut metrics) = (engine.status(now), Metrics::default());
    let name =
        status.as_ref().ok().and_then(|it| it.name).map(|it| it.to_string()).unwrap_or_default();
    let (version, network) = (env!("CARGO_PKG_VERSION"), &engine.network().name);
    let labels = format!("{{version=\"{version}\",network=\"{network}\",name=\"{name}\"}}");
    metrics.family("info", "The version of the program, its network and its name.", [(labels, 1)]);
    metrics.health(&health_of(&engine, &status));
    if let (Ok(status), Ok(node)) = (&status, engine.node()) {
        metrics.chain(status);
        metrics.node(status);
        metrics.storage(status);
        metrics.members(&MembersDocument::new(node, engine.network(), now), &node.reach().unknown);
    }
    let spaces = super::spaces::list(service).spaces;
    let running = spaces.iter().map(|it| {
        (label("topic", &it.topic), u8::from(it.phase == hypernode_runner::Phase::Running))
    });
    metrics.family("space_running", "Whether a key space runs, and has caught up.", running);
    let sizes = spaces.iter().map(|it| (label("topic", &it.topic), it.bytes));
    metrics.family("space_bytes", "Size of a key space's state.", sizes);
    let archive = super::troubles::archive_state(service);
    let pushed = archive.map(|it| it.last_success.unwrap_or(0));
    let help = "When a push last left a whole archive; 0 if none has.";
    metrics.some("archive_last_success_timestamp_seconds", help, pushed);
    let tasks = service.tasks.reports();
    let up = tasks.iter().map(|it| (label("task", &it.name), u8::from(it.down.is_none())));
    metrics.family("task_up", "Whether a task beside the core works.", up);
    let restarts = tasks.iter().map(|it| (label("task", &it.name), it.restarts));
    metrics.family("task_restarts_total", "How often it was started again.", restarts);
    metrics.delays(service);
    metrics.process(service);
    metrics.0
}

impl Metrics {
    fn health(&mut self, verdict: &Verdict) {
        self.flag("healthy", "Whether all is well.", verdict.health == Health::Healthy);
        let states = HEALTHS.map(|it| (label("state", it.name()), u8::from(it == verdict.health)));
        self.family("health", "1 for the health that the node has.", states);
        let mut codes: Vec<&str> = verdict.reasons.iter().map(|it| it.code.as_str()).collect();
        codes.sort_unstable();
        codes.dedup();
        self.family(
            "health_reason",
            "1 for each reason that status gives.",
            codes.iter().map(|it| (label("code", it), 1)),
        );
    }

    fn chain(&mut self, status: &Status) {
        let seal = &status.seal;
        self.one("height", "Height of the newest block.", status.tip.point.height);
        self.some("round", "The present round.", status.round);
        self.one("round_seconds", "Length of a round.", seconds(status.round_ms));
        self.one(
            "chain_tips",
            "Ends of chains that the node knows; more than 1 is a fork.",
            status.chain_tips,
        );
        self.flag("sync_behind", "Whether the node is catching up.", status.sync.behind);
        let refused =
            status.refused_blocks.iter().map(|(code, count)| (label("code", code), count));
        self.family("blocks_refused_total", "Blocks that were against the rules.", refused);
        self.one("seal_index", "Number of the newest seal.", seal.newest_index());
        self.one("seal_height", "Height up to which blocks are final.", seal.final_height());
        self.some(
            "seal_age_rounds",
            "Rounds since the newest round seal, without those in which the network is idle.",
            health::seal_age(status),
        );
        self.flag(
            "seal_late",
            "Whether the next seal is late.",
            seal.open.as_ref().is_some_and(|it| it.late),
        );
        self.one("offences", "Proofs that a member has signed twice.", status.evidence_count);
        self.one("mempool_messages", "Messages that wait for a block.", status.mempool.messages);
        self.one("mempool_bytes", "Their size.", status.mempool.bytes);
    }

    fn node(&mut self, status: &Status) {
        let (peers, clock) = (&status.peers, &status.clock);
        self.flag("is_member", "Whether this node is a member.", status.masternode);
        self.one(
            "slots_forged_total",
            "Slots of this node in which it forged.",
            status.duties.forged,
        );
        self.one(
            "slots_missed_total",
            "Slots of this node that needed a block and got none.",
            status.duties.missed,
        );
        self.flag(
            "sign_state_proven",
            "Whether the sign state lets the node sign.",
            status.sign_state.proven,
        );
        let ways = [("out", peers.dialled), ("in", peers.accepted)];
        self.family(
            "peers",
            "Connections to other nodes.",
            ways.map(|(way, count)| (label("direction", way), count)),
        );
        self.one("peers_members", "Members that are connected.", peers.masternodes);
        self.one("peers_banned", "Peers that are banned.", peers.banned);
        self.flag("clock_trusted", "Whether the node trusts its clock.", clock.trusted);
        self.flag(
            "clock_synchronised",
            "Whether the system has synchronised the clock.",
            clock.synchronised,
        );
        self.some(
            "clock_offset_seconds",
            "How far the peers' clocks are from ours.",
            clock.peers_offset_ms.map(seconds),
        );
        self.flag(
            "update_needed",
            "Whether members decide on something that this version lacks.",
            status.update.is_some(),
        );
    }

    fn storage(&mut self, status: &Status) {
        let (disk, kept) = (status.disk, status.kept.as_ref());
        self.some(
            "database_used_bytes",
            "What the rows of the database and the files of programs take.",
            disk.map(|it| it.used_bytes),
        );
        self.some(
            "database_room_bytes",
            "How much more it can take.",
            disk.map(|it| it.room_bytes),
        );
        let growth = disk.and_then(|it| it.growth_bytes_per_day);
        self.some("database_daily_growth_bytes", "Its growth in a day.", growth);
        let left = disk.and_then(|it| it.full_at).map(|at| seconds(at.since(status.time)));
        self.some("database_full_in_seconds", "Time until its disk or its map is full.", left);
        self.some(
            "first_height",
            "From this height on, no block is pruned.",
            kept.map(|it| it.first_height),
        );
        let missing = kept.map(|it| it.fetching_records.map_or(0, |it| it.all - it.have));
        self.some("records_missing", "Older records that are still to be fetched.", missing);
    }

    fn members(&mut self, document: &MembersDocument, unknown: &[String]) {
        let is_known = |it: &&MemberDocument| !unknown.contains(&title(it.name, &it.address));
        let members: Vec<&MemberDocument> = document.members.iter().filter(is_known).collect();
        let states = [
            ("up", MemberState::Up),
            ("away", MemberState::Away),
            ("new", MemberState::New),
            ("void", MemberState::Void),
        ];
        let counts = states.map(|(name, state)| {
            (label("state", name), members.iter().filter(|it| it.state == state).count())
        });
        let unknown = (label("state", "unknown"), unknown.len());
        self.family("members", "Members by their state.", counts.into_iter().chain([unknown]));
        let known =
            members.iter().filter(|it| matches!(it.state, MemberState::Up | MemberState::Away));
        let named = known.filter_map(|it| {
            Some((label("member", it.name?), u8::from(it.state == MemberState::Up)))
        });
        self.family(
            "member_up",
            "Whether a member with a name is there, as long as that is known.",
            named.take(MEMBERS_MAX),
        );
        self.one("join_requests", "Who wants to become a member.", document.requests.len());
        self.one(
            "open_decisions",
            "Decisions that some members are for.",
            document.decisions.len(),
        );
        let parts = |version: &str| {
            version.split('.').map(|it| it.parse().unwrap_or(0)).collect::<Vec<u64>>()
        };
        let versions = members.iter().filter_map(|it| it.version.as_deref());
        let newer = versions.filter(|it| parts(it) > parts(env!("CARGO_PKG_VERSION"))).count();
        self.one("update_newer_members", "Connected members that run a newer version.", newer);
    }

    fn delays(&mut self, service: &Service) {
        let delays = service.history.borrow().delays;
        let name = "seal_delay_seconds";
        self.head(name, "Time from the end of a round's last slot to its seal.", "histogram");
        for (bound, count) in DELAY_BOUNDS_MS.into_iter().zip(delays.within) {
            self.line(name, &format!("_bucket{}", label("le", seconds(bound))), count);
        }
        self.line(name, &format!("_bucket{}", label("le", "+Inf")), delays.count);
        self.line(name, "_sum", seconds(delays.sum_ms));
        self.line(name, "_count", delays.count);
    }

    fn process(&mut self, service: &Service) {
        let (now, disk) = (service.context.clock.now(), service.history.borrow().disk());
        let (received, sent) = byte_count::totals();
        self.one("received_bytes_total", "Bytes from other nodes.", received);
        self.one("sent_bytes_total", "Bytes to other nodes.", sent);
        self.some("database_bytes", "Size of the database.", disk.map(|(database, _)| database));
        self.some("disk_free_bytes", "Free space on its disk.", disk.map(|(_, free)| free));
        self.some(
            "disk_written_bytes_total",
            "Bytes that the process has written to disks.",
            process::bytes_written(),
        );
        self.one(
            "api_streams",
            "Streams, and writers that wait for a seal.",
            service.long_connections(),
        );
        self.one(
            "process_cpu_seconds_total",
            "CPU time of the process.",
            seconds(process::cpu_ms()),
        );
        self.some(
            "process_memory_bytes",
            "Memory of the process, without mapped files.",
            process::memory_bytes(),
        );
        self.one("process_uptime_seconds", "Time since the process started.", seconds(now.mono.0));
    }

    fn flag(&mut self, name: &str, help: &str, is: bool) {
        self.one(name, help, u8::from(is));
    }

    fn one(&mut self, name: &str, help: &str, value: impl Display) {
        self.some(name, help, Some(value));
    }

    fn some(&mut self, name: &str, help: &str, value: Option<impl Display>) {
        self.family(name, help, value.map(|value| (String::new(), value)));
    }

    /// A metric with its series. One whose name ends in `_total` is a counter.
    fn family(
        &mut self,
        name: &str,
        help: &str,
        series: impl IntoIterator<Item = (String, impl Display)>,
    ) {
        self.head(name, help, if name.ends_with("_total") { "counter" } else { "gauge" });
        series.into_iter().for_each(|(labels, value)| self.line(name, &labels, value));
    }

    fn head(&mut self, name: &str, help: &str, kind: &str) {
        writeln!(self.0, "# HELP hypernode_{name} {help}\n# TYPE hypernode_{name} {kind}")
            .expect("a string takes all text");
    }

    fn line(&mut self, name: &str, rest: &str, value: impl Display) {
        writeln!(self.0, "hypernode_{name}{rest} {value}").expect("a string takes all text");
    }
}

/// Names and codes have no character that needs escaping.
fn label(name: &str, value: impl Display) -> String {
    format!("{{{name}=\"{value}\"}}")
}

fn seconds(ms: impl Into<i128>) -> Seconds {
    Seconds(ms.into())
}

impl Display for Seconds {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let (sign, ms) = (if self.0 < 0 { "-" } else { "" }, self.0.abs());
        let text = format!("{sign}{}.{:03}", ms / 1000, ms % 1000);
        f.write_str(text.trim_end_matches('0').trim_end_matches('.'))
    }
}
