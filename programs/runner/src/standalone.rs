//! What needs no running key space: testing a program, and writing or finding a single call.

use std::path::Path;

use hypernode_spaces::batch::{Batch, Entry};
use hypernode_spaces::error::{Error, Fault};
use smol::future::FutureExt;

use crate::database::SimulationSettings;
use crate::log::{ChainStreamItem, Log, News};
use crate::program::Program;
use crate::state::{State, open_database};
use crate::{CALL_BYTES_MAX, writer};

/// Runs `work` on an empty state in `dir`, without a node, and discards its changes. For tests.
pub fn with_state<P: Program, T>(
    dir: &Path,
    work: impl FnOnce(&mut State<'_>) -> Result<T, Fault>,
) -> Result<T, Fault> {
    let (database, _) = open_database(dir, P::NAME, P::BYTES_MAX, SimulationSettings::default())?;
    work(&mut State::new(&database, 0)?)
}

/// Writes a call and waits for its seal. Only a running key space learns the call's result.
pub async fn write_call(log: &impl Log, topic: &str, call: Vec<u8>) -> Result<(), Error> {
    if call.len() > CALL_BYTES_MAX {
        return Err(Error::TooLong);
    }
    write_batch(log, topic, vec![Entry::Call(call)]).await
}

/// Like [`write_call`], for calls that must run one right after the other. They share one record.
pub async fn write_calls(
    log: &impl Log,
    topic: &str,
    calls: impl IntoIterator<Item = Vec<u8>>,
) -> Result<(), Error> {
    let entries: Vec<Entry> = calls.into_iter().map(Entry::Call).collect();
    let bytes: usize = entries.iter().map(Entry::bytes).sum();
    if bytes > CALL_BYTES_MAX {
        return Err(Error::TooLong);
    }
    write_batch(log, topic, entries).await
}

async fn write_batch(log: &impl Log, topic: &str, entries: Vec<Entry>) -> Result<(), Error> {
    let batch = Batch::new(entries);
    writer::write_with_retries(log, topic, &batch.idempotency_key(), &[batch.to_text()]).await
}

/// Applies `find` to the sealed calls of a topic in order, and returns the first `Some`.
pub async fn find_call<T>(
    log: &impl Log,
    topic: &str,
    find: impl Fn(&[u8]) -> Option<T>,
) -> Result<Option<T>, Error> {
    let (sender, found) = smol::channel::bounded(1);
    let deliver = async |delivery: ChainStreamItem| match delivery {
        ChainStreamItem::Switch(_) | ChainStreamItem::Block { .. } => {}
        ChainStreamItem::News(News::Through(_)) => _ = sender.try_send(None),
        ChainStreamItem::News(News::Record(record)) => {
            let entries = Batch::parse(&record.text).map(|batch| batch.entries).unwrap_or_default();
            let first = entries
                .iter()
                .find_map(|entry| if let Entry::Call(call) = entry { find(call) } else { None });
            if first.is_some() {
                let _ = sender.try_send(first);
            }
        }
    };
    async { Ok(found.recv().await.ok().flatten()) }
        .or(async { Err(log.follow_chain(topic, None, deliver).await) })
        .await
}
