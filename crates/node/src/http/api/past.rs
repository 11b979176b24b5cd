//! The errors for blocks and records that are pruned, or have not been fetched yet.

use std::ops::Range;

use hyper::StatusCode;
use hypernode_core::contract::pruned::{self, Floor};
use hypernode_core::contract::status::Fetching;
use hypernode_core::contract::tables;
use hypernode_core::records::filter::Filter;
use hypernode_core::types::clock::{Height, Round};

use super::error::ApiError;
use crate::engine::Engine;

/// The most members that an error names as still having a pruned block.
const NAMED_BLOCK_HOLDERS_MAX: usize = 3;

/// Fails if one of these blocks is pruned.
pub(crate) fn require_unpruned_blocks(
    engine: &Engine,
    heights: Range<u64>,
) -> Result<(), ApiError> {
    let missing = engine.read(|db| {
        let below_floor = heights.start.max(1)..heights.end.min(Floor::of(db).height.0);
        below_floor.map(Height).find(|height| tables::main_hash(db, *height).is_none())
    })?;
    match missing {
        Some(height) => Err(pruned_error(engine, &format!("block {height}"), height)),
        None => Ok(()),
    }
}

/// Fails if blocks of this round may be pruned.
pub(crate) fn require_unpruned_round(engine: &Engine, round: Round) -> Result<(), ApiError> {
    if engine.read(|db| pruned::is_round_below(db, round))? {
        return Err(pruned_error(engine, &format!("round {round}"), Height(1)));
    }
    Ok(())
}

/// Fails if records from this height on are still being fetched.
pub(crate) fn require_fetched_records(engine: &Engine, from: Height) -> Result<(), ApiError> {
    let missing = engine.read(pruned::missing_records)?;
    let Some((until, Fetching { have, all })) = missing else { return Ok(()) };
    if from > until {
        return Ok(());
    }

    let error = ApiError::unavailable(
        "fetching_records",
        format!(
            "the records up to block {until} are still being fetched: {have} of {all} are here"
        ),
        &format!(
            "try again when `hypernode status` no longer says so, or read from block {} on",
            until.next()
        ),
    );
    Err(ApiError { retry_after: Some(5), ..error })
}

/// Fails if this node has evicted records from this height on that may match the filter.
pub(crate) fn require_unevicted_records(
    engine: &Engine,
    filter: &Filter,
    from: Height,
) -> Result<(), ApiError> {
    let index = engine.node()?.record_index();
    let Some(below) = engine.read(|db| index.evicted_below(db, filter, from))? else {
        return Ok(());
    };
    let message = format!(
        "this node has deleted the records below block {below}, because its disk is too small"
    );
    let action = format!("ask another member, or read from block {below} on");
    Err(ApiError::new(StatusCode::GONE, "pruned", message, action))
}

/// The error which says that `what` is pruned. It names members that have all blocks from `height`
/// on.
pub(crate) fn pruned_error(engine: &Engine, what: &str, height: Height) -> ApiError {
    let (node, floor) = match (engine.node(), engine.read(Floor::of)) {
        (Ok(node), Ok(floor)) => (node, floor),
        (Err(failure), _) => return failure.into(),
        (_, Err(error)) => return error.into(),
    };
    let Floor { height: first, seal, .. } = floor;
    let evicted_below = engine.read(pruned::records_evicted_below).ok().flatten();
    let since = evicted_below.map(|below| format!(" from block {below} on")).unwrap_or_default();
    let message = format!(
        "{what} is pruned: this node has everything from block {first} and seal {seal} on, and of older blocks those with records{since}"
    );
    let holders: Vec<String> = node.holders(height).take(NAMED_BLOCK_HOLDERS_MAX).collect();
    let archive = "an archive that was pushed in time has it (`hypernode archive restore`)";
    let action = if holders.is_empty() {
        format!("no connected member has all blocks; {archive}")
    } else {
        format!("ask {}; with keep = \"all\" this node fetches it from there", holders.join(" or "))
    };
    ApiError::new(StatusCode::GONE, "pruned", message, action)
}
