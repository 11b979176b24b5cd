//! Secrets, evidence and a sealed state: the bytes that voters and newcomers must agree on.

use hypernode_core::rules::beacon::commitment_to;
use hypernode_core::types::clock::{Round, SealIndex};
use hypernode_core::types::codec::encode;
use hypernode_core::types::decision::Decision;
use hypernode_core::types::evidence::Evidence;
use hypernode_core::types::hex;
use hypernode_core::types::name::Name;
use hypernode_core::types::network::Setting;
use hypernode_core::types::seal::{Step, Vote};
use hypernode_core::types::tx::{Body, Tx};
use serde_json::{Value, json};

use super::compare;
use crate::harness::sample::{Sample, any_hash};
use crate::history::{History, committed, equivocation, proof};

fn message(tx: &Tx) -> Value {
    json!({
        "kind": tx.body.kind(),
        "bytes": hex::encode(&encode(tx)),
        "id": tx.id().to_string(),
        "key": hex::encode(&encode(&tx.key())),
    })
}

#[test]
fn sealed_state_and_what_it_is_made_of() {
    let sample = Sample::new(&[1, 2, 3]);
    let keys = sample.keys();
    let vote = |value| {
        let at = (SealIndex(1), 0, Step::Commit);
        Vote::sign(at, value, &keys[2], &sample.network, &sample.verifier)
    };
    let votes = Evidence::of_votes(&vote(None), &vote(Some(any_hash("checkpoint"))));
    let votes = proof(&sample, &keys[0], 2, votes.expect("they exclude each other"));
    let blocks = proof(&sample, &keys[0], 2, equivocation(&sample, &keys[1], 1));

    let member = sample.network.address_of(&keys[1].public());
    let name = Name::parse("anna").expect("a name");
    let decisions = vec![
        Decision::Admit { member, name, weight: 1 },
        Decision::Drop { member: sample.network.address_of(&keys[2].public()) },
        Decision::Set(Setting { parameter: 300, value: 70_000 }),
    ];
    let ballot = sample.tx(&keys[0], 3, Body::Ballot(decisions));

    // Everybody commits in each round; both proofs come in round 2; the seal is of round 3, whose blocks reveal.
    let mut history = History::new(&sample);
    for round in 1..=3 {
        let mut messages: Vec<Tx> = keys.iter().map(|key| committed(&sample, key, round)).collect();
        if round == 2 {
            messages.extend([votes.clone(), blocks.clone()]);
        }
        if round == 3 {
            messages.push(ballot.clone());
        }
        for slot in 0..5 {
            history.forge(round, slot, &std::mem::take(&mut messages));
        }
    }
    let reveals: Vec<_> = history.headers().filter_map(|header| header.reveal).collect();
    let anchor = history.seal();
    // Its first block names the seal, and the round after it has a plan made of the state.
    history.forge(4, 0, &[]);
    let secret = keys[0].secret_of(&sample.network.id(), Round(3));
    let made = json!({
        "secret": secret.to_string(),
        "commitment": commitment_to(&secret).to_string(),
        "two_blocks": message(&blocks),
        "two_votes": message(&votes),
        "ballot": message(&ballot),
        "void": hex::encode(&encode(&Decision::Void { member })),
        "unvoid": hex::encode(&encode(&Decision::Unvoid { member })),
        "reveals": reveals.iter().map(|secret| secret.to_string()).collect::<Vec<_>>(),
        "beacon": anchor.state.beacon.to_string(),
        "state_bytes": hex::encode(&anchor.state.to_bytes()),
        "state": anchor.state.digest().to_string(),
        "checkpoint_bytes": hex::encode(&encode(&anchor.checkpoint)),
        "checkpoint": anchor.seal.checkpoint.to_string(),
        "plan": history.plan(5).jurors.iter().map(|juror| juror.to_string()).collect::<Vec<_>>(),
    });
    compare("seal.json", &made);
}
