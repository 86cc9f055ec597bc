//! The location of the default data directory.

use std::env;
use std::path::PathBuf;

use sha2::{Digest, Sha256};

use super::error::SettingsError;
use super::host_name;
use crate::util::env::env_var;
use crate::util::net::with_node_port;

/// Maximum length of each readable part of the name, which keeps it within the limits of all file systems.
const MAX_PART: usize = 40;

/// Returns the directory for this host, cluster name and bind address, or `None` for port 0.
pub(super) fn default_path(
    cluster: &str,
    bind: &str,
    interface: Option<&str>,
) -> Result<Option<PathBuf>, SettingsError> {
    let mut bind = with_node_port(bind);
    let port = bind.rsplit(':').next().unwrap_or_default();
    // Any number of agents can have this address, so it identifies none of them.
    if port == "0" {
        return Ok(None);
    }
    // A new DHCP lease must not cost the agent its data.
    if let Some(interface) = interface {
        bind = format!("{interface}:{port}");
    }
    let base = state_home().ok_or(SettingsError::NoHome)?;
    Ok(Some(base.join("gossip").join(name([&host_name(), cluster, &bind]))))
}

/// Returns the base for state files. The XDG Base Directory Specification ignores empty and relative paths.
fn state_home() -> Option<PathBuf> {
    let given = env_var("XDG_STATE_HOME").map(PathBuf::from);
    let usual = env::home_dir().map(|home| home.join(".local/state"));
    [given, usual].into_iter().flatten().find(|path| path.is_absolute())
}

/// Returns a file name that shows its parts. Its hash separates parts that look alike, also where case is ignored.
///
/// Agents find their data by this name, so it must never change.
fn name(parts: [&str; 3]) -> String {
    let mut name = String::new();
    let mut hash = Sha256::new();
    for part in parts {
        let safe = |c: char| if c.is_ascii_alphanumeric() || c == '.' { c } else { '-' };
        let readable: String = part.chars().map(safe).take(MAX_PART).collect();
        // These would hide the directory, or make it look like an option.
        name += readable.trim_start_matches(['.', '-']);
        name.push('_');
        hash.update((part.len() as u64).to_be_bytes());
        hash.update(part);
    }
    name.extend(hash.finalize()[..8].iter().map(|byte| format!("{byte:02x}")));
    name
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::super::tests::read;
    use super::*;

    #[test]
    fn name_never_changes() {
        assert_eq!(
            name(["web-1", "orders", "0.0.0.0:7946"]),
            "web-1_orders_0.0.0.0-7946_7d6e85957beb4df1"
        );
    }

    #[test]
    fn names_are_safe_and_distinct() {
        let long = ["a".repeat(300), "a".repeat(301)];
        let texts =
            ["", "a", "A", "a_", "_a", "a/b", "a-b", "..", "../a", "\0", "ü", &long[0], &long[1]];
        let mut names = BTreeSet::new();
        for host in texts {
            for cluster in texts {
                let name = name([host, cluster, &long[0]]);
                assert!(name.len() < 143 && !name.starts_with(['.', '-']), "{name}");
                assert!(name.chars().all(|c| c.is_ascii_alphanumeric() || "._-".contains(c)));
                assert!(names.insert(name.to_lowercase()), "{name}");
            }
        }
    }

    #[test]
    fn directory_follows_the_address_but_not_its_spelling() {
        let path = |bind| read(&["--bind", bind], "").unwrap().data_dir.unwrap();
        assert_eq!(path("0.0.0.0"), read(&[], "").unwrap().data_dir.unwrap());
        assert_eq!(path("::0"), path("[0::]:7946"));
        assert_eq!(path("LocalHost"), path("localhost:7946"));
        assert_ne!(path("127.0.0.1"), path("127.0.0.2"));
        assert_ne!(path("127.0.0.1"), path("127.0.0.1:7940"));
        let selected = read(&["--interface", "127.0.0.0/31"], "").unwrap().data_dir.unwrap();
        assert!(selected.to_str().unwrap().contains("_127.0.0.0-31-7946_"), "{selected:?}");
    }

    #[test]
    fn new_cluster_name_is_reported_once() {
        let [old, new] = ["", "cluster = 'a'"].map(|file| read(&[], file).unwrap());
        assert_eq!(Vec::from_iter(old.needing_restart(&new)), ["cluster"]);
    }
}
