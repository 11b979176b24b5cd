//! Proves that a job's report came from somebody who has its secret.
//!
//! A job may ping any board, but no member may make up a report. Passing the secret on would give it
//! to all. So the secret is the seed of a signing key: the owner's board announces the public half,
//! and the board that is pinged signs what it has heard. Any member can pass that on.

use hypernode_core::types::codec;
use hypernode_core::types::hash::{Hash, hash};
use hypernode_core::types::key::{PublicKey, Purpose, SecretKey, Signature};
use serde::{Deserialize, Serialize};

use crate::definition::MonitorId;
use crate::job_reports::JobReports;

/// A job's reports, signed with the job's key.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct JobProof {
    pub reports: JobReports,
    /// The board that got the last ping.
    pub witness: PublicKey,
    signature: Signature,
}

impl JobProof {
    pub(crate) fn sign(
        key: &SecretKey,
        id: &MonitorId,
        reports: JobReports,
        witness: PublicKey,
    ) -> JobProof {
        let signature = key.sign(Purpose::Life, &digest(id, &reports, &witness), &[]);
        JobProof { reports, witness, signature }
    }

    pub(crate) fn is_signed_by(&self, key: &PublicKey, id: &MonitorId) -> bool {
        key.verify(Purpose::Life, &digest(id, &self.reports, &self.witness), &[], &self.signature)
    }
}

/// The key of the job with this secret. It signs nothing but reports.
pub(crate) fn derive_key(secret: &str) -> SecretKey {
    SecretKey::from_seed(hash("job key", &[secret.as_bytes()]).0)
}

/// The hash that is signed. It covers the monitor's id, since another member can set up a monitor
/// with the same secret hash and give it false reports.
fn digest(id: &MonitorId, reports: &JobReports, witness: &PublicKey) -> Hash {
    hash("job reports", &[&id.0, &witness.0, &codec::encode(reports)])
}
