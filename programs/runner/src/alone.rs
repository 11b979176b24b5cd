//! What can be done without a running space: trying a program on a state of its own, and writing or finding single calls.

use std::path::Path;

use smol::future::FutureExt;

use crate::batch::{Batch, CALL_BYTES_MAX, Entry};
use crate::database::{Database, Tuning};
use crate::error::Error;
use crate::log::{Delivery, Log, News};
use crate::program::{Fault, Program};
use crate::state::State;
use crate::writer;

/// Lets some work use an empty state in a directory, which needs no node. Nothing of it is stored. This is for tests.
pub fn with_state<P: Program, T>(
    dir: &Path,
    work: impl FnOnce(&mut State<'_>) -> Result<T, Fault>,
) -> Result<T, Fault> {
    let (database, _) = Database::open(dir, P::NAME, P::BYTES_MAX, Tuning::default())?;
    work(&mut State::new(&database, 0)?)
}

/// Has a call sealed. Its result is known only where the space runs.
pub async fn write_call(log: &impl Log, topic: &str, call: Vec<u8>) -> Result<(), Error> {
    (call.len() <= CALL_BYTES_MAX).then_some(()).ok_or(Error::TooLong)?;
    let batch = Batch::new(vec![Entry::Call(call)]);
    writer::persist(log, topic, &batch.key(), &[batch.to_text()]).await
}

/// What `find` makes of the first sealed call of a topic of which it makes something.
pub async fn find_call<T>(
    log: &impl Log,
    topic: &str,
    find: impl Fn(&[u8]) -> Option<T>,
) -> Result<Option<T>, Error> {
    let (sender, found) = smol::channel::bounded(1);
    let take = async |delivery: Delivery| match delivery {
        Delivery::Switch(_) | Delivery::Block { .. } => {}
        Delivery::News(News::Through(_)) => _ = sender.try_send(None),
        Delivery::News(News::Record(record)) => {
            let entries = Batch::parse(&record.text).map(|it| it.entries).unwrap_or_default();
            let first = entries
                .iter()
                .find_map(|it| if let Entry::Call(call) = it { find(call) } else { None });
            first.into_iter().for_each(|it| _ = sender.try_send(Some(it)));
        }
    };
    async { Ok(found.recv().await.ok().flatten()) }
        .or(async { Err(log.follow_chain(topic, None, take).await) })
        .await
}
