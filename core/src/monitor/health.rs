//! How well a node is. This is the only place that judges it: `status`, `/health`, `check`, the devnet, the log and systemd
//! show what is found here.
//!
//! The trap is to call a node well because nothing bad is known. A node that reaches nobody hears of no better chain, so
//! "no blocks are missing" is true and means nothing. Its own blocks do not help either: it may forge alone for hours.
//! So each thing that makes a node useful must be shown by a fact:
//!
//! 1. Other masternodes are connected, and they have our tip.
//! 2. Rounds are sealed: two thirds of the voters' weight agree, and we know of it. This is the measure of progress.
//! 3. If the node is a masternode, nothing keeps it from signing: sign state, clock, too few connections.
//!
//! [`judge`] looks at each of these in turn. A fact that is missing makes a [`Reason`]; the worst reason is the health.
//! A reason that is only a hint, such as "this node is an observer", leaves the node healthy.
//!
//! Facts that need a memory, such as how long nobody has shared our tip, are collected in `node/report.rs`.

use serde::{Deserialize, Serialize};

use crate::contract::note::ClockDistrust;
use crate::contract::status::{OpenSeal, Status};
use crate::types::clock::words;
use crate::types::name::title;
use crate::types::sign::UnprovenReason;

use quiet::tip_age;

mod hints;
mod joining;
mod quiet;
mod standing;
mod storage;
#[cfg(test)]
mod tests;

pub use quiet::{idle_ms, seal_age};

/// A node that has just started may not have reached anybody yet. For so long it is *starting* where it would be *degraded*
/// later.
const SETTLE_MS: u64 = 30_000;
/// A seal comes at the end of its round, so the newest one is at most one round old. From this age on, in rounds, a whole
/// round or more should have been sealed and was not.
const SEAL_AGE_MAX: u64 = 3;
/// For so many slots others may have another tip than ours: blocks travel, and a fork ends with the next block.
const APART_SLOTS_MAX: u64 = 2;
/// A node that fetches blocks and gets none for a round, and at least for so long, is stuck.
const STUCK_MS: u64 = 60_000;

/// How a node is, from good to bad.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Health {
    /// It does its work, and its network makes progress.
    Healthy,
    /// It has just started, listens before it signs, or its network begins.
    Starting,
    /// It fetches blocks that others have.
    Syncing,
    /// It or its network does not do its work.
    Degraded,
    /// It has seen what must never be, and signs nothing until its operator decides.
    Halted,
    /// Its disk failed. It tries again by itself.
    StorageFailed,
}

/// Something that an operator should know.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Reason {
    /// Stable, for programs.
    pub code: String,
    /// The health that follows from this reason alone; `healthy` for a hint.
    pub health: Health,
    /// A sentence for the operator: the event, its meaning, and the action to take.
    pub text: String,
}

/// The health of a node, and all reasons for it, the worst first.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Verdict {
    pub health: Health,
    pub reasons: Vec<Reason>,
}

impl Health {
    /// Its name in JSON.
    pub fn name(self) -> &'static str {
        match self {
            Health::Healthy => "healthy",
            Health::Starting => "starting",
            Health::Syncing => "syncing",
            Health::Degraded => "degraded",
            Health::Halted => "halted",
            Health::StorageFailed => "storage_failed",
        }
    }
}

impl Reason {
    fn new(code: &str, health: Health, text: impl Into<String>) -> Reason {
        Reason { code: code.to_owned(), health, text: text.into() }
    }
}

impl Verdict {
    fn new(mut reasons: Vec<Reason>) -> Verdict {
        reasons.sort_by_key(|reason| std::cmp::Reverse(reason.health));
        let health = reasons.first().map_or(Health::Healthy, |reason| reason.health);
        Verdict { health, reasons }
    }

    /// For a node that has no status, because its storage failed.
    pub fn storage_failed(cause: &str, action: &str) -> Verdict {
        let text = format!("{cause}: the node has stopped its work and tries again; {action}");
        Verdict::new(vec![Reason::new("storage", Health::StorageFailed, text)])
    }
}

/// The health of a node that has this status.
pub fn judge(status: &Status) -> Verdict {
    let mut reasons = Vec::new();
    reasons.extend(halted(status));
    reasons.extend(sign_state(status));
    let clock = clock(status);
    let is_clock_wrong = clock.is_some();
    reasons.extend(clock.or_else(|| late_clock(status)));
    reasons.extend(peers(status));
    reasons.extend(update(status));
    if is_outdated(status) {
        // The node cannot judge blocks any more, so it knows nothing of the network. To wait for blocks does not help.
    } else if standing::is_shut_out(status) {
        // It gets no blocks, and `lost` says why.
    } else if is_fetching(status) {
        // An old tip and an old seal say nothing about the network while newer ones are being fetched. But a hostile member can
        // keep us fetching blocks that never come, and that must not hide that sealing has stopped.
        reasons.push(syncing(status));
        if !is_clock_wrong && grows_without_seals(status) {
            reasons.extend(progress(status));
        }
    } else if !is_clock_wrong {
        // By a wrong clock others seem to be late, or silent.
        reasons.extend(tip(status));
        let ahead = sealed_ahead(status).or_else(|| prepared_ahead(status));
        reasons.extend(
            ahead
                .or_else(|| progress(status))
                .or_else(|| quiet::voters_away(status))
                .or_else(|| quiet::first_vote(status)),
        );
    }
    reasons.extend(hints::hints(status));
    reasons.extend(storage::reasons(status));
    for reason in &mut reasons {
        if status.uptime_ms < SETTLE_MS && reason.health == Health::Degraded {
            reason.health = Health::Starting;
        }
    }
    // While blocks are fetched, the newest seal here may be older than a later admission.
    let is_known = !is_fetching(status) || standing::is_shut_out(status);
    reasons.extend(standing::lost(status).filter(|_| is_known));
    Verdict::new(reasons)
}

/// The reason why a masternode signs nothing at present; nothing for an observer, which never signs.
pub fn why_unsigned(status: &Status) -> Option<String> {
    if !status.masternode {
        return None;
    }
    let outdated = || update(status).filter(|_| is_outdated(status));
    let reason =
        halted(status).or_else(|| sign_state(status)).or_else(outdated).or_else(|| clock(status));
    reason.map(|reason| reason.text)
}

/// The codes of reasons that keep seals from coming, or from reaching this node.
const NO_SEALS: [&str; 8] = [
    "votes_missing",
    "no_seal",
    "no_blocks",
    "no_peers",
    "sealed_ahead",
    "prepared_ahead",
    "halted",
    "storage",
];

/// Why no seal can be expected at present, if that is so.
pub fn why_no_seal(verdict: &Verdict) -> Option<&str> {
    let reason =
        NO_SEALS.iter().find_map(|code| verdict.reasons.iter().find(|it| it.code == *code));
    reason.map(|reason| reason.text.as_str())
}

/// Advice for the owner of a key whose sign state may lack signatures.
pub fn advice(reason: UnprovenReason) -> &'static str {
    match reason {
        UnprovenReason::Missing | UnprovenReason::Older | UnprovenReason::Copied => {
            "make sure that no other node has this key, stop this one, then `hypernode sign-state import` what the \
             key signed last, or `hypernode sign-state wait`"
        }
        UnprovenReason::Retired => {
            "the key goes on elsewhere; to go on here, bring back what it signs there with `hypernode sign-state import`"
        }
        UnprovenReason::Elsewhere => {
            "find the other node that has this key and end it for good, then `hypernode sign-state wait`"
        }
    }
}

/// Whether the node is fetching blocks that others have. The newest block does not count for the first slot, while it is on
/// its way.
fn is_fetching(status: &Status) -> bool {
    let sync = &status.sync;
    let next = status.tip.point.height.0 + 1;
    sync.behind && (sync.target.is_some_and(|to| to > next) || sync.still_ms >= status.slot_ms)
}

/// Whether our newest block is recent, and our newest seal is several rounds older than that block.
fn grows_without_seals(status: &Status) -> bool {
    let ages = tip_age(status).zip(quiet::seal_age(status));
    ages.is_some_and(|(tip, seal)| tip < SEAL_AGE_MAX && seal >= tip + SEAL_AGE_MAX)
}

fn halted(status: &Status) -> Option<Reason> {
    let halt = status.halt.as_ref()?;
    let text = format!(
        "{}: the node has halted and signs nothing; `hypernode halt show` has the evidence, send it to the other operators",
        halt.message
    );
    Some(Reason::new("halted", Health::Halted, text))
}

/// Whether the present round has a parameter that this version does not know.
fn is_outdated(status: &Status) -> bool {
    let since = status.update.and_then(|update| update.since);
    since.is_some_and(|since| since <= status.time)
}

/// Whether this version is too old for what the members have decided, or are about to decide. The operator should learn of it while
/// the node still works.
fn update(status: &Status) -> Option<Reason> {
    let update = status.update?;
    let Some(since) = update.since else {
        let text = "members vote on a parameter that this version does not know: update hypernode before they have decided";
        return Some(Reason::new("update_needed", Health::Healthy, text));
    };
    let when = match is_outdated(status) {
        true => "the node signs nothing and follows no blocks".to_owned(),
        false => {
            let left = words(since.since(status.time));
            format!("it counts in {left}, and from then on the node signs nothing")
        }
    };
    let text = format!(
        "the members have decided on a parameter that this version does not know: {when}; update hypernode, then the node \
         goes on by itself"
    );
    Some(Reason::new("update_needed", Health::Degraded, text))
}

fn sign_state(status: &Status) -> Option<Reason> {
    let state = &status.sign_state;
    if !status.masternode || state.proven {
        return None;
    }
    if let Some(reason) = state.reason {
        let text = format!("nothing is signed: {reason}; {}", advice(reason));
        return Some(Reason::new("sign_state", Health::Degraded, text));
    }
    let until = match state.ready_in {
        Some(round) => {
            let rounds = round.0.saturating_sub(status.round.unwrap_or_default().0).max(1);
            format!("until round {round}, within {}", words(rounds.saturating_mul(status.round_ms)))
        }
        None if status.beats.is_some_and(|beats| beats.beat_rounds > 1) => {
            "through the next beat, once it has peers and the newest seal".to_owned()
        }
        None => "for two rounds, once it has peers and the newest seal".to_owned(),
    };
    let text = format!(
        "nothing is signed yet: the node first listens for signatures of its key {until}; then it signs by itself"
    );
    Some(Reason::new("listening", Health::Starting, text))
}

fn clock(status: &Status) -> Option<Reason> {
    let why = status.clock.distrust?;
    if let Some(behind_ms) = behind_ms(status, why) {
        let behind = words(behind_ms);
        let text = format!("nothing is signed: the clock is {behind} behind its peers; set it");
        return Some(Reason::new("clock", Health::Degraded, text));
    }
    let (health, action) = match why {
        ClockDistrust::BeforeOrigin => {
            (Health::Starting, "wait, or set the clock if the network runs already")
        }
        ClockDistrust::BeforeBuild => (Health::Degraded, "set the clock"),
        // The other reasons matter only to a node that signs.
        _ if !status.masternode => return None,
        ClockDistrust::Stepped => (Health::Degraded, "it signs again a slot later, by itself"),
        ClockDistrust::Unsynchronised => {
            (Health::Degraded, "start a time service: `sudo timedatectl set-ntp true`")
        }
        ClockDistrust::BeforeLastSignature => (
            Health::Degraded,
            "set it if it is behind, or wait if it was ahead when that was signed",
        ),
        ClockDistrust::AheadOfPeers => (Health::Degraded, "set it"),
    };
    Some(Reason::new("clock", health, format!("nothing is signed: {why}; {action}")))
}

/// How far the clock is behind its peers, where that explains why it is not trusted.
fn behind_ms(status: &Status, why: ClockDistrust) -> Option<u64> {
    let is_explained = match why {
        ClockDistrust::BeforeOrigin | ClockDistrust::BeforeBuild => true,
        ClockDistrust::BeforeLastSignature => status.masternode,
        ClockDistrust::Unsynchronised | ClockDistrust::Stepped | ClockDistrust::AheadOfPeers => {
            false
        }
    };
    let offset_ms = status.clock.peers_offset_ms.filter(|_| is_explained)?;
    u64::try_from(offset_ms).ok().filter(|ms| *ms > status.slot_ms)
}

/// A clock that is behind does not keep the node from signing. But the others have gone on by the time it forges.
fn late_clock(status: &Status) -> Option<Reason> {
    let text = "the clock is more than a slot behind most members: the node takes blocks late, and misses any slots that it has; \
                set the clock, or tell the other operators if theirs are wrong";
    status.clock.behind.then(|| Reason::new("clock", Health::Degraded, text))
}

fn peers(status: &Status) -> Option<Reason> {
    let peers = status.peers;
    // While the node fetches blocks, its registry is old: it may take today's masternodes for observers. So count all peers.
    let connected = match is_fetching(status) {
        true => peers.dialled + peers.accepted,
        false => peers.masternodes,
    };
    // The only masternode of a network has nobody to dial, and needs nobody.
    let is_alone_by_right = peers.to_dial == 0 && status.masternode;
    if connected == 0 && !is_alone_by_right && peers.other_network {
        let text = "no other member is connected, and one that was dialled is of another network or version: compare the id that \
                    `hypernode network check` prints with other operators; a changed value in the network file changes it";
        return Some(Reason::new("no_peers", Health::Degraded, text));
    }
    if connected == 0 && !is_alone_by_right && status.uptime_ms < SETTLE_MS {
        return Some(Reason::new("no_peers", Health::Starting, "no other member is connected yet"));
    }
    if connected == 0 && !is_alone_by_right {
        let text = "no other member is connected: the node does not know what the network does; look at its line and \
                    firewall, `hypernode peers` says how connections ended. If all members have moved, ask one for its new public \
                    address (its router shows it), add or change the line peers = \"ADDRESS:PORT\" in hypernode.toml, and restart the node";
        return Some(Reason::new("no_peers", Health::Degraded, text));
    }
    let needed = peers.needed.min(peers.to_dial);
    (status.masternode && peers.dial_list < needed).then(|| {
        let text = format!(
            "{} of the members to dial are connected, and {needed} are needed to forge: slots will be missed; look at \
             line and firewall, `hypernode peers` says how connections ended",
            peers.dial_list
        );
        Reason::new("few_peers", Health::Degraded, text)
    })
}

fn syncing(status: &Status) -> Reason {
    if status.sync.refused && !status.masternode && status.ledger.is_none() {
        let text = "the members send this node no blocks: on a private network it gets them once it is admitted";
        return Reason::new("not_served", Health::Syncing, text);
    }
    let height = status.tip.point.height;
    let target = status.sync.target.map_or(String::new(), |target| format!(" of {target}"));
    let at = format!("at height {height}{target}");
    let minutes = status.sync.still_ms / 60_000;
    if status.sync.still_ms >= STUCK_MS.max(status.round_ms) {
        let text = format!(
            "blocks that others have do not arrive: {at} for {minutes} min; restart the node if this lasts, and compare \
             `hypernode heights` with other operators"
        );
        return Reason::new("sync_stuck", Health::Degraded, text);
    }
    let text =
        format!("fetches blocks that others have: {at}; it forges and votes when it has them");
    Reason::new("syncing", Health::Syncing, text)
}

fn tip(status: &Status) -> Option<Reason> {
    let peers = status.peers;
    let apart_ms = peers.apart_ms.filter(|ms| *ms > APART_SLOTS_MAX * status.slot_ms)?;
    let text = format!(
        "{} of {} connected members have our newest block, for {} s: they follow another chain, or the line works in \
         one direction only; compare `hypernode heights` with other operators",
        peers.sharing_tip,
        peers.dial_list,
        apart_ms / 1000
    );
    Some(Reason::new("tips_differ", Health::Degraded, text))
}

/// Whether a round is sealed that is still to come by the clock. Every later block must be of a later round, so nobody forges
/// until then. The seal looks young, and so nothing else would tell.
fn sealed_ahead(status: &Status) -> Option<Reason> {
    let (now, sealed) = (status.round?, status.seal.round);
    let rounds = sealed.0.checked_sub(now.0).filter(|rounds| *rounds > 0)?;
    let wait = words(rounds.saturating_mul(status.round_ms));
    let text = format!(
        "round {sealed} is sealed, and the clock shows round {now}: no block can come for about {wait}; if the clock is behind, \
         set it; if it is right, clocks were ahead when that round was sealed: wait, or see \"after a clock that was ahead\" in \
         the manual"
    );
    Some(Reason::new("sealed_ahead", Health::Degraded, text))
}

/// Whether the voters have prepared a round that is not over by the clock, and were interrupted before they sealed it. They
/// must propose its checkpoint again and again, and cannot accept that checkpoint before the round is over (§3).
fn prepared_ahead(status: &Status) -> Option<Reason> {
    let (now, prepared) = (status.round?, status.seal.open.as_ref()?.prepared_round?);
    let rounds = prepared.0.checked_sub(now.0)?;
    // The present round is prepared in its seal slot as a matter of course, and a moment before that if our clock is a little
    // behind. In that case the round before it is sealed, and nothing waits.
    if rounds == 0 && (status.seal_slot || status.seal.age_rounds? <= 1) {
        return None;
    }
    let wait = words(rounds.saturating_add(1).saturating_mul(status.round_ms));
    let text = format!(
        "the voters have begun to seal round {prepared}, and the clock shows round {now}: no round can be sealed for up to \
         {wait}, and then the blocks forged meanwhile are taken back; if the clock is behind, set it; if it is right, \"after a \
         clock that was ahead\" in the manual says how to keep these blocks"
    );
    Some(Reason::new("prepared_ahead", Health::Degraded, text))
}

/// Whether rounds are sealed. A node whose network stands still is degraded even if it does everything right itself.
fn progress(status: &Status) -> Option<Reason> {
    let seal = &status.seal;
    let age = quiet::seal_age(status)?;
    // Votes go to masternodes only, so an observer cannot say who is missing.
    let open = seal.open.as_ref().filter(|open| status.masternode && open.late);
    if let Some(open) = open.filter(|open| open.voted_percent < open.needed_percent) {
        let text = format!(
            "no round can be sealed: voters with {} % of the weight are heard, and {} % are needed; blocks go on and can \
             still be taken back; {}",
            open.voted_percent,
            open.needed_percent,
            silent(open, &status.address)
        );
        return Some(Reason::new("votes_missing", Health::Degraded, text));
    }
    // Before the first seal the age counts from the beginning of the network, whenever its nodes were started.
    let watched = status.uptime_ms / status.round_ms.max(1);
    if seal.index == 0 && watched < SEAL_AGE_MAX {
        let text = "no round is sealed yet: the network begins, or this node has not heard of its seals; wait for a round";
        return Some(Reason::new("first_seal", Health::Starting, text));
    }
    if age < SEAL_AGE_MAX {
        return None;
    }
    let tip_age = tip_age(status).unwrap_or(age);
    if tip_age >= SEAL_AGE_MAX {
        let text = format!(
            "no block for {tip_age} rounds: the network stands still, or this node is cut off from it; ask other operators, \
             and look at `hypernode peers`"
        );
        return Some(Reason::new("no_blocks", Health::Degraded, text));
    }
    let text = format!(
        "no round was sealed for {age} rounds: blocks go on and can still be taken back; `hypernode status` of a member \
         says what the next seal waits for"
    );
    Some(Reason::new("no_seal", Health::Degraded, text))
}

/// Which voters are not heard, and what to do about it.
fn silent(open: &OpenSeal, own: &str) -> String {
    if open.missing.iter().any(|address| address == own) {
        return "this node itself does not vote: if its database was replaced by an older one, compare the last vote in \
                `hypernode sign-state show` with the newest seal"
            .to_owned();
    }
    let named = u32::try_from(open.missing.len()).unwrap_or(u32::MAX);
    let more = match open.missing_count.saturating_sub(named) {
        0 => String::new(),
        more => format!(" and {more} more"),
    };
    let silent: Vec<String> =
        open.missing_members().map(|(name, address)| title(name, address)).collect();
    format!(
        "not heard: {}{more}; tell their operators, or see `hypernode members gone --help` if they will never come back",
        silent.join(", ")
    )
}
