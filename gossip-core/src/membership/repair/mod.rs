//! Anti-entropy (`repair`), for what rumours missed: comparison of tables, and exchange of the records that differ.

mod descent;
pub(crate) mod encode;
pub(crate) mod message;
mod reconcile;
#[cfg(test)]
mod tests;

pub(crate) use descent::{Difference, differing_digits};
pub(crate) use reconcile::Reconciler;
