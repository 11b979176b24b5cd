//! The random numbers of the core and of the simulator: xoshiro256** (Blackman and Vigna, 2018).
//!
//! The same seed gives the same numbers, so that a simulation can be repeated. They are good enough
//! for jitter and for choosing among peers, never for keys.

use super::hash::{Hash, hash};

/// A stream of random numbers that follows from its seed.
#[derive(Debug, Clone)]
pub struct Rng([u64; 4]);

impl Rng {
    /// Creates a generator from a seed.
    pub fn new(seed: &Hash) -> Rng {
        let mut state = [0, 1, 2, 3].map(|index| seed.u64_at(index));
        // From a state of all zeros the generator would yield only zeros.
        state[0] |= 1;
        Rng(state)
    }

    /// Creates a generator that is seeded with the hash of a text.
    pub fn from_text(text: &str) -> Rng {
        Rng::new(&hash("seed", &[text.as_bytes()]))
    }

    /// The next 64 bits.
    pub fn next_u64(&mut self) -> u64 {
        let state = &mut self.0;
        let result = state[1].wrapping_mul(5).rotate_left(7).wrapping_mul(9);
        let shifted = state[1] << 17;
        state[2] ^= state[0];
        state[3] ^= state[1];
        state[1] ^= state[2];
        state[0] ^= state[3];
        state[2] ^= shifted;
        state[3] = state[3].rotate_left(45);
        result
    }

    /// A random number below `bound`, or 0 if `bound` is 0.
    pub fn below(&mut self, bound: u64) -> u64 {
        // The high half of a product: bias below bound / 2^64, which no use here can notice.
        let product = u128::from(self.next_u64()) * u128::from(bound);
        u64::try_from(product >> 64).expect("the high half of 128 bits")
    }

    /// A random number below `bound`, or 0 if `bound` is 0.
    pub fn below_u32(&mut self, bound: u32) -> u32 {
        u32::try_from(self.below(u64::from(bound))).expect("below a bound of 32 bits")
    }

    /// Returns true with a probability of 1 / `of`, and never if `of` is 0.
    pub fn one_in(&mut self, of: u64) -> bool {
        of > 0 && self.below(of) == 0
    }

    /// A random index into a list of `length` entries.
    pub fn index(&mut self, length: usize) -> usize {
        usize::try_from(self.below(length as u64)).expect("below a length")
    }

    /// A new stream, seeded with the next number of this one and a name.
    pub fn fork(&mut self, name: &str) -> Rng {
        Rng::new(&hash("fork", &[&self.next_u64().to_be_bytes(), name.as_bytes()]))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn same_seed_gives_same_stream() {
        let (mut a, mut b) = (Rng::from_text("x"), Rng::from_text("x"));
        let mut counts = [0_u32; 10];
        for _ in 0..10_000 {
            let draw = a.index(10);
            assert_eq!(draw, b.index(10));
            counts[draw] += 1;
        }
        assert!(counts.iter().all(|count| (850..1150).contains(count)), "{counts:?}");
        assert_ne!(a.next_u64(), Rng::from_text("y").next_u64());
    }
}
