//! Turns a password into a key with Argon2id, and gives the memory back afterwards.

use argon2::{Algorithm, Argon2, Block, Params, Version};
use icu_normalizer::{ComposingNormalizerBorrowed, DecomposingNormalizerBorrowed};

/// The blocks for which address space is reserved. glibc gives an allocation back to the system
/// only if it has more than 32 MiB, and would otherwise keep another 7 MiB for each of the first
/// logins. Pages that are not touched cost nothing.
const RESERVED_BLOCKS: usize = 33 * 1024;

/// Derives the key, which takes seconds on a small board. `None` if the salt has less than 8 bytes.
pub(crate) fn derive_key(password: &str, salt: &[u8], costs: Params) -> Option<[u8; 32]> {
    let mut key = [0; 32];
    let mut blocks = Vec::with_capacity(RESERVED_BLOCKS);
    blocks.resize(costs.block_count(), Block::default());
    Argon2::new(Algorithm::Argon2id, Version::V0x13, costs)
        .hash_password_into_with_memory(password.as_bytes(), salt, &mut key, &mut blocks)
        .ok()?;
    Some(key)
}

/// The forms in which a password may have been stored, beginning with the one that was typed. One
/// keyboard sends "ä" as one character (NFC), and another as "a" and two dots (NFD).
pub(crate) fn unicode_forms(password: &str) -> Vec<String> {
    let composed = ComposingNormalizerBorrowed::new_nfc().normalize(password);
    let decomposed = DecomposingNormalizerBorrowed::new_nfd().normalize(password);
    let others = [&*composed, &*decomposed].into_iter().filter(|form| *form != password);
    [password].into_iter().chain(others).map(str::to_owned).collect()
}

/// The form in which a new password is used. Only one that mixes both forms is changed, since
/// [`unicode_forms`] finds each of the two pure forms again.
pub(crate) fn form_to_store(password: &str) -> String {
    let is_decomposed = DecomposingNormalizerBorrowed::new_nfd().normalize(password) == password;
    if is_decomposed {
        password.to_owned()
    } else {
        ComposingNormalizerBorrowed::new_nfc().normalize(password).into_owned()
    }
}
