//! The rustls configurations of an agent, from files that its peers would accept.

use std::collections::BTreeSet;
use std::path::Path;
use std::sync::Arc;

use rustls::client::WebPkiServerVerifier;
use rustls::client::danger::ServerCertVerifier;
use rustls::crypto::{CryptoProvider, ring};
use rustls::pki_types::{CertificateDer, ServerName, TrustAnchor, UnixTime};
use rustls::server::danger::ClientCertVerifier;
use rustls::server::{VerifierBuilderError, WebPkiClientVerifier};
use rustls::sign::{CertifiedKey, SingleCertAndKey};
use rustls::version::TLS13;
use rustls::{ClientConfig, Error, RootCertStore, ServerConfig};
use sha2::{Digest, Sha256};

use super::error::{Cause, TlsError};
use super::expiry::Expiry;
use super::explain;
use super::pem::Pem;
use crate::settings::transport::TlsSettings;

/// The contents of the three files.
#[derive(PartialEq)]
pub(super) struct Files {
    ca: Pem,
    cert: Pem,
    key: Pem,
}

/// Both sides of mutual TLS.
pub(super) struct Configs {
    pub(super) client: ClientConfig,
    pub(super) server: ServerConfig,
    pub(super) expiry: Expiry,
    /// A fingerprint of each trusted CA.
    pub(super) authorities: BTreeSet<String>,
}

impl Files {
    pub(super) fn read(settings: &TlsSettings) -> Result<Self, TlsError> {
        Ok(Self {
            ca: Pem::read(&settings.ca).map_err(blame("tls-ca", &settings.ca))?,
            cert: Pem::read(&settings.cert).map_err(blame("tls-cert", &settings.cert))?,
            key: Pem::read(&settings.key).map_err(blame("tls-key", &settings.key))?,
        })
    }

    /// Builds the configurations. It verifies the agent's own certificate as a peer would, because a failed handshake
    /// reports the cause only on the other machine.
    pub(super) fn configs(&self, settings: &TlsSettings) -> Result<Configs, TlsError> {
        let name = ServerName::try_from(settings.name.as_str());
        let name = name.map_err(|_| TlsError::Name(settings.name.clone()))?;
        let in_ca = blame("tls-ca", &settings.ca);
        let in_cert = blame("tls-cert", &settings.cert);
        let in_key = blame("tls-key", &settings.key);
        let provider = Arc::new(provider());

        let der = self.key.private_key().map_err(in_key)?;
        let key = provider.key_provider.load_private_key(der.clone_key());
        let key = key.map_err(|_| in_key(explain::key(&der)))?;
        let own = CertifiedKey::new(self.cert.certificates().map_err(in_cert)?, key);
        let verifiers = Verifiers::new(&self.ca, &provider).map_err(in_ca)?;
        let verify = |time| verifiers.verify(&own.cert, &name, time);
        let now = UnixTime::now();
        verify(now).map_err(|error| in_cert(explain::certificate(error, settings, &provider)))?;
        own.keys_match().map_err(|_| in_key(Cause::KeyMismatch(settings.cert.clone())))?;
        let expiry = Expiry::find(now, |time| verify(time).is_ok());

        let authorities = verifiers.fingerprints(&settings.name);
        let own = Arc::new(SingleCertAndKey::from(own));
        let client = ClientConfig::builder_with_provider(Arc::clone(&provider))
            .with_protocol_versions(&[&TLS13])?
            .with_webpki_verifier(verifiers.server)
            .with_client_cert_resolver(own.clone());
        let server = ServerConfig::builder_with_provider(provider)
            .with_protocol_versions(&[&TLS13])?
            .with_client_cert_verifier(verifiers.client)
            .with_cert_resolver(own);
        Ok(Configs { client, server, expiry, authorities })
    }
}

/// Returns *ring* without the P-384 key exchange. rustls would prefer that one, which makes a handshake several times
/// as expensive, and a cluster that starts makes one for each pair of members in each direction.
#[allow(deprecated, reason = "ring lacks post-quantum algorithms, but is quick to build")]
fn provider() -> CryptoProvider {
    let kx_groups = vec![ring::kx_group::X25519, ring::kx_group::SECP256R1];
    CryptoProvider { kx_groups, ..ring::default_provider() }
}

/// The verifiers of server and client certificates. An agent has both roles.
struct Verifiers {
    roots: Arc<RootCertStore>,
    server: Arc<WebPkiServerVerifier>,
    client: Arc<dyn ClientCertVerifier>,
}

impl Verifiers {
    fn new(ca: &Pem, provider: &Arc<CryptoProvider>) -> Result<Self, Cause> {
        let mut roots = RootCertStore::empty();
        for certificate in ca.certificates()? {
            roots.add(certificate).map_err(|_| Cause::DamagedPem)?;
        }
        let roots = Arc::new(roots);
        let server = WebPkiServerVerifier::builder_with_provider(roots.clone(), provider.clone());
        let client = WebPkiClientVerifier::builder_with_provider(roots.clone(), provider.clone());
        let invalid = |error: VerifierBuilderError| Cause::Invalid(error.to_string());
        Ok(Self {
            roots,
            server: server.build().map_err(invalid)?,
            client: client.build().map_err(invalid)?,
        })
    }

    /// Hashes each CA's public key, which outlasts a renewal, with the name that members have under that CA.
    ///
    /// Data directories store the result, so it must never change.
    fn fingerprints(&self, name: &str) -> BTreeSet<String> {
        let fingerprint = |root: &TrustAnchor<'_>| {
            let hash = Sha256::new().chain_update(&root.subject_public_key_info);
            let hash = hash.chain_update(name.to_ascii_lowercase()).finalize();
            hash.iter().map(|byte| format!("{byte:02x}")).collect()
        };
        self.roots.roots.iter().map(fingerprint).collect()
    }

    fn verify(
        &self,
        chain: &[CertificateDer<'_>],
        name: &ServerName<'_>,
        time: UnixTime,
    ) -> Result<(), Error> {
        let (leaf, intermediates) = chain.split_first().ok_or(Error::NoCertificatesPresented)?;
        self.server.verify_server_cert(leaf, intermediates, name, &[], time)?;
        self.client.verify_client_cert(leaf, intermediates, time).map(drop)
    }
}

/// Returns a function that attributes a cause to a setting and its file.
fn blame(setting: &'static str, file: &Path) -> impl Fn(Cause) -> TlsError + Copy {
    move |source| TlsError::File { setting, file: file.into(), source }
}
