//! Tags: string key-value pairs in a member's metadata.

use alloc::collections::BTreeMap;
use alloc::string::String;
use alloc::vec::Vec;

/// The byte before each key and value. It never occurs in UTF-8.
const SEPARATOR: u8 = 0xff;

/// The bytes before the first separator.
const MAGIC: &[u8] = b"\xfftag";

/// String key-value pairs that describe a member, such as `zone=a`.
///
/// Tags are stored in the member's metadata, so a member has either tags or raw metadata. Set them at startup with
/// [`Local::tags`](crate::Local::tags), or later with [`Node::set_tag`](crate::Node::set_tag). Other nodes read them
/// with [`Member::tag`](crate::Member::tag) and [`Member::tags`](crate::Member::tags).
///
/// # Encoding
///
/// An empty set of tags is encoded as empty metadata. Otherwise the metadata starts with the four bytes `ff 74 61 67`,
/// and each tag adds `ff`, its key, `ff` and its value. Keys and values are UTF-8, which never contains the byte `ff`.
/// Keys are unique and sorted by their bytes, so equal tags always have the same encoding.
///
/// Any other metadata is not interpreted as tags. Text such as JSON never starts with `ff`.
///
/// # Examples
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
    /// Creates an empty set of tags.
    #[must_use]
    pub const fn new() -> Self {
        Self(BTreeMap::new())
    }

    /// Decodes tags from metadata, or returns `None` if the metadata does not hold tags.
    #[must_use]
    pub fn from_meta(meta: &[u8]) -> Option<Self> {
        is_tags(meta).then(|| pairs(meta).collect())
    }

    /// Encodes the tags as metadata.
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

    /// Returns the value of a tag.
    #[must_use]
    pub fn get(&self, key: &str) -> Option<&str> {
        self.0.get(key).map(String::as_str)
    }

    /// Sets a tag and returns its previous value, if any.
    pub fn insert(&mut self, key: impl Into<String>, value: impl Into<String>) -> Option<String> {
        self.0.insert(key.into(), value.into())
    }

    /// Removes a tag and returns its value, if any.
    pub fn remove(&mut self, key: &str) -> Option<String> {
        self.0.remove(key)
    }

    /// Returns an iterator over the tags, sorted by key.
    pub fn iter(&self) -> impl Iterator<Item = (&str, &str)> {
        self.0.iter().map(|(key, value)| (key.as_str(), value.as_str()))
    }
}

/// If a key occurs more than once, its last value wins.
impl<K: Into<String>, V: Into<String>> FromIterator<(K, V)> for Tags {
    fn from_iter<I: IntoIterator<Item = (K, V)>>(tags: I) -> Self {
        Self(tags.into_iter().map(|(key, value)| (key.into(), value.into())).collect())
    }
}

/// Returns whether metadata is empty or a canonical encoding of tags.
pub(crate) fn is_tags(meta: &[u8]) -> bool {
    let is_text = |string: &[u8]| string.is_ascii() || str::from_utf8(string).is_ok();
    let mut strings = strings(meta);
    let mut last = None;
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
        let known = strings.next()?;
        let value = strings.next()?;
        if known == key.as_bytes() {
            return if is_tags(meta) { str::from_utf8(value).ok() } else { None };
        }
    }
}

/// Iterates over alternating keys and values. Yields nothing if the magic bytes are missing.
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
        fn tags_round_trip_through_metadata(pairs in prop::collection::vec((word(), word()), 0..8)) {
            let tags: Tags = pairs.into_iter().collect();
            let meta = tags.to_meta();
            prop_assert!(super::pairs(&meta).eq(tags.iter()));
            prop_assert_eq!(Tags::from_meta(&meta), Some(tags));
        }

        #[test]
        fn arbitrary_bytes_are_canonical_or_rejected(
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
        fn plain_text_is_not_parsed_as_tags(text in ".+") {
            prop_assert_eq!(Tags::from_meta(text.as_bytes()), None);
        }
    }

    #[test]
    fn non_canonical_encodings_are_rejected() {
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
