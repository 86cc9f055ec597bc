//! The owners of a key, chosen through a handle.

use std::fmt::{self, Debug};

use crate::{Engine, Member};

/// A builder that selects the owners of a key, returned by [`Gossip::owners`](crate::Gossip::owners).
///
/// Call [`take`](Self::take) to get the result. Nodes agree on the owners only if they use the same options. See
/// [`gossip_core::Owners`] for the algorithm.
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

    /// Considers only the members for which `fits` returns `true`.
    ///
    /// `fits` has the same restrictions as a [`read`](crate::Gossip::read) closure.
    #[doc(alias = "filter")]
    pub fn among(mut self, fits: impl FnMut(&Member) -> bool + 'a) -> Self {
        self.filters.push(Box::new(fits));
        self
    }

    /// Spreads the owners across the values of a tag, such as `zone`.
    ///
    /// Two owners share a value only if there are more owners than values. Members without the tag count as one value.
    #[doc(alias = "spread")]
    pub fn apart(self, tag: &'a str) -> Self {
        Self { apart: Some(tag), ..self }
    }

    /// Gives each member a share of the keys proportional to the number in a tag, such as `16` or `0.5`.
    ///
    /// A member with weight `0` owns nothing, which drains it. A missing, negative or non-numeric tag counts as `1`.
    pub fn weighted(self, tag: &'a str) -> Self {
        Self { weight: Some(tag), ..self }
    }

    /// Returns the first `count` owners, or fewer if not enough members match.
    #[must_use]
    pub fn take(self, count: usize) -> Vec<Member> {
        let Self { engine, key, mut filters, apart, weight } = self;
        engine.read(|node| {
            let fits = |member: &Member| filters.iter_mut().all(|fits| fits(member));
            let mut owners = node.owners(key).among(fits);
            if let Some(tag) = apart {
                owners = owners.apart(tag);
            }
            if let Some(tag) = weight {
                owners = owners.weighted(tag);
            }
            owners.take(count).into_iter().cloned().collect()
        })
    }
}
