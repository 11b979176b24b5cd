//! A seal as JSON: what is sealed, who signed it, and who votes next.

use std::collections::BTreeSet;

use hypernode_core::contract::tables::{self, DbView};
use hypernode_core::finality::certificates;
use hypernode_core::rules::names::Names;
use hypernode_core::rules::quorum::Electorate;
use hypernode_core::rules::sealed::Anchor;
use hypernode_core::types::block::genesis;
use hypernode_core::types::checkpoint::{Checkpoint, Voter};
use hypernode_core::types::clock::{Height, Round, SealIndex, Timestamp};
use hypernode_core::types::hash::{BlockHash, Hash};
use hypernode_core::types::key::PublicKey;
use hypernode_core::types::name::Name;
use hypernode_core::types::seal::Seal;
use serde::{Deserialize, Serialize};

/// A seal with its voters and the next ones (`hypernode.seal/1`): 1.5 MiB with 4,096 voters.
#[derive(Debug, Serialize, Deserialize)]
pub struct SealDocument {
    /// Seal 0 is genesis.
    pub index: SealIndex,
    /// The hash of the seal's checkpoint, by which blocks refer to it.
    pub id: Hash,
    pub round: Round,
    pub height: Height,
    pub block: BlockHash,
    pub history_root: Hash,
    pub state_digest: Hash,
    pub registry_digest: Hash,
    pub signers_digest: Hash,
    pub voters_digest: Hash,
    /// Whether it is a quick seal, which changes no state. Then `state_digest` is no digest.
    pub quick: bool,
    /// The time for which the voters of a quick seal vouch, in Unix milliseconds; null if there is
    /// none.
    pub time: Option<Timestamp>,
    /// Whether the network file lists this seal, which makes it valid without a certificate.
    pub listed: bool,
    /// Null for genesis, and for a seal that the network file lists without a certificate.
    pub certificate: Option<CertificateDocument>,
    /// Whether the registry of members differs from that of the previous seal.
    pub registry_changed: bool,
    pub voters_changed: bool,
    /// The voters of this seal, ordered by address. Genesis has none.
    pub voters: Vec<VoterDocument>,
    /// The voters of the next seal.
    pub next_voters: Vec<VoterDocument>,
}

/// How much of the voters' weight has signed a seal, and in which view.
#[derive(Debug, Serialize, Deserialize)]
pub struct CertificateDocument {
    pub view: u32,
    pub signed_weight: u64,
    pub total_weight: u64,
    /// `signed_weight` in percent of `total_weight`, rounded down.
    pub percent: u64,
}

/// A voter of a seal, and whether it has signed.
#[derive(Debug, Serialize, Deserialize)]
pub struct VoterDocument {
    pub address: String,
    pub name: Option<Name>,
    pub public_key: PublicKey,
    pub weight: u8,
    /// Whether the certificate holds its signature; null when there is no certificate, or not yet.
    pub signed: Option<bool>,
}

impl SealDocument {
    /// Reads the seal with this index, or returns `None` if the node does not have it.
    pub(crate) fn at(db: &dyn DbView, names: Names<'_>, index: SealIndex) -> Option<SealDocument> {
        if index == SealIndex::GENESIS {
            return Some(SealDocument::for_genesis(names));
        }

        let network = names.network;
        let Seal { certificate: quorum, registry, voters } = tables::seal(db, index)?.seal;
        let checkpoint = quorum.checkpoint;
        let electorate = Electorate::new(&certificates::voters_after(db, network, index - 1)?);
        let signed: BTreeSet<u16> = quorum.positions().collect();
        let is_certified = !quorum.signatures.is_empty();

        let certificate = is_certified.then(|| {
            let signed_weight = signed.iter().map(|at| electorate.weight(*at)).sum::<u64>();
            let total_weight = electorate.total();
            let percent = (100 * signed_weight).checked_div(total_weight).unwrap_or(0);
            CertificateDocument { view: quorum.view, signed_weight, total_weight, percent }
        });
        let voted = (0..).zip(electorate.voters()).map(|(at, voter)| {
            let signed = is_certified.then(|| signed.contains(&at));
            VoterDocument::new(voter, signed, names)
        });

        let next_voters = certificates::voters_after(db, network, index)?;
        Some(SealDocument {
            certificate,
            listed: network.listed(index).is_some(),
            registry_changed: registry.is_some(),
            voters_changed: voters.is_some(),
            voters: voted.collect(),
            ..SealDocument::from_checkpoint(&checkpoint, &next_voters, names)
        })
    }

    /// The index of the newest seal; 0 before the first.
    pub(crate) fn newest(db: &dyn DbView) -> SealIndex {
        let last = tables::last_seal(db).ok().flatten();
        last.map_or(SealIndex::GENESIS, |stored| stored.checkpoint().index)
    }

    fn for_genesis(names: Names<'_>) -> SealDocument {
        let state = Anchor::genesis(names.network).state;
        let point = genesis(names.network);
        let checkpoint = state.checkpoint(SealIndex::GENESIS, point.height, point.hash);
        SealDocument::from_checkpoint(&checkpoint, &state.voters, names)
    }

    /// Fills in what the checkpoint and the next voters determine, and leaves the rest empty.
    fn from_checkpoint(checkpoint: &Checkpoint, next: &[Voter], names: Names<'_>) -> SealDocument {
        let Checkpoint { index, round, height, block, history, .. } = *checkpoint;
        let Checkpoint { state, registry, signers, voters, .. } = *checkpoint;
        SealDocument {
            index,
            id: checkpoint.id(),
            round,
            height,
            block,
            history_root: history,
            state_digest: state,
            registry_digest: registry,
            signers_digest: signers,
            voters_digest: voters,
            quick: checkpoint.is_quick(),
            time: checkpoint.vouched_time(),
            listed: false,
            certificate: None,
            registry_changed: false,
            voters_changed: false,
            voters: Vec::new(),
            next_voters: next.iter().map(|voter| VoterDocument::new(voter, None, names)).collect(),
        }
    }
}

impl VoterDocument {
    pub(crate) fn new(voter: &Voter, signed: Option<bool>, names: Names<'_>) -> VoterDocument {
        let Voter { public_key, weight } = *voter;
        let (address, name) = names.of(&public_key);
        VoterDocument { address, name, public_key, weight, signed }
    }
}

#[cfg(test)]
mod tests {
    use hypernode_core::contract::tables::{Overlay, StoredSeal, Table};
    use hypernode_core::types::checkpoint::voters_digest;
    use hypernode_core::types::hash::hash;
    use hypernode_core::types::key::{SecretKey, Signature};
    use hypernode_core::types::network::{Founder, Listed, Network};
    use hypernode_core::types::seal::Quorum;

    use super::*;
    use crate::disk::lmdb::Store;

    fn founder(number: u8) -> Founder {
        let public_key = SecretKey::from_seed([number; 32]).public();
        Founder { public_key, name: None, weight: 1, endpoint: None }
    }

    fn checkpoint(before: &Checkpoint, voters: &[Voter]) -> Checkpoint {
        let index = before.index + 1;
        let block = BlockHash(hash("test", &[&index.to_be_bytes()]));
        let (round, height, voters) = (Round(index.0), Height(index.0), voters_digest(voters));
        Checkpoint { index, round, height, block, voters, ..*before }
    }

    /// Four founders certify seal 1, which leaves the first of them out; seal 2 is listed, without
    /// a certificate.
    fn sealed(overlay: &mut Overlay, network: &mut Network) -> Electorate {
        let genesis = Anchor::genesis(network);
        let founders = Electorate::new(&genesis.state.voters);
        let fewer = founders.voters()[1..].to_vec();
        let first = checkpoint(&genesis.checkpoint, &fewer);
        let second = checkpoint(&first, &fewer);
        // Stored signatures are not verified again, so any bytes will do.
        let signatures = [0, 1, 2].map(|position| (position, Signature([7; 64])));
        let certificates = [Quorum::new(first, 0, &signatures), Quorum::new(second, 0, &[])];
        for (certificate, voters) in certificates.into_iter().zip([Some(fewer), None]) {
            let index = certificate.checkpoint.index;
            let seal = Seal { certificate, registry: None, voters };
            let stored = StoredSeal { seal, registry_at: SealIndex(0), voters_at: SealIndex(1) };
            overlay.put(Table::Seals, tables::index_key(index), &stored);
        }
        network.checkpoints = vec![Listed::new(second)];
        founders
    }

    #[test]
    fn seal_shows_who_signed_and_who_votes_next() {
        let mut network =
            Network::parse(include_str!("../../../../config/main.toml")).expect("it is valid");
        network.founders = (1..=4).map(founder).collect();
        let folder = tempfile::tempdir().expect("a folder");
        let store = Store::open(folder.path(), network.id(), 1 << 20).expect("it is made");
        let db = store.reader();
        let mut disk = Overlay::new(&db);
        let founders = sealed(&mut disk, &mut network);
        let names: Vec<String> = founders
            .voters()
            .iter()
            .map(|voter| network.address_of(&voter.public_key).to_string())
            .collect();
        let addresses =
            |of: &[VoterDocument]| of.iter().map(|voter| voter.address.clone()).collect::<Vec<_>>();
        assert_eq!(SealDocument::newest(&disk), SealIndex(2));
        let seal = |index| {
            SealDocument::at(&disk, Names { network: &network, state: None }, SealIndex(index))
        };

        let first = seal(1).expect("it is there");
        let certificate = first.certificate.expect("it has one");
        assert_eq!((certificate.signed_weight, certificate.total_weight), (3, 4));
        assert_eq!((certificate.percent, first.listed), (75, false));
        assert_eq!((first.registry_changed, first.voters_changed), (false, true));
        assert_eq!(addresses(&first.voters), names);
        let signed: Vec<_> = first.voters.iter().map(|voter| voter.signed).collect();
        assert_eq!(signed, [Some(true), Some(true), Some(true), Some(false)]);
        assert_eq!(addresses(&first.next_voters), names[1..]);

        let second = seal(2).expect("it is there");
        assert!(second.listed && second.certificate.is_none() && !second.voters_changed);
        assert_eq!(addresses(&second.voters), names[1..]);
        assert_eq!(addresses(&second.next_voters), names[1..]);
        assert!(second.voters.iter().all(|voter| voter.signed.is_none()));
        assert!(seal(3).is_none());
    }
}
