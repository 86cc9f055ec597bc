//! Reports which limit refuses a write. It is separate from the write path, so that it is linked only if it is used.

use core::fmt::{self, Display};

use super::usage::{Limits, Usage};
use super::{Scope, Store};

/// The [`KeysConfig`](crate::KeysConfig) limit that a write would exceed.
///
/// Returned by [`Keys::exceeded_limit`](crate::Keys::exceeded_limit). It displays as, for example, ``key limit reached:
/// this member owns 1,024 keys (`keys.max_per_member`)``.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
#[non_exhaustive]
pub struct KeyLimit {
    /// The name of the setting: `keys.max`, `keys.max_bytes`, `keys.max_per_member` or `keys.max_bytes_per_member`.
    pub setting: &'static str,
    /// The configured limit, in keys or bytes.
    pub value: usize,
    /// The scope in which this member has used up its quota, or `None` for a cluster-wide limit.
    pub scope: Option<Scope>,
    counts_bytes: bool,
}

impl Display for KeyLimit {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (subject, unit) = match (self.scope, self.counts_bytes) {
            (None, false) => ("the cluster has its maximum of", "key"),
            (None, true) => ("the keys of the cluster would exceed", "byte"),
            (Some(Scope::Own), false) => ("this member owns", "key"),
            (Some(Scope::Own), true) => ("the keys that this member owns would exceed", "byte"),
            (Some(Scope::Shared), false) => ("this member has created", "shared key"),
            (Some(Scope::Shared), true) => {
                ("the shared keys that this member created would exceed", "byte")
            }
        };
        let value = Thousands(self.value);
        let plural = if self.value == 1 { "" } else { "s" };
        write!(f, "key limit reached: {subject} {value} {unit}{plural} (`{}`)", self.setting)
    }
}

impl core::error::Error for KeyLimit {}

/// A number with thousands separators.
struct Thousands(usize);

impl Display for Thousands {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match (self.0 / 1_000, self.0 % 1_000) {
            (0, low) => write!(f, "{low}"),
            (high, low) => write!(f, "{},{low:03}", Self(high)),
        }
    }
}

impl Store {
    /// Returns the limit for which [`set`](Self::set) refuses a key with a value of this length.
    pub(crate) fn exceeded_limit(&self, scope: Scope, key: &[u8], len: usize) -> Option<KeyLimit> {
        let slot = self.find(self.writer_id(scope), key);
        let before = self.usage_at(slot);
        let after = Usage { keys: 1, bytes: key.len() + len };
        if after.fits(before) {
            return None;
        }
        let check = |used: Usage, limit: Usage, configured: Usage, scope, [keys, bytes]: [_; 2]| {
            let used = used - before + after;
            let counts_bytes = used.keys <= limit.keys;
            let setting = if counts_bytes { bytes } else { keys };
            let value = if counts_bytes { configured.bytes } else { configured.keys };
            (!used.fits(limit)).then_some(KeyLimit { setting, value, scope, counts_bytes })
        };
        let Limits { store, owner } = self.limits;
        if let Some(limit) = check(self.usage, store, store, None, ["keys.max", "keys.max_bytes"]) {
            return Some(limit);
        }
        let used = self.quota_usage(scope, slot)?;
        let settings = ["keys.max_per_member", "keys.max_bytes_per_member"];
        check(used, self.quota(scope, key), owner, Some(scope), settings)
    }
}
