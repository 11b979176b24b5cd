//! Faults as data: what goes wrong, when and to whom, drawn from a seed. A plan can be cut down
//! fault by fault.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::str::FromStr;

use hypernode_core::types::rng::Rng;

/// The most faults of one kind in a plan. With more, the network would do nothing that could be
/// checked.
const FAULTS_PER_KIND_MAX: u32 = 1_000;
/// The largest value of `Mix::Percent`.
const MIX_PERCENT_MAX: u32 = 1_000;

/// What can go wrong.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum FaultKind {
    /// A host's connections lose packets.
    Loss,
    /// A host's connections have extra latency.
    Delay,
    /// A host's gossip arrives twice.
    Duplicate,
    /// A host's upload bandwidth is very low.
    Slow,
    /// The network splits into two parts.
    Partition,
    /// What one host sends, to another or to all, does not arrive.
    OneWay,
    /// A host stops between two outputs, and starts again.
    Crash,
    /// A host's clock is off from the start.
    Skew,
    /// A host's wall clock jumps to a wrong time.
    Step,
    /// A host's clock is hours ahead, for seconds or some slots.
    Ahead,
    /// A host's disk takes no writes.
    FullDisk,
    /// A host crashes after it forged and comes back with an old database.
    Restore,
    /// A host starts later than the others, with an empty database.
    Late,
    /// A member signs two blocks for each of its slots.
    TwoBlocks,
    /// A member keeps its blocks, or their messages, to itself.
    Withhold,
    /// A member sends blocks and messages that are not valid.
    BadBlock,
    /// A member claims a better chain than it has.
    Lie,
    /// A member signs conflicting votes or proposals, sends invalid votes, or withholds its votes.
    Byzantine,
    /// The network splits into two parts just when a step of the voting begins.
    VoteCut,
    /// Someone who is not registered sends blocks and messages.
    Stranger,
    /// Several hosts crash at once, at a drawn step of the voting. The views before it fail.
    VoteCrash,
}

/// How many faults of each kind a plan has.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Mix {
    None,
    /// Faults of all kinds, in numbers that suit the size and length of the run.
    Default,
    /// This percentage of the default number of faults of each kind.
    Percent(u32),
    Of(BTreeMap<FaultKind, u32>),
}

/// One fault. Times are virtual milliseconds; what `amount` and `seed` mean depends on the kind.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Fault {
    pub kind: FaultKind,
    pub at: u64,
    pub until: u64,
    pub host: usize,
    pub amount: i64,
    pub seed: u64,
}

/// The hosts and the period for which a fault plan is drawn.
#[derive(Debug, Clone)]
pub struct FaultScope {
    pub nodes: usize,
    /// The voting weight of each node.
    pub weights: Vec<u64>,
    /// Whether members that are away may lose their vote before the end.
    pub voters_go: bool,
    pub slot_ms: u64,
    pub round_ms: u64,
    /// Start of the first round.
    pub start: u64,
    /// End of the faulty phase.
    pub heal: u64,
}

impl FaultKind {
    /// All kinds.
    pub const ALL: [FaultKind; 21] = [
        FaultKind::Loss,
        FaultKind::Delay,
        FaultKind::Duplicate,
        FaultKind::Slow,
        FaultKind::Partition,
        FaultKind::OneWay,
        FaultKind::Crash,
        FaultKind::Skew,
        FaultKind::Step,
        FaultKind::Ahead,
        FaultKind::FullDisk,
        FaultKind::Restore,
        FaultKind::Late,
        FaultKind::TwoBlocks,
        FaultKind::Withhold,
        FaultKind::BadBlock,
        FaultKind::Lie,
        FaultKind::Byzantine,
        FaultKind::VoteCut,
        FaultKind::Stranger,
        FaultKind::VoteCrash,
    ];

    /// The name used in options and output.
    pub fn name(self) -> &'static str {
        match self {
            FaultKind::Loss => "loss",
            FaultKind::Delay => "delay",
            FaultKind::Duplicate => "duplicate",
            FaultKind::Slow => "slow",
            FaultKind::Partition => "partition",
            FaultKind::OneWay => "one_way",
            FaultKind::Crash => "crash",
            FaultKind::Skew => "skew",
            FaultKind::Step => "step",
            FaultKind::Ahead => "ahead",
            FaultKind::FullDisk => "full_disk",
            FaultKind::Restore => "restore",
            FaultKind::Late => "late",
            FaultKind::TwoBlocks => "two_blocks",
            FaultKind::Withhold => "withhold",
            FaultKind::BadBlock => "bad_block",
            FaultKind::Lie => "lie",
            FaultKind::Byzantine => "byzantine",
            FaultKind::VoteCut => "vote_cut",
            FaultKind::Stranger => "stranger",
            FaultKind::VoteCrash => "vote_crash",
        }
    }

    /// Whether it makes a member break the protocol on purpose.
    pub fn is_byzantine(self) -> bool {
        use FaultKind::{BadBlock, Byzantine, Lie, TwoBlocks, Withhold};
        matches!(self, TwoBlocks | Withhold | BadBlock | Lie | Byzantine)
    }

    /// The number of faults of this kind in a default plan. It grows with the hosts, the rounds or
    /// both.
    fn default_count(self, scope: &FaultScope) -> u32 {
        let rounds = scope.heal.saturating_sub(scope.start) / scope.round_ms;
        if rounds == 0 {
            return 0;
        }
        let host_rounds = scope.nodes as u64 * rounds;
        let amount = match self {
            FaultKind::Crash => 1 + host_rounds / 10,
            FaultKind::Restore | FaultKind::Step | FaultKind::Ahead => 1 + host_rounds / 40,
            FaultKind::Loss
            | FaultKind::Delay
            | FaultKind::Duplicate
            | FaultKind::OneWay
            | FaultKind::FullDisk => 1 + host_rounds / 60,
            FaultKind::Slow | FaultKind::Skew | FaultKind::Late => 1 + scope.nodes as u64 / 20,
            FaultKind::Partition | FaultKind::VoteCrash => rounds.div_ceil(3),
            FaultKind::VoteCut => rounds.div_ceil(2),
            // `draw_fault_plan` limits this number to less than a third of the weight.
            FaultKind::Byzantine => scope.nodes as u64,
            FaultKind::TwoBlocks
            | FaultKind::Withhold
            | FaultKind::BadBlock
            | FaultKind::Lie
            | FaultKind::Stranger => 1 + scope.nodes as u64 / 40,
        };
        u32::try_from(amount).unwrap_or(FAULTS_PER_KIND_MAX).min(FAULTS_PER_KIND_MAX)
    }
}

impl fmt::Display for FaultKind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}

impl FromStr for Mix {
    type Err = String;

    fn from_str(text: &str) -> Result<Mix, String> {
        match text {
            "none" => return Ok(Mix::None),
            "default" => return Ok(Mix::Default),
            _ => {}
        }
        if let Some(percent) = text.strip_suffix('%') {
            return parse_count(percent, MIX_PERCENT_MAX).map(Mix::Percent);
        }
        let mut amounts = BTreeMap::new();
        for part in text.split(',') {
            let (name, amount) =
                part.split_once('=').ok_or_else(|| format!("{part:?} is not kind=amount"))?;
            let kind = FaultKind::ALL.into_iter().find(|kind| kind.name() == name);
            let kind = kind.ok_or_else(|| {
                let names = FaultKind::ALL.map(FaultKind::name).join(", ");
                format!("{name:?} is no fault; there are {names}")
            })?;
            let count = parse_count(amount, FAULTS_PER_KIND_MAX)?;
            if amounts.insert(kind, count).is_some() {
                return Err(format!("{name} is there twice"));
            }
        }
        Ok(Mix::Of(amounts))
    }
}

fn parse_count(text: &str, most: u32) -> Result<u32, String> {
    let is_digits = text.bytes().all(|byte| byte.is_ascii_digit());
    match text.parse::<u32>() {
        Ok(number) if is_digits && number <= most => Ok(number),
        _ => Err(format!("{text:?} is not a number up to {most}")),
    }
}

impl Mix {
    /// The number of faults of a kind in a plan for `scope`.
    fn fault_count(&self, kind: FaultKind, scope: &FaultScope) -> u32 {
        match self {
            Mix::None => 0,
            Mix::Default => kind.default_count(scope),
            Mix::Percent(percent) => kind.default_count(scope) * percent / 100,
            Mix::Of(amounts) => amounts.get(&kind).copied().unwrap_or(0),
        }
    }

    /// Whether a third of the weight or more may be Byzantine. Only an explicit number of faults
    /// allows that.
    fn may_break_agreement(&self) -> bool {
        matches!(self, Mix::Of(_))
    }
}

impl fmt::Display for Mix {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Mix::None => f.write_str("none"),
            Mix::Default => f.write_str("default"),
            Mix::Percent(percent) => write!(f, "{percent}%"),
            Mix::Of(amounts) => {
                let parts: Vec<String> =
                    amounts.iter().map(|(kind, count)| format!("{kind}={count}")).collect();
                f.write_str(&parts.join(","))
            }
        }
    }
}

/// Draws a fault plan. Each `Stranger` fault adds one host, numbered after the members.
pub(crate) fn draw_fault_plan(mix: &Mix, scope: &FaultScope, rng: &mut Rng) -> Vec<Fault> {
    let mut plan = Vec::new();
    let (order, safe_count) = byzantine_order(scope, rng);
    // One draw decides for all Byzantine voters whether they collude, and how.
    let collusion_mode = rng.below(3);
    for kind in FaultKind::ALL {
        let amount = mix.fault_count(kind, scope);
        // Each kind has its own generator, so that adding faults of one kind does not change the
        // others.
        let mut rng = rng.fork(kind.name());
        for number in 0..amount as usize {
            let host = match kind {
                FaultKind::Stranger => scope.nodes + number,
                FaultKind::Byzantine => {
                    // Exceed the safe number of Byzantine voters only if the mix asks for that.
                    if number >= safe_count && !mix.may_break_agreement() {
                        break;
                    }
                    let Some(host) = order.get(number) else { break };
                    *host
                }
                kind if kind.is_byzantine() => {
                    let Some(host) = pick(&order[..safe_count], &mut rng) else { break };
                    host
                }
                // A round that is sealed ahead of time stays sealed, and the network must wait for
                // it. With up to three members few wrong clocks cause that, and `check_progress`
                // expects the nodes to report it. In larger networks we keep the wrong clocks too
                // few.
                FaultKind::Ahead if scope.nodes > 3 => {
                    let few = &order[order.len() - safe_count..];
                    let Some(host) = pick(few, &mut rng) else { break };
                    host
                }
                _ => rng.index(scope.nodes),
            };
            let mut fault = draw_fault(kind, host, scope, &mut rng);
            if kind == FaultKind::Byzantine {
                fault.amount = i64::try_from(collusion_mode).expect("small");
            }
            plan.push(fault);
        }
    }
    plan.sort_by_key(|fault| (fault.at, fault.kind, fault.host));
    plan
}

fn pick(from: &[usize], rng: &mut Rng) -> Option<usize> {
    if from.is_empty() {
        return None;
    }
    Some(from[rng.index(from.len())])
}

/// Whether the hosts in `bad` can break agreement, which takes a third of the weight. If absent
/// members can lose their vote during the run, as little as two thirds of the total weight may
/// remain (`docs/protocol.md` §6).
pub(crate) fn can_break_agreement(weights: &[u64], voters_go: bool, bad: &BTreeSet<usize>) -> bool {
    let weight: u64 = bad.iter().map(|host| weights[*host]).sum();
    let all: u64 = weights.iter().sum();
    if voters_go { 9 * weight >= 2 * all } else { 3 * weight >= all }
}

/// Returns all members in the random order in which they turn Byzantine, and how many of the first
/// together cannot break agreement.
fn byzantine_order(scope: &FaultScope, rng: &mut Rng) -> (Vec<usize>, usize) {
    let mut order: Vec<usize> = (0..scope.nodes).collect();
    for at in (1..order.len()).rev() {
        order.swap(at, rng.index(at + 1));
    }
    let mut chosen = BTreeSet::new();
    // A host that would make the Byzantine weight too large moves to the end.
    let mut bad = Vec::new();
    let mut rest = Vec::new();
    for host in order {
        chosen.insert(host);
        if can_break_agreement(&scope.weights, scope.voters_go, &chosen) {
            chosen.remove(&host);
            rest.push(host);
        } else {
            bad.push(host);
        }
    }
    let safe_count = bad.len();
    bad.extend(rest);
    (bad, safe_count)
}

fn draw_fault(kind: FaultKind, host: usize, scope: &FaultScope, rng: &mut Rng) -> Fault {
    let slot = scope.slot_ms;
    let round = scope.round_ms;
    let phase = scope.heal.saturating_sub(scope.start).max(1);
    let at = scope.start + rng.below(phase);
    let sign = if rng.one_in(2) { 1 } else { -1 };
    let steps = [300, 600, 5_000, 60_000, slot, 5 * slot, round];
    let (at, length, amount) = match kind {
        FaultKind::Loss => (at, slot + rng.below(round), 20 + rng.below(300)),
        FaultKind::Delay => (at, slot + rng.below(round), 500 + rng.below(10_000)),
        FaultKind::Duplicate => (at, slot + rng.below(2 * round), 100 + rng.below(500)),
        FaultKind::Slow => (at, slot + rng.below(round), [1, 200, 2_000, 20_000][rng.index(4)]),
        FaultKind::Partition => (at, slot + rng.below(3 * round / 2), 0),
        FaultKind::OneWay => (at, 10_000 + rng.below(4 * slot), rng.below(3)),
        // Half of the restarts are soon enough to be in the same slot.
        FaultKind::Crash => {
            let down = if rng.one_in(2) { 500 + rng.below(slot / 2) } else { rng.below(round) };
            (at, round, down)
        }
        FaultKind::Skew => (0, scope.heal, 1_000 + rng.below(20_000)),
        FaultKind::Step => (at, 1, steps[rng.index(steps.len())]),
        FaultKind::Ahead => {
            let length = [slot / 6, slot, 3 * slot, round][rng.index(4)];
            (at, length, round + rng.below(12 * round))
        }
        FaultKind::FullDisk => (at, slot / 4 + rng.below(round), 0),
        FaultKind::Restore => (at, round, 500 + rng.below(slot / 4)),
        FaultKind::Late => (0, scope.start + rng.below(phase), 0),
        // The cut waits for its voting step. The fault's seed decides the step and the duration.
        FaultKind::VoteCut => (at, phase, 0),
        // The crash waits for its voting step. Some hosts stay down until there is a later round to
        // seal.
        FaultKind::VoteCrash => (at, phase, [500, slot / 2, round + slot][rng.index(3)]),
        FaultKind::TwoBlocks
        | FaultKind::Withhold
        | FaultKind::BadBlock
        | FaultKind::Lie
        | FaultKind::Byzantine
        | FaultKind::Stranger => (scope.start, phase, 0),
    };
    let until = (at + length).min(scope.heal).max(at);
    let amount = sign * i64::try_from(amount).expect("amounts are small");
    Fault { kind, at, until, host, amount, seed: rng.next_u64() }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn fault_mix_round_trips_through_text() {
        for text in ["none", "default", "50%", "loss=3,crash=0", "stranger=1"] {
            assert_eq!(text.parse::<Mix>().map(|mix| mix.to_string()), Ok(text.to_owned()));
        }
        for text in
            ["", "%", "1001%", "loss", "loss=+1", "loss=1,loss=2", "los=1", "loss=1001", "loss= 1"]
        {
            assert!(text.parse::<Mix>().is_err(), "{text}");
        }
    }

    #[test]
    fn fault_plan_stays_in_its_phase_with_fewer_than_a_third_byzantine() {
        let scope = FaultScope {
            nodes: 10,
            weights: vec![1; 10],
            voters_go: false,
            slot_ms: 1000,
            round_ms: 20_000,
            start: 500,
            heal: 80_500,
        };
        let plan = draw_fault_plan(&Mix::Default, &scope, &mut Rng::from_text("plan"));
        assert_eq!(plan, draw_fault_plan(&Mix::Default, &scope, &mut Rng::from_text("plan")));
        let mut byzantine = BTreeSet::new();
        for fault in &plan {
            assert!(fault.at <= fault.until && fault.until <= scope.heal, "{fault:?}");
            if fault.kind.is_byzantine() {
                byzantine.insert(fault.host);
            }
        }
        assert_eq!(byzantine.len(), 3);
        let kinds: BTreeSet<FaultKind> = plan.iter().map(|fault| fault.kind).collect();
        assert_eq!(kinds.len(), FaultKind::ALL.len());
    }
}
