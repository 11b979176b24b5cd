//! Carries evidence of double signing from a database that the owner gives up into the new one.
//!
//! Peers never send evidence, so a new database could not fetch it. The record of a halt and
//! conflicting certificates are about the branch that is given up, and stay in the old database.

use std::io;
use std::path::Path;

use hypernode_core::contract::tables::{self, Batch, DbView, Table};
use hypernode_core::types::clock::SealIndex;
use hypernode_core::types::codec;
use hypernode_core::types::evidence::Evidence;
use serde::{Deserialize, Serialize};

use super::json_file;
use super::lmdb::{Store, StoreError};
use super::small_file::SmallFile;

/// The file's name in the data directory.
pub const FILE: &str = "carried-evidence.json";

/// The contents of `carried-evidence.json`.
#[derive(Debug, Default, Serialize, Deserialize)]
pub(crate) struct CarriedEvidence(Vec<Evidence>);

impl CarriedEvidence {
    pub(crate) fn gather(db: &dyn DbView) -> CarriedEvidence {
        // In this table the rows of offences sort before those of conflicting certificates.
        let first_conflict_key = tables::conflict_key(SealIndex::GENESIS);
        let rows = tables::entries(db, Table::Evidence, Vec::new());
        let offences = rows.take_while(|(key, _)| *key < first_conflict_key);
        CarriedEvidence(offences.filter_map(|(_, value)| tables::parse(&value)).collect())
    }

    pub(crate) fn write(&self, data_dir: &Path) -> io::Result<()> {
        json_file::write(&data_dir.join(FILE), self)
    }

    /// Moves the evidence of the file into the database, if there is such a file.
    pub(crate) fn deliver(data_dir: &Path, store: &mut Store) -> Result<(), StoreError> {
        let path = data_dir.join(FILE);
        // A file that cannot be read stays for the next start.
        let Ok(CarriedEvidence(all)) = json_file::read(&path) else { return Ok(()) };

        let mut batch = Batch::default();
        for evidence in &all {
            let key = tables::evidence_key(&evidence.offence());
            batch.0.insert((Table::Evidence, key), Some(codec::encode(evidence)));
        }
        if !batch.is_empty() {
            store.persist(batch)?;
        }

        // If the file stays, the next start writes the same rows again.
        let _ = SmallFile::at(&path).delete();
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use hypernode_core::types::clock::SealIndex;
    use hypernode_core::types::hash::Hash;
    use hypernode_core::types::key::{SecretKey, Verifier};
    use hypernode_core::types::network::Network;
    use hypernode_core::types::seal::{Step, Vote};

    use super::*;

    #[test]
    fn evidence_reaches_the_new_database_and_its_file_goes() {
        let (network, key) = (Network::test(), SecretKey::from_seed([5; 32]));
        let verifier = Verifier::remembering(8);
        let vote =
            |value| Vote::sign((SealIndex(7), 0, Step::Commit), value, &key, &network, &verifier);
        let evidence = Evidence::of_votes(&vote(None), &vote(Some(Hash([1; 32])))).unwrap();
        let dir = tempfile::tempdir().unwrap();
        CarriedEvidence(vec![evidence.clone()]).write(dir.path()).unwrap();

        let mut store = Store::open(dir.path(), network.id(), 1 << 20).unwrap();
        CarriedEvidence::deliver(dir.path(), &mut store).unwrap();

        assert_eq!(CarriedEvidence::gather(&store.reader()).0, [evidence]);
        assert!(!SmallFile::at(&dir.path().join(FILE)).has_left_traces());
    }
}
