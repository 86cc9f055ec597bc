//! The settings of health checks.

use std::collections::BTreeMap;
use std::ops::RangeInclusive;
use std::time::Duration;

use super::error::SettingsError;
use super::health_check::{Check, Probe};
use super::options::AgentOptions;
use super::read_duration;

/// Maximum number of checks.
const MAX_CHECKS: usize = 64;

/// The range of the interval and the timeout.
const TIMES: RangeInclusive<Duration> = Duration::from_millis(10)..=Duration::from_hours(1);

/// The health checks of an agent.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct HealthSettings {
    /// Keyed by tag.
    pub(crate) probes: BTreeMap<String, Probe>,
    /// Time from the end of a run to the next one.
    pub(crate) interval: Duration,
    pub(crate) timeout: Duration,
}

impl HealthSettings {
    /// Adds the checks of the flags to those of the file. A flag replaces the file's check of its tag.
    pub(super) fn read(options: &AgentOptions, file: &AgentOptions) -> Result<Self, SettingsError> {
        let flags = options.health.iter().map(|text| text.parse()).collect::<Result<_, _>>()?;
        let mut probes = by_tag(file.file_health.clone())?;
        probes.extend(by_tag(flags)?);
        if probes.len() > MAX_CHECKS {
            return Err(SettingsError::TooManyChecks { limit: MAX_CHECKS });
        }
        let interval = read_duration(
            "health-interval",
            options.health_interval.or(file.health_interval),
            TIMES,
        )?;
        let timeout =
            read_duration("health-timeout", options.health_timeout.or(file.health_timeout), TIMES)?;
        Ok(Self {
            probes,
            interval: interval.unwrap_or(Duration::from_secs(1)),
            timeout: timeout.unwrap_or(Duration::from_secs(2)),
        })
    }
}

fn by_tag(checks: Vec<Check>) -> Result<BTreeMap<String, Probe>, SettingsError> {
    let mut probes = BTreeMap::new();
    for Check { tag, probe } in checks {
        if probes.insert(tag.clone(), probe).is_some() {
            return Err(SettingsError::DuplicateCheck(tag));
        }
    }
    Ok(probes)
}
