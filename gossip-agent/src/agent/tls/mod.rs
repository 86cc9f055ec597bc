//! Mutual TLS, with certificates that are reloaded when their files change.

mod configs;
mod error;
mod expiry;
mod explain;
mod pem;

use std::collections::BTreeSet;
use std::time::SystemTime;

use gossip_tokio::{Builder, Report, Tls};
use humantime::format_rfc3339_seconds as date;

use self::configs::{Configs, Files};
pub(super) use self::error::TlsError;
use self::expiry::Expiry;
use crate::settings::transport::TlsSettings;
use crate::state::problems::observed::Observed;

/// The certificates that the node uses for new connections.
pub(super) struct Certificates {
    tls: Tls,
    settings: TlsSettings,
    files: Files,
    expiry: Expiry,
    authorities: BTreeSet<String>,
    /// Why the last reload failed, if it did.
    failure: Option<Failure>,
}

struct Failure {
    message: String,
    is_reported: bool,
}

impl Certificates {
    pub(super) fn load(settings: &TlsSettings) -> Result<Self, TlsError> {
        let files = Files::read(settings)?;
        let Configs { client, server, expiry, authorities } = files.configs(settings)?;
        let tls = Tls::new(client, server, &settings.name);
        let settings = settings.clone();
        Ok(Self { tls, settings, files, expiry, authorities, failure: None })
    }

    /// Makes a node use TLS with these certificates, and with all that replace them.
    pub(super) fn install(&self, builder: Builder, behind_proxy: bool) -> Builder {
        let tls = self.tls.clone();
        builder.over(if behind_proxy { tls.behind_proxy() } else { tls })
    }

    /// Returns when the certificate in use expires, in RFC 3339.
    pub(super) fn expiry(&self) -> String {
        date(self.expiry.time).to_string()
    }

    /// Returns a fingerprint of each trusted CA.
    pub(super) fn authorities(&self) -> BTreeSet<String> {
        self.authorities.clone()
    }

    /// Describes the certificate in use.
    pub(super) fn summary(&self) -> String {
        format!("the TLS certificate is valid until {}", self.expiry())
    }

    /// Reads the files, which may have new paths, and returns whether they changed. The caller reports an error.
    pub(super) fn reload(&mut self, settings: &TlsSettings) -> Result<bool, String> {
        // The node keeps its name until a restart.
        let settings = TlsSettings { name: self.settings.name.clone(), ..settings.clone() };
        let result = self.replace(settings);
        self.failure = result.clone().err().map(|message| Failure { message, is_reported: true });
        result
    }

    /// Reloads files that have changed, logs each problem with them once, and warns about the expiry.
    ///
    /// Comparing contents, unlike watching inodes or times, also notices a swapped symlink.
    pub(super) fn poll(&mut self) {
        match self.replace(self.settings.clone()) {
            Ok(has_changed) => {
                self.failure = None;
                if has_changed {
                    tracing::info!("reloaded the TLS files; {}", self.summary());
                }
            }
            Err(message) => self.report_if_repeated(message),
        }
        if let Some(warning) = self.take_expiry_warning() {
            tracing::warn!("{warning}");
        }
    }

    /// Returns the warning about a near or past expiry, if one is due.
    pub(super) fn take_expiry_warning(&mut self) -> Option<String> {
        let now = SystemTime::now();
        self.expiry.should_warn(now).then(|| self.expiry_warning(now))
    }

    /// Records the current problems with the certificate and its files.
    pub(super) fn report(&self, observed: &mut Observed) {
        let now = SystemTime::now();
        let is_near = now > self.expiry.near_from;
        observed.certificate_warning = is_near.then(|| self.expiry_warning(now));
        let failure = self.failure.as_ref().filter(|failure| failure.is_reported);
        observed.tls_failure = failure.map(|failure| failure.message.clone());
    }

    fn expiry_warning(&self, now: SystemTime) -> String {
        let state = if now > self.expiry.time {
            format!("expired at {}, so members refuse new connections", self.expiry())
        } else {
            format!("or an intermediate expires at {}", self.expiry())
        };
        let file = self.settings.cert.display();
        format!("the TLS certificate in use {state}: renew `tls-cert` {file}")
    }

    /// Waits for a second poll before it warns: the first may fall between the writes of a key and its certificate.
    fn report_if_repeated(&mut self, message: String) {
        match &mut self.failure {
            Some(failure) if failure.message == message => {
                if !failure.is_reported {
                    failure.is_reported = true;
                    tracing::warn!("{message}");
                }
            }
            _ => self.failure = Some(Failure { message, is_reported: false }),
        }
    }

    /// Switches to the files if they differ from those in use. An error changes nothing.
    fn replace(&mut self, settings: TlsSettings) -> Result<bool, String> {
        let refusal = |error| format!("keeping the previous TLS files: {}", Report(&error));
        let files = Files::read(&settings).map_err(refusal)?;
        let has_changed = files != self.files;
        if has_changed {
            let Configs { client, server, expiry, authorities } =
                files.configs(&settings).map_err(refusal)?;
            self.tls.reload(client, server);
            self.files = files;
            self.expiry = expiry;
            self.authorities = authorities;
        }
        self.settings = settings;
        Ok(has_changed)
    }
}
