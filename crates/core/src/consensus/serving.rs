//! Answers a peer that asks for the votes that it lacks (`docs/protocol.md` §10).
//!
//! Among many voters a board gets its votes from a few peers, so it decides a moment after them. If
//! those peers stopped answering once they had decided, the board would have to fetch the whole
//! seal, although it holds most of the signatures. So they go on answering with the commits of
//! their certificate, and the board waits a little for these answers.

use std::collections::BTreeMap;

use super::Consensus;
use super::voter_votes::IndexedVote;
use super::votes::HeldVotes;
use crate::contract::event::PeerId;
use crate::contract::event_context::EventContext;
use crate::contract::tables;
use crate::types::checkpoint::Checkpoint;
use crate::types::clock::{Monotonic, SealIndex};
use crate::types::key::PublicKey;
use crate::types::message::compact::{
    CompactMessage, EqualVotes, PackedVotes, Positions, VotersTag,
};
use crate::types::message::{PeerMessage, VOTES_MAX};
use crate::types::seal::{Quorum, Step, has_position};

/// A peer's request for votes.
pub(crate) struct VoteRequest<'a> {
    pub from: PeerId,
    pub key: Option<PublicKey>,
    pub index: SealIndex,
    pub held: HeldVotes<'a>,
    /// Whether the peer can read packed votes.
    pub takes_packed: bool,
}

impl Consensus {
    /// Sends a peer as many of the votes that it lacks as fit into one message. `certified` is our
    /// newest certified seal.
    pub(crate) fn serve_votes(
        &mut self,
        ctx: &mut EventContext,
        request: &VoteRequest,
        certified: &Checkpoint,
    ) {
        if self.open.as_ref().is_some_and(|open| open.index == request.index) {
            let is_packed = request.takes_packed && request.index == certified.index + 1;
            let voters = is_packed.then(|| VotersTag::of(&certified.voters));
            self.serve_open_instance(ctx, request, voters);
        } else if request.index == certified.index && request.takes_packed {
            self.serve_certificate(ctx, request);
        }
    }

    /// Notes that a peer has the seal with this index, and so can send us the commits that we lack.
    pub(crate) fn on_peer_decided(&mut self, now: Monotonic, index: SealIndex) {
        if let Some(open) = &mut self.open
            && open.index == index
        {
            open.await_commits(now);
            self.wake();
        }
    }

    /// Until when we ask for the last commits of a seal, instead of fetching it.
    pub(crate) fn awaits_commits_until(&self, now: Monotonic) -> Option<Monotonic> {
        self.open.as_ref()?.awaits_commits_until().filter(|until| now < *until)
    }

    /// Sends a peer the votes of the open instance that it lacks, packed if `voters` is given. The
    /// peer also gets the proposal of its view, and our highest prepare quorum if that is of
    /// another view, because the votes do not show it.
    fn serve_open_instance(
        &mut self,
        ctx: &mut EventContext,
        request: &VoteRequest,
        voters: Option<VotersTag>,
    ) {
        let VoteRequest { from, index, held, .. } = *request;
        let Some(open) = &mut self.open else { return };

        let votes = open.votes_for_answer(held);
        if let Some(voters) = voters {
            send_packed(ctx, request, voters, votes);
        } else if !votes.is_empty() {
            let whole = votes.iter().filter_map(|vote| vote.to_vote(index, &open.electorate));
            ctx.out.send(from, PeerMessage::Votes(whole.collect()));
        }
        open.serve_proposal_and_quorum(ctx, request);
    }

    fn serve_certificate(&mut self, ctx: &mut EventContext, request: &VoteRequest) {
        let is_cached = self
            .served_certificate
            .as_ref()
            .is_some_and(|cached| cached.checkpoint.index == request.index);
        if !is_cached {
            self.served_certificate = tables::certificate(&ctx.db, request.index);
        }

        if let Some(certificate) = &self.served_certificate
            && certificate.view == request.held.view
        {
            let voters = VotersTag::of(&certificate.checkpoint.signers);
            send_packed(ctx, request, voters, lacking_commits(certificate, request.held.commits));
        }
    }
}

/// The first commits of a certificate that a bitmap lacks, as many as fit into one message.
fn lacking_commits(certificate: &Quorum, held: &[u8]) -> Vec<IndexedVote> {
    let value = Some(certificate.checkpoint.id());
    let view = certificate.view;
    certificate
        .positions()
        .zip(certificate.signatures.iter().copied())
        .filter(|(voter, _)| !has_position(held, *voter))
        .take(VOTES_MAX)
        .map(|(voter, signature)| IndexedVote { view, step: Step::Commit, value, voter, signature })
        .collect()
}

fn send_packed(
    ctx: &mut EventContext,
    request: &VoteRequest,
    voters: VotersTag,
    mut votes: Vec<IndexedVote>,
) {
    if votes.is_empty() {
        return;
    }

    votes.sort_by_key(|vote| vote.voter);
    let mut alike: BTreeMap<_, Vec<IndexedVote>> = BTreeMap::new();
    for vote in votes {
        alike.entry((vote.view, vote.step, vote.value)).or_default().push(vote);
    }

    let mut groups = Vec::new();
    for ((view, step, value), votes) in alike {
        let positions = Positions::new(votes.iter().map(|vote| vote.voter).collect());
        let signatures = votes.iter().map(|vote| vote.signature).collect();
        groups.push(EqualVotes { view, step, value, positions, signatures });
    }

    let packed = PackedVotes { voters, index: request.index, groups };
    ctx.out.send(request.from, PeerMessage::Compact(CompactMessage::Votes(packed)));
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fixture::{self, Disk};
    use crate::types::key::Signature;

    #[test]
    fn peer_gets_the_commits_of_a_certificate_that_it_lacks() {
        let checkpoint = fixture::checkpoint(SealIndex(1), 7);
        let signed = [0_u8, 1, 3, 9].map(|voter| (u16::from(voter), Signature([voter; 64])));
        let certificate = Quorum::new(checkpoint, 2, &signed);
        let request = VoteRequest {
            from: PeerId(5),
            key: None,
            index: SealIndex(1),
            held: HeldVotes { view: 2, prepares: &[], commits: &[0b0000_0110] },
            takes_packed: true,
        };

        let (network, disk) = (fixture::network(1, &[]), Disk::default());
        let mut ctx = fixture::event_context(&network, 0, &disk);
        let lacking = lacking_commits(&certificate, request.held.commits);
        send_packed(&mut ctx, &request, VotersTag::of(&checkpoint.signers), lacking);

        let sent = fixture::sent_compact(&mut ctx);
        let [(PeerId(5), CompactMessage::Votes(packed))] = &sent[..] else { panic!("{sent:?}") };
        let votes = packed.unpack(|at| Some(PublicKey([u8::try_from(at).ok()?; 32])));
        let signers = Vec::from_iter(votes.iter().map(|it| (it.voter.0[0], it.signature.0[0])));
        assert_eq!(signers, [(0, 0), (3, 3), (9, 9)]);
        for vote in votes {
            assert_eq!((vote.view, vote.step), (2, Step::Commit));
            assert_eq!(vote.value, Some(checkpoint.id()));
        }
    }
}
