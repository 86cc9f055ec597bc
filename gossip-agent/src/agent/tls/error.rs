//! The reasons why TLS settings are unusable.

use std::io;
use std::path::PathBuf;
use std::time::SystemTime;

use humantime::format_rfc3339_seconds as date;

/// An error in the TLS settings.
#[derive(Debug, thiserror::Error)]
pub(crate) enum TlsError {
    #[error("invalid `tls-name`: `{0}` is not a DNS name, such as orders.internal")]
    Name(String),
    #[error("invalid `{setting}` {}", file.display())]
    File { setting: &'static str, file: PathBuf, source: Cause },
    #[error("cannot configure TLS")]
    Config(#[from] rustls::Error),
}

/// What is wrong with a file. No message contains the current time, so an unchanged file repeats its message.
#[derive(Debug, thiserror::Error)]
pub(crate) enum Cause {
    #[error("cannot read it")]
    Unreadable(#[from] io::Error),
    #[error("it is not a regular file")]
    NotAFile,
    #[error("a PEM block is truncated or damaged")]
    DamagedPem,
    #[error("it contains no {0} in PEM format")]
    Missing(&'static str),
    #[error("the key is encrypted: decrypt it with `openssl pkey`")]
    EncryptedKey,
    #[error(
        "the key is not RSA with 2048 to 4096 bits, ECDSA with P-256 or P-384 as a named curve, or Ed25519"
    )]
    UnsupportedKey,
    #[error(
        "the ECDSA key lacks its uncompressed public key: add it with `openssl ec -conv_form uncompressed`"
    )]
    NoPublicKey,
    #[error("the key does not match the first certificate in `tls-cert` {}", .0.display())]
    KeyMismatch(PathBuf),
    #[error("the certificate or an intermediate expired at {}", date(*.0))]
    Expired(SystemTime),
    #[error("the certificate or an intermediate is not valid before {}", date(*.0))]
    NotYetValid(SystemTime),
    #[error(
        "the certificate is not signed by a CA in `tls-ca` {}, or an intermediate is missing",
        .0.display()
    )]
    UnknownIssuer(PathBuf),
    #[error(
        "the certificate is not signed by a CA in `tls-ca` {}, but by another with the same subject, or an issuer's \
         RSA key is outside 2048 to 8192 bits",
        .0.display()
    )]
    BadSignature(PathBuf),
    #[error("the certificate's subjectAltName does not include `tls-name` {0}")]
    WrongName(String),
    #[error("the certificate's extendedKeyUsage must include both serverAuth and clientAuth")]
    WrongUsage,
    #[error("the first certificate is a CA (CA:TRUE), but must be the agent's own")]
    IsCa,
    #[error("the certificate is not X.509 version 3: issue it with a subjectAltName")]
    OldVersion,
    #[error(
        "the certificate or an intermediate has an unsupported signature ({0}): use P-256 or P-384 with \
         SHA-256 or SHA-384, RSA with SHA-256 to SHA-512, or Ed25519"
    )]
    UnsupportedSignature(&'static str),
    #[error("the certificate is invalid: {0}")]
    Invalid(String),
}
