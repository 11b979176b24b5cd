//! The part of the API that says when members were out, and why.

use hypernode_core::types::clock::Timestamp;

use super::super::document::{OutagesDocument, called};
use super::answer::{Answered, failed, ok};
use super::query::{numbers_beside, text};
use super::{ApiContext, ApiError};

/// The outages of all members, or of the one that is asked for.
pub fn read(context: &ApiContext, query: &str) -> Answered {
    let since = numbers_beside(query, &["since"], &["member"])?.get("since").copied();
    let since = Timestamp::from_secs(since.unwrap_or(0));
    let (engine, now) = (context.engine.borrow(), context.clock.now());
    let node = engine.node().map_err(failed)?;
    let state = node.sealed_state();
    let find = |who: String| {
        called(state.members(), &who).ok_or_else(|| ApiError {
            action: "see who there is with `hypernode members`".to_owned(),
            ..ApiError::not_found("no member has this name or address")
        })
    };
    let wanted = text(query, "member")?.map(find).transpose()?;
    let members = state.members().filter(|it| wanted.is_none_or(|one| one.address == it.address));
    let histories = node.outages(now, members);
    ok("hypernode.outages/1", OutagesDocument::new(histories, state, (since, now.wall)))
}
