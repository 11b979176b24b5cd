//! Finds the member, block, seal or message that a request names, also by a short form.
//!
//! The database has no index of hashes, and the core waits while a request reads. So a search by
//! hash covers only a bounded part of the chain, and its error says which.

use std::collections::BTreeSet;

use hypernode_core::contract::tables;
use hypernode_core::node::Node;
use hypernode_core::search::scan::{scan_message_ids, tip_height};
use hypernode_core::types::block::genesis;
use hypernode_core::types::clock::{Height, SealIndex};
use hypernode_core::types::hash::{Hash, TxId};
use hypernode_core::types::hex;
use hypernode_core::types::network::{Network, Source};
use hypernode_core::types::pow::Coin;
use hypernode_units::short_form::{self, LATEST, OWN_NODE, PRINTED_CHARS, Purpose, ShortForm};

use super::ApiError;
use super::request::{ApiRequest, parse_number};
use crate::api_types::{MemberNames, SealDocument, find_member};
use crate::engine::Engine;

/// Things that have both a number and a hash.
struct Series {
    noun: &'static str,
    /// How many of the newest are searched for a hash.
    searched_max: u64,
    /// The code and the message of the error for a text that is neither number nor hash.
    malformed_code: &'static str,
    malformed_message: &'static str,
    advice: &'static str,
}

const BLOCKS: Series = Series {
    noun: "block",
    searched_max: 16_384,
    malformed_code: "bad_height",
    malformed_message: "a block is named by its height or its hash, or is the latest",
    advice: "name an older block by its height; a block that was lost is not in the chain",
};

/// A seal is read with all its signatures, so fewer are searched.
const SEALS: Series = Series {
    noun: "seal",
    searched_max: 512,
    malformed_code: "bad_index",
    malformed_message: "a seal is named by its number or its id, or is the latest",
    advice: "name an older seal by its number",
};

/// Expands the short address of a member or of this node, and the name of a founder. Any other text
/// comes back unchanged.
pub(crate) fn expand_member(node: &Node, who: &str, purpose: Purpose) -> Result<String, ApiError> {
    if let Some(address) = MemberNames::of(node.network()).address_of(who) {
        return Ok(address.to_owned());
    }
    let is_own = purpose == Purpose::Show && OWN_NODE.contains(&who);
    if is_own && find_member(node.sealed_state().members(), who).is_none() {
        return Ok(node.address().to_string());
    }
    let members = node.sealed_state().members().map(|member| (member.name, member.address));
    let mut known =
        members.chain([(None, node.address())]).map(|(name, address)| (name, address.to_string()));
    Ok(short_form::expand_address(who, &mut known, purpose)?)
}

/// The member whose rewards go to an address of the coin, or to a hash, which may be shortened as
/// `rewards` prints it. `None` if the text is neither.
pub(super) fn find_payee(
    node: &Node,
    network: &Network,
    text: &str,
) -> Result<Option<String>, ApiError> {
    let reward = Coin::of(network).and_then(|coin| coin.read(text));
    let is_hash = network.source == Source::Ledger
        && text.len() >= PRINTED_CHARS
        && MemberNames::of(network).address_of(text).is_none();
    let hash = if is_hash { ShortForm::parse_hex(text) } else { None };
    if reward.is_none() && hash.is_none() {
        return Ok(None);
    }

    let paid = node.sealed_state().members().filter(|member| {
        Some(member.reward) == reward
            || hash.as_ref().is_some_and(|hash| hash.matches(&member.reward.to_string()))
    });
    let mut members: Vec<String> = paid.map(|member| member.address.to_string()).collect();
    match members.len() {
        0 => Err(ApiError::not_found("no member's rewards go to this address")
            .with_advice("a new registration shows here once a seal has it")),
        1 => Ok(members.pop()),
        _ => {
            let message = format!("this address gets the rewards of {}", members.join(", "));
            Err(ApiError::bad_request("ambiguous", message).with_advice("name one of them"))
        }
    }
}

/// The request's option `member`, with a short address expanded.
pub fn member_option(request: &ApiRequest<'_>) -> Result<Option<String>, ApiError> {
    let Some(who) = request.query.text("member")? else { return Ok(None) };
    match request.engine().node() {
        Ok(node) => expand_member(node, &who, Purpose::Show).map(Some),
        Err(_) => Ok(Some(who)),
    }
}

/// The height of the block that `text` names by its height or its hash.
pub(super) fn find_block(engine: &Engine, text: &str) -> Result<Height, ApiError> {
    let found = engine.read(|db| {
        BLOCKS.find(text, tip_height(db).0, &|height| match height {
            0 => Some(genesis(engine.network()).hash.0),
            _ => tables::main_hash(db, Height(height)).map(|hash| hash.0),
        })
    });
    found?.map(Height)
}

/// The index of the seal that `text` names by its index or its id.
pub(super) fn find_seal(engine: &Engine, text: &str) -> Result<SealIndex, ApiError> {
    let found = engine.read(|db| {
        SEALS.find(text, SealDocument::newest(db).0, &|index| match index {
            0 => SealDocument::at(db, engine.names(), SealIndex::GENESIS).map(|seal| seal.id),
            _ => tables::seal(db, SealIndex(index)).map(|seal| seal.checkpoint().id()),
        })
    });
    found?.map(SealIndex)
}

/// The id of the message that `text` names, and the height from which a search finds it. A short
/// id is looked for in the mempool, and in the blocks from `from` on or else the newest.
pub(super) fn find_message(
    engine: &Engine,
    text: &str,
    from: Option<Height>,
) -> Result<(TxId, Option<Height>), ApiError> {
    if let Ok(bytes) = hex::decode_array(text) {
        return Ok((TxId(Hash(bytes)), from));
    }

    let Some(short) = ShortForm::parse_hex(text) else {
        return Err(ApiError::bad_request("bad_id", "the id of a message has 4 to 64 hex digits"));
    };
    let mut candidates = BTreeSet::new();
    let mut found = None;
    let mut visit = |id: TxId, height| {
        if short.matches_hash(&id.0) {
            candidates.insert(id.to_string());
            found = Some((id, height));
        }
    };

    for waiting in engine.node()?.mempool(usize::MAX) {
        visit(waiting.id, from);
    }
    let (first, last) =
        engine.read(|db| scan_message_ids(db, from, &mut |id, height| visit(id, Some(height))))?;

    short.require_unique(&candidates)?;
    found.ok_or_else(|| {
        let message =
            format!("no block from {first} to {last} holds message {short}, nor the mempool");
        ApiError::not_found(message)
            .with_advice("give the whole id, or the height of its block: hypernode tx ID --from H")
    })
}

impl Series {
    /// The number of the block or seal that `text` names: as the latest, by its number, or by its
    /// hash or a short form of that.
    fn find(
        &self,
        text: &str,
        newest: u64,
        hash_at: &dyn Fn(u64) -> Option<Hash>,
    ) -> Result<u64, ApiError> {
        if text == LATEST {
            return Ok(newest);
        }

        // One short hash in 43 has only digits, and so looks like a number. Such a text is first tried
        // as a hash if it begins with a zero, or is more than twice the newest number. Numbers just
        // beyond the newest stay numbers, since clients ask for them while they wait.
        let number = parse_number(text);
        if let Some(number) = number {
            let may_be_hash =
                text.len() >= PRINTED_CHARS && (text.starts_with('0') || number / 2 > newest);
            if !may_be_hash {
                return Ok(number);
            }
        }

        let short = ShortForm::parse_hex(text).ok_or_else(|| self.malformed_error())?;
        let oldest = newest.saturating_sub(self.searched_max - 1);
        let noun = self.noun;
        let mut candidates = BTreeSet::new();
        // If no hash matches, the text is a number after all.
        let mut found = number;
        for at in oldest..=newest {
            if let Some(hash) = hash_at(at)
                && short.matches_hash(&hash)
            {
                candidates.insert(format!("{hash} ({noun} {at})"));
                found = Some(at);
            }
        }
        short.require_unique(&candidates)?;

        found.ok_or_else(|| {
            // Digits that `parse_number` has refused are too many for a number.
            if text.bytes().all(|byte| byte.is_ascii_digit()) {
                return self.malformed_error();
            }
            let message = format!("this node has no {noun} {short} from {oldest} to {newest}");
            ApiError::not_found(message).with_advice(self.advice)
        })
    }

    fn malformed_error(&self) -> ApiError {
        ApiError::bad_request(self.malformed_code, self.malformed_message)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn find(text: &str, newest: u64) -> Result<u64, &'static str> {
        let hash_at = |at| {
            let start = ["12345678", "00000003", "abcd0001", "abcd0002"];
            format!("{:f<64}", start.get(usize::try_from(at).ok()?)?).parse().ok()
        };
        SEALS.find(text, newest, &hash_at).map_err(|it| it.code)
    }

    #[test]
    fn digits_are_a_hash_only_where_they_make_no_sense_as_a_number() {
        assert_eq!(["12345678", "00000003", "1234…"].map(|it| find(it, 3)), [Ok(0), Ok(1), Ok(0)]);
        assert_eq!(["1234", "00000002"].map(|it| find(it, 3)), [Ok(1234), Ok(2)]);
        assert_eq!(find("12345678", 12_345_677), Ok(12_345_678));
    }

    #[test]
    fn hash_must_be_unique_and_among_the_newest() {
        assert_eq!(find("abcd", 3), Err("ambiguous"));
        assert_eq!(find("ABCD0001…ff", 513), Ok(2));
        assert_eq!(find("abcd0001", 514), Err("not_found"));
    }
}
