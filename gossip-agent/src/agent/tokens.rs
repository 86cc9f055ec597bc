//! The tokens of the HTTP API.

use std::fs;
use std::net::SocketAddr;
use std::path::Path;

use hkdf::Hkdf;
use sha2::Sha256;

use crate::api_types::Http;
use crate::settings::Settings;
use crate::util::file::replace_file;

/// Chooses the tokens for an HTTP listener: the configured one, or else a generated one.
pub(super) fn choose(settings: &Settings, address: SocketAddr) -> Http {
    let token = match (settings.token(), &settings.data_dir) {
        (Some(token), _) => Some(token.to_owned()),
        _ if settings.insecure && address.ip().is_loopback() => None,
        (None, Some(directory)) => Some(load_or_generate(&directory.join("token"))),
        (None, None) => Some(generate()),
    };
    Http { address, monitoring_token: token.as_deref().map(derive_monitoring_token), token }
}

/// Returns the token in a file, after saving a new one if there is none. A full disk must not stop the agent.
fn load_or_generate(file: &Path) -> String {
    let saved = fs::read_to_string(file).unwrap_or_default();
    if !saved.trim().is_empty() {
        return saved.trim().to_owned();
    }
    let token = generate();
    if let Err(error) = replace_file(file, &token) {
        let file = file.display();
        tracing::warn!("cannot save the token to {file}, so a restart will change it: {error}");
    }
    token
}

fn generate() -> String {
    format!("{:032x}", rand::random::<u128>())
}

/// Derives a token that does not reveal the agent's own. Scrapers store it, so the derivation must never change.
fn derive_monitoring_token(token: &str) -> String {
    let mut bytes = [0; 16];
    let hkdf = Hkdf::<Sha256>::new(None, token.as_bytes());
    hkdf.expand(b"gossip monitoring token", &mut bytes).expect("HKDF yields up to 8,160 bytes");
    format!("{:032x}", u128::from_be_bytes(bytes))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn monitoring_token_is_hkdf_of_the_token() {
        assert_eq!(derive_monitoring_token("secret"), "bcf76b149348ef4def01d63f70d19919");
    }
}
