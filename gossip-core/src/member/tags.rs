//! Tags: pairs of strings in the metadata of a member.

use alloc::collections::BTreeMap;
use alloc::string::String;
use alloc::vec::Vec;

/// The byte before each key and each value. It appears in no UTF-8.
const SEPARATOR: u8 = 0xff;

/// The bytes before the first separator.
const MAGIC: &[u8] = b"\xfftag";

/// Pairs of strings that describe a member, such as `zone` and `a`, in the place of metadata.
///
/// Other nodes read them with [`Member::tag`](crate::Member::tag) and
/// [`Member::tags`](crate::Member::tags). A node sets them at its start with
/// [`Local::tags`](crate::Local::tags), and later with [`Node::set_tag`](crate::Node::set_tag).
///
/// # Encoding
///
/// No tags are empty metadata. Otherwise the metadata begins with the four bytes `ff 74 61 67`. Each
/// tag adds `ff`, its key, `ff`, and its value. Keys and values are UTF-8 of any length, in which the
/// byte `ff` does not occur. The keys ascend in the order of their bytes, and each occurs once. So
/// equal tags are equal bytes, and a tag takes two bytes more than its key and value.
///
/// All other metadata is no tags. Text, and so JSON, never begins with `ff`.
///
/// ```
/// use gossip_core::Tags;
///
/// let tags = Tags::from_iter([("zone", "a"), ("port", "8080")]);
/// let meta = tags.to_meta();
/// assert_eq!(meta, b"\xfftag\xffport\xff8080\xffzone\xffa");
/// assert_eq!(Tags::from_meta(&meta), Some(tags));
/// assert_eq!(Tags::from_meta(b"zone=a"), None);
/// ```
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct Tags(BTreeMap<String, String>);

impl Tags {
    /// Creates no tags.
    #[must_use]
    pub const fn new() -> Self {
        Self(BTreeMap::new())
    }

    /// Reads tags from metadata. Returns `None` if it holds something else.
    #[must_use]
    pub fn from_meta(meta: &[u8]) -> Option<Self> {
        is_tags(meta).then(|| pairs(meta).collect())
    }

    /// Returns the metadata that holds these tags.
    #[must_use]
    pub fn to_meta(&self) -> Vec<u8> {
        let mut meta = Vec::new();
        if !self.0.is_empty() {
            meta.extend_from_slice(MAGIC);
        }
        for part in self.0.iter().flat_map(|(key, value)| [key, value]) {
            meta.push(SEPARATOR);
            meta.extend_from_slice(part.as_bytes());
        }
        meta
    }

    /// Returns the value of a key.
    #[must_use]
    pub fn get(&self, key: &str) -> Option<&str> {
        self.0.get(key).map(String::as_str)
    }

    /// Sets the value of a key. Returns the value before.
    pub fn insert(&mut self, key: impl Into<String>, value: impl Into<String>) -> Option<String> {
        self.0.insert(key.into(), value.into())
    }

    /// Removes a key. Returns its value.
    pub fn remove(&mut self, key: &str) -> Option<String> {
        self.0.remove(key)
    }

    /// Iterates over keys and values, in the order of the keys.
    pub fn iter(&self) -> impl Iterator<Item = (&str, &str)> {
        self.0.iter().map(|(key, value)| (key.as_str(), value.as_str()))
    }
}

/// If a key occurs several times, its last value counts.
impl<K: Into<String>, V: Into<String>> FromIterator<(K, V)> for Tags {
    fn from_iter<I: IntoIterator<Item = (K, V)>>(tags: I) -> Self {
        Self(tags.into_iter().map(|(key, value)| (key.into(), value.into())).collect())
    }
}

/// Returns whether metadata holds tags, or nothing.
pub(crate) fn is_tags(meta: &[u8]) -> bool {
    let is_text = |string: &[u8]| string.is_ascii() || str::from_utf8(string).is_ok();
    let (mut strings, mut last) = (strings(meta), None);
    while let Some(key) = strings.next() {
        if last >= Some(key) || !is_text(key) || !strings.next().is_some_and(is_text) {
            return false;
        }
        last = Some(key);
    }
    meta.is_empty() || last.is_some()
}

/// Iterates over the tags in metadata: none if it holds something else.
pub(crate) fn pairs(meta: &[u8]) -> impl Iterator<Item = (&str, &str)> {
    let meta = if is_tags(meta) { meta } else { &[] };
    let mut texts = strings(meta).map_while(|string| str::from_utf8(string).ok());
    core::iter::from_fn(move || Some((texts.next()?, texts.next()?)))
}

/// Returns the value of a tag in metadata, if it holds tags.
pub(crate) fn get<'a>(meta: &'a [u8], key: &str) -> Option<&'a str> {
    let mut strings = strings(meta);
    loop {
        let (known, value) = (strings.next()?, strings.next()?);
        if known == key.as_bytes() {
            return str::from_utf8(value).ok().filter(|_| is_tags(meta));
        }
    }
}

/// Iterates over the keys and values in metadata, in turn: none without the magic bytes.
fn strings(meta: &[u8]) -> impl Iterator<Item = &[u8]> {
    let strings = meta.strip_prefix(MAGIC).and_then(|rest| rest.strip_prefix(&[SEPARATOR]));
    strings.into_iter().flat_map(|strings| strings.split(|byte| *byte == SEPARATOR))
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    /// Generates bytes that are tags, or almost.
    fn almost_tags() -> impl Strategy<Value = Vec<u8>> {
        let byte = prop_oneof![3 => Just(SEPARATOR), 3 => b'a'..b'd', 1 => any::<u8>()];
        (any::<bool>(), prop::collection::vec(byte, 0..12)).prop_map(|(marked, rest)| {
            let magic = if marked { MAGIC } else { &[] };
            [magic, rest.as_slice()].concat()
        })
    }

    /// Generates short strings of any characters.
    fn word() -> impl Strategy<Value = String> {
        prop::collection::vec(any::<char>(), 0..8).prop_map(String::from_iter)
    }

    proptest! {
        #[test]
        fn tags_survive_encoding(pairs in prop::collection::vec((word(), word()), 0..8)) {
            let tags: Tags = pairs.into_iter().collect();
            let meta = tags.to_meta();
            prop_assert!(super::pairs(&meta).eq(tags.iter()));
            prop_assert_eq!(Tags::from_meta(&meta), Some(tags));
        }

        #[test]
        fn foreign_bytes_are_canonical_or_no_tags(
            meta in prop_oneof![almost_tags(), any::<Vec<u8>>()],
        ) {
            match Tags::from_meta(&meta) {
                Some(tags) => prop_assert_eq!(&tags.to_meta(), &meta),
                None => prop_assert_eq!(pairs(&meta).count(), 0),
            }
            for key in ["", "a", "b"] {
                let found = pairs(&meta).find_map(|(known, value)| (known == key).then_some(value));
                prop_assert_eq!(get(&meta, key), found);
            }
        }

        #[test]
        fn text_is_no_tags(text in ".+") {
            prop_assert_eq!(Tags::from_meta(text.as_bytes()), None);
        }
    }

    #[test]
    fn metadata_without_canonical_form_is_no_tags() {
        let cases: [&[u8]; 9] = [
            b"zone=a",
            b"\xff",
            b"\xfftag",
            b"\xfftag\xff",
            b"\xfftag\xffzone",
            b"\xfftag\xffzone\xffa\xffport",
            b"\xfftag\xffzone\xffa\xffport\xff80",
            b"\xfftag\xffzone\xffa\xffzone\xffb",
            b"\xfftag\xffzone\xff\xc3",
        ];
        for meta in cases {
            assert_eq!(Tags::from_meta(meta), None, "{}", meta.escape_ascii());
            assert_eq!(pairs(meta).count(), 0, "{}", meta.escape_ascii());
        }
        assert_eq!(Tags::from_meta(b""), Some(Tags::new()));
        let empty = Tags::from_iter([("", "")]);
        assert_eq!(Tags::from_meta(b"\xfftag\xff\xff"), Some(empty));
    }
}
