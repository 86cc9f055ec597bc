//! The `tags-file`, which keeps changes to the configured tags across restarts.
//!
//! It is a JSON object like Serf's, in which `null` also removes a tag. It holds only the differences from the
//! settings, so that an edit of any other tag there still takes effect.

use std::collections::BTreeMap;
use std::fs::File;
use std::io::ErrorKind::{PermissionDenied, ReadOnlyFilesystem, ResourceBusy};
use std::io::{self, Write};
use std::path::PathBuf;

use gossip_tokio::Tags;

use super::error::SettingsError;
use super::file::read_text;
use crate::util::file::replace_file;

#[derive(Clone, Debug, PartialEq)]
pub(crate) struct TagsFile {
    pub(crate) path: PathBuf,
    /// The tags from the settings.
    pub(crate) configured: BTreeMap<String, String>,
    /// The content of the file.
    pub(crate) changes: BTreeMap<String, Option<String>>,
}

impl TagsFile {
    /// Reads the file, which need not exist yet.
    pub(super) fn read(
        path: PathBuf,
        configured: BTreeMap<String, String>,
    ) -> Result<Self, SettingsError> {
        let mut file = Self { path, configured, changes: BTreeMap::new() };
        // An inaccessible file must not count as missing, which would bring back a drained member.
        if let Ok(false) = file.path.try_exists() {
            return Ok(file);
        }
        let text = read_text(&file.path)?;
        if !text.trim().is_empty() {
            file.changes = serde_json::from_str(&text)
                .map_err(|source| SettingsError::TagsFile { file: file.path.clone(), source })?;
        }
        // For Serf, this is an ordinary tag, which must not rename the member.
        file.changes.remove("name");
        Ok(file)
    }

    /// Returns the configured tags with the saved changes.
    pub(super) fn tags(&self) -> BTreeMap<String, String> {
        let mut tags = self.configured.clone();
        for (key, value) in self.changes.clone() {
            match value {
                Some(value) => tags.insert(key, value),
                None => tags.remove(&key),
            };
        }
        tags
    }

    /// Returns how these tags differ from the configured ones.
    fn changes_in(&self, tags: &Tags) -> BTreeMap<String, Option<String>> {
        let mut changes = BTreeMap::new();
        for key in tags.iter().map(|(key, _)| key).chain(self.configured.keys().map(|key| &**key)) {
            let value = tags.get(key).map(String::from);
            if key != "name" && value.as_ref() != self.configured.get(key) {
                changes.insert(key.into(), value);
            }
        }
        changes
    }

    /// Returns the saved changes, and those in `tags` that could not be saved yet.
    pub(crate) fn overrides(&self, tags: &Tags) -> BTreeMap<String, Option<String>> {
        let mut overrides = self.changes.clone();
        overrides.extend(self.changes_in(tags));
        overrides
    }

    /// Saves how these tags differ from the configured ones, unless the file already says so.
    pub(crate) fn save(&mut self, tags: &Tags) -> Result<(), String> {
        let changes = self.changes_in(tags);
        if changes != self.changes {
            self.write(&format!("{:#}", serde_json::json!(changes))).map_err(|error| {
                let file = self.path.display();
                format!("the tags have changed, but cannot be saved to {file}: {error}; run `gossip tags` to try again")
            })?;
            self.changes = changes;
        }
        Ok(())
    }

    fn write(&self, json: &str) -> io::Result<()> {
        match replace_file(&self.path, json) {
            // A file that is mounted into a container cannot be replaced, nor one in a read-only directory.
            Err(error)
                if matches!(error.kind(), ResourceBusy | PermissionDenied | ReadOnlyFilesystem) =>
            {
                // It is truncated last, because a crash must not leave an empty file, which would undo a drain.
                let mut file = File::options().write(true).open(&self.path).or(Err(error))?;
                writeln!(file, "{json}")?;
                file.set_len(json.len() as u64 + 1)?;
                file.sync_all()
            }
            result => result,
        }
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
            let Ok(file) = TagsFile::read(path, configured.clone()) else {
                prop_assert!(changes.is_err(), "a valid file was refused");
                return Ok(());
            };
            let tags = file.tags();
            prop_assert_eq!(&tags["name"], "anna");
            for (key, value) in changes.iter().flatten().filter(|(key, _)| *key != "name") {
                prop_assert_eq!(tags.get(key), value.as_ref());
            }

            // The first file already has these tags, so it cannot show that they are written.
            let path = dir.path().join("saved.json");
            TagsFile::read(path.clone(), configured.clone())?.save(&Tags::from_iter(&tags)).unwrap();
            prop_assert_eq!(TagsFile::read(path, configured)?.tags(), tags);
        }
    }
}
