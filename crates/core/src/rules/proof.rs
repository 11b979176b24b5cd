//! Proofs: anybody can check, without a node, that a member has written something and that the
//! others have sealed it (`docs/protocol.md` §14).
//!
//! Whoever checks a proof has the network file, or at least the id of the network, which says who
//! has founded it. From there a chain of hashes and signatures leads to the record:
//!
//! ```text
//! network file: founders ─signed→ seal 12 ─signed→ … ─signed→ seal 4711
//!                                                               │ root of the tree over all blocks
//!                                                             block ─ root of the tree over its messages ─ record
//! ```
//!
//! **Why not every seal.** Voters change, and each seal says who signs the next. A proof with all
//! seals since the founding would grow for ever. So a proof may skip from a trusted seal to a later
//! one, if the later seal's signers have more than a third of the weight of the trusted seal's
//! voters. If at most a third is faulty, one of these signers is honest, and an honest voter signs
//! only what its network has agreed on. Tendermint's light clients do the same ("skipping
//! verification"); but here trust does not expire.
//!
//! **What the time is worth.** A record has the time of its block, which the forger has chosen. A
//! forger can date a block back into a slot that was empty, if no other block has come since, for
//! example while all members were switched off.
//!
//! **What a proof is worth.** It is as good as the keys from which it starts. When voters were gone
//! for good, their network has gone on from a checkpoint that brought new ones (§2). Then a proof
//! starts from there, and not from the founders.
//!
//! **Size.** A proof has about 3 KB with 5 members and 117 KB with 500, mostly one seal's
//! signatures. BLS signatures would need other keys and much more work per vote. The tree over
//! blocks costs 50 bytes per block. With a tree over seals, a proof would need up to nineteen more
//! headers, and a renewed one two paths.

use std::collections::BTreeSet;

use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use super::quorum::{Electorate, QuorumError};
use super::sealed::Anchor;
use crate::types::block::message_leaf;
use crate::types::checkpoint::{Checkpoint, REGISTRY_MAX, Registered, Voter};
use crate::types::clock::{SealIndex, Timestamp};
use crate::types::codec;
use crate::types::header::SignedHeader;
use crate::types::hex;
use crate::types::key::{PublicKey, Verifier};
use crate::types::merkle::Inclusion;
use crate::types::name::Name;
use crate::types::network::Network;
use crate::types::record::Record;
use crate::types::seal::{Quorum, Step};
use crate::types::tx::{Body, Tx};

mod mailed;

/// The first line of a proof.
const PROOF_HEADER_LINE: &str = "hypernode-proof/1";
/// The longest proof that is read, in bytes. One of a network with 4,096 members takes 800 KiB for
/// each seal in it.
pub const PROOF_BYTES_MAX: usize = 16 * 1024 * 1024;

/// A proof that a record is in a sealed block, which can be checked without a node.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Proof {
    pub root: Root,
    pub message: Tx,
    /// The Merkle path from the message to the root in its block's header.
    pub in_block: Inclusion,
    pub header: SignedHeader,
    /// The proof of the writer's name, if the writer has one.
    pub writer: Option<Membership>,
    /// The Merkle path from the block to the history root of the proof's last seal.
    pub in_history: Inclusion,
    /// The seals that lead from `root` to a seal that covers the block, ascending. Empty if the
    /// listed checkpoint is the last seal itself.
    pub seals: Vec<SignedSeal>,
}

/// A Merkle proof that a member's entry is in the registry of a seal.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Membership {
    /// The seal that the header of the block names.
    pub seal: Checkpoint,
    pub entry: Registered,
    pub in_registry: Inclusion,
}

/// Where the trust of a proof comes from. All of it is in the network file of whoever checks it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Root {
    /// The definition of the network (§2), with its founders.
    pub network: Vec<u8>,
    /// The newest listed checkpoint that brings new voters, with these voters. They count instead
    /// of the founders. `None` if no checkpoint has replaced the voters.
    pub listed: Option<(Checkpoint, Vec<Voter>)>,
}

/// A seal's certificate with the list of voters that is needed to verify it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct SignedSeal {
    pub certificate: Quorum,
    /// All voters on this seal, in the order of their addresses.
    pub voters: Vec<Voter>,
}

/// What a valid proof says.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Proven {
    pub record: Record,
    /// The time of the block, as its forger says.
    pub at: Timestamp,
    pub writer: PublicKey,
    pub name: Option<Name>,
    /// The last seal of the proof, which covers the block.
    pub seal: Checkpoint,
    /// How many voters have signed it, and how many there were. `None` if the network file itself
    /// lists the seal.
    pub signed: Option<(usize, usize)>,
}

/// Why a proof is not valid.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum ProofError {
    /// The text is malformed at this line, counted from 1.
    #[error("line {0} of the proof is damaged")]
    Text(usize),
    /// The text lacks the title line with which a proof begins.
    #[error("no line says {PROOF_HEADER_LINE}")]
    Missing,
    /// The proof is of another network, or the network file was changed.
    #[error("the proof is of another network")]
    OtherNetwork,
    /// A listed checkpoint has replaced the voters, and the proof or the network file predates it.
    #[error(
        "the network has got new voters by a listed checkpoint, and the proof or the network file is older than that"
    )]
    OtherRoot,
    /// The network file lists another seal of this index.
    #[error("the network file lists another seal {0}")]
    Listed(SealIndex),
    /// The message in the proof is not a record.
    #[error("the proof shows no record")]
    NoRecord,
    /// The writer has not signed the record.
    #[error("the writer has not signed the record")]
    Signature,
    /// The record is not among the messages of the block.
    #[error("the record is not in the block")]
    NotInBlock,
    /// The name is not that of the writer.
    #[error("the name is not that of the writer")]
    Name,
    /// This seal does not follow from the one before.
    #[error("seal {0} does not follow from the one before")]
    Unconnected(SealIndex),
    /// This seal is not signed by its voters.
    #[error("seal {0} does not hold: {1}")]
    Seal(SealIndex, QuorumError),
    /// The last seal does not cover the block.
    #[error("the block is not below the seal")]
    NotSealed,
}

/// The latest trusted seal while a chain of seals is verified, with its voters.
#[derive(Clone)]
pub struct Trusted {
    pub checkpoint: Checkpoint,
    /// The voters on this seal or, at the root of trust, the voters on the next one.
    voters: Electorate,
}

impl Root {
    /// The root of trust that a network file defines.
    pub fn of(network: &Network) -> Root {
        let mut newest_first = network.checkpoints.iter().rev();
        let listed = newest_first.find_map(|listed| {
            let voters = listed.voters.clone()?;
            Some((listed.checkpoint, voters))
        });
        Root { network: network.definition(), listed }
    }
}

impl Trusted {
    /// Starts at genesis, or at the newest listed checkpoint that replaces the voters.
    pub fn start(network: &Network) -> Trusted {
        if let Some((checkpoint, voters)) = Root::of(network).listed {
            return Trusted::from_checkpoint(checkpoint, &voters);
        }
        let genesis = Anchor::genesis(network);
        Trusted::from_checkpoint(genesis.checkpoint, &genesis.state.voters)
    }

    /// Begins with a seal that is known to be true, and its voters.
    pub(crate) fn from_checkpoint(checkpoint: Checkpoint, voters: &[Voter]) -> Trusted {
        Trusted { checkpoint, voters: Electorate::new(voters) }
    }

    /// Whether trust in this seal extends to a later one, provided that its signatures are valid.
    pub fn leads_to(&self, seal: &SignedSeal) -> bool {
        let next = &seal.certificate.checkpoint;
        let is_later = next.index > self.checkpoint.index && next.height > self.checkpoint.height;
        if !is_later {
            return false;
        }
        next.signers == self.checkpoint.voters
            || self.voters.exceeds_one_third(self.trusted_weight_in(seal))
    }

    /// The weight that the signers of `seal` have among the trusted voters.
    fn trusted_weight_in(&self, seal: &SignedSeal) -> u64 {
        let signers =
            seal.certificate.positions().filter_map(|at| seal.voters.get(usize::from(at)));
        let known = signers.filter_map(|signer| self.voters.position(&signer.public_key));
        known.map(|at| self.voters.weight(at)).sum()
    }

    /// Makes `seal` the trusted one. The caller must have checked it.
    pub fn advance(&mut self, seal: &SignedSeal) {
        let voters = Electorate::new(&seal.voters);
        *self = Trusted { checkpoint: seal.certificate.checkpoint, voters };
    }
}

impl Proof {
    /// Verifies the proof against a network file, and returns what it proves.
    pub fn check(&self, network: &Network, verifier: &Verifier) -> Result<Proven, ProofError> {
        let message = &self.message;
        let root = Root::of(network);
        if self.root.network != root.network {
            return Err(ProofError::OtherNetwork);
        }
        if self.root.listed != root.listed {
            return Err(ProofError::OtherRoot);
        }

        let Body::Record(record) = &message.body else { return Err(ProofError::NoRecord) };
        if !message.is_signed(network, verifier) {
            return Err(ProofError::Signature);
        }

        let header = &self.header.header;
        if self.in_block.root(message_leaf(&message.id())) != Some(header.messages_root) {
            return Err(ProofError::NotInBlock);
        }

        let mut trusted = Trusted::start(network);
        for seal in &self.seals {
            seal.check(&trusted, network, verifier)?;
            trusted.advance(seal);
        }

        let seal = trusted.checkpoint;
        // The history has one leaf for each block up to the sealed one. Leaf 0 is height 1.
        let is_right_leaf = header.height.0.checked_sub(1) == Some(self.in_history.at)
            && seal.height.0 == self.in_history.size;
        if !is_right_leaf || self.in_history.root(self.header.hash().0) != Some(seal.history) {
            return Err(ProofError::NotSealed);
        }

        let signed =
            self.seals.last().map(|last| (last.certificate.signatures.len(), last.voters.len()));
        Ok(Proven {
            record: record.clone(),
            at: header.timestamp,
            writer: message.sender,
            name: self.verified_writer_name(network)?,
            seal,
            signed,
        })
    }

    fn verified_writer_name(&self, network: &Network) -> Result<Option<Name>, ProofError> {
        let Some(Membership { seal, entry, in_registry }) = &self.writer else { return Ok(None) };
        let is_named = seal.seal() == self.header.header.seal
            && in_registry.root(entry.leaf()) == Some(seal.registry)
            && entry.address == network.address_of(&self.message.sender);
        if is_named { Ok(entry.name) } else { Err(ProofError::Name) }
    }

    /// The text of the proof: a line for each part, with its name and its canonical bytes in hex.
    pub fn to_text(&self) -> String {
        let mut text = format!("{PROOF_HEADER_LINE}\n");
        push_field(&mut text, "network", &self.root.network);
        if let Some(listed) = &self.root.listed {
            push_field(&mut text, "listed", &codec::encode(listed));
        }
        push_field(&mut text, "message", &codec::encode(&self.message));
        push_field(&mut text, "in-block", &codec::encode(&self.in_block));
        push_field(&mut text, "block", &codec::encode(&self.header));
        if let Some(Membership { seal, entry, in_registry }) = &self.writer {
            push_field(&mut text, "writer", &codec::encode(&(seal, entry, in_registry)));
        }
        push_field(&mut text, "in-history", &codec::encode(&self.in_history));
        for seal in &self.seals {
            push_field(&mut text, "seal", &codec::encode(&(&seal.certificate, &seal.voters)));
        }
        text
    }

    /// A proof from its text. Only the text that [`Proof::to_text`] makes is one. Mails and editors
    /// may change the ends of its lines.
    pub fn parse(text: &str) -> Result<Proof, ProofError> {
        let text: String = text.lines().flat_map(|line| [line.trim_end(), "\n"]).collect();
        let mut lines = ProofLineReader { rest: text.lines().peekable(), lines_read: 0 };
        if lines.next() != Some((PROOF_HEADER_LINE, "")) {
            return Err(ProofError::Text(1));
        }

        let network = lines.read_hex_field("network")?;
        let listed = lines.decode_optional_field("listed")?;
        let message = lines.decode_field("message")?;
        let in_block = lines.decode_field("in-block")?;
        let header = lines.decode_field("block")?;
        let writer = lines
            .decode_optional_field("writer")?
            .map(|(seal, entry, in_registry)| Membership { seal, entry, in_registry });
        let in_history = lines.decode_field("in-history")?;
        let mut seals = Vec::new();
        while let Some((certificate, voters)) = lines.decode_optional_field("seal")? {
            seals.push(SignedSeal { certificate, voters });
        }
        let root = Root { network, listed };
        let proof = Proof { root, message, in_block, header, writer, in_history, seals };

        // Comparing with the canonical text also rejects upper case, extra spaces and extra lines.
        if proof.to_text() == text {
            Ok(proof)
        } else {
            Err(ProofError::Text(lines.lines_read + 1))
        }
    }
}

impl SignedSeal {
    pub(crate) fn index(&self) -> SealIndex {
        self.certificate.checkpoint.index
    }

    /// Checks that this seal follows from a trusted one, and verifies its signatures.
    pub(crate) fn check(
        &self,
        before: &Trusted,
        network: &Network,
        verifier: &Verifier,
    ) -> Result<(), ProofError> {
        let electorate = self.checked_electorate(before, network)?;
        electorate
            .check(&self.certificate, Step::Commit, network, verifier)
            .map_err(|why| ProofError::Seal(self.index(), why))
    }

    /// Checks everything about this seal except its signatures, and returns its voters.
    pub(crate) fn checked_electorate(
        &self,
        before: &Trusted,
        network: &Network,
    ) -> Result<Electorate, ProofError> {
        let checkpoint = &self.certificate.checkpoint;
        let electorate = Electorate::new(&self.voters);
        // Reject duplicate keys, with which one voter could count as many.
        let distinct: BTreeSet<_> = self.voters.iter().map(|voter| voter.public_key).collect();
        if distinct.len() != self.voters.len() || self.voters.len() > REGISTRY_MAX {
            return Err(ProofError::Unconnected(checkpoint.index));
        }
        let index = checkpoint.index;
        if network.listed(index).is_some_and(|listed| listed.checkpoint != *checkpoint) {
            return Err(ProofError::Listed(index));
        }
        if electorate.digest() != checkpoint.signers || !before.leads_to(self) {
            return Err(ProofError::Unconnected(index));
        }
        Ok(electorate)
    }
}

/// Appends a line to the text of a proof.
fn push_field(text: &mut String, name: &str, bytes: &[u8]) {
    text.extend([name, " ", &hex::encode(bytes), "\n"]);
}

/// The lines of a proof, each a name and a value.
struct ProofLineReader<'a> {
    rest: std::iter::Peekable<std::str::Lines<'a>>,
    /// How many lines have been consumed.
    lines_read: usize,
}

impl<'a> ProofLineReader<'a> {
    fn peek(&mut self) -> Option<(&'a str, &'a str)> {
        self.rest.peek().map(|&line| line.split_once(' ').unwrap_or((line, "")))
    }

    fn next(&mut self) -> Option<(&'a str, &'a str)> {
        let line = self.peek();
        self.rest.next();
        self.lines_read += 1;
        line
    }

    fn read_hex_field(&mut self, name: &str) -> Result<Vec<u8>, ProofError> {
        if let Some((found, value)) = self.next()
            && found == name
            && let Ok(bytes) = hex::decode(value)
        {
            return Ok(bytes);
        }
        Err(ProofError::Text(self.lines_read))
    }

    fn decode_field<T: Serialize + DeserializeOwned>(
        &mut self,
        name: &str,
    ) -> Result<T, ProofError> {
        let bytes = self.read_hex_field(name)?;
        codec::decode(&bytes, PROOF_BYTES_MAX).map_err(|_| ProofError::Text(self.lines_read))
    }

    /// Decodes the next line if it has this name. Otherwise the line stays unread.
    fn decode_optional_field<T: Serialize + DeserializeOwned>(
        &mut self,
        name: &str,
    ) -> Result<Option<T>, ProofError> {
        match self.peek() {
            Some((found, _)) if found == name => self.decode_field(name).map(Some),
            _ => Ok(None),
        }
    }
}
