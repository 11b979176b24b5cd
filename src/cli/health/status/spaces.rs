//! What `status` says of the key spaces beside a node.

use hypernode_core::types::text::plain;
use hypernode_runner::Phase;

use crate::cli::text::number::bytes;
use crate::shell::http::document::SpaceDocument;

/// A sentence about a key space, and whether all is well with it.
pub fn sentence(space: &SpaceDocument) -> (String, bool) {
    let SpaceDocument { topic, height, .. } = space;
    let mut parts = vec![match (space.phase, space.reason.as_deref().map(plain)) {
        (Phase::Stopped, why) => format!("{topic} has stopped: {}", why.unwrap_or_default()),
        (Phase::Starting, Some(why)) => format!("{topic} is starting: {why}"),
        (Phase::Starting, None) => format!("{topic} is starting, at block {height}"),
        (Phase::Running, _) => format!("{topic} runs, {}", bytes(space.bytes)),
    }];
    if let Some(root) = &space.root {
        let root_start = plain(root.hash.get(..8).unwrap_or_default());
        parts.push(format!(
            "root {root_start} at block {}, written by {}",
            root.height,
            listed(&root.agree)
        ));
        parts.extend(
            (!root.differ.is_empty()).then(|| format!("another root by {}", listed(&root.differ))),
        );
    } else if space.phase == Phase::Running {
        parts.push("not compared since its start".to_owned());
    }
    parts.extend(
        space.recovered_at.map(|at| format!("its state differed at block {at}, and was dropped")),
    );
    let differs = space.root.as_ref().is_some_and(|it| !it.differ.is_empty());
    (parts.join("; "), space.phase == Phase::Running && !differs)
}

fn listed(members: &[String]) -> String {
    match members.len() {
        0 => "no member".to_owned(),
        1..=5 => members.join(", "),
        count => format!("{count} members"),
    }
}
