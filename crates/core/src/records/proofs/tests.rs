//! Proofs made from a database, checked, changed, and made anew when everybody has left.

use std::rc::Rc;

use super::*;
use crate::blocks::chain::HeaderVerdict;
use crate::contract::tables::{MainRecord, Overlay, StoredHeader, StoredSeal, Table};
use crate::fixture::single_node::SingleNode;
use crate::fixture::{self, Disk, key};
use crate::rules::proof::SignedSeal;
use crate::rules::proof::{ProofError, Proven};
use crate::rules::sealed::Anchor;
use crate::rules::state::ChainState;
use crate::types::block::messages_root;
use crate::types::checkpoint::{Checkpoint, Voter, voters_digest};
use crate::types::clock::{Round, SealIndex, Slot};
use crate::types::decision::Decision;
use crate::types::header::Header;
use crate::types::key::{SecretKey, Verifier};
use crate::types::merkle;
use crate::types::record::Record;
use crate::types::seal::{Quorum, Seal, Step, Vote};
use crate::types::tx::Body;

fn record(node: &SingleNode, sender: u8, number: u64, round: u64) -> Tx {
    let body = Body::Record(Record { number, topic: "t".into(), content: number.to_string() });
    let (network, verifier) = (&node.builder.network, &node.builder.verifier);
    Tx::sign(Round(round), body, &key(sender), network, verifier)
}

/// Seals a round in which these members replace the first of them by a new one, and then another
/// round, after which the new one may send messages. Returns the height of the block with their
/// messages.
fn replace_one(node: &mut SingleNode, round: u64, members: &[u8], more: Vec<Tx>) -> Height {
    let address = |number: u8| node.builder.address(&key(number));
    let new = members.last().expect("there are some") + 1;
    let name = format!("m{new}").parse().expect("a name");
    let decisions = vec![
        Decision::Admit { member: address(new), name, weight: 1 },
        Decision::Drop { member: address(members[0]) },
    ];
    let mut messages = more;
    for member in members {
        let (network, verifier) = (&node.builder.network, &node.builder.verifier);
        messages.push(node.heartbeat(&key(*member), Round(round)));
        let ballot = Body::Ballot(decisions.clone());
        messages.push(Tx::sign(Round(round), ballot, &key(*member), network, verifier));
    }
    let block = node.forge((Round(round), Slot(0)), messages, 1);
    assert_eq!(node.take(&block), HeaderVerdict::Added, "round {round}");
    node.round(round, &[1, 2], &[]);
    node.seal();
    node.round(round + 1, &[0], &members[1..]);
    node.seal();
    block.header.header.height
}

#[test]
fn renewed_proof_holds_when_all_members_of_that_time_have_left() {
    let mut node = SingleNode::new(fixture::network(5, &[]));
    let prove = |node: &SingleNode, height, tx: &Tx| {
        prove(
            &node.disk,
            &node.builder.network,
            &node.chain.sealed().checkpoint,
            (height, &tx.id()),
        )
    };
    let check = |proof: &Proof, node: &SingleNode| {
        let proven = proof.check(&node.builder.network, &Verifier::default()).expect("it holds");
        let Proven { record, name, signed, .. } = proven;
        (record.content, name.map(|name| name.to_string()), signed)
    };
    let mut written = None;
    let mut first = None;
    for step in 1..=14_u8 {
        let (round, members) = (2 * u64::from(step), (step..step + 5).collect::<Vec<u8>>());
        // The newest member, who is heard for the first time, writes something.
        let tx = (step == 3).then(|| record(&node, 7, 1, round));
        let height = replace_one(&mut node, round, &members, tx.clone().into_iter().collect());
        if let Some(tx) = tx {
            first = prove(&node, height, &tx);
            written = Some((height, tx));
        }
    }
    let (height, tx) = written.expect("in step 3");
    let first = first.expect("the block is sealed");
    let renewed = prove(&node, height, &tx).expect("the block is still there");
    let wanted = ("1".to_owned(), Some("m7".to_owned()), Some((5, 5)));
    assert_eq!(check(&first, &node), wanted);
    assert_eq!(check(&renewed, &node), wanted);
    assert_eq!(first.seals.len(), 1, "more than a third of the founders have signed it");
    assert!((2..8).contains(&renewed.seals.len()), "{} of 28 seals", renewed.seals.len());
    assert_eq!(Proof::parse(&renewed.to_text()), Ok(renewed.clone()));

    // With a seal left out, strangers could have signed the rest.
    let mut shorter = renewed;
    shorter.seals.remove(0);
    let wrong = shorter.check(&node.builder.network, &Verifier::default());
    assert!(matches!(wrong, Err(ProofError::Unconnected(_))), "{wrong:?}");
    assert_eq!(prove(&node, height.next(), &tx), None);
}

fn founder_keys(founders: u16) -> Vec<SecretKey> {
    let seed = |number: u16| crate::types::hash::hash("member", &[&number.to_be_bytes()]).0;
    (0..founders).map(|it| SecretKey::from_seed(seed(it))).collect()
}

/// The proof of a record in one block of a network with this many founders, which they have sealed.
fn proof_with(founders: u16) -> (Rc<Network>, Proof) {
    let mut text = fixture::network(0, &[]).to_toml().replace("founders = []\n", "");
    let keys = founder_keys(founders);
    for (number, key) in keys.iter().enumerate() {
        text += &format!("[[founders]]\npublic_key = \"{}\"\nname = \"m{number}\"\n", key.public());
    }
    let network = Rc::new(Network::parse(&text).expect("it is one"));
    let verifier = Verifier::default();
    let genesis = Anchor::genesis(&network);
    let content = "x".repeat(76);
    let body = Body::Record(Record { number: 1, topic: "stamp".into(), content });
    let tx = Tx::sign(Round(1), body, &keys[0], &network, &verifier);
    let header = Header {
        height: Height(1),
        round: Round(1),
        slot: Slot(0),
        timestamp: network.clock.start_of(Round(1), Slot(0)),
        previous: genesis.checkpoint.block,
        messages_root: messages_root(&[tx.id()]),
        seal: genesis.seal,
        reveal: None,
        forger: keys[0].public(),
    };
    let header = header.sign(&keys[0], &network, &verifier);
    let point = header.point();
    let checkpoint = Checkpoint {
        index: SealIndex(1),
        round: Round(1),
        height: point.height,
        block: point.hash,
        history: merkle::root([point.hash.0]),
        ..genesis.checkpoint
    };
    let votes = (0..).zip(&genesis.state.voters).take(usize::from(founders) * 2 / 3 + 1);
    let votes: Vec<_> = votes
        .map(|(at, voter)| {
            let key = keys.iter().find(|key| key.public() == voter.public_key).expect("a founder");
            let place = (SealIndex(1), 0, Step::Commit);
            let value = Some(checkpoint.id());
            (at, Vote::sign(place, value, key, &network, &verifier).signature)
        })
        .collect();
    let certificate = Quorum::new(checkpoint, 0, &votes);
    let disk = Disk::default();
    let mut db = Overlay::new(&disk);
    let undo = ChainState::genesis(&genesis).apply(&header.header, std::slice::from_ref(&tx));
    let main = MainRecord { hash: point.hash, undo };
    db.put(Table::Main, tables::height_key(point.height), &main);
    let stored = StoredHeader { header, weight: 1, anchor: genesis.seal };
    db.put(Table::Headers, tables::point_key(&point), &stored);
    db.put(Table::Bodies, tables::point_key(&point), &vec![tx.clone()]);
    let seal = Seal { certificate, registry: None, voters: None };
    let stored = StoredSeal { seal, registry_at: SealIndex(0), voters_at: SealIndex(0) };
    db.put(Table::Seals, tables::index_key(SealIndex(1)), &stored);
    let proof = prove(&db, &network, &checkpoint, (point.height, &tx.id())).expect("all is there");
    assert!(proof.check(&network, &verifier).is_ok());
    (network, proof)
}

#[test]
fn proof_has_a_few_kilobytes_for_few_members_and_grows_with_their_number() {
    let size = |founders| proof_with(founders).1.to_text().len();
    let sizes = [size(5), size(500)];
    println!("a proof takes {sizes:?} bytes with 5 and 500 members");
    assert!(sizes[0] < 6_000 && sizes[1] < 200_000, "{sizes:?}");
}

/// One founder of five signs a seal alone, and claims to have been all the voters.
#[test]
fn voter_who_is_listed_twice_counts_once() {
    let (network, mut proof) = proof_with(5);
    let (verifier, key) = (Verifier::default(), founder_keys(5).remove(3));
    let voters = vec![Voter { public_key: key.public(), weight: 1 }; 2];
    let seal = proof.seals.pop().expect("there is one").certificate.checkpoint;
    let checkpoint = Checkpoint { signers: voters_digest(&voters), ..seal };
    let vote = Vote::sign(
        (SealIndex(1), 0, Step::Commit),
        Some(checkpoint.id()),
        &key,
        &network,
        &verifier,
    );
    let certificate = Quorum::new(checkpoint, 0, &[(0, vote.signature), (1, vote.signature)]);
    proof.seals.push(SignedSeal { certificate, voters });
    assert_eq!(proof.check(&network, &verifier), Err(ProofError::Unconnected(SealIndex(1))));
}

#[test]
fn proof_survives_other_line_ends() {
    let (_, proof) = proof_with(2);
    let text = proof.to_text().replace('\n', "\r\n");
    assert_eq!(Proof::parse(text.trim_end()), Ok(proof));
}

#[test]
fn each_changed_character_of_a_proof_is_refused() {
    let (network, proof) = proof_with(5);
    let text = proof.to_text();
    let verifier = Verifier::default();
    for at in 0..text.len() {
        let mut bytes = text.clone().into_bytes();
        bytes[at] = if bytes[at] == b'0' { b'1' } else { b'0' };
        let changed = String::from_utf8(bytes).expect("ASCII");
        let checked = Proof::parse(&changed).and_then(|proof| proof.check(&network, &verifier));
        assert!(checked.is_err(), "character {at} of {text}");
    }
}

/// Each change of the network file that leaves it readable makes it another network, or changes
/// only what people may change: where founders listen.
#[test]
fn each_changed_character_of_the_network_file_is_refused() {
    let (network, proof) = proof_with(5);
    let text = network.to_toml();
    let verifier = Verifier::default();
    let mut read = 0;
    for at in 0..text.len() {
        for new in *b"01a" {
            let mut bytes = text.clone().into_bytes();
            bytes[at] = new;
            let changed = String::from_utf8(bytes).expect("ASCII");
            let Ok(changed) = Network::parse(&changed) else { continue };
            read += 1;
            let is_same = changed == *network;
            assert_eq!(proof.check(&changed, &verifier).is_ok(), is_same, "character {at}");
        }
    }
    assert!(read > 500, "most digits of keys can be changed: {read}");
}
