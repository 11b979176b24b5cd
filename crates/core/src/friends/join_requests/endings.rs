//! Remembers why requests ended without an admission, so that their senders can be told.
//!
//! The list of requests cannot say that: a revocation takes the place of the request, and an
//! expired request is deleted.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::contract::pruned;
use crate::contract::tables::{DbView, Overlay, RowKind, Table};
use crate::types::clock::Timestamp;
use crate::types::codec;
use crate::types::key::PublicKey;

/// The most endings that are kept. The oldest is evicted for a new one.
const ENDED_REQUESTS_MAX: usize = 64;

/// Why a request to join has ended without an admission.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum JoinEndReason {
    /// Our operator has declined the request. The other members can still grant it.
    Declined,
    /// The member who had invited has revoked the invitation.
    Revoked { by: PublicKey },
    /// The request was not decided in time, or the inviter has left.
    Expired,
}

/// The last ending of each applicant, and when its invitation ran out.
pub(super) struct EndedJoinRequests(BTreeMap<PublicKey, (JoinEndReason, Timestamp)>);

impl EndedJoinRequests {
    pub(crate) fn open(db: &dyn DbView) -> EndedJoinRequests {
        let rows = pruned::rows::<Timestamp>(db, RowKind::EndedRequest, &[]);
        let endings = rows.filter_map(|(key, until)| {
            let (applicant, ending) = codec::decode(&key, key.len()).ok()?;
            Some((applicant, (ending, until)))
        });
        EndedJoinRequests(endings.collect())
    }

    /// How the last request of an applicant ended.
    pub(crate) fn get(&self, applicant: &PublicKey) -> Option<JoinEndReason> {
        self.0.get(applicant).map(|(ending, _)| *ending)
    }

    /// Records how an applicant's request has ended. `until` is when its invitation expires.
    pub(crate) fn add(
        &mut self,
        db: &mut Overlay,
        applicant: PublicKey,
        ending: JoinEndReason,
        until: Timestamp,
    ) {
        self.remove(db, &applicant);
        if self.0.len() >= ENDED_REQUESTS_MAX
            && let Some((&oldest, _)) = self.0.iter().min_by_key(|(_, (_, until))| *until)
        {
            self.remove(db, &oldest);
        }
        pruned::put(db, RowKind::EndedRequest, &codec::encode(&(applicant, ending)), &until);
        self.0.insert(applicant, (ending, until));
    }

    /// Forgets the ending of an applicant that has asked again.
    pub(crate) fn remove(&mut self, db: &mut Overlay, applicant: &PublicKey) {
        if let Some((ending, _)) = self.0.remove(applicant) {
            let key = RowKind::EndedRequest.key(&codec::encode(&(applicant, ending)));
            db.delete(Table::OwnRecords, key);
        }
    }

    pub(crate) fn remove_members(
        &mut self,
        db: &mut Overlay,
        is_member: impl Fn(&PublicKey) -> bool,
    ) {
        let members: Vec<PublicKey> = self.0.keys().copied().filter(is_member).collect();
        for key in &members {
            self.remove(db, key);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fixture::Disk;

    #[test]
    fn newest_endings_outlast_a_restart_in_rows_that_older_versions_read() {
        let (mut disk, empty) = (Disk::default(), Disk::default());
        let (mut db, mut endings) = (Overlay::new(&empty), EndedJoinRequests::open(&empty));
        let revoked = JoinEndReason::Revoked { by: PublicKey([200; 32]) };
        for number in 0..=u8::try_from(ENDED_REQUESTS_MAX).unwrap() {
            let (applicant, until) = (PublicKey([number; 32]), Timestamp(number.into()));
            endings.add(&mut db, applicant, JoinEndReason::Declined, until);
            endings.add(&mut db, applicant, revoked, until);
        }
        let batch = db.into_batch();
        let mut rows = batch.0.iter().filter_map(|((_, key), value)| Some((key, value.as_ref()?)));
        assert!(rows.all(|(key, value)| pruned::is_readable(key, value)));
        disk.write(batch);
        let endings = EndedJoinRequests::open(&disk);
        assert_eq!(endings.0.len(), ENDED_REQUESTS_MAX);
        assert_eq!([0, 1].map(|it| endings.get(&PublicKey([it; 32]))), [None, Some(revoked)]);
    }
}
