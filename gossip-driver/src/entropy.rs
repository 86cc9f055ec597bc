//! System entropy, and the RNG seed that replaces it in tests.

use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher, Hash};
use std::io;

use crate::Node;

/// Returns fresh random bytes.
pub(crate) fn entropy() -> io::Result<[u8; 32]> {
    let mut bytes = [0; 32];
    getrandom::fill(&mut bytes)?;
    Ok(bytes)
}

/// Returns a hash that is the same in every process.
pub(crate) fn repeatable_hash(value: impl Hash) -> u64 {
    BuildHasherDefault::<DefaultHasher>::default().hash_one(value)
}

/// The source of a node's random choices: the system, unless there is a seed.
#[derive(Default)]
pub(crate) struct Randomness {
    seed: Option<u64>,
    words_drawn: u64,
}

impl Randomness {
    pub(crate) fn new(seed: Option<u64>) -> Self {
        Self { seed, words_drawn: 0 }
    }

    /// Returns the next bytes. With a seed they are predictable.
    pub(crate) fn draw(&mut self) -> io::Result<[u8; 32]> {
        let Some(seed) = self.seed else { return entropy() };
        let mut bytes = [0; 32];
        for word in bytes.as_chunks_mut().0 {
            *word = repeatable_hash((seed, self.words_drawn)).to_le_bytes();
            self.words_drawn += 1;
        }
        Ok(bytes)
    }

    /// Gives the node new nonces, which always depend on system entropy, and a new writer id.
    pub(crate) fn reseed(&mut self, node: &mut Node) -> io::Result<()> {
        node.reseed(&entropy()?);
        if self.seed.is_some() {
            // Nonces accumulate all entropy so far. The writer id, which breaks ties, depends only on the latest.
            node.reseed(&self.draw()?);
        }
        Ok(())
    }
}
