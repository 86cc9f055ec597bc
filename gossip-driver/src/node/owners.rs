//! The owners of a key, chosen through a handle.

use std::fmt::{self, Debug};

use crate::{Engine, Member};

/// A choice of the owners of one key, which [`Gossip::owners`](crate::Gossip::owners) begins and [`take`](Self::take)
/// ends. [`gossip_core::Owners`] has the rules.
#[must_use = "`take` returns the owners"]
pub struct Owners<'a> {
    engine: &'a Engine,
    key: Vec<u8>,
    filters: Vec<Filter<'a>>,
    apart: Option<&'a str>,
    weight: Option<&'a str>,
}

type Filter<'a> = Box<dyn FnMut(&Member) -> bool + 'a>;

impl Debug for Owners<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut owners = f.debug_struct("Owners");
        owners.field("apart", &self.apart).field("weight", &self.weight).finish_non_exhaustive()
    }
}

impl<'a> Owners<'a> {
    pub(crate) fn new(engine: &'a Engine, key: &[u8]) -> Self {
        Self { engine, key: key.into(), filters: Vec::new(), apart: None, weight: None }
    }

    /// Leaves out the members that do not fit. `fits` runs like a closure of [`read`](crate::Gossip::read).
    pub fn among(mut self, fits: impl FnMut(&Member) -> bool + 'a) -> Self {
        self.filters.push(Box::new(fits));
        self
    }

    /// Spreads the owners over the values of a tag: two share one only if there are more owners than values.
    pub fn apart(self, tag: &'a str) -> Self {
        Self { apart: Some(tag), ..self }
    }

    /// Gives each member a share of all keys that is proportional to the number in one of its tags, or to 1 without.
    pub fn weighted(self, tag: &'a str) -> Self {
        Self { weight: Some(tag), ..self }
    }

    /// Returns the first `count` owners. There are fewer if fewer members fit.
    #[must_use]
    pub fn take(self, count: usize) -> Vec<Member> {
        let Self { engine, key, mut filters, apart, weight } = self;
        engine.read(|node| {
            let fits = |member: &Member| filters.iter_mut().all(|fits| fits(member));
            let owners = node.owners(key).among(fits);
            let owners = apart.into_iter().fold(owners, gossip_core::Owners::apart);
            let owners = weight.into_iter().fold(owners, gossip_core::Owners::weighted);
            owners.take(count).into_iter().cloned().collect()
        })
    }
}
