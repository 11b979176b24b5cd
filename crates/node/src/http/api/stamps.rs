//! The routes that stamp a file, check its proof, and give the network file with which others check
//! it. The stamped file stays with the client, which sends only its digest.

use hypernode_core::contract::event::WriteRequest;
use hypernode_core::rules::proof::{Proof, ProofError, Root};
use hypernode_core::search::record::NewRecord;
use hypernode_core::types::clock::Timestamp;
use hypernode_core::types::hash::Hash;
use hypernode_core::types::key::Verifier;
use hypernode_core::types::network::Network;
use serde::{Deserialize, Serialize};

use super::answer::{ApiResult, ok};
use super::request::ApiRequest;
use super::{ApiError, chain, records, writing};
use crate::api_types::{Verified, stamp_record};

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct StampRequest {
    /// The file's BLAKE2b digest of 32 bytes.
    digest: Hash,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct VerifyRequest {
    /// The file's BLAKE2b digest of 32 bytes.
    digest: Hash,
    proof: String,
}

/// How far a stamp is (`hypernode.stamping/1`).
#[derive(Default, Serialize)]
struct StampingDocument {
    sealed: bool,
    timestamp: Option<Timestamp>,
    proof: Option<String>,
}

/// What anybody needs to check this network's proofs (`hypernode.network_file/1`).
#[derive(Serialize)]
struct NetworkFileDocument {
    /// The network file, without the addresses of founders and peers.
    text: String,
}

/// Writes a digest, and answers with its proof once that exists. The record's text is its
/// idempotency key, as in `hypernode stamp`, so a client can repeat the request until then.
pub(crate) async fn stamp(request: &ApiRequest<'_>) -> ApiResult {
    let StampRequest { digest } = request.parse_json_body("bad_digest")?;
    let NewRecord { topic, content, number } = stamp_record(digest);
    let key = Some(writing::idempotency_key(content.as_bytes()).into());
    let write = WriteRequest { topic, content, number, key };
    let number = writing::submit(request.context(), vec![write], false).await?.first_number();
    let document = request.handle.throttle(|| describe_stamp(request, number)).await?;
    ok("hypernode.stamping/1", document)
}

/// How far the stamp in our record with this number is.
fn describe_stamp(request: &ApiRequest<'_>, number: u64) -> Result<StampingDocument, ApiError> {
    let record = records::own_record(request.context(), number)?;
    if !record.sealed {
        return Ok(StampingDocument::default());
    }
    let (Some(height), Some(id)) = (record.height, record.id) else {
        return Ok(StampingDocument::default());
    };

    let engine = request.engine();
    // Only the first seal over the block has a time near that of the record.
    let with_time = engine.node()?.sealed_state().rule_set().has_rules_2();
    let proof = chain::prove(&engine, height, &id, with_time)?;
    let timestamp = Some(proof.header.header.timestamp);
    Ok(StampingDocument { sealed: true, timestamp, proof: Some(proof.to_text()) })
}

pub(crate) async fn verify(request: &ApiRequest<'_>) -> ApiResult {
    let VerifyRequest { digest, proof } = request.parse_json_body("bad_proof")?;
    let given = request.handle.compute(move || find_proof(&proof)).await?;
    let renewed = request.handle.throttle(|| renew_if_outdated(request, &given)).await;

    let network = request.engine().network().clone();
    let verifying = request.handle.compute(move || -> Result<Verified, ApiError> {
        let mut verified = check(renewed.as_ref().unwrap_or(&given), digest, &network)?;
        verified.renewed_proof = renewed.map(|proof| proof.to_text());
        Ok(verified)
    });
    ok("hypernode.verified/1", verifying.await?)
}

/// Answers with the network file, without its addresses. It goes to outsiders, who need not know
/// where the members live.
pub(crate) fn serve_network_file(request: &ApiRequest<'_>) -> ApiResult {
    let mut network = request.engine().network().clone();
    network.peers.clear();
    for founder in &mut network.founders {
        founder.endpoint = None;
    }
    ok("hypernode.network_file/1", NetworkFileDocument { text: network.to_toml() })
}

fn find_proof(text: &str) -> Result<Proof, ApiError> {
    Proof::find(text).map(|(proof, _)| proof).map_err(|error| {
        let action = "choose the file that ends in .proof, or ask for it again as an attachment";
        ApiError::unprocessable("not_proven", format!("this is no proof: {error}"), action)
    })
}

/// A new proof of the same record from our own chain, if the voters were replaced since `old` was
/// made. Nothing of `old` is trusted: it only says where to look.
fn renew_if_outdated(request: &ApiRequest<'_>, old: &Proof) -> Option<Proof> {
    let engine = request.engine();
    let root = Root::of(engine.network());
    if old.root.network != root.network || old.root.listed == root.listed {
        return None;
    }
    let with_time = false;
    chain::prove(&engine, old.header.header.height, &old.message.id(), with_time).ok()
}

fn check(proof: &Proof, digest: Hash, network: &Network) -> Result<Verified, ApiError> {
    let proven = proof.check(network, &Verifier::default()).map_err(|error| {
        let action = match error {
            ProofError::OtherRoot => "ask a member of the network that made it to renew it",
            _ => "ask for it again, or check it at a member of the network that made it",
        };
        ApiError::unprocessable("not_proven", format!("this proves nothing: {error}"), action)
    })?;
    if !stamp_record(digest).is_proven_by(&proven) {
        let message = "the proof is of another file, or the file was changed";
        return Err(ApiError::unprocessable(
            "other_file",
            message,
            "choose the file that it is of",
        ));
    }
    Ok(Verified::new(network, &proven))
}
