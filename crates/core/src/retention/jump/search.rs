//! Asks one peer for the links from our root to its newest seal, and verifies them.

use crate::contract::event_context::{EventContext, SignatureConsumer};
use crate::finality::links::{LINKS_PER_PROOF_MAX, SealBisection};
use crate::rules::proof::{SignedSeal, Trusted};
use crate::types::checkpoint::Checkpoint;
use crate::types::clock::SealIndex;
use crate::types::key::Verifier;
use crate::types::network::Network;
use crate::types::seal::Step;

/// The search for verified links from our trusted seal to one peer's newest seal.
pub(crate) struct SealChainSearch {
    trusted: Trusted,
    /// A listed checkpoint above the root. Links must go through it, or through a seal that its
    /// voters have signed.
    required_checkpoint: Option<Checkpoint>,
    /// The seal that the links must reach next: the listed checkpoint's, or the peer's newest.
    target_seal: Option<SignedSeal>,
    bisection: Option<SealBisection>,
    /// The next link, and how many of its signatures are verified.
    link_being_verified: Option<(SignedSeal, usize)>,
    verified_links: Vec<SignedSeal>,
    /// What the peer says the chain weighs at its newest seal.
    pub weight: Option<u64>,
    is_complete: bool,
}

/// What a search needs next.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum SearchStep {
    /// The peer must be asked for its first link from this seal index on.
    Link(SealIndex),
    /// The signature budget is spent, so the search continues in the next event.
    Yield,
    Done,
}

/// Why a search has ended without a result.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum SeekError {
    /// The peer has nothing that follows from our root. It may be on another chain.
    Unconnected,
    /// The peer has sent a certificate that is invalid on every chain.
    Invalid { checked_signatures: usize },
}

impl SealChainSearch {
    pub(crate) fn new(root: Trusted, network: &Network) -> SealChainSearch {
        let required_checkpoint = network.checkpoints.last().map(|listed| listed.checkpoint);
        let required_checkpoint =
            required_checkpoint.filter(|listed| listed.index > root.checkpoint.index);
        SealChainSearch {
            trusted: root,
            required_checkpoint,
            target_seal: None,
            bisection: None,
            link_being_verified: None,
            verified_links: Vec::new(),
            weight: None,
            is_complete: false,
        }
    }

    /// All links, once they reach the peer's newest seal.
    pub(crate) fn links(&self) -> Option<&[SignedSeal]> {
        self.is_complete.then_some(&self.verified_links)
    }

    /// The peer's newest seal, once verified links reach it.
    pub(crate) fn peer_newest_seal(&self) -> Option<&Trusted> {
        self.is_complete.then_some(&self.trusted)
    }

    /// Takes the link that was asked for.
    pub(crate) fn receive(
        &mut self,
        link: SignedSeal,
        weight: Option<u64>,
    ) -> Result<(), SeekError> {
        let Some((goal, probe)) = self.target_seal.as_ref().zip(self.bisection.as_mut()) else {
            self.weight = weight;
            // The link for the listed checkpoint may be the peer's newest seal, too.
            self.is_complete = self.verified_links.last() == Some(&link);
            if !self.is_complete {
                let is_goal = self
                    .required_checkpoint
                    .is_none_or(|listed| link.certificate.checkpoint.vouches_for(&listed));
                if !is_goal || link.index() <= self.trusted.checkpoint.index {
                    return Err(SeekError::Unconnected);
                }
                self.target_seal = Some(link);
            }
            return Ok(());
        };

        if link.index() < goal.index() && self.trusted.leads_to(&link) {
            self.link_being_verified = Some((link, 0));
            self.bisection = None;
        } else if !probe.try_next(link.index()) {
            return Err(SeekError::Unconnected);
        }
        Ok(())
    }

    /// Verifies links within this event's signature budget, and returns what is needed next.
    pub(crate) fn advance(
        &mut self,
        ctx: &mut EventContext,
        network: &Network,
        verifier: &Verifier,
    ) -> Result<SearchStep, SeekError> {
        while !self.is_complete {
            if self.link_being_verified.is_some() {
                if !self.verify_next_link(ctx, network, verifier)? {
                    return Ok(SearchStep::Yield);
                }
                continue;
            }
            let Some(goal) = &self.target_seal else {
                return Ok(SearchStep::Link(
                    self.required_checkpoint.map_or(SealIndex::MAX, |listed| listed.index),
                ));
            };
            if !self.trusted.leads_to(goal) {
                let bisection = SealBisection::new(self.trusted.checkpoint.index, goal.index());
                let next_index = self.bisection.get_or_insert(bisection).next_index();
                return Ok(SearchStep::Link(next_index));
            }
            self.link_being_verified = self.target_seal.take().map(|goal| (goal, 0));
        }
        Ok(SearchStep::Done)
    }

    /// Goes on with the signatures of the next link. False if some are left.
    fn verify_next_link(
        &mut self,
        ctx: &mut EventContext,
        network: &Network,
        verifier: &Verifier,
    ) -> Result<bool, SeekError> {
        let Some((link, mut done)) = self.link_being_verified.take() else { return Ok(true) };
        if link.certificate.signatures.is_empty() {
            // Nobody has signed a checkpoint that the peer has from its network file or a restart.
            return Err(SeekError::Unconnected);
        }
        let electorate =
            link.checked_electorate(&self.trusted, network).map_err(|_| SeekError::Unconnected)?;

        let allowed = ctx.budget.left_for(SignatureConsumer::Certificates);
        let mut left = allowed;
        let verified = electorate.check_weight(&link.certificate).and_then(|()| {
            electorate.verify_within_budget(
                &link.certificate,
                Step::Commit,
                &mut done,
                &mut left,
                network,
                verifier,
            )
        });
        ctx.budget.spend(allowed - left);
        let is_verified = verified.map_err(|_| SeekError::Invalid { checked_signatures: done })?;
        if !is_verified {
            self.link_being_verified = Some((link, done));
            return Ok(false);
        }

        self.trusted.advance(&link);
        self.verified_links.push(link);
        if self.verified_links.len() > LINKS_PER_PROOF_MAX {
            return Err(SeekError::Unconnected);
        }
        // If no target is left, this link was the target. If that target stood for the listed
        // checkpoint, the search goes on to the peer's newest seal.
        if self.target_seal.is_none() {
            self.is_complete = self.required_checkpoint.is_none();
            self.required_checkpoint = None;
        }
        Ok(true)
    }
}
