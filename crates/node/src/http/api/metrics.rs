//! `/metrics`, in the text format of Prometheus (`docs/operate/monitoring.md`). It needs no token,
//! so its labels are names and codes only. A client with a token also gets the holder's pay
//! (`metrics/income.rs`).

use std::collections::BTreeSet;
use std::fmt::{Display, Write};

use hyper::StatusCode;
use hypernode_core::contract::registry_status::ReaderState;
use hypernode_core::contract::status::Status;
use hypernode_core::node::OutageView;
use hypernode_core::report::ages::seal_age;
use hypernode_core::report::facts::Facts;
use hypernode_core::report::health::{Health, Verdict};
use hypernode_core::report::holder::Stage;
use hypernode_core::report::turns::TurnCounts;
use hypernode_core::types::clock::Timestamp;
use hypernode_core::types::name::title;

use super::answer::ApiResult;
use super::history::SEAL_DELAY_BUCKETS_MS;
use super::request::ApiRequest;
use super::service::ApiState;
use crate::api_types::{
    Attendance, MasternodeDocument, MemberDocument, MemberNames, MemberState, MembersDocument,
};
use crate::archive::state::ArchiveState;
use crate::host::process;
use crate::net::byte_count;
use income::Earnings;

mod income;
mod screen;

pub(crate) const MEDIA_TYPE: &str = "text/plain; version=0.0.4; charset=utf-8";
/// The most members that get a time series of their own.
const MEMBER_SERIES_MAX: usize = 64;
const HEALTH_STATES: [Health; 6] = [
    Health::Healthy,
    Health::Starting,
    Health::Syncing,
    Health::Degraded,
    Health::Halted,
    Health::StorageFailed,
];

/// Builds the text of the metrics.
#[derive(Default)]
pub struct MetricsWriter(String);

/// Milliseconds, shown as seconds.
pub struct MillisAsSeconds(i128);

/// Renders all metrics. Values that are not known are left out.
pub(crate) fn render(request: &ApiRequest<'_>) -> ApiResult {
    let service = request.service;
    let engine = service.handle.engine();
    let now = service.handle.now();
    let (verdict, facts) = engine.judge(now);
    let mut metrics = MetricsWriter::default();

    let names = MemberNames::of(engine.network());
    let name =
        facts.as_ref().and_then(|facts| names.name(facts.status.name, &facts.status.address));
    let name = name.map(|name| name.to_string()).unwrap_or_default();
    let version = env!("CARGO_PKG_VERSION");
    let network = &engine.network().name;
    let labels = format!("{{version=\"{version}\",network=\"{network}\",name=\"{name}\"}}");
    metrics.write_family(
        "info",
        "The version of the program, its network and its name.",
        [(labels, 1)],
    );

    metrics.write_health(&verdict);
    let screen =
        facts.as_ref().and_then(|facts| super::maintainer::describe(request, &verdict, facts));
    metrics.write_maintainer(screen.as_ref());
    if let (Some(Facts { ref status, holder, .. }), Ok(node)) = (facts, engine.node()) {
        let masternode = super::masternode::describe(request, holder);
        metrics.write_holder(masternode.as_ref(), now.wall);
        let earnings = masternode
            .as_ref()
            .map(|document| Earnings::new(document, service.may_lack_reports(&verdict)));
        metrics.write_earnings(earnings.as_ref(), request.client.access);

        metrics.write_chain(status);
        metrics.write_node(status);
        metrics.write_turns(engine.tally.sealed);
        metrics.write_storage(status);
        let attendance = service.counts.attendance.get(node, now);
        metrics.write_members(
            &MembersDocument::of_few(node, &attendance, now),
            &attendance,
            &OutageView::new(node, &engine.line).connectivity(now).unknown,
            &names,
        );
    }

    for mounted in &service.apps {
        mounted.app.write_metrics(request, &mut metrics);
    }

    let archive = service.handle.data_dir.as_deref().and_then(ArchiveState::read);
    let pushed = archive.map(|archive| archive.last_success.unwrap_or(0));
    let help = "When a push last left a whole archive; 0 if none has.";
    metrics.write_optional("archive_last_success_timestamp_seconds", help, pushed);

    let tasks = service.handle.tasks.reports();
    let up = tasks.iter().map(|task| (label("task", &task.name), u8::from(task.down.is_none())));
    metrics.write_family("task_up", "Whether a task beside the core works.", up);
    let restarts = tasks.iter().map(|task| (label("task", &task.name), task.restarts));
    metrics.write_family("task_restarts_total", "How often it was started again.", restarts);

    metrics.write_seal_delays(service);
    metrics.write_process(service);
    Ok((StatusCode::OK, metrics.0.into()))
}

impl MetricsWriter {
    fn write_health(&mut self, verdict: &Verdict) {
        self.write_flag("healthy", "Whether all is well.", verdict.health == Health::Healthy);
        let states = HEALTH_STATES
            .map(|state| (label("state", state.name()), u8::from(state == verdict.health)));
        self.write_family("health", "1 for the health that the node has.", states);
        let mut codes: Vec<&str> =
            verdict.reasons.iter().map(|reason| reason.code.as_str()).collect();
        codes.sort();
        codes.dedup();
        let help = "1 for each reason that status gives.";
        self.write_family("health_reason", help, codes.iter().map(|code| (label("code", code), 1)));
    }

    /// Writes what the owner of a masternode asks about: its registration, its shares, the PoW ledger
    /// and the quorum. On a network without a PoW ledger, these metrics have no series.
    fn write_holder(&mut self, document: Option<&MasternodeDocument>, now: Timestamp) {
        let holder = document.map(|document| &document.status);

        let registration = holder.map(|holder| &holder.registration);
        let stages = Stage::ALL.iter().filter_map(|(stage, name)| {
            Some((label("stage", name), u8::from(registration?.stage == *stage)))
        });
        self.write_family("registration", "1 for the stage of the node's registration.", stages);
        let weight =
            registration.and_then(|registration| Some(registration.entry.as_ref()?.weight));
        self.write_optional("registration_weight", "The weight of its last registration.", weight);
        let votes = registration.map(|registration| u8::from(registration.voting));
        self.write_optional("is_voter", "Whether this node votes on seals.", votes);
        let turn = holder.and_then(|holder| Some(seconds(holder.turn.at?.0)));
        self.write_optional("next_turn_timestamp_seconds", "When its next slot begins.", turn);

        let periods: Vec<_> =
            document.into_iter().flat_map(|document| document.shares.periods()).collect();
        let shares = periods.iter().map(|(name, period)| (label("period", name), period.shares));
        self.write_family("shares", "Its shares today, and in the last seven days.", shares);
        let ratios =
            periods.iter().map(|(name, period)| (label("period", name), period.percent / 100.0));
        self.write_family("share_ratio", "Its part of all shares.", ratios);
        let missed =
            periods.iter().map(|(name, period)| (label("period", name), period.missed_rounds));
        self.write_family("rounds_missed", "Rounds in which it has earned nothing.", missed);

        let height = holder.and_then(|holder| holder.ledger.height);
        self.write_optional("ledger_height", "Height of the PoW ledger's newest block.", height);
        let age = holder.and_then(|holder| Some(seconds(now.since(holder.ledger.mined_at?))));
        self.write_optional("ledger_age_seconds", "Age of the PoW ledger's newest block.", age);
        let fresh = holder.and_then(|holder| holder.ledger.fresh).map(u8::from);
        self.write_optional("ledger_fresh", "Whether the PoW ledger is still growing.", fresh);

        let stuck = holder.map(|holder| u8::from(holder.registry.stuck.is_some()));
        self.write_optional("registry_stuck", "Whether the list of members is stuck.", stuck);
        let agreeing = holder.map(|holder| {
            let readers = &holder.registry.readers;
            readers.iter().filter(|reader| reader.state == ReaderState::Agrees).count()
        });
        self.write_optional("readers_agreeing", "Readers that agree with most others.", agreeing);

        let weight = holder.map(|holder| holder.quorum.weight);
        self.write_optional("quorum_weight", "The weight of all voters.", weight);
        let help = "How much more weight may fail before seals stop.";
        self.write_optional(
            "quorum_spare_weight",
            help,
            holder.and_then(|holder| holder.quorum.spare_weight),
        );
    }

    fn write_chain(&mut self, status: &Status) {
        let seal = &status.seal;

        self.write_value("height", "Height of the newest block.", status.tip.point.height);
        self.write_optional("round", "The present round.", status.round);
        self.write_value("round_seconds", "Length of a round.", seconds(status.round_ms));
        let help = "Ends of chains that the node knows; more than 1 is a fork.";
        self.write_value("chain_tips", help, status.chain_tips);
        self.write_flag("sync_behind", "Whether the node is catching up.", status.sync.behind);
        let refused =
            status.refused_blocks.iter().map(|(code, count)| (label("code", code), count));
        self.write_family("blocks_refused_total", "Blocks that were against the rules.", refused);

        self.write_value("seal_index", "Number of the newest seal.", seal.newest_index());
        self.write_value(
            "seal_height",
            "Height up to which blocks are final.",
            seal.final_height(),
        );
        let help =
            "Rounds since the newest round seal, without those in which the network is idle.";
        self.write_optional("seal_age_rounds", help, seal_age(status));
        let help = "Whether the next seal is late.";
        self.write_flag("seal_late", help, seal.open.as_ref().is_some_and(|open| open.late));

        self.write_value(
            "offences",
            "Proofs that a member has signed twice.",
            status.evidence_count,
        );

        self.write_value(
            "mempool_messages",
            "Messages that wait for a block.",
            status.mempool.messages,
        );
        self.write_value("mempool_bytes", "Their size.", status.mempool.bytes);
    }

    fn write_turns(&mut self, sealed: TurnCounts) {
        let help = "Slots of this node whose block is in a sealed round.";
        self.write_value("slots_forged_total", help, sealed.forged);
        let help = "Slots in which this node made a block that the sealed chain does not have.";
        self.write_value("slots_lost_total", help, sealed.lost);
        let help = "Slots of sealed rounds in which this node had to make a block, and made none.";
        self.write_value("slots_missed_total", help, sealed.missed);
    }

    fn write_node(&mut self, status: &Status) {
        let Status { peers, clock, .. } = status;
        self.write_flag("is_member", "Whether this node is a member.", status.masternode);
        let help = "Whether the sign state lets the node sign.";
        self.write_flag("sign_state_proven", help, status.sign_state.proven);
        let directions = [("out", peers.dialled), ("in", peers.accepted)];
        let counts = directions.map(|(direction, count)| (label("direction", direction), count));
        self.write_family("peers", "Connections to other nodes.", counts);
        self.write_value("peers_members", "Members that are connected.", peers.masternodes);
        self.write_value("peers_banned", "Peers that are banned.", peers.banned);
        self.write_flag("clock_trusted", "Whether the node trusts its clock.", clock.trusted);
        let help = "Whether the system has synchronised the clock.";
        self.write_flag("clock_synchronised", help, clock.synchronised);
        let help = "How far the peers' clocks are from ours.";
        self.write_optional("clock_offset_seconds", help, clock.peers_offset_ms.map(seconds));
        let help = "Whether members decide on something that this version lacks.";
        self.write_flag("update_needed", help, status.update.is_some());
    }

    fn write_storage(&mut self, status: &Status) {
        let disk = status.disk;
        let kept = status.kept.as_ref();
        let help = "What the rows of the database and the files of programs take.";
        self.write_optional("database_used_bytes", help, disk.map(|disk| disk.used_bytes));
        let help = "How much more it can take.";
        self.write_optional("database_room_bytes", help, disk.map(|disk| disk.room_bytes));

        let growth = disk.and_then(|disk| disk.growth_bytes_per_day);
        self.write_optional("database_daily_growth_bytes", "Its growth in a day.", growth);
        let full_in = disk.and_then(|disk| disk.full_at).map(|at| seconds(at.since(status.time)));
        self.write_optional(
            "database_full_in_seconds",
            "Time until its disk or its map is full.",
            full_in,
        );

        let help = "From this height on, no block is pruned.";
        self.write_optional("first_height", help, kept.map(|kept| kept.first_height));
        let missing =
            kept.map(|kept| kept.fetching_records.map_or(0, |records| records.all - records.have));
        self.write_optional(
            "records_missing",
            "Older records that are still to be fetched.",
            missing,
        );
    }

    /// `unknown` names the members of which this node cannot tell whether they run.
    fn write_members(
        &mut self,
        document: &MembersDocument,
        attendance: &Attendance,
        unknown: &[String],
        names: &MemberNames,
    ) {
        let unknown: BTreeSet<&String> = unknown.iter().collect();
        let (members, hidden): (Vec<_>, Vec<_>) =
            document.members.iter().partition(|member| !is_among(member, &unknown));

        // A member of unknown state that is not listed has no connection, so it counts as away.
        let hidden_leaving = document.leaving.iter().filter(|member| is_among(member, &unknown));
        let unlisted = unknown.len().saturating_sub(hidden.len() + hidden_leaving.count());
        let states = [
            ("up", MemberState::Up),
            ("away", MemberState::Away),
            ("new", MemberState::New),
            ("void", MemberState::Void),
        ];
        let counts = states.map(|(name, state)| {
            let mut unknown_count = hidden.iter().filter(|member| member.state == state).count();
            if state == MemberState::Away {
                unknown_count += unlisted;
            }
            (label("state", name), attendance.count_of(state).saturating_sub(unknown_count))
        });
        let unknown_series = (label("state", "unknown"), unknown.len());
        self.write_family(
            "members",
            "Members by their state.",
            counts.into_iter().chain([unknown_series]),
        );

        let known = members
            .iter()
            .filter(|member| matches!(member.state, MemberState::Up | MemberState::Away));
        let named = known.filter_map(|member| {
            let name = names.name(member.name, &member.address)?;
            Some((label("member", name), u8::from(member.state == MemberState::Up)))
        });
        let help = "Whether a member with a name is there, as long as that is known.";
        self.write_family("member_up", help, named.take(MEMBER_SERIES_MAX));

        self.write_value("join_requests", "Who wants to become a member.", document.requests.len());
        let help = "Decisions that some members are for.";
        self.write_value("open_decisions", help, document.decisions.len());

        let own_version = semver::Version::parse(env!("CARGO_PKG_VERSION")).ok();
        let versions = members.iter().filter_map(|member| member.version.as_deref());
        let newer =
            versions.filter(|version| semver::Version::parse(version).ok() > own_version).count();
        self.write_value(
            "update_newer_members",
            "Connected members that run a newer version.",
            newer,
        );
    }

    fn write_seal_delays(&mut self, service: &ApiState) {
        let delays = service.history.borrow().delays;
        let name = "seal_delay_seconds";
        let help = "Time from the end of a round's last slot to its seal.";
        self.write_header(name, help, "histogram");
        for (bound, count) in SEAL_DELAY_BUCKETS_MS.into_iter().zip(delays.within) {
            self.write_sample(name, &format!("_bucket{}", label("le", seconds(bound))), count);
        }
        self.write_sample(name, &format!("_bucket{}", label("le", "+Inf")), delays.count);
        self.write_sample(name, "_sum", seconds(delays.sum_ms));
        self.write_sample(name, "_count", delays.count);
    }

    fn write_process(&mut self, service: &ApiState) {
        let now = service.handle.now();
        let disk = service.history.borrow().database_and_free_bytes();
        let (received, sent) = byte_count::total_received_and_sent();
        self.write_value("received_bytes_total", "Bytes from other nodes.", received);
        self.write_value("sent_bytes_total", "Bytes to other nodes.", sent);

        let help = "Size of the database.";
        self.write_optional("database_bytes", help, disk.map(|(database, _)| database));
        self.write_optional(
            "disk_free_bytes",
            "Free space on its disk.",
            disk.map(|(_, free)| free),
        );
        let help = "Bytes that the process has written to disks.";
        self.write_optional("disk_written_bytes_total", help, process::bytes_written());

        let help = "Streams, and writers that wait for a seal.";
        self.write_value("api_streams", help, service.places.long_lived_count());
        let help = "CPU time of the process.";
        self.write_value("process_cpu_seconds_total", help, seconds(process::cpu_ms()));
        let help = "Memory of the process, without mapped files.";
        self.write_optional("process_memory_bytes", help, process::memory_bytes());
        let help = "Time since the process started.";
        self.write_value("process_uptime_seconds", help, seconds(now.mono.0));
    }

    fn write_flag(&mut self, name: &str, help: &str, is_set: bool) {
        self.write_value(name, help, u8::from(is_set));
    }

    fn write_value(&mut self, name: &str, help: &str, value: impl Display) {
        self.write_optional(name, help, Some(value));
    }

    fn write_optional(&mut self, name: &str, help: &str, value: Option<impl Display>) {
        self.write_family(name, help, value.map(|value| (String::new(), value)));
    }

    /// Writes a metric with its series. It is a counter if its name ends in `_total`, and otherwise
    /// a gauge.
    pub fn write_family(
        &mut self,
        name: &str,
        help: &str,
        series: impl IntoIterator<Item = (String, impl Display)>,
    ) {
        self.write_header(name, help, if name.ends_with("_total") { "counter" } else { "gauge" });
        for (labels, value) in series {
            self.write_sample(name, &labels, value);
        }
    }

    fn write_header(&mut self, name: &str, help: &str, kind: &str) {
        writeln!(self.0, "# HELP hypernode_{name} {help}\n# TYPE hypernode_{name} {kind}")
            .expect("a string takes all text");
    }

    fn write_sample(&mut self, name: &str, rest: &str, value: impl Display) {
        writeln!(self.0, "hypernode_{name}{rest} {value}").expect("a string takes all text");
    }
}

fn is_among(member: &MemberDocument, titles: &BTreeSet<&String>) -> bool {
    titles.contains(&title(member.name, &member.address))
}

/// Formats one label. Nothing is escaped, since names and codes have no special characters.
pub fn label(name: &str, value: impl Display) -> String {
    format!("{{{name}=\"{value}\"}}")
}

pub fn seconds(ms: impl Into<i128>) -> MillisAsSeconds {
    MillisAsSeconds(ms.into())
}

impl Display for MillisAsSeconds {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let sign = if self.0 < 0 { "-" } else { "" };
        let ms = self.0.abs();
        let text = format!("{sign}{}.{:03}", ms / 1000, ms % 1000);
        f.write_str(text.trim_end_matches('0').trim_end_matches('.'))
    }
}
