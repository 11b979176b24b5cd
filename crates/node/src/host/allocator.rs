//! Makes the C library give freed memory back to the system.
//!
//! Among thousands, a round's heartbeats and its seal each take megabytes for a moment. Left alone,
//! glibc would keep them for the rest of the hour, as holes between the things that last.

#![allow(unsafe_code, reason = "the allocator is set by calls to the C library")]

/// The parameters of `mallopt`, from `malloc.h`.
#[cfg(target_env = "gnu")]
mod glibc {
    use std::ffi::c_int;

    pub(super) const M_MMAP_THRESHOLD: c_int = -3;
    /// This is glibc's first value. Unless it is set, glibc raises it to the largest block freed.
    pub(super) const OWN_MAPPING_BYTES_MIN: c_int = 128 * 1024;

    // SAFETY: these are the signatures of `malloc.h`. Both take any value, and lock the heap.
    unsafe extern "C" {
        pub(super) safe fn mallopt(parameter: c_int, value: c_int) -> c_int;
        pub(super) safe fn malloc_trim(padding_bytes: usize) -> c_int;
    }
}

/// Gives each large block a mapping of its own, which ends with it. That costs two system calls, so
/// it is for a node whose large blocks are rare.
pub(crate) fn map_large_blocks() {
    #[cfg(target_env = "gnu")]
    glibc::mallopt(glibc::M_MMAP_THRESHOLD, glibc::OWN_MAPPING_BYTES_MIN);
}

/// Gives back the pages on which nothing is left.
pub(crate) fn release_free_pages() {
    #[cfg(target_env = "gnu")]
    glibc::malloc_trim(0);
}
