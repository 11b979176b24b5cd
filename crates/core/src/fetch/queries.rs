//! What fetching reads from the chain: which blocks to request next, and which headers to serve.
//! These methods change nothing, and see none of the chain's fields.

use std::rc::Rc;

use crate::blocks::chain::{Chain, Entry, previous_of};
use crate::contract::tables::DbView;
use crate::types::clock::{Height, Monotonic};
use crate::types::codec;
use crate::types::header::SignedHeader;
use crate::types::message::{HEADERS_MAX, LOCATOR_MAX};
use crate::types::point::Point;

/// The most bytes of headers in one answer, well under the limit of a frame.
const HEADERS_BYTES_MAX: usize = 768 * 1024;

impl Chain {
    /// The sync target, towards which bodies are fetched: the tip of the best chain that would be
    /// better than ours and lacks bodies.
    ///
    /// A forger could show a header and keep its body back; if we waited for that, no other chain
    /// would ever be fetched. So a chain comes last when its lowest missing body is stalled:
    /// `stalled_at` says when we last gave up waiting for it. Of stalled chains, the one that we
    /// tried longest ago comes first. The wanted block comes before all others, because a forger
    /// can hand out the bodies of a better chain very slowly. Once it has stalled itself, it takes
    /// turns with them.
    pub fn sync_target(
        &self,
        stalled_at: impl Fn(&Point) -> Option<Monotonic>,
        db: &dyn DbView,
    ) -> Option<&Entry> {
        let chain_stalled_at = |tip: &Entry| self.lacking(tip).first().and_then(&stalled_at);

        // In all comparisons of times, `None`, which is not stalled, comes first.
        let mut best: Option<(Option<Monotonic>, &Entry)> = None;
        for entry in self.store().incomplete_tips() {
            let chain = entry.as_tip();
            if !self.store().is_better(&chain, self.tip(), db) {
                continue;
            }

            let at = chain_stalled_at(entry);
            let goes_first = match best {
                None => true,
                Some((best_at, other)) if at == best_at => {
                    self.store().is_better(&chain, &other.as_tip(), db)
                }
                Some((best_at, _)) => at < best_at,
            };
            if goes_first {
                best = Some((at, entry));
            }
        }

        // The wanted block may be on none of the better chains.
        if let Some(wanted) = self.wanted_entry()
            && !wanted.full
        {
            let at = chain_stalled_at(wanted);
            if best.is_none_or(|(best_at, _)| at <= best_at) {
                return Some(wanted);
            }
        }
        best.map(|(_, entry)| entry)
    }

    /// The blocks up to this one whose bodies are missing, lowest first.
    pub fn lacking(&self, tip: &Entry) -> Vec<Point> {
        let mut points = Vec::new();
        let mut at = Some(tip);
        while let Some(entry) = at
            && !entry.full
        {
            if !entry.stored {
                points.push(entry.point);
            }
            at = self.entry(&entry.header.header.previous);
        }
        points.reverse();
        points
    }

    /// Points of our chain by which a peer finds the last block that it shares with us: newest
    /// first, at distances that double, down to the newest adopted seal. Below that we could follow
    /// nobody who has another chain.
    pub fn locator(&self, db: &dyn DbView) -> Vec<Point> {
        // We begin with headers whose bodies are missing. So the next peer goes on where the last
        // one stopped.
        let ahead = self.points_of_incomplete_chain(db);
        let mut points = vec![ahead.first().copied().unwrap_or(self.tip().point)];
        let mut height = points[0].height.0;
        let mut distance = 1;
        let lowest = self.seals().adopted().point();
        while height > lowest.height.0 + distance && points.len() < LOCATOR_MAX - 1 {
            height -= distance;
            distance *= 2;
            let at = ahead.iter().find(|point| point.height.0 == height).copied();
            points.extend(at.or_else(|| self.main_at(Height(height), db)));
        }
        points.push(lowest);
        points.dedup();
        points
    }

    /// The headers of the best chain that still waits for bodies, newest first, down to where it
    /// leaves ours.
    fn points_of_incomplete_chain(&self, db: &dyn DbView) -> Vec<Point> {
        let mut points = Vec::new();
        let mut at = self.best_incomplete().map(|entry| entry.point);
        while let Some(point) = at
            && !self.is_main(&point, db)
        {
            points.push(point);
            at = self.store().parent_point(&point, db);
        }
        points
    }

    /// The first of a peer's points that is on our best chain. There is none when the peer has
    /// adopted another seal, or one whose block we have not reached.
    pub fn intersect(&self, locator: &[Point], db: &dyn DbView) -> Option<Point> {
        locator.iter().find(|point| self.is_main(point, db)).copied()
    }

    /// Headers of the best chain above a point of it; `None` when the point is not on it.
    pub fn headers_above(&self, above: &Point, db: &dyn DbView) -> Option<Vec<SignedHeader>> {
        if !self.is_main(above, db) {
            return None;
        }
        let mut headers = Vec::new();
        let mut bytes = 0;
        let mut height = above.height.next();
        while height <= self.tip().point.height
            && headers.len() < HEADERS_MAX
            && bytes < HEADERS_BYTES_MAX
        {
            let header = self.store().header_at(&self.main_at(height, db)?, db)?;
            bytes += codec::encoded_len(&*header);
            headers.push((*header).clone());
            height = height.next();
        }
        Some(headers)
    }

    /// The last headers up to a block, lowest first: at most `most`, and none at or below the
    /// newest sealed block.
    pub fn branch(&self, to: &Point, most: usize, db: &dyn DbView) -> Vec<Rc<SignedHeader>> {
        let mut headers = Vec::new();
        let mut at = Some(*to);
        while let Some(point) = at
            && headers.len() < most
            && point.height > self.seals().adopted().height
        {
            let Some(header) = self.store().header_at(&point, db) else { break };
            at = previous_of(&header.header);
            headers.push(header);
        }
        headers.reverse();
        headers
    }
}
