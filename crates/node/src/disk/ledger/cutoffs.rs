//! Finds the cut-off heights of old rounds in the ledger's file.
//!
//! The follower remembers the times of only the newest blocks, which on Bismuth are less than a
//! week's. Blocks are written in the order of their times, so a binary search finds any older one.

use hypernode_core::contract::ledger_news::LedgerError;
use hypernode_core::rules::registry_cutoff::RegistryCutoff;
use hypernode_core::types::clock::{Round, Timestamp};
use hypernode_core::types::network::Network;
use rusqlite::{Statement, params};

use super::{LedgerFile, last_row_id, next_block_row, prepare_row_query, to_fault};

/// The row that has a block's mining reward, and so its time.
struct MinedRow {
    row_id: i64,
    height: u64,
    at: Timestamp,
}

impl MinedRow {
    /// Whether the block was mined early enough to count for the cut-off.
    fn is_in_time_for(&self, cutoff: &RegistryCutoff) -> bool {
        let mut trial = cutoff.clone();
        trial.observe(self.height, Some(self.at));
        !trial.is_settled()
    }
}

impl LedgerFile {
    /// The cut-off height of each of these rounds. The ledger must have a block after all of them.
    pub(crate) fn find_cutoff_heights(
        &mut self,
        network: &Network,
        rounds: &[Round],
    ) -> Result<Vec<u64>, LedgerError> {
        self.opener.read(|connection, _| {
            let last_row = last_row_id(connection)?;
            let mut rows_from = prepare_row_query(connection, "WHERE rowid >= ?1 ORDER BY rowid")?;

            let mut heights = Vec::new();
            for round in rounds {
                let mut cutoff = RegistryCutoff::new(network, *round);
                search(&mut rows_from, last_row, &mut cutoff)?;
                heights.push(cutoff.height(&network.ledger));
            }
            Ok(heights)
        })
    }
}

/// Finds the last block that was mined in time by binary search, and lets `cutoff` observe it.
fn search(
    rows_from: &mut Statement<'_>,
    last_row: i64,
    cutoff: &mut RegistryCutoff,
) -> Result<(), LedgerError> {
    let mut low = 0;
    let mut high = last_row;
    while low <= high {
        let middle = low + (high - low) / 2;
        if let Some(row) = find_mined_row(rows_from, middle, high)?
            && row.is_in_time_for(cutoff)
        {
            cutoff.observe(row.height, Some(row.at));
            if row.row_id >= high {
                break;
            }
            low = row.row_id + 1;
        } else {
            high = middle - 1;
        }
    }
    Ok(())
}

/// The first row from `first` to `last` that has a block's time.
fn find_mined_row(
    rows_from: &mut Statement<'_>,
    first: i64,
    last: i64,
) -> Result<Option<MinedRow>, LedgerError> {
    let mut rows = rows_from.query(params![first]).map_err(to_fault)?;
    while let Some(row) = next_block_row(&mut rows)?
        && row.row_id <= last
    {
        if let Some(at) = row.mined_at() {
            return Ok(Some(MinedRow {
                row_id: row.row_id,
                height: row.height.unsigned_abs(),
                at,
            }));
        }
    }
    Ok(None)
}

#[cfg(test)]
mod tests {
    use hypernode_core::types::clock::Slot;

    use super::*;
    use crate::disk::ledger::{DummyLedger, DummyTransaction};

    #[test]
    fn search_finds_the_heights_that_a_pass_over_all_blocks_finds() {
        let mut network = Network::main();
        (network.ledger.depth, network.ledger.step) = (2, 1);
        let start = network.clock.start_of(Round(2), Slot(0));
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("ledger.db");

        let mut ledger = DummyLedger::create(&path, start).unwrap();
        let mut blocks = Vec::new();
        for number in 1..60_u64 {
            let payment = DummyTransaction {
                sender: "a".to_owned(),
                recipient: "b".to_owned(),
                amount: 1,
                fee: 0,
                operation: String::new(),
                data: String::new(),
            };
            for _ in 0..number % 3 {
                ledger.send(&payment).unwrap();
            }
            let at = start.plus(number * number * 10_000);
            ledger.mine("miner", at).unwrap();
            blocks.push((ledger.height().unwrap().unsigned_abs(), at));
        }

        let rounds = Vec::from_iter((0..12).map(Round));
        let by_pass = |round: &Round| {
            let mut cutoff = RegistryCutoff::new(&network, *round);
            blocks.iter().for_each(|(height, at)| cutoff.observe(*height, Some(*at)));
            cutoff.height(&network.ledger)
        };
        let found = LedgerFile::new(&path).find_cutoff_heights(&network, &rounds).unwrap();
        assert_eq!(found, Vec::from_iter(rounds.iter().map(by_pass)));
        assert!(found[11] > found[5] && found[5] > 0);
    }
}
