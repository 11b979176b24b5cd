//! The state of this home's internet line, and recent findings about why members were unreachable.

use hypernode_core::homes::line::{
    DEAD_LINE_MS_MIN, HomeLine, LineState, LineVerdict, VerdictKind,
};
use hypernode_core::node::{Node, OutageView};
use hypernode_core::types::clock::{DAY_MS, Now, Timestamp};
use hypernode_core::types::key::PublicKey;
use serde::{Deserialize, Serialize};

const LISTED_MS: u64 = 7 * DAY_MS;

/// `hypernode.line/1`.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub struct LineDocument {
    pub state: LineState,
    /// False while the line is in doubt or down, and until members have had time to reconnect.
    pub is_settled: bool,
    /// The verdicts of the last seven days, oldest first.
    pub verdicts: Vec<VerdictDocument>,
}

/// What was the matter with a home, and when.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct VerdictDocument {
    pub member: String,
    pub public_key: PublicKey,
    pub own: bool,
    pub kind: VerdictKind,
    pub from: Timestamp,
    /// Null while it lasts.
    pub to: Option<Timestamp>,
}

impl LineDocument {
    pub(crate) fn new(node: &Node, line: &HomeLine, now: Now) -> LineDocument {
        let view = OutageView::new(node, line);
        let own_key = node.public_key();
        let mut own_verdicts = line.verdicts.own().to_vec();
        own_verdicts.retain(|verdict| match verdict.kind {
            VerdictKind::LineDown => verdict.duration_ms(now.wall) >= DEAD_LINE_MS_MIN,
            kind => kind != VerdictKind::Moved,
        });

        let others = line.verdicts.members().map(|key| (*key, line.verdicts.compare(key)));
        let mut verdicts = Vec::new();
        for (public_key, list) in others.chain([(own_key, own_verdicts)]) {
            let name = view.name_of(&public_key);
            let own = public_key == own_key;
            for LineVerdict { kind, from, to } in list {
                if to.is_none_or(|to| now.wall.since(to) <= LISTED_MS) {
                    let member = name.clone();
                    verdicts.push(VerdictDocument { member, public_key, own, kind, from, to });
                }
            }
        }
        verdicts.sort_by_key(|verdict| verdict.from);
        LineDocument { state: line.state(), is_settled: line.is_settled(now.mono), verdicts }
    }
}
