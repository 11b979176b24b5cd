//! Checks that blocks arrive and rounds are sealed.

use super::ages::{SEAL_OVERDUE_ROUNDS, seal_age, tip_age_rounds};
use super::facts::{Division, Facts};
use super::health::{Health, Reason};
use super::trust::KEEPERS_ADVICE;
use super::{connections, joining};
use crate::contract::status::{OpenSeal, Status};
use crate::homes::line::LineState;
use crate::types::clock::{DAY_MS, SealIndex, words};
use crate::types::name::title;

/// Peers may have a different tip for this many slots before we report it. Blocks take time to
/// spread, and a fork usually ends with the next block.
const TIPS_DIFFER_SLOTS_MAX: u64 = 2;
/// A syncing node counts as stuck when no block has arrived for this long, or for a round if that
/// is longer.
const SYNC_STUCK_MS: u64 = 60_000;
/// Among friends, a voter should have cast its first vote within this many rounds of its start.
const FIRST_VOTE_GRACE_ROUNDS: u64 = 4;

/// The reasons with which a node says that seals have stopped.
const STANDSTILLS: [&str; 3] = ["votes_missing", "no_seal", "no_blocks"];
/// The reasons that send the owner to look for a fault of the board, although a standstill explains
/// them: peers are gone, or have chains that lead nowhere.
const SYMPTOMS_OF_STANDSTILL: [&str; 3] = ["few_peers", "tips_differ", "sync_stuck"];

/// Leaves one reason for a standstill of a coin's network, and none that blames this node. A node
/// without peers keeps all its reasons, since the fault may well be its own.
pub(super) fn reduce_to_cause(facts: &Facts, reasons: &mut Vec<Reason>) {
    if facts.status.ledger.is_none() || facts.status.peers.masternodes == 0 {
        return;
    }

    let standstill_health =
        reasons.iter().find(|reason| is_standstill(reason)).map(|reason| reason.health);
    if standstill_health.is_some() || facts.trust.division == Some(Division::Halted) {
        reasons.retain(|reason| !SYMPTOMS_OF_STANDSTILL.contains(&reason.code.as_str()));
    }
    let Some(health) = standstill_health else { return };

    // Voters that follow another restart are not away, so the division is the cause.
    if facts.trust.division.is_some()
        && let Some(division) = reasons.iter_mut().find(|reason| reason.code == "trust_divided")
    {
        division.health = health;
        division.text.insert_str(0, "no round can be sealed, because ");
        reasons.retain(|reason| !is_standstill(reason));
    }
}

fn is_standstill(reason: &Reason) -> bool {
    STANDSTILLS.contains(&reason.code.as_str())
}

/// What keeps blocks or seals from coming. Of two equally bad reasons, the first is shown as the
/// node's main problem. With a wrong clock most checks are left out, since they would blame others
/// for being late or silent.
pub(super) fn check(facts: &Facts, is_clock_wrong: bool) -> [Option<Reason>; 2] {
    let status = &facts.status;
    if facts.trust.division == Some(Division::Halted) {
        // The halt is the one reason.
        return [None, None];
    }

    // If a restart has divided a peer's chain from ours, its blocks never arrive. Once our seal is
    // overdue, fetching them is no excuse.
    let is_divided =
        facts.trust.division.is_some() && seal_age(status) >= Some(SEAL_OVERDUE_ROUNDS);
    if status.is_fetching() && !is_divided {
        // An old tip and an old seal say nothing about the network while newer ones are being
        // fetched. So we expect seals only if our chain has recent blocks and has long grown without
        // them: a hostile member can keep us fetching blocks that never come, and that must
        // not hide that sealing has stopped.
        let are_seals_due = !is_clock_wrong && grows_without_seals(status);
        let sealing = if are_seals_due { check_seal_progress(facts) } else { None };
        return [Some(sync_reason(facts)), sealing];
    }

    if is_clock_wrong {
        return [None, None];
    }
    let tips = check_shared_tip(status);
    let sealing = check_future_round_sealed(status)
        .or_else(|| check_future_round_prepared(status))
        .or_else(|| check_seal_progress(facts))
        .or_else(|| check_idle_quorum(facts))
        .or_else(|| check_first_vote(facts));

    // Differing tips usually explain missing seals, and so come first. But a voter that has frozen
    // stays connected with its old tip, so missing votes explain differing tips.
    let are_votes_missing = sealing.as_ref().is_some_and(|reason| reason.code == "votes_missing");
    if are_votes_missing { [sealing, tips] } else { [tips, sealing] }
}

/// Reports that an idle network lacks the voters for its next seal.
fn check_idle_quorum(facts: &Facts) -> Option<Reason> {
    let beats = facts.status.beats?;
    beats.lacks_voters.then(|| too_few_voters(facts))
}

/// Whether our newest block is recent, and our newest seal is several rounds older than that block.
fn grows_without_seals(status: &Status) -> bool {
    let Some(tip_rounds) = tip_age_rounds(status) else { return false };
    let Some(seal_rounds) = seal_age(status) else { return false };
    tip_rounds < SEAL_OVERDUE_ROUNDS && seal_rounds >= tip_rounds + SEAL_OVERDUE_ROUNDS
}

fn sync_reason(facts: &Facts) -> Reason {
    let status = &facts.status;
    if status.sync.refused && !status.masternode && status.ledger.is_none() {
        let text = "the members send this node no blocks: on a private network it gets them once it is admitted";
        // The node is not catching up while it waits to be admitted.
        let health = if joining::is_waiting(facts) { Health::Starting } else { Health::Syncing };
        return Reason::new("not_served", text).with_health(health);
    }

    let height = status.tip.point.height;
    let target = status.sync.target.map_or(String::new(), |target| format!(" of {target}"));
    let at = format!("at height {height}{target}");
    let minutes = status.sync.still_ms / 60_000;
    if status.sync.still_ms >= SYNC_STUCK_MS.max(status.round_ms) {
        let text = format!(
            "blocks that others have do not arrive: {at} for {minutes} min; restart the node if this lasts{}",
            status.by_network(", and compare `hypernode heights` with other operators", "")
        );
        return Reason::new("sync_stuck", text);
    }
    let text =
        format!("fetches blocks that others have: {at}; it forges and votes when it has them");
    Reason::new("syncing", text)
}

fn check_shared_tip(status: &Status) -> Option<Reason> {
    let peers = status.peers;
    let apart_ms = peers.apart_ms?;
    if apart_ms <= TIPS_DIFFER_SLOTS_MAX * status.slot_ms {
        return None;
    }

    let text = format!(
        "{} of {} connected members have our newest block, for {} s: they follow another chain, or the line works in \
         one direction only; {}",
        peers.sharing_tip,
        peers.dial_list,
        apart_ms / 1000,
        status.by_network(
            "compare `hypernode heights` with other operators",
            "restart the node if this lasts"
        )
    );
    Some(Reason::new("tips_differ", text))
}

/// Reports a sealed round that is still in the future by our clock. Every new block must be of a
/// later round, so nobody forges until then. The seal looks recent, so no other check notices.
fn check_future_round_sealed(status: &Status) -> Option<Reason> {
    // A quick seal does not show its round, but it is that of the tip if the tip is final.
    let is_tip_final =
        status.seal.quick.is_some_and(|quick| quick.height == status.tip.point.height);
    let sealed = match status.tip.round {
        Some(tip_round) if is_tip_final => tip_round,
        _ => status.seal.round,
    };
    let now = status.round?;
    if sealed <= now {
        return None;
    }

    let wait = words((sealed.0 - now.0).saturating_mul(status.round_ms));
    let text = format!(
        "round {sealed} is sealed, and the clock shows round {now}: no block can come for about {wait}; if the clock is behind, \
         set it; if it is right, clocks were ahead when that round was sealed: wait, or see \"after a clock that was ahead\" in \
         the manual"
    );
    Some(Reason::new("sealed_ahead", text))
}

/// Whether the voters have prepared a round that is not over by the clock, and were interrupted
/// before they sealed it. They must propose its checkpoint again and again, and cannot accept that
/// checkpoint before the round is over (§3).
fn check_future_round_prepared(status: &Status) -> Option<Reason> {
    let now = status.round?;
    let prepared = status.seal.open.as_ref()?.prepared_round?;
    let rounds = prepared.0.checked_sub(now.0)?;
    // The present round is prepared in its seal slot as a matter of course, and a moment before
    // that if our clock is a little behind. In that case the round before it is sealed, and nothing
    // waits.
    if rounds == 0 && (status.seal_slot || status.seal.age_rounds? <= 1) {
        return None;
    }
    let wait = words(rounds.saturating_add(1).saturating_mul(status.round_ms));
    let text = format!(
        "the voters have begun to seal round {prepared}, and the clock shows round {now}: no round can be sealed for up to \
         {wait}, and then the blocks forged meanwhile are taken back; if the clock is behind, set it; if it is right, \"after a \
         clock that was ahead\" in the manual says how to keep these blocks"
    );
    Some(Reason::new("prepared_ahead", text))
}

/// Reports that rounds are not being sealed. A node whose network stands still is degraded even if
/// it does everything right itself.
fn check_seal_progress(facts: &Facts) -> Option<Reason> {
    let status = &facts.status;
    let seal = &status.seal;
    let age = seal_age(status)?;

    // Votes go to masternodes only, so an observer cannot say who is missing. A node that distrusts
    // its clock does not vote, and would count itself as missing.
    let can_count_votes = status.masternode && status.clock.distrust.is_none();
    if can_count_votes
        && let Some(open) = &seal.open
        && open.late
        && open.voted_percent < open.needed_percent
    {
        return Some(explain_lack_of_votes(open, facts));
    }

    if let Some(reason) = check_first_seal(facts) {
        return Some(reason);
    }
    if age < SEAL_OVERDUE_ROUNDS {
        return None;
    }

    let tip_age = tip_age_rounds(status).unwrap_or(age);
    // A full chain has no blocks for lack of seals, so that stays the reason.
    if tip_age >= SEAL_OVERDUE_ROUNDS && !facts.is_chain_full {
        if facts.trust.has_restart_keys && status.peers.masternodes > 0 {
            let text = format!(
                "no block for {tip_age} rounds: the network stands still; {KEEPERS_ADVICE}"
            );
            return Some(Reason::new("no_blocks", text));
        }
        let text = format!(
            "no block for {tip_age} rounds: the network stands still, or this node is cut off from it; {}look at \
             `hypernode peers`",
            status.by_network("ask other operators, and ", "")
        );
        return Some(Reason::new("no_blocks", text));
    }
    let action = match status.ledger {
        Some(_) if facts.trust.has_restart_keys => KEEPERS_ADVICE,
        Some(_) => "keep the node running",
        None => "`hypernode status` of a member says what the next seal waits for",
    };
    let text =
        format!("no round was sealed for {age} rounds: {}; {action}", describe_blocks(facts));
    Some(Reason::new("no_seal", text))
}

/// Why a late seal has too few votes: voters are away, or they run and their votes do not come.
fn explain_lack_of_votes(open: &OpenSeal, facts: &Facts) -> Reason {
    let OpenSeal { voted_percent, present_percent, needed_percent, .. } = *open;
    let blocks = describe_blocks(facts);

    if present_percent < needed_percent {
        let text = format!(
            "no round can be sealed: voters with {present_percent} % of the weight are heard, and {needed_percent} % are \
             needed; {blocks}; {}",
            describe_missing_voters(open, facts)
        );
        return votes_missing(facts, &text);
    }

    let action = match facts.status.ledger {
        Some(_) if facts.trust.has_restart_keys => {
            "keep this node running: the votes may still come, and otherwise the network's keepers can end this with \
             `hypernode network restart`"
        }
        Some(_) => "keep this node running: the votes may still come",
        None => "if this lasts, ask the missing voters' operators what `hypernode status` says",
    };
    let action = advise_on_own_vote(open, &facts.status).unwrap_or(action);
    let away = name_away_voters(open).map(|names| format!("{names}; ")).unwrap_or_default();

    let text = format!(
        "no round can be sealed: voters with {present_percent} % of the weight are running, but the votes of only \
         {voted_percent} % have arrived, and {needed_percent} % are needed; {blocks}; {away}{action}"
    );
    // This has no code of its own, because the release before judges an update by the codes that it knows.
    Reason::new("no_seal", text)
}

/// What becomes of blocks while seals are missing.
fn describe_blocks(facts: &Facts) -> &'static str {
    if facts.is_chain_full {
        "blocks have stopped too, until the next seal"
    } else if tip_age_rounds(&facts.status) >= Some(SEAL_OVERDUE_ROUNDS) {
        "no blocks come either"
    } else {
        "blocks go on and can still be taken back"
    }
}

/// Reports that no round is sealed yet, unless the node has waited long enough to call that a
/// standstill.
fn check_first_seal(facts: &Facts) -> Option<Reason> {
    let status = &facts.status;
    if status.seal.index > SealIndex::GENESIS {
        return None;
    }
    if let Some(calendar) = facts.calendar
        && calendar.has_waited_for_first_seal(status)
    {
        return calendar.wait_for_first_seal(status);
    }

    // Before the first seal the age counts from the beginning of the network, whenever its nodes
    // were started.
    let rounds_running = status.uptime_ms / status.round_ms.max(1);
    let text = "no round is sealed yet: the network begins, or this node has not heard of its seals; wait for a round";
    (rounds_running < SEAL_OVERDUE_ROUNDS).then(|| Reason::new("first_seal", text))
}

/// What to do if this node's own vote is missing, and no other reason explains that. On a coin's
/// network another reason always explains it.
fn advise_on_own_vote(open: &OpenSeal, status: &Status) -> Option<&'static str> {
    let is_unexplained = status.ledger.is_none() && status.sign_state.proven;
    (is_unexplained && open.missing.contains(&status.address)).then_some(
        "this node itself does not vote: if its database was replaced by an older one, compare the last vote in \
         `hypernode sign-state show` with the newest seal",
    )
}

/// Names the voters that are away. `None` if all are running.
fn name_away_voters(open: &OpenSeal) -> Option<String> {
    let away_count = open.missing_count.saturating_sub(open.running_count) as usize;
    if away_count == 0 {
        return None;
    }
    let named = open.missing_members().take(away_count);
    let names: Vec<String> = named.map(|(name, address)| title(name, address)).collect();

    let more = match away_count - names.len() {
        0 => String::new(),
        more => format!(" and {more} more"),
    };
    Some(format!("not heard: {}{more}", names.join(", ")))
}

/// Which voters are away, and what to do about it.
fn describe_missing_voters(open: &OpenSeal, facts: &Facts) -> String {
    let status = &facts.status;
    if let Some(advice) = advise_on_own_vote(open, status) {
        return advice.to_owned();
    }

    // Going on without a voter that still runs splits the network, and most are back within a day.
    let among_friends = match seal_age(status).unwrap_or(0).saturating_mul(status.round_ms) {
        ..DAY_MS => "tell their operators",
        _ => {
            "tell their operators, or see `hypernode members gone --help` if they will never come back"
        }
    };
    let among_strangers = if facts.trust.has_restart_keys {
        "keep this node running: seals go on when they are back, or when the network's keepers \
         run `hypernode network restart`"
    } else {
        "keep this node running: seals go on when they are back, or when the network's maintainers restart it"
    };
    let action = status.by_network(among_friends, among_strangers);

    format!("{}; {action}", name_away_voters(open).unwrap_or_default())
}

/// Reports that too many voters are offline for a seal. An idle network has no late seal that would
/// show this. It is only a guess, so the text must not advise `members gone`, which can split the
/// network.
pub(crate) fn too_few_voters(facts: &Facts) -> Reason {
    let status = &facts.status;
    if status.has_just_started() {
        let text = "this node has just started, and has not reached enough voters yet";
        return Reason::new("votes_missing", text);
    }
    let text = "no write could be sealed: a third of the voters or more is away or cannot be reached; `hypernode members` \
                says who";
    let action = status.by_network("Tell their operators", "Keep this node running");
    votes_missing(facts, &format!("{text}. {action}"))
}

/// The reason `votes_missing`. While the fault may be ours, a neutral text replaces `text`, which
/// would advise giving up on voters that are running.
fn votes_missing(facts: &Facts, text: &str) -> Reason {
    let is_cut_off = facts.board.line == LineState::Down || facts.ports.may_hide_voters();
    Reason::new("votes_missing", if is_cut_off { connections::TOO_FEW_REACHED } else { text })
}

/// Reports a voter that has not voted since its start. Without this, a software update that cannot
/// vote would pass its trial while the network is idle.
fn check_first_vote(facts: &Facts) -> Option<Reason> {
    let status = &facts.status;
    let awaits_vote = status.beats.is_some_and(|beats| beats.awaits_vote);
    if !awaits_vote || !status.sign_state.proven || facts.seals_until_vote.is_some() {
        return None;
    }

    let waiting = match facts.calendar {
        Some(calendar) => calendar.wait_for_first_vote(status),
        None if status.uptime_ms / status.round_ms.max(1) <= FIRST_VOTE_GRACE_ROUNDS => {
            let text =
                "this node has not voted on a seal since its start; it does within two rounds";
            Some(Reason::new("first_vote", text))
        }
        None => None,
    };
    if waiting.is_some() {
        return waiting;
    }

    let text = "this node has not voted on a seal since its start: look at the other reasons, and at its log";
    Some(Reason::new("first_vote", text).with_health(Health::Degraded))
}
