//! The tags file, which keeps changes to the configured tags across restarts.
//!
//! It is a JSON object like Serf's, in which `null` also removes a tag. It holds only what an operator has changed, so
//! that an edit of any other tag in the settings still takes effect.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use gossip_tokio::Report;

use super::error::SettingsError;
use super::file::read_text;
use crate::util::file::replace_file;

/// Overrides of the configured tags, where `None` removes a tag.
#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) struct TagChanges(BTreeMap<String, Option<String>>);

impl TagChanges {
    /// Reads the file, which need not exist yet.
    pub(crate) fn read(path: &Path) -> Result<Self, SettingsError> {
        // An inaccessible file must not count as missing, which would bring back a drained member.
        if let Ok(false) = path.try_exists() {
            return Ok(Self::default());
        }
        let text = read_text(path)?;
        if text.trim().is_empty() {
            return Ok(Self::default());
        }
        let changes = serde_json::from_str(&text);
        changes.map(Self).map_err(|source| SettingsError::TagsFile { file: path.into(), source })
    }

    /// Writes the entries of these tags to the file. Its other entries stay, because someone may have edited them.
    pub(crate) fn save(&self, path: &Path, tags: &BTreeSet<String>) -> Result<(), String> {
        let old = Self::read(path).map_err(|error| Report(&error).to_string())?;
        let mut new = old.clone();
        new.copy_from(self, tags);
        if new == old {
            return Ok(());
        }
        let json = format!("{:#}", serde_json::json!(new.0));
        replace_file(path, &json).map_err(|error| error.to_string())
    }

    /// Returns the configured tags with these changes.
    pub(crate) fn apply(&self, configured: &BTreeMap<String, String>) -> BTreeMap<String, String> {
        let mut tags = configured.clone();
        for (key, value) in self.entries() {
            match value {
                Some(value) => tags.insert(key.clone(), value.clone()),
                None => tags.remove(key),
            };
        }
        tags
    }

    /// Iterates over the tags to which these changes give another value than the configured one.
    pub(crate) fn overridden(
        &self,
        configured: &BTreeMap<String, String>,
    ) -> impl Iterator<Item = &String> {
        let differs = |(key, value): &(_, &Option<_>)| value.as_ref() != configured.get(*key);
        self.entries().filter(differs).map(|(key, _)| key)
    }

    /// Records a request to set or remove a tag. Asking for the configured value ends the override.
    pub(crate) fn record(
        &mut self,
        key: &str,
        value: Option<&String>,
        configured: Option<&String>,
    ) {
        // A repeated drain must hold, also while the settings lack the tag.
        let is_repeated_drain = value.is_none() && self.0.get(key) == Some(&None);
        if value != configured || is_repeated_drain {
            self.0.insert(key.into(), value.cloned());
        } else {
            self.0.remove(key);
        }
    }

    /// Takes the entries of these tags, or their absence, from `other`.
    pub(crate) fn copy_from(&mut self, other: &Self, tags: &BTreeSet<String>) {
        for key in tags {
            match other.0.get(key) {
                Some(value) => self.0.insert(key.clone(), value.clone()),
                None => self.0.remove(key),
            };
        }
    }

    /// Ends the overrides of the tags that `keep` rejects.
    pub(crate) fn retain(&mut self, keep: impl Fn(&String) -> bool) {
        self.0.retain(|key, _| keep(key));
    }

    fn entries(&self) -> impl Iterator<Item = (&String, &Option<String>)> {
        // For Serf, this is an ordinary tag, which must not rename the member.
        self.0.iter().filter(|(key, _)| *key != "name")
    }
}

#[cfg(test)]
mod tests {
    use proptest::collection::btree_map;
    use proptest::option;
    use proptest::prelude::*;
    use proptest::sample::select;

    use super::*;
    use crate::util::mutations::mutations;

    fn files() -> impl Strategy<Value = String> + Clone {
        let text =
            select(&["name", "role", "web", "zone", "", "a=b", "\0", "two\nlines", "Zürich"]);
        let changes = btree_map(text.clone(), option::of(text), 0..4);
        changes.prop_map(|changes| serde_json::json!(changes).to_string())
    }

    proptest! {
        #[test]
        fn any_file_is_refused_or_its_tags_survive_a_restart(bytes in mutations(files())) {
            let dir = tempfile::tempdir()?;
            let path = dir.path().join("tags.json");
            std::fs::write(&path, &bytes)?;
            let configured = BTreeMap::from([("name".into(), "anna".into()), ("role".into(), "web".into())]);
            let changes = serde_json::from_slice::<BTreeMap<String, Option<String>>>(&bytes);
            let Ok(file) = TagChanges::read(&path) else {
                prop_assert!(changes.is_err(), "a valid file was refused");
                return Ok(());
            };
            let tags = file.apply(&configured);
            prop_assert_eq!(&tags["name"], "anna");
            for (key, value) in changes.iter().flatten().filter(|(key, _)| *key != "name") {
                prop_assert_eq!(tags.get(key), value.as_ref());
            }

            // The first file already has these tags, so it cannot show that they are written.
            let path = dir.path().join("saved.json");
            file.save(&path, &file.0.keys().cloned().collect()).unwrap();
            prop_assert_eq!(TagChanges::read(&path)?.apply(&configured), tags);
        }
    }
}
