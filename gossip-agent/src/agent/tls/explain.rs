//! Why rustls refuses a certificate or a key.

use std::time::{Duration, SystemTime};

use rustls::crypto::CryptoProvider;
use rustls::pki_types::{PrivateKeyDer, UnixTime, alg_id};
use rustls::{CertificateError, Error};

use super::error::Cause;
use crate::settings::transport::TlsSettings;

/// The object identifiers of P-256 and P-384 (RFC 5480), in DER.
const CURVES: [&[u8]; 2] =
    [b"\x06\x08\x2a\x86\x48\xce\x3d\x03\x01\x07", b"\x06\x05\x2b\x81\x04\x00\x22"];

/// Translates a verification error into the terms of the settings and of `openssl`.
pub(super) fn certificate(
    error: Error,
    settings: &TlsSettings,
    provider: &CryptoProvider,
) -> Cause {
    use CertificateError::*;
    let Error::InvalidCertificate(error) = error else { return Cause::Invalid(error.to_string()) };
    match error {
        ExpiredContext { not_after, .. } => Cause::Expired(system_time(not_after)),
        NotValidYetContext { not_before, .. } => Cause::NotYetValid(system_time(not_before)),
        UnknownIssuer => Cause::UnknownIssuer(settings.ca.clone()),
        BadSignature => Cause::BadSignature(settings.ca.clone()),
        UnsupportedSignatureAlgorithmForPublicKeyContext {
            public_key_algorithm_id: id, ..
        } => {
            let supported = provider.signature_verification_algorithms.all;
            if supported.iter().any(|algorithm| algorithm.public_key_alg_id().as_ref() == id) {
                // The key belongs to another CA with the issuer's subject.
                Cause::UnknownIssuer(settings.ca.clone())
            } else {
                unsupported(&id, "unknown key type")
            }
        }
        NotValidForNameContext { .. } => Cause::WrongName(settings.name.clone()),
        InvalidPurposeContext { .. } => Cause::WrongUsage,
        UnsupportedSignatureAlgorithmContext { signature_algorithm_id, .. } => {
            unsupported(&signature_algorithm_id, "obsolete or unknown algorithm")
        }
        BadEncoding => Cause::DamagedPem,
        Other(other) => match other.0.downcast_ref() {
            Some(webpki::Error::CaUsedAsEndEntity) => Cause::IsCa,
            Some(webpki::Error::UnsupportedCertVersion) => Cause::OldVersion,
            _ => Cause::Invalid(other.to_string()),
        },
        error => Cause::Invalid(error.to_string()),
    }
}

/// Explains a refused key, for which rustls gives no reason. On a supported curve, *ring* also needs the public key,
/// which RFC 5915 makes optional.
pub(super) fn key(key: &PrivateKeyDer<'_>) -> Cause {
    let is_on = |curve: &[u8]| key.secret_der().windows(curve.len()).any(|bytes| bytes == curve);
    if CURVES.into_iter().any(is_on) { Cause::NoPublicKey } else { Cause::UnsupportedKey }
}

/// Names an unsupported algorithm if it is a well-known one.
fn unsupported(algorithm: &[u8], fallback: &'static str) -> Cause {
    let names = [
        (alg_id::ECDSA_P521, "P-521"),
        (alg_id::ECDSA_P256K1, "secp256k1"),
        (alg_id::ECDSA_SHA512, "ECDSA with SHA-512"),
        (alg_id::ED448, "Ed448"),
    ];
    let known = names.into_iter().find(|(id, _)| id.as_ref() == algorithm);
    Cause::UnsupportedSignature(known.map_or(fallback, |(_, name)| name))
}

fn system_time(time: UnixTime) -> SystemTime {
    SystemTime::UNIX_EPOCH + Duration::from_secs(time.as_secs())
}
