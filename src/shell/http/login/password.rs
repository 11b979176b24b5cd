//! Hashes passwords with Argon2id, on another thread and one at a time.

use std::sync::Arc;

use argon2::password_hash::SaltString;
use argon2::{Algorithm, Argon2, Params, PasswordHash, PasswordHasher, PasswordVerifier, Version};
use smol::lock::Mutex;

use crate::shell::host::worker::run_in_turn;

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
        let password = password.to_owned();
        let hash = move || {
            let costs = Params::new(MEMORY_KIB, PASSES, 1, None).expect("the costs are valid");
            let salt = SaltString::encode_b64(&salt).expect("16 bytes are a valid salt");
            Argon2::new(Algorithm::Argon2id, Version::V0x13, costs)
                .hash_password(password.as_bytes(), &salt)
                .expect("a request is far shorter than the longest password")
                .to_string()
        };
        run_in_turn(&self.turn, hash).await
    }

    /// Whether `hash` is the PHC string of this password.
    pub(super) async fn matches(&self, password: &str, hash: &str) -> bool {
        let (password, hash) = (password.to_owned(), hash.to_owned());
        let matches = move || {
            PasswordHash::new(&hash)
                .is_ok_and(|it| Argon2::default().verify_password(password.as_bytes(), &it).is_ok())
        };
        run_in_turn(&self.turn, matches).await
    }
}
