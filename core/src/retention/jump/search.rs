//! Asks one peer for the links from our root to its newest seal, and verifies them.

use crate::contract::event_context::{Consumer, EventContext};
use crate::finality::links::{LINKS_MAX, LinkProbe};
use crate::rules::proof::{SignedSeal, Trusted};
use crate::types::checkpoint::Checkpoint;
use crate::types::key::Verifier;
use crate::types::network::Network;
use crate::types::seal::Step;

/// The search for verified links from our trusted seal to one peer's newest seal.
pub(crate) struct Search {
    trusted: Trusted,
    /// A listed checkpoint above the root. Links must go through it, or through a seal that its
    /// voters have signed.
    listed: Option<Checkpoint>,
    /// The seal that the links must reach next: the listed checkpoint's, or the peer's newest.
    goal: Option<SignedSeal>,
    probe: Option<LinkProbe>,
    /// The next link, and how many of its signatures are verified.
    next: Option<(SignedSeal, usize)>,
    links: Vec<SignedSeal>,
    /// What the peer says the chain weighs at its newest seal.
    pub weight: Option<u64>,
    is_complete: bool,
}

/// What a search needs next.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum SearchStep {
    /// The peer must be asked for its first link from this seal index on.
    Link(u64),
    /// The signature budget is spent, so the search continues in the next event.
    Yield,
    Done,
}

/// Why a search has ended without a result.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Failure {
    /// The peer has nothing that follows from our root. It may be on another chain.
    Unconnected,
    /// The peer has sent a certificate that is invalid on every chain.
    Invalid,
}

impl Search {
    pub(crate) fn new(root: Trusted, network: &Network) -> Search {
        let listed = network.checkpoints.last().map(|it| it.checkpoint);
        let listed = listed.filter(|it| it.index > root.checkpoint.index);
        Search {
            trusted: root,
            listed,
            goal: None,
            probe: None,
            next: None,
            links: Vec::new(),
            weight: None,
            is_complete: false,
        }
    }

    /// All links, once they reach the peer's newest seal.
    pub(crate) fn links(&self) -> Option<&[SignedSeal]> {
        self.is_complete.then_some(&self.links)
    }

    /// The peer's newest seal, once verified links reach it.
    pub(crate) fn newest(&self) -> Option<&Trusted> {
        self.is_complete.then_some(&self.trusted)
    }

    /// Takes the link that was asked for.
    pub(crate) fn receive(&mut self, link: SignedSeal, weight: Option<u64>) -> Result<(), Failure> {
        let Some((goal, probe)) = self.goal.as_ref().zip(self.probe.as_mut()) else {
            self.weight = weight;
            // The link for the listed checkpoint may be the peer's newest seal, too.
            self.is_complete = self.links.last() == Some(&link);
            if !self.is_complete {
                let is_goal = self
                    .listed
                    .is_none_or(|listed| link.certificate.checkpoint.vouches_for(&listed));
                if !is_goal || link.index() <= self.trusted.checkpoint.index {
                    return Err(Failure::Unconnected);
                }
                self.goal = Some(link);
            }
            return Ok(());
        };
        if link.index() < goal.index() && self.trusted.leads_to(&link) {
            (self.next, self.probe) = (Some((link, 0)), None);
        } else if !probe.try_next(link.index()) {
            return Err(Failure::Unconnected);
        }
        Ok(())
    }

    /// Verifies links within this event's signature budget, and returns what is needed next.
    pub(crate) fn advance(
        &mut self,
        ctx: &mut EventContext,
        network: &Network,
        verifier: &Verifier,
    ) -> Result<SearchStep, Failure> {
        while !self.is_complete {
            if self.next.is_some() {
                if !self.verify(ctx, network, verifier)? {
                    return Ok(SearchStep::Yield);
                }
                continue;
            }
            let Some(goal) = &self.goal else {
                return Ok(SearchStep::Link(self.listed.map_or(u64::MAX, |listed| listed.index)));
            };
            if !self.trusted.leads_to(goal) {
                let probe = LinkProbe::new(self.trusted.checkpoint.index, goal.index());
                return Ok(SearchStep::Link(self.probe.get_or_insert(probe).next_index()));
            }
            self.next = self.goal.take().map(|goal| (goal, 0));
        }
        Ok(SearchStep::Done)
    }

    /// Goes on with the signatures of the next link. False if some are left.
    fn verify(
        &mut self,
        ctx: &mut EventContext,
        network: &Network,
        verifier: &Verifier,
    ) -> Result<bool, Failure> {
        let Some((link, mut done)) = self.next.take() else { return Ok(true) };
        let electorate =
            link.electorate(&self.trusted, network).map_err(|_| Failure::Unconnected)?;
        let most = ctx.budget.left_for(Consumer::Certificates);
        let mut left = most;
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
        ctx.budget.spend(most - left);
        if !verified.map_err(|_| Failure::Invalid)? {
            self.next = Some((link, done));
            return Ok(false);
        }
        self.trusted.advance(&link);
        self.links.push(link);
        if self.links.len() > LINKS_MAX {
            return Err(Failure::Unconnected);
        }
        if self.goal.is_none() {
            self.is_complete = self.listed.take().is_none();
        }
        Ok(true)
    }
}
