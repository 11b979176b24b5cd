//! The end of an import: the start at the newest seal, and what is above it. That goes through the chain, as from a peer.

use std::rc::Rc;

use super::{Import, ImportError};
use crate::blocks::chain::{Chain, HeaderVerdict};
use crate::contract::event_context::{EventContext, SignatureBudget};
use crate::contract::pruned;
use crate::contract::tables::{self, Table};
use crate::finality::certificates::{Certificates, SealVerdict};
use crate::retention::base::Start;
use crate::retention::item::{PRIVATE, Piece, is_private};
use crate::rules::plan::Plans;
use crate::rules::sealed::Anchor;
use crate::types::block::Block;
use crate::types::clock::Height;
use crate::types::seal::Step;

/// How far the head has come.
pub enum Head {
    Awaited,
    Begun(Box<Start>),
    Stored(Box<(Chain, Certificates)>),
}

impl Import {
    pub(super) fn take_head(
        &mut self,
        ctx: &mut EventContext,
        piece: Piece,
    ) -> Result<(), ImportError> {
        match (std::mem::replace(&mut self.head, Head::Awaited), piece) {
            (Head::Awaited, Piece::Base(base)) => {
                let start = Start::new(base, &self.at.checkpoint, &self.network)
                    .filter(|it| *it.seal() == self.at.checkpoint);
                self.head = Head::Begun(Box::new(start.ok_or(ImportError::Head)?));
            }
            (Head::Begun(mut start), Piece::State(bytes)) => {
                start.add_state(&bytes).then_some(()).ok_or(ImportError::Head)?;
                self.head = match start.wanted() {
                    Some(_) => Head::Begun(start),
                    None => self.store(ctx, &mut start)?,
                };
            }
            // A network that has no seal yet.
            (Head::Awaited, piece)
                if self.at.checkpoint.index == 0 && self.height() == Height(0) =>
            {
                self.head = self.open(ctx)?;
                return self.take_head(ctx, piece);
            }
            (Head::Stored(mut open), piece) => {
                self.above(ctx, &mut open, piece).ok_or(ImportError::Head)?;
                self.head = Head::Stored(open);
            }
            (Head::Awaited | Head::Begun(_), _) => return Err(ImportError::Head),
        }
        Ok(())
    }

    fn store(&self, ctx: &mut EventContext, start: &mut Start) -> Result<Head, ImportError> {
        let mut signatures = usize::MAX;
        let is_verified =
            start.verify(&mut signatures, &self.network, &self.verifier) == Some(true);
        let state = start.state().filter(|_| is_verified && start.agrees_with(&ctx.db, u64::MAX));
        let state = state.ok_or(ImportError::Head)?;
        start.store(&mut ctx.db);
        self.audit(&mut ctx.db, start.seal(), state)?;
        self.open(ctx)
    }

    fn open(&self, ctx: &EventContext) -> Result<Head, ImportError> {
        let (network, verifier) = (self.network.clone(), self.verifier.clone());
        let plans = Rc::new(Plans::new(network.clone(), Rc::new(Anchor::genesis(&network))));
        let certificates = Certificates::open(network.clone(), verifier.clone(), &ctx.db);
        let chain = Chain::open(network, plans, verifier, &ctx.db).map(|(chain, _)| chain);
        let open = chain.ok().zip(certificates.ok()).ok_or(ImportError::Head)?;
        Ok(Head::Stored(Box::new(open)))
    }

    /// Takes what is above the newest adopted seal. Nothing if it is provably wrong.
    fn above(
        &mut self,
        ctx: &mut EventContext,
        (chain, certificates): &mut (Chain, Certificates),
        piece: Piece,
    ) -> Option<()> {
        match piece {
            Piece::Certified(seal) => {
                let checkpoint = seal.certificate.checkpoint;
                (certificates.add(ctx, seal) == SealVerdict::Added).then_some(())?;
                chain.certified(&checkpoint, &ctx.db);
            }
            Piece::Unsealed(Block { header, messages }) => {
                let hash = header.hash();
                let verdict = chain.add_header(ctx.now, Rc::new(header), true, &ctx.db);
                (!matches!(verdict, HeaderVerdict::Refused(why) if why.is_provable()))
                    .then_some(())?;
                chain.add_body(&hash, &messages, &mut ctx.db).ok()?;
            }
            Piece::Prepared(quorum) if quorum.checkpoint.index == certificates.last().index + 1 => {
                certificates
                    .electorate()
                    .check(&quorum, Step::Prepare, &self.network, &self.verifier)
                    .ok()?;
                ctx.db.put(Table::Prepared, tables::index_key(quorum.checkpoint.index), &quorum);
            }
            // Its instance is over.
            Piece::Prepared(_) => {}
            Piece::Private(place, key, value) => {
                let table = PRIVATE.get(usize::from(place)).filter(|it| is_private(**it, &key))?;
                ctx.db.put_bytes(*table, key, value);
            }
            Piece::Node(..)
            | Piece::Block(_)
            | Piece::Seal(_)
            | Piece::Link(_)
            | Piece::Reading(..)
            | Piece::Base(_)
            | Piece::State(_) => {
                return None;
            }
        }
        while chain.has_work() {
            let change = chain.advance(&mut ctx.db, &mut SignatureBudget::default());
            let Some((key, own_records)) = &mut self.own else { continue };
            for block in &change.applied {
                let at = pruned::header_at(&ctx.db, block.point.height)
                    .map_or(ctx.now.wall, |it| it.header.header.timestamp);
                own_records.look_into(ctx, key, (block.point.height, at), &block.body.messages);
            }
        }
        chain.breach().is_none().then_some(())
    }
}
