//! The settings for gossip over TCP or TLS streams.

use std::path::PathBuf;

use clap::ValueEnum;

use super::error::SettingsError;
use super::first_non_empty;
use super::options::{AgentOptions, Udp};
use crate::api_types;
use crate::util::env::expand_tilde;

/// The transport of an agent that uses streams.
#[derive(Debug, PartialEq)]
pub(crate) struct Transport {
    /// `None` for plain TCP.
    pub(crate) tls: Option<TlsSettings>,
    pub(crate) udp: Udp,
    pub(crate) behind_proxy: bool,
}

/// The PEM files for mutual TLS, and the name in every member's certificate.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct TlsSettings {
    pub(crate) ca: PathBuf,
    pub(crate) cert: PathBuf,
    pub(crate) key: PathBuf,
    pub(crate) name: String,
}

impl Transport {
    /// Returns the transport, or `None` if the agent uses no streams.
    pub(super) fn read(
        options: &AgentOptions,
        file: &AgentOptions,
    ) -> Result<Option<Self>, SettingsError> {
        let tls = TlsSettings::read(options, file)?;
        let udp = options.udp.or(file.udp);
        let behind_proxy = options.behind_proxy.or(file.behind_proxy).unwrap_or(false);
        if tls.is_some() || options.tcp.or(file.tcp).unwrap_or(false) {
            Ok(Some(Self { tls, udp: udp.unwrap_or(Udp::Off), behind_proxy }))
        } else if udp.is_some() {
            Err(SettingsError::NoStreams("udp"))
        } else if behind_proxy {
            Err(SettingsError::NoStreams("behind-proxy"))
        } else {
            Ok(None)
        }
    }

    /// Describes the transport for the API.
    pub(crate) fn describe(&self) -> api_types::Transport {
        let udp = self.udp.to_possible_value().unwrap_or_default();
        api_types::Transport {
            protocol: if self.tls.is_some() { "tls" } else { "tcp" }.into(),
            udp: udp.get_name().into(),
            behind_proxy: self.behind_proxy,
            certificate_expiry: None,
        }
    }
}

impl TlsSettings {
    /// Returns all four settings, or `None` if none of them is given.
    fn read(options: &AgentOptions, file: &AgentOptions) -> Result<Option<Self>, SettingsError> {
        let path = |flag: &Option<PathBuf>, entry: &Option<PathBuf>| {
            flag.as_ref().or(entry.as_ref()).cloned().map(expand_tilde)
        };
        let ca = path(&options.tls_ca, &file.tls_ca);
        let cert = path(&options.tls_cert, &file.tls_cert);
        let key = path(&options.tls_key, &file.tls_key);
        let name = first_non_empty([options.tls_name.clone(), file.tls_name.clone()]);
        match (ca, cert, key, name) {
            (None, None, None, None) => Ok(None),
            (Some(ca), Some(cert), Some(key), Some(name)) => {
                Ok(Some(Self { ca, cert, key, name: name.trim().into() }))
            }
            (ca, cert, key, name) => {
                let missing = [
                    ca.is_none().then_some("`tls-ca`"),
                    cert.is_none().then_some("`tls-cert`"),
                    key.is_none().then_some("`tls-key`"),
                    name.is_none().then_some("`tls-name`"),
                ];
                Err(SettingsError::IncompleteTls(missing.into_iter().flatten().collect()))
            }
        }
    }
}
