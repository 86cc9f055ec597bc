//! A request for records.

use serde::{Deserialize, Serialize};

use crate::id::ShortId;
use crate::wire::Items;

/// A request for the records of these short ids.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Want<'a> {
    #[serde(borrow)]
    pub(crate) items: Items<'a, 4>,
}

impl<'a> Want<'a> {
    pub(crate) fn iter(self) -> impl Iterator<Item = ShortId> + 'a {
        self.items.iter().map(ShortId::from_bytes)
    }
}
