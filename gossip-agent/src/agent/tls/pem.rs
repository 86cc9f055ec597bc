//! Certificates and private keys in PEM files.

use std::fs::{self, File};
use std::io::Read;
use std::path::Path;

use rustls::pki_types::pem::{Error, PemObject};
use rustls::pki_types::{CertificateDer, PrivateKeyDer};

use super::error::Cause;
use crate::util::text::to_utf8;

/// The marks of an encrypted key: in PKCS#8, and in OpenSSL's traditional format.
const ENCRYPTED: [&str; 2] = ["-----BEGIN ENCRYPTED PRIVATE KEY-----", "Proc-Type: 4,ENCRYPTED"];

/// The text of a PEM file. Anything outside the requested blocks is ignored.
#[derive(PartialEq)]
pub(super) struct Pem(String);

impl Pem {
    pub(super) fn read(file: &Path) -> Result<Self, Cause> {
        // A pipe cannot be read again, and may block.
        if !fs::metadata(file)?.is_file() {
            return Err(Cause::NotAFile);
        }
        let mut bytes = Vec::new();
        to_utf8(File::open(file)?).read_to_end(&mut bytes)?;
        // A comment may be in any encoding.
        let text = String::from_utf8_lossy(&bytes);
        let lines = text.split_inclusive(['\r', '\n']).filter(|line| !begins_commented_block(line));
        // The parser silently skips a block that does not start a line. In concatenated files, a block can follow a
        // byte order mark, or a line without its newline.
        Ok(Self(lines.map(|line| line.replace("-----BEGIN ", "\n-----BEGIN ")).collect()))
    }

    /// Returns all certificates, at least one.
    pub(super) fn certificates(&self) -> Result<Vec<CertificateDer<'static>>, Cause> {
        match CertificateDer::pem_slice_iter(self.0.as_bytes()).collect::<Result<Vec<_>, _>>() {
            Ok(all) if all.is_empty() => Err(Cause::Missing("certificate")),
            Ok(all) => Ok(all),
            Err(_) => Err(Cause::DamagedPem),
        }
    }

    /// Returns the first private key, in PKCS#1, PKCS#8 or SEC1.
    pub(super) fn private_key(&self) -> Result<PrivateKeyDer<'static>, Cause> {
        PrivateKeyDer::from_pem_slice(self.0.as_bytes()).map_err(|error| match error {
            _ if ENCRYPTED.iter().any(|mark| self.0.contains(mark)) => Cause::EncryptedKey,
            Error::NoItemsFound => Cause::Missing("private key"),
            _ => Cause::DamagedPem,
        })
    }
}

/// Returns whether a line is the start of a block behind a comment marker, such as `#`, `;` or `//`.
fn begins_commented_block(line: &str) -> bool {
    line.split_once("-----BEGIN ")
        .is_some_and(|(before, _)| before.trim_end().ends_with(['#', ';', '/']))
}
