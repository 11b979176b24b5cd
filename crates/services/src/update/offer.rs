//! What an address offers: a release, which may be a bridge to other publishers.

use minisign_verify::PublicKey;
use serde::Deserialize;

use super::publisher_set::Move;
use super::release::{Refusal, Release};

/// The contents of a `release.toml` that enough publishers have signed.
#[derive(Debug, Clone)]
pub struct Offer {
    pub release: Release,
    /// Set in a bridge.
    pub moved: Option<Move>,
}

/// The table that makes a release a bridge. It is parsed by itself, so that an error names it.
#[derive(Deserialize)]
struct BridgeTable {
    moved: Option<Move>,
}

impl Offer {
    /// Verifies the signatures, and parses the description.
    pub(super) fn read(text: &str, signatures: &str, keys: &[PublicKey]) -> Result<Offer, Refusal> {
        Offer::complete(Release::read(text, signatures, keys)?, text)
    }

    /// Parses the description without checking signatures.
    pub(super) fn parse(text: &str) -> Result<Offer, Refusal> {
        Offer::complete(Release::parse(text)?, text)
    }

    fn complete(release: Release, text: &str) -> Result<Offer, Refusal> {
        let BridgeTable { moved } =
            toml::from_str(text).map_err(|error| malformed_move(error.message()))?;
        if let Some(moved) = &moved {
            moved.check().map_err(|why| malformed_move(&why))?;
        }
        Ok(Offer { release, moved })
    }
}

fn malformed_move(why: &str) -> Refusal {
    Refusal::Malformed(format!("[moved]: {why}"))
}
