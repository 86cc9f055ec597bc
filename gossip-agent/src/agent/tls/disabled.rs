//! The stand-in for TLS in a build without the feature `tls`.

use std::collections::BTreeSet;

use gossip_tokio::Builder;

use crate::settings::transport::TlsSettings;
use crate::state::problems::observed::Observed;

/// The error for any TLS settings.
#[derive(Debug, thiserror::Error)]
#[error(
    "this build has no TLS: remove the `tls-*` settings, or build with the Cargo feature `tls`"
)]
pub(crate) struct TlsError;

/// Certificates, which this build cannot load.
pub(super) enum Certificates {}

impl Certificates {
    pub(super) fn load(_: &TlsSettings) -> Result<Self, TlsError> {
        Err(TlsError)
    }

    pub(super) fn install(&self, _: Builder, _: bool) -> Builder {
        match *self {}
    }

    pub(super) fn expiry(&self) -> String {
        match *self {}
    }

    pub(super) fn authorities(&self) -> BTreeSet<String> {
        match *self {}
    }

    pub(super) fn summary(&self) -> String {
        match *self {}
    }

    pub(super) fn reload(&mut self, _: &TlsSettings) -> Result<bool, String> {
        match *self {}
    }

    pub(super) fn take_expiry_warning(&mut self) -> Option<String> {
        match *self {}
    }

    pub(super) fn report(&self, _: &mut Observed) {
        match *self {}
    }

    pub(super) fn poll(&mut self) {
        match *self {}
    }
}
