//! Asks one peer for the links from our root to its newest seal, and verifies them.

use crate::contract::event_context::{Consumer, EventContext};
use crate::finality::links::{LINKS_MAX, Probe};
use crate::rules::proof::{SignedSeal, Trusted};
use crate::types::checkpoint::Checkpoint;
use crate::types::key::Verifier;
use crate::types::network::Network;
use crate::types::seal::Step;

/// The search with one peer.
pub struct Search {
    trusted: Trusted,
    /// A listed checkpoint above the root. Links must go through it, or through a seal that its voters have signed.
    listed: Option<Checkpoint>,
    /// The seal to reach, and how the way there is looked for.
    goal: Option<SignedSeal>,
    probe: Option<Probe>,
    /// The next link, and how many of its signatures are verified.
    next: Option<(SignedSeal, usize)>,
    links: Vec<SignedSeal>,
    /// What the peer says the chain weighs at its newest seal.
    weight: Option<u64>,
    is_complete: bool,
}

/// What a search needs next.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Need {
    /// The first link from this index on.
    Link(u64),
    /// Another event, to verify more signatures.
    Time,
    Nothing,
}

/// Why a search has ended without a result.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Failure {
    /// The peer has nothing that follows from our root. It may be on another chain.
    Unconnected,
    /// It has sent a certificate that is wrong on every chain.
    Invalid,
}

impl Search {
    /// From a root on.
    pub fn new(root: Trusted, network: &Network) -> Search {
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
    pub fn links(&self) -> Option<&[SignedSeal]> {
        self.is_complete.then_some(&self.links)
    }

    /// That seal.
    pub fn newest(&self) -> Option<&Trusted> {
        self.is_complete.then_some(&self.trusted)
    }

    /// What the peer says the chain weighs there.
    pub fn weight(&self) -> Option<u64> {
        self.weight
    }

    /// Takes the link that was asked for.
    pub fn receive(&mut self, link: SignedSeal, weight: Option<u64>) -> Result<(), Failure> {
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
        } else if !probe.go_on(link.index()) {
            return Err(Failure::Unconnected);
        }
        Ok(())
    }

    /// Verifies what this event may.
    pub fn advance(
        &mut self,
        ctx: &mut EventContext,
        network: &Network,
        verifier: &Verifier,
    ) -> Result<Need, Failure> {
        while !self.is_complete {
            if self.next.is_some() {
                if !self.verify(ctx, network, verifier)? {
                    return Ok(Need::Time);
                }
                continue;
            }
            let Some(goal) = &self.goal else {
                return Ok(Need::Link(self.listed.map_or(u64::MAX, |listed| listed.index)));
            };
            if !self.trusted.leads_to(goal) {
                let probe = Probe::new(self.trusted.checkpoint.index, goal.index());
                return Ok(Need::Link(self.probe.get_or_insert(probe).wanted()));
            }
            self.next = self.goal.take().map(|goal| (goal, 0));
        }
        Ok(Need::Nothing)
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
        let counts = (&mut done, &mut left);
        let verified = electorate.check_weight(&link.certificate).and_then(|()| {
            electorate.verify_some(&link.certificate, Step::Commit, counts, network, verifier)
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
