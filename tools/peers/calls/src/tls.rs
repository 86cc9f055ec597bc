//! Mutual TLS, alike for all systems.

use std::sync::Arc;

use anyhow::{Context, Result};
use rcgen::{CertificateParams, KeyPair, PKCS_ECDSA_P256_SHA256};
use tokio_rustls::rustls::crypto::{CryptoProvider, ring};
use tokio_rustls::rustls::pki_types::PrivateKeyDer;
use tokio_rustls::rustls::server::WebPkiClientVerifier;
use tokio_rustls::rustls::{ClientConfig, RootCertStore, ServerConfig};
use tonic::transport::{Certificate, ClientTlsConfig, Identity, ServerTlsConfig};

/// The name in the certificate.
pub(crate) const NAME: &str = "calls.internal";

/// Sets the process's crypto provider, which tonic uses too.
#[allow(deprecated, reason = "only aws-lc-rs has a post-quantum key exchange")]
pub(crate) fn install_provider() {
    let kx_groups = vec![ring::kx_group::X25519];
    // A provider that is already installed also applies to all systems.
    let _ = CryptoProvider { kx_groups, ..ring::default_provider() }.install_default();
}

/// Configurations that present and trust one self-signed certificate.
pub(crate) struct Credentials {
    pub(crate) client: Arc<ClientConfig>,
    pub(crate) server: Arc<ServerConfig>,
    pub(crate) tonic_client: ClientTlsConfig,
    pub(crate) tonic_server: ServerTlsConfig,
}

impl Credentials {
    pub(crate) fn new() -> Result<Self> {
        let key = KeyPair::generate_for(&PKCS_ECDSA_P256_SHA256)?;
        let certificate = CertificateParams::new([NAME.to_owned()])?.self_signed(&key)?;

        let root = Certificate::from_pem(certificate.pem());
        let identity = Identity::from_pem(certificate.pem(), key.serialize_pem());
        let tonic_client = ClientTlsConfig::new()
            .domain_name(NAME)
            .ca_certificate(root.clone())
            .identity(identity.clone());
        let tonic_server = ServerTlsConfig::new().client_ca_root(root).identity(identity);

        let key = PrivateKeyDer::from(key);
        let chain = vec![certificate.der().clone()];
        let mut roots = RootCertStore::empty();
        roots.add(certificate.into())?;
        let provider = CryptoProvider::get_default().context("no crypto provider")?;
        let client = ClientConfig::builder_with_provider(Arc::clone(provider))
            .with_safe_default_protocol_versions()?
            .with_root_certificates(roots.clone())
            .with_client_auth_cert(chain.clone(), key.clone_key())?;
        let verifier =
            WebPkiClientVerifier::builder_with_provider(roots.into(), Arc::clone(provider));
        let server = ServerConfig::builder_with_provider(Arc::clone(provider))
            .with_safe_default_protocol_versions()?
            .with_client_cert_verifier(verifier.build()?)
            .with_single_cert(chain, key)?;
        Ok(Self { client: client.into(), server: server.into(), tonic_client, tonic_server })
    }
}
