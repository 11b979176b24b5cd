//! The values of database format 1, field by field as they were encoded. They share with today's
//! types only what can never change: hashes, keys, signatures and addresses.

use std::net::Ipv4Addr;

use hypernode_core::types::address::Address;
use hypernode_core::types::hash::Hash;
use hypernode_core::types::key::{PublicKey, Signature};
use hypernode_core::types::pow::PowAddress;
use serde::{Deserialize, Serialize};

/// A row of the table of headers.
#[derive(Serialize, Deserialize)]
pub(crate) struct StoredHeader {
    pub header: SignedHeader,
    pub weight: u64,
    pub anchor: SealRef,
}

#[derive(Serialize, Deserialize)]
pub(crate) struct SignedHeader {
    pub header: Header,
    pub signature: Signature,
}

#[derive(Serialize, Deserialize)]
pub(crate) struct Header {
    version: u32,
    height: u64,
    round: u64,
    slot: u32,
    timestamp: u64,
    previous: Hash,
    messages_root: Hash,
    seal: SealRef,
    reveal: Option<Hash>,
    forger: PublicKey,
}

#[derive(Serialize, Deserialize)]
pub(crate) struct SealRef {
    index: u64,
    checkpoint: Hash,
}

/// A row of the table of bodies is a list of these.
#[derive(Serialize, Deserialize)]
pub(crate) struct Tx {
    round: u64,
    sender: PublicKey,
    body: Body,
    signature: Signature,
}

#[derive(Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
enum Body {
    Heartbeat { version: u32, commitment: Hash, capacity: u16 },
    TestReport { slot: u32, index: u32, role: TestRole, outcome: TestOutcome, measured: u64 },
    Equivocation(Box<Evidence>),
}

#[derive(Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
enum TestRole {
    Tester,
    Tested,
}

#[derive(Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
enum TestOutcome {
    Passed,
    Failed,
    Absent,
}

#[derive(Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
enum Evidence {
    Blocks(Box<[SignedHeader; 2]>),
    Votes(Box<[Vote; 2]>),
}

#[derive(Serialize, Deserialize)]
struct Vote {
    index: u64,
    view: u32,
    step: Step,
    value: Option<Hash>,
    voter: PublicKey,
    signature: Signature,
}

#[derive(Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
enum Step {
    Propose,
    Prepare,
    Commit,
}

/// A row of the table of seals.
#[derive(Serialize, Deserialize)]
pub(crate) struct StoredSeal {
    certificate: Quorum,
    registry: Option<Vec<Registered>>,
    voters: Option<Vec<Voter>>,
    registry_at: u64,
    voters_at: u64,
}

#[derive(Serialize, Deserialize)]
struct Quorum {
    checkpoint: Checkpoint,
    view: u32,
    /// A bitmap of the voters that have signed.
    voters: Vec<u8>,
    signatures: Vec<Signature>,
}

#[derive(Serialize, Deserialize)]
struct Checkpoint {
    index: u64,
    round: u64,
    height: u64,
    block: Hash,
    state: Hash,
    registry: Hash,
    voters: Hash,
}

#[derive(Serialize, Deserialize)]
struct Registered {
    address: Address,
    ip: Ipv4Addr,
    port: u16,
    weight: u8,
    owner: PowAddress,
    reward: PowAddress,
    since: u64,
}

#[derive(Serialize, Deserialize)]
struct Voter {
    public_key: PublicKey,
    weight: u8,
}
