//! Hashes passwords with Argon2id, on another thread and one at a time.

use std::sync::Arc;

use argon2::password_hash::phc::{Output, Salt};
use argon2::{Algorithm, Params, PasswordHash, Version};
use smol::lock::Mutex;

use crate::host::key_derivation::{derive_key, form_to_store, unicode_forms};
use crate::host::worker::run_in_turn;

/// Of the costs that OWASP recommends, those with the least memory, for boards with 512 MB.
const MEMORY_KIB: u32 = 7 * 1024;
const PASSES: u32 = 5;
/// The memory that hashing takes, in bytes.
pub(crate) const MEMORY_BYTES: usize = MEMORY_KIB as usize * 1024;

/// Makes and checks the hashes of passwords.
#[derive(Default)]
pub(super) struct Hasher {
    turn: Arc<Mutex<()>>,
}

impl Hasher {
    /// The PHC string of a password.
    pub(super) async fn hash(&self, password: &str, salt: [u8; 16]) -> String {
        let password = form_to_store(password);
        run_in_turn(&self.turn, move || phc_string(&password, &salt)).await
    }

    /// Whether `hash` is the PHC string of this password, in any Unicode form.
    pub(super) async fn matches(&self, password: &str, hash: &str) -> bool {
        let password = password.to_owned();
        let hash = hash.to_owned();
        run_in_turn(&self.turn, move || verify(&password, &hash)).await == Some(true)
    }
}

fn phc_string(password: &str, salt: &[u8; 16]) -> String {
    let costs = Params::new(MEMORY_KIB, PASSES, 1, None).expect("the costs are valid");
    let salt = Salt::new(salt).expect("16 bytes are a valid salt");
    let hash = PasswordHash {
        algorithm: Algorithm::Argon2id.ident(),
        version: Some(Version::V0x13.into()),
        params: (&costs).try_into().expect("three numbers fit"),
        salt: Some(salt),
        hash: compute(password, &salt, costs),
    };
    hash.to_string()
}

/// Whether the PHC string `hash` is that of this password. `None` if it is malformed.
fn verify(password: &str, hash: &str) -> Option<bool> {
    let stored = PasswordHash::new(hash).ok()?;
    let salt = stored.salt?;
    let costs = Params::try_from(&stored).ok()?;
    let output = stored.hash?;
    // Outputs are compared in constant time.
    let forms = unicode_forms(password);
    Some(forms.iter().any(|form| compute(form, &salt, costs.clone()) == Some(output)))
}

/// The Argon2id hash of a password. `None` if the salt is not valid.
fn compute(password: &str, salt: &Salt, costs: Params) -> Option<Output> {
    let hash = derive_key(password, salt, costs)?;
    Output::new(&hash).ok()
}

#[cfg(test)]
mod tests {
    use argon2::{Argon2, PasswordVerifier};

    use super::*;

    #[test]
    fn hash_is_a_standard_phc_string_that_only_its_password_matches() {
        let hasher = Hasher::default();
        let hash = smol::block_on(hasher.hash("correct horse", [7; 16]));
        let parsed = PasswordHash::new(&hash).unwrap();
        assert!(Argon2::default().verify_password(b"correct horse", &parsed).is_ok());
        let matches = |password| smol::block_on(hasher.matches(password, &hash));
        assert!(matches("correct horse") && !matches("correct house"));
    }
}
