//! Checks what keeps a node from signing: a halt, its sign state, its version and its clock.

use super::facts::{Division, Facts};
use super::health::{Health, Reason};
use super::held_back::is_software_outdated;
use super::trust::KEEPERS_ADVICE;
use crate::contract::note::ClockDistrust;
use crate::contract::status::Status;
use crate::types::clock::{SealIndex, words};
use crate::types::sign::UnprovenReason;

const NO_TIME_SERVER: &str = "no time server has answered. Let UDP port 123 through your router, \
    and check that a time service runs: `sudo timedatectl set-ntp true`";

/// Why a masternode signs nothing at present. `None` if it signs, or if it is an observer.
pub fn why_unsigned(status: &Status) -> Option<String> {
    if !status.masternode {
        return None;
    }
    let reason = check_halt(status)
        .or_else(|| check_sign_state(status))
        .or_else(|| if is_software_outdated(status) { check_version(status) } else { None })
        .or_else(|| check_clock(status));
    reason.map(|reason| reason.text)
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

/// Like `check_halt`, with the way out if a restart is the cause.
pub(super) fn explain_halt(facts: &Facts) -> Option<Reason> {
    facts.status.halt.as_ref()?;
    let advice = match facts.trust.division {
        Some(Division::Halted) if facts.trust.has_restart_keys => KEEPERS_ADVICE,
        Some(Division::LeftBehind) => "`hypernode halt show` has the evidence",
        _ => return check_halt(&facts.status),
    };
    let text = format!(
        "this node has other seals than a restart names, so it has halted and signs nothing; {advice}"
    );
    Some(Reason::new("halted", text))
}

/// Says when a node earns again whose key has voted on seals of a chain that was given up.
pub(super) fn vote_ahead(facts: &Facts) -> Option<String> {
    let seals = facts.seals_until_vote?;
    let status = &facts.status;
    let wait = words(seals.saturating_mul(status.round_ms));
    Some(format!(
        "this node has voted on seals that the network has given up, and must not vote twice. So \
         it waits for seal {}, and then votes and earns again by itself. That takes about {wait} \
         while seals go on",
        status.seal.adopted + seals
    ))
}

fn check_halt(status: &Status) -> Option<Reason> {
    let halt = status.halt.as_ref()?;
    let text = format!(
        "{}: the node has halted and signs nothing; `hypernode halt show` has the evidence, send it to {}",
        halt.message,
        status.by_network("the other operators", "the network's maintainers")
    );
    Some(Reason::new("halted", text))
}

/// Whether this version is too old for what the members have decided, or are about to decide. The
/// operator should learn of it while the node still works.
pub(super) fn check_version(status: &Status) -> Option<Reason> {
    let update = status.update?;
    let Some(since) = update.since else {
        let text = "members vote on a parameter that this version does not know: update hypernode before they have decided";
        return Some(Reason::new("update_needed", text).with_health(Health::Healthy));
    };

    let when = if is_software_outdated(status) {
        "the node signs nothing and follows no blocks".to_owned()
    } else {
        let left = words(since.since(status.time));
        format!("it counts in {left}, and from then on the node signs nothing")
    };
    let text = format!(
        "the members have decided on a parameter that this version does not know: {when}; update hypernode, then the node \
         goes on by itself"
    );
    Some(Reason::new("update_needed", text))
}

pub(super) fn check_sign_state(status: &Status) -> Option<Reason> {
    let state = &status.sign_state;
    if !status.masternode || state.proven {
        return None;
    }
    if let Some(reason) = state.reason {
        let text = format!("nothing is signed: {reason}; {}", advice(reason));
        return Some(Reason::new("sign_state", text));
    }

    let until = match state.ready_in {
        Some(round) => {
            let rounds = round.0.saturating_sub(status.round.unwrap_or_default().0).max(1);
            format!(
                "until round {round}, for about {}",
                words(rounds.saturating_mul(status.round_ms))
            )
        }
        None if status.seal.index > SealIndex::GENESIS
            && status.beats.is_some_and(|beats| beats.beat_rounds > 1) =>
        {
            "through the next beat, once it has peers and the newest seal".to_owned()
        }
        None => "for two rounds, once it has peers and the newest seal".to_owned(),
    };
    let text = format!(
        "nothing is signed yet: the node first listens for signatures of its key {until}; then it signs by itself"
    );
    Some(Reason::new("listening", text))
}

pub(super) fn check_clock(status: &Status) -> Option<Reason> {
    let why = status.clock.distrust?;
    if let Some(behind_ms) = clock_behind_ms(status, why) {
        let behind = words(behind_ms);
        let text = format!("nothing is signed: the clock is {behind} behind its peers; set it");
        return Some(Reason::new("clock", text));
    }

    let (health, action) = match why {
        ClockDistrust::BeforeOrigin => {
            (Health::Starting, "wait, or set the clock if the network runs already")
        }
        ClockDistrust::BeforeBuild => (Health::Degraded, "set the clock"),
        // The other reasons matter only to a node that signs.
        _ if !status.masternode => return None,
        ClockDistrust::Stepped => (Health::Degraded, "it signs again a slot later, by itself"),
        ClockDistrust::Unsynchronised => (Health::Degraded, NO_TIME_SERVER),
        ClockDistrust::BeforeLastSignature => (
            Health::Degraded,
            "set it if it is behind, or wait if it was ahead when that was signed",
        ),
        ClockDistrust::AheadOfPeers => (Health::Degraded, "set it"),
    };
    Some(Reason::new("clock", format!("nothing is signed: {why}; {action}")).with_health(health))
}

/// How far the clock is behind its peers, where that explains why it is not trusted.
fn clock_behind_ms(status: &Status, why: ClockDistrust) -> Option<u64> {
    let is_explained = match why {
        ClockDistrust::BeforeOrigin | ClockDistrust::BeforeBuild => true,
        ClockDistrust::BeforeLastSignature => status.masternode,
        ClockDistrust::Unsynchronised | ClockDistrust::Stepped | ClockDistrust::AheadOfPeers => {
            false
        }
    };
    if !is_explained {
        return None;
    }
    let behind_ms = u64::try_from(status.clock.peers_offset_ms?).ok()?;
    (behind_ms > status.slot_ms).then_some(behind_ms)
}

/// Reports a clock that is behind. The node still signs, but its blocks come too late.
pub(super) fn check_late_clock(status: &Status) -> Option<Reason> {
    let text = "the clock is more than a slot behind most members: the node takes blocks late, and misses any slots that it has; \
                set the clock";
    let other_way = status.by_network(", or tell the other operators if theirs are wrong", "");
    status.clock.behind.then(|| Reason::new("clock", format!("{text}{other_way}")))
}
