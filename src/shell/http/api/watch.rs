//! The part of the API for programs that watch the members and write to owners (`hypernode watch`).

use hypernode_core::contract::event::{Answer, Request};

use super::super::document::{WatchDocument, WatchOrder};
use super::ApiContext;
use super::answer::{Answered, ask, failed, no_storage, ok, parse};

/// Who is away.
pub fn read(context: &ApiContext) -> Answered {
    let engine = context.engine.borrow();
    let node = engine.node().map_err(failed)?;
    ok("hypernode.watch/1", WatchDocument::new(node, context.clock.now().wall, &[]))
}

/// The same, with what the program that asks is to write.
pub async fn call(context: &ApiContext, body: &[u8]) -> Answered {
    let mut order: WatchOrder = parse(body, "bad_watch")?;
    if let Some(report) = order.sending.take() {
        ask(context, Request::Sending(Box::new(report))).await?;
    }
    let Answer::Watched(notices) = ask(context, Request::Watch(Box::new(order.call()))).await?
    else {
        return Err(no_storage());
    };
    let engine = context.engine.borrow();
    let node = engine.node().map_err(failed)?;
    ok("hypernode.watch/1", WatchDocument::new(node, context.clock.now().wall, &notices))
}
