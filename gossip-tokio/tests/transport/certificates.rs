//! Certificates for tests, and the configurations of rustls that use them.

use std::sync::Arc;

use gossip_tokio::rustls::crypto::{CryptoProvider, ring};
use gossip_tokio::rustls::server::WebPkiClientVerifier;
use gossip_tokio::rustls::sign::{CertifiedKey, SingleCertAndKey};
use gossip_tokio::rustls::{ClientConfig, RootCertStore, ServerConfig};
use rcgen::{BasicConstraints, CertificateParams, CertifiedIssuer, DnType, IsCa, KeyPair};

/// The name of the cluster in its certificates.
pub(crate) const NAME: &str = "orders.internal";

#[allow(
    deprecated,
    reason = "ring has no post-quantum key exchange, which these tests do not need"
)]
fn provider() -> Arc<CryptoProvider> {
    Arc::new(CryptoProvider { kx_groups: vec![ring::kx_group::X25519], ..ring::default_provider() })
}

fn new_key() -> KeyPair {
    KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256).unwrap()
}

pub(crate) struct Authority(CertifiedIssuer<'static, KeyPair>);

impl Authority {
    pub(crate) fn new(name: &str) -> Self {
        let mut params = CertificateParams::default();
        params.distinguished_name.push(DnType::CommonName, name);
        params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        Self(CertifiedIssuer::self_signed(params, new_key()).unwrap())
    }

    /// Signs a certificate for a name, after a `change` of its parameters.
    pub(crate) fn issue(&self, name: &str, change: fn(&mut CertificateParams)) -> CertifiedKey {
        let mut params = CertificateParams::new([name.to_owned()]).unwrap();
        change(&mut params);
        let key = new_key();
        let chain = vec![params.signed_by(&key, &self.0).unwrap().into()];
        CertifiedKey::from_der(chain, key.into(), &provider()).unwrap()
    }

    /// Returns the configurations of a node that trusts this authority, and presents a certificate.
    pub(crate) fn configs(&self, own: &CertifiedKey) -> (ClientConfig, ServerConfig) {
        let mut roots = RootCertStore::empty();
        roots.add(self.0.der().clone()).unwrap();
        let own = Arc::new(SingleCertAndKey::from(own.clone()));
        let client = ClientConfig::builder_with_provider(provider());
        let client = client
            .with_safe_default_protocol_versions()
            .unwrap()
            .with_root_certificates(roots.clone());
        let verifier = WebPkiClientVerifier::builder_with_provider(roots.into(), provider());
        let server = ServerConfig::builder_with_provider(provider());
        let server = server.with_safe_default_protocol_versions().unwrap();
        let server = server.with_client_cert_verifier(verifier.build().unwrap());
        (client.with_client_cert_resolver(own.clone()), server.with_cert_resolver(own))
    }
}
