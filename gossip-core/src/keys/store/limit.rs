//! Reports which limit refuses a write. It is separate from the write path, so that it is linked only if it is used.

use core::fmt::{self, Display};

use super::usage::{Limits, Pool, Pools, Usage};
use super::{Scope, Store};
use crate::CommandError;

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
    /// [`Scope::Own`] if this member has used up its quota, or `None` for a cluster-wide limit.
    pub scope: Option<Scope>,
    counts_bytes: bool,
}

impl Display for KeyLimit {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (subject, unit) = match (self.scope, self.counts_bytes) {
            (None, false) => ("the cluster has its maximum of", "key"),
            (None, true) => ("the keys of the cluster would exceed", "byte"),
            (Some(_), false) => ("this member owns", "key"),
            (Some(_), true) => ("the keys that this member owns would exceed", "byte"),
        };
        let value = Thousands(self.value);
        let plural = if self.value == 1 { "" } else { "s" };
        write!(f, "key limit reached: {subject} {value} {unit}{plural} (`{}`)", self.setting)
    }
}

impl core::error::Error for KeyLimit {}

/// The first write that [`Keys::check_shared`](crate::Keys::check_shared) finds would fail.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct RefusedWrite<'a> {
    /// The key.
    pub key: &'a [u8],
    /// The error that [`Node::set_key`](crate::Node::set_key) would return.
    pub error: CommandError,
    /// The exceeded limit, if the error is [`CommandError::StoreFull`].
    pub limit: Option<KeyLimit>,
}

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

/// The usage that earlier writes of a dry run would have led to.
#[derive(Clone, Copy)]
pub(crate) struct DryRun {
    usage: Pools,
    /// The limit of each pool.
    max: Usage,
}

impl Store {
    /// Returns the limit for which [`set`](Self::set) refuses a key with a value of this length.
    pub(crate) fn exceeded_limit(&self, scope: Scope, key: &[u8], len: usize) -> Option<KeyLimit> {
        self.try_write(&mut self.dry_run(), scope, key, len)
    }

    /// Returns the usage of the limit that is nearest to refusing a local write, in percent, rounded down.
    pub(crate) fn usage_percent(&self) -> usize {
        let max = self.limits.store;
        let ratios =
            self.usage.iter().flat_map(|used| [(used.keys, max.keys), (used.bytes, max.bytes)]);
        // A limit of 0 is always reached.
        let percent = |(used, max)| (100 * used as u64).checked_div(max as u64).unwrap_or(100);
        ratios.map(percent).max().unwrap_or(0) as usize
    }

    pub(crate) fn dry_run(&self) -> DryRun {
        DryRun { usage: self.usage, max: self.limits.store }
    }

    /// Returns a dry run that may use the headroom, as the cluster that made an export may have done.
    pub(crate) fn import_dry_run(&self) -> DryRun {
        DryRun { usage: self.usage, max: self.replica_limits.store }
    }

    /// Adds a key that the dry run has not written yet. Returns the limit that would refuse it.
    pub(crate) fn try_write(
        &self,
        run: &mut DryRun,
        scope: Scope,
        key: &[u8],
        len: usize,
    ) -> Option<KeyLimit> {
        let before = self.usage_at(self.find(self.writer_id(scope), key));
        let after = Usage { keys: 1, bytes: key.len() + len };
        let total = &mut run.usage[Pool::of(scope == Scope::Shared, key) as usize];
        *total = *total - before + after;
        if after.fits(before) {
            return None;
        }
        let check = |used: Usage, limit: Usage, configured: Usage, scope, [keys, bytes]: [_; 2]| {
            let counts_bytes = used.keys <= limit.keys;
            let setting = if counts_bytes { bytes } else { keys };
            let value = if counts_bytes { configured.bytes } else { configured.keys };
            (!used.fits(limit)).then_some(KeyLimit { setting, value, scope, counts_bytes })
        };
        let Limits { store, owner } = self.limits;
        if let Some(limit) = check(*total, run.max, store, None, ["keys.max", "keys.max_bytes"]) {
            return Some(limit);
        }
        if scope == Scope::Shared {
            return None;
        }
        let settings = ["keys.max_per_member", "keys.max_bytes_per_member"];
        check(self.own_usage() - before + after, self.quota(key), owner, Some(scope), settings)
    }
}

#[cfg(test)]
mod tests {
    use alloc::vec;
    use alloc::vec::Vec;

    use crate::util::rng::Rng;
    use crate::{Config, Epoch, Instant, Local, Node, NodeId, Scope};

    fn node(id: u32, config: &Config) -> Node<u32> {
        let local = Local::new(NodeId::from_u128(u128::from(id) << 96), Epoch::default(), id);
        Node::new(Instant::ORIGIN, local, config.clone(), [id as u8; 32]).unwrap()
    }

    /// Returns writes of distinct keys from a small set, so that series overlap.
    fn random_writes(rng: &mut Rng) -> Vec<([u8; 1], Vec<u8>)> {
        let first = rng.below(12);
        (0..rng.below(10)).map(|n| ([(first + n) as u8 % 12], vec![0; rng.below(420)])).collect()
    }

    #[test]
    fn dry_run_predicts_the_first_refused_write() {
        let now = Instant::ORIGIN;
        let mut config = Config::lan();
        config.keys.max = 9;
        config.keys.max_bytes = 2_000;
        config.keys.max_value = 400;
        let mut settings = Vec::new();
        for seed in 0..=255 {
            let mut rng = Rng::new(&[seed; 32], "writes");
            // The store holds another member's keys, own keys and tombstones.
            let mut other = node(2, &config);
            let mut node = node(1, &config);
            for (key, value) in random_writes(&mut rng) {
                _ = other.set_key(now, Scope::Shared, &key, &value, None);
            }
            let mut saved = Vec::new();
            other.export_shared_keys(now, &mut saved);
            node.restore_shared_keys(now, &saved, Default::default()).unwrap();
            for _ in 0..4 {
                _ = node.remove_key(now, Scope::Shared, &[rng.below(12) as u8]);
                let writes = random_writes(&mut rng);
                let series = writes.iter().map(|(key, value)| (&key[..], &value[..]));
                let predicted = node.keys().check_shared(series.clone()).err();
                let refused = series.clone().find_map(|(key, value)| {
                    let error = node.set_key(now, Scope::Shared, key, value, None).err()?;
                    Some((key, error))
                });
                assert_eq!(predicted.map(|it| (it.key, it.error)), refused, "seed {seed}");
                settings.extend(predicted.and_then(|it| Some(it.limit?.setting)));
            }
        }
        settings.sort_unstable();
        settings.dedup();
        assert_eq!(settings.len(), 2, "each limit must occur: {settings:?}");
    }
}
