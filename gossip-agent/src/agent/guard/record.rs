//! The `cluster` file in a default data directory.

use std::collections::BTreeSet;
use std::fs;
use std::io::{self, ErrorKind};
use std::path::Path;

use serde::{Deserialize, Serialize};

use crate::agent::tls::Certificates;
use crate::settings::Settings;
use crate::settings::options::Udp;
use crate::util::file::replace_file;
use crate::util::net::with_node_port;

/// The settings by which an agent finds and recognises its cluster. None of them is secret.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Record {
    format: Format,
    /// The ids of the keys in the key file.
    pub(super) encryption_keys: BTreeSet<String>,
    /// The fingerprints of the trusted CAs.
    pub(super) authorities: BTreeSet<String>,
    /// Whether all traffic uses TLS.
    pub(super) tls_only: bool,
    /// As `HOST:PORT`.
    pub(super) seeds: BTreeSet<String>,
    pub(super) discover: bool,
}

/// The versions of the format. Later releases must read all of them, and `tests/stored` has a sample of each.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
enum Format {
    #[serde(rename = "gossip-cluster/1")]
    V1,
}

impl Record {
    pub(super) fn of(settings: &Settings, certificates: Option<&Certificates>) -> Self {
        let transport = settings.transport.as_ref();
        Self {
            format: Format::V1,
            encryption_keys: settings.keys.iter().map(|key| key.id().to_string()).collect(),
            authorities: certificates.map(Certificates::authorities).unwrap_or_default(),
            tls_only: transport.is_some_and(|it| it.tls.is_some() && it.udp == Udp::Off),
            seeds: settings.join.iter().map(|seed| with_node_port(seed)).collect(),
            discover: settings.discover,
        }
    }

    /// Reads the file, which need not exist yet.
    pub(super) fn read(path: &Path) -> io::Result<Option<Self>> {
        match fs::read(path) {
            Ok(json) => serde_json::from_slice(&json)
                .map(Some)
                .map_err(|_| io::Error::other("it is damaged, or needs a newer release of gossip")),
            Err(error) if error.kind() == ErrorKind::NotFound => Ok(None),
            Err(error) => Err(error),
        }
    }

    pub(super) fn write(&self, path: &Path) -> io::Result<()> {
        replace_file(path, &serde_json::to_string_pretty(self)?)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const STORED: &str = include_str!("../../../tests/stored/cluster-1.json");

    #[test]
    fn stored_file_is_written_again_unchanged_and_a_newer_one_is_refused() {
        let dir = tempfile::tempdir().unwrap();
        let [old, new] = ["old", "new"].map(|name| dir.path().join(name));
        fs::write(&old, STORED).unwrap();
        Record::read(&old).unwrap().unwrap().write(&new).unwrap();
        assert_eq!(fs::read_to_string(new).unwrap(), STORED);

        fs::write(&old, STORED.replace("cluster/1", "cluster/2")).unwrap();
        assert!(Record::read(&old).is_err());
    }
}
