//! The rule that a node accepts plaintext only on loopback, unless the application permits more.

use std::net::SocketAddr;

use crate::error::{Insecure, PlaintextCause};

/// Refuses the first address that other machines can reach, if there is a reason why the node accepts plaintext.
pub(crate) fn check<'a>(
    cause: Option<PlaintextCause>,
    addresses: impl IntoIterator<Item = &'a SocketAddr>,
) -> Result<(), Insecure> {
    let exposed = addresses.into_iter().find(|address| !address.ip().to_canonical().is_loopback());
    match (cause, exposed) {
        (Some(cause), Some(&address)) => Err(Insecure { address, cause }),
        _ => Ok(()),
    }
}
