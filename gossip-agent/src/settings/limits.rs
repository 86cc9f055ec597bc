//! The limits of the key-value store.

use gossip_core::config::KeysConfig;

use super::error::SettingsError;
use super::options::AgentOptions;
use crate::api_types::Bytes;

/// Applies the configured limits to those of a preset.
pub(super) fn read(
    options: &AgentOptions,
    file: &AgentOptions,
    mut keys: KeysConfig,
) -> Result<KeysConfig, SettingsError> {
    if let Some(value) = options.keys_max.or(file.keys_max) {
        keys.max = in_range("keys-max", value, 0, 1 << 24)? as u32;
    }
    if let Some(value) = options.keys_max_bytes.or(file.keys_max_bytes) {
        keys.max_bytes = in_range("keys-max-bytes", value, 0, 1 << 40)?;
    }
    if let Some(value) = options.keys_max_per_member.or(file.keys_max_per_member) {
        keys.max_per_member = in_range("keys-max-per-member", value, 1, 1 << 20)? as u32;
    }
    if let Some(value) = options.keys_max_bytes_per_member.or(file.keys_max_bytes_per_member) {
        keys.max_bytes_per_member = in_range("keys-max-bytes-per-member", value, 1 << 10, 1 << 40)?;
    }
    if let Some(value) = options.keys_max_value.or(file.keys_max_value) {
        keys.max_value = in_range("keys-max-value", value, 1, Bytes::MAX_LEN as u64)?;
    }
    Ok(keys)
}

fn in_range(
    setting: &'static str,
    value: usize,
    min: u64,
    max: u64,
) -> Result<usize, SettingsError> {
    if (min..=max).contains(&(value as u64)) {
        Ok(value)
    } else {
        Err(SettingsError::Limit { setting, value, min, max })
    }
}
