//! The agent's configuration, merged from flags, environment variables and the config file.
//!
//! A setting is declared in [`options`], gets its default in [`Settings::read`], and has a row in [`table`].

mod data_dir;
pub(crate) mod error;
mod file;
pub(crate) mod handler;
pub(crate) mod health;
pub(crate) mod health_check;
mod interface;
mod limits;
pub(crate) mod options;
mod table;
pub(crate) mod tags_file;
mod token;
pub(crate) mod transport;
mod warnings;

use std::collections::BTreeMap;
use std::ops::RangeInclusive;
use std::path::{Path, PathBuf};
use std::time::Duration;

use gossip_core::config::KeysConfig;
use gossip_core::lease::{Leases, Seat};
use gossip_tokio::seal::SealMode;
use gossip_tokio::{Config, SealKey};

use self::error::SettingsError;
use self::file::read_text;
use self::handler::Handler;
use self::health::HealthSettings;
use self::options::{AgentOptions, LogFormat, Profile};
use self::tags_file::TagChanges;
use self::token::Token;
use self::transport::{TlsSettings, Transport};
use crate::util::env::expand_tilde;
use crate::util::{key_file, socket_path};

/// The range of `max-pause`.
const MAX_PAUSE: RangeInclusive<Duration> = Duration::from_millis(1)..=Duration::from_hours(1);

/// The range of `isolation-timeout`.
const ISOLATION_TIMEOUT: RangeInclusive<Duration> = Duration::ZERO..=Duration::from_hours(30 * 24);

/// The name of the tags file in the data directory.
const TAGS_FILE: &str = "tags.json";

/// All settings of an agent, with their defaults.
#[derive(Debug, PartialEq)]
pub(crate) struct Settings {
    /// The path of the config file.
    pub(crate) config: Option<PathBuf>,
    /// With `interface`, this is the address that it selects.
    pub(crate) bind: String,
    pub(crate) advertise: Option<String>,
    pub(crate) interface: Option<String>,
    pub(crate) join: Vec<String>,
    pub(crate) discover: bool,
    pub(crate) cluster: String,
    /// The tags, with the node's name as `name`.
    pub(crate) tags: BTreeMap<String, String>,
    /// The given file, or else the one in the data directory.
    pub(crate) tags_file: Option<PathBuf>,
    /// The keys of tags in the file that are named like a setting.
    pub(crate) ambiguous_tags: Vec<String>,
    pub(crate) health: HealthSettings,
    pub(crate) profile: Profile,
    pub(crate) max_pause: Option<Duration>,
    pub(crate) isolation_timeout: Option<Duration>,
    pub(crate) connection_evidence: bool,
    pub(crate) datagram_budget: usize,
    pub(crate) limits: KeysConfig,
    pub(crate) key_file: Option<PathBuf>,
    /// The keys in the key file, the primary one first.
    pub(crate) keys: Vec<SealKey>,
    pub(crate) learn_keys: bool,
    /// `None` without a key file.
    pub(crate) seal: Option<SealMode>,
    pub(crate) insecure: bool,
    /// `None` for the default: UDP, and plain TCP for reliable delivery.
    pub(crate) transport: Option<Transport>,
    /// `None` if the agent is ephemeral.
    pub(crate) data_dir: Option<PathBuf>,
    /// Whether the `data-dir` setting is given.
    has_given_data_dir: bool,
    pub(crate) seat: Option<Seat>,
    pub(crate) lease_duration: Duration,
    pub(crate) socket: PathBuf,
    pub(crate) http: Option<String>,
    pub(crate) token: Option<Token>,
    /// Whether the file has a token.
    pub(crate) has_file_token: bool,
    pub(crate) dns: Option<String>,
    pub(crate) handlers: Vec<Handler>,
    pub(crate) log_format: LogFormat,
    pub(crate) log_level: String,
}

impl Settings {
    /// Reads the configuration. Flags and environment variables override the file.
    pub(crate) fn read(options: &AgentOptions) -> Result<Self, SettingsError> {
        let config = options.config.clone().map(expand_tilde);
        let file = config.as_deref().map(file::read).transpose()?.unwrap_or_default();
        let transport = Transport::read(options, &file)?;
        let profile = options.profile.or(file.profile).unwrap_or(Profile::Lan);
        let limits = limits::read(options, &file, preset(profile).keys)?;
        let health = HealthSettings::read(options, &file)?;
        let insecure = options.insecure.or(file.insecure).unwrap_or(false);
        let token = Token::read(options, &file, insecure)?;
        let options = options.clone();
        let ambiguous_tags = file::ambiguous_tags(&file);
        let file_tags = file.file_tags.into_iter().map(|(key, value)| (key.into_inner(), value));
        let tags = read_tags(&options.tags, file_tags.collect(), options.name, file.name)?;
        let join = addresses(options.join);
        let join = if join.is_empty() { addresses(file.join) } else { join };
        let mode = options.seal.or(file.seal);
        let key_file = named_file("key-file", options.key_file.or(file.key_file))?;
        if mode.is_some() && key_file.is_none() {
            return Err(SettingsError::NoKeys);
        }
        let seal = key_file.is_some().then(|| mode.unwrap_or_default());
        let keys = key_file.as_deref().map(read_keys).transpose()?.unwrap_or_default();
        let http = address([options.http, file.http]);
        // Every later message would quote the address.
        if http.as_ref().is_some_and(|address| address.contains('@')) {
            return Err(SettingsError::HttpCredentials);
        }
        let log_level =
            first_non_empty([options.log_level, file.log_level]).unwrap_or_else(|| "info".into());
        if log_level.parse::<tracing::Level>().is_err() {
            return Err(SettingsError::LogLevel(log_level));
        }
        let datagram_budget = options.datagram_budget.or(file.datagram_budget);
        let lease_duration = options.lease_duration.or(file.lease_duration);
        let tags_file = optional_path(options.tags_file.or(file.tags_file));
        let mut bind = address([options.bind, file.bind]).unwrap_or_else(|| "0.0.0.0:7946".into());
        let advertise = address([options.advertise, file.advertise]);
        let interface = address([options.interface, file.interface]);
        if let Some(interface) = &interface {
            if advertise.is_some() {
                return Err(SettingsError::InterfaceConflict);
            }
            bind = interface::bind_address(interface, &bind, &join)?.to_string();
        }
        let cluster = first_non_empty([options.cluster, file.cluster]).unwrap_or_default();
        let mut data_dir = optional_path(options.data_dir.or(file.data_dir));
        let has_given_data_dir = data_dir.is_some();
        if !has_given_data_dir && !options.ephemeral.or(file.ephemeral).unwrap_or(false) {
            data_dir = data_dir::default_path(&cluster, &bind, interface.as_deref())?;
        }
        Ok(Self {
            config,
            bind,
            advertise,
            interface,
            join,
            discover: options.discover.or(file.discover).unwrap_or(false),
            cluster,
            tags,
            tags_file: tags_file.or_else(|| Some(data_dir.as_ref()?.join(TAGS_FILE))),
            ambiguous_tags,
            health,
            profile,
            max_pause: read_duration("max-pause", options.max_pause.or(file.max_pause), MAX_PAUSE)?,
            isolation_timeout: read_duration(
                "isolation-timeout",
                options.isolation_timeout.or(file.isolation_timeout),
                ISOLATION_TIMEOUT,
            )?
            .filter(|timeout| !timeout.is_zero()),
            connection_evidence: options
                .connection_evidence
                .or(file.connection_evidence)
                .unwrap_or(true),
            datagram_budget: read_datagram_budget(profile, datagram_budget)?,
            limits,
            key_file,
            keys,
            learn_keys: options.learn_keys.or(file.learn_keys).unwrap_or(false),
            seal,
            insecure,
            transport,
            data_dir,
            has_given_data_dir,
            seat: options.seat.or(file.seat),
            lease_duration: lease_duration.map_or(Leases::DURATION, Into::into),
            socket: options
                .socket
                .or(file.socket)
                .map_or_else(socket_path::default_path, expand_tilde),
            http,
            has_file_token: file.token.is_some(),
            token,
            dns: address([options.dns, file.dns]),
            handlers: if options.handlers.is_empty() { file.handlers } else { options.handlers },
            log_format: options.log_format.or(file.log_format).unwrap_or(LogFormat::Text),
            log_level,
        })
    }

    /// Returns the data directory if it is the default one.
    pub(crate) fn default_data_dir(&self) -> Option<&Path> {
        self.data_dir.as_deref().filter(|_| !self.has_given_data_dir)
    }

    /// Reads the tags file. Without one, there are no changes.
    pub(crate) fn saved_tags(&self) -> Result<TagChanges, SettingsError> {
        self.tags_file.as_deref().map_or(Ok(TagChanges::default()), TagChanges::read)
    }

    /// Returns the configured token of the HTTP API.
    pub(crate) fn token(&self) -> Option<&str> {
        self.token.as_ref().map(|token| &*token.secret)
    }

    /// Returns the TLS settings, if the agent uses TLS.
    pub(crate) fn tls(&self) -> Option<&TlsSettings> {
        self.transport.as_ref()?.tls.as_ref()
    }

    /// Returns the configuration of the protocol.
    pub(crate) fn config(&self) -> Config {
        preset(self.profile).with(|config| {
            config.datagram_budget = self.datagram_budget;
            config.keys = self.limits.clone();
            config.detector.isolation_timeout = self.isolation_timeout;
            config.detector.connection_evidence = self.connection_evidence;
            let timeout = &mut config.detector.suspicion_timeout;
            *timeout = self.max_pause.unwrap_or_default().max(*timeout);
        })
    }
}

fn preset(profile: Profile) -> Config {
    match profile {
        Profile::Lan => Config::lan(),
        Profile::Wan => Config::wan(),
        Profile::Local => Config::local(),
    }
}

/// Returns the given datagram size if it is in range, or the default of the profile.
fn read_datagram_budget(profile: Profile, given: Option<usize>) -> Result<usize, SettingsError> {
    match given.unwrap_or(preset(profile).datagram_budget) {
        bytes @ 256..=65_000 => Ok(bytes),
        bytes => Err(SettingsError::DatagramBudget { bytes }),
    }
}

/// Returns the duration of a setting, if it is given and in its range.
fn read_duration(
    setting: &'static str,
    given: Option<humantime::Duration>,
    range: RangeInclusive<Duration>,
) -> Result<Option<Duration>, SettingsError> {
    match given.map(Duration::from) {
        Some(time) if !range.contains(&time) => {
            let [min, max] = [*range.start(), *range.end()].map(humantime::format_duration);
            Err(SettingsError::Duration { setting, time, bounds: format!("{min} to {max}") })
        }
        time => Ok(time),
    }
}

/// Returns the first value that is present and not blank.
fn first_non_empty<const N: usize>(texts: [Option<String>; N]) -> Option<String> {
    texts.into_iter().flatten().find(|text| !text.trim().is_empty())
}

fn address(texts: [Option<String>; 2]) -> Option<String> {
    first_non_empty(texts).map(|text| text.trim().into())
}

/// Splits comma-separated addresses, and trims each.
fn addresses(list: Vec<String>) -> Vec<String> {
    let texts = list.iter().flat_map(|text| text.split(','));
    texts.map(str::trim).filter(|text| !text.is_empty()).map(Into::into).collect()
}

/// Merges `KEY=VALUE` flags into the file's tags. The `name` tag comes from the flags, the file or the host name.
fn read_tags(
    given: &[String],
    mut tags: BTreeMap<String, String>,
    name: Option<String>,
    file_name: Option<String>,
) -> Result<BTreeMap<String, String>, SettingsError> {
    let file_name = first_non_empty([file_name, tags.remove("name")]);
    for tag in given.iter().flat_map(|list| split_tags(list)) {
        let (key, value) = tag.split_once('=').unwrap_or_default();
        if key.trim().is_empty() {
            return Err(SettingsError::Tag(tag.trim().into()));
        }
        tags.insert(key.trim().into(), value.trim().into());
    }
    let name = first_non_empty([name, tags.remove("name"), file_name]).unwrap_or_else(host_name);
    tags.insert("name".into(), name);
    Ok(tags)
}

/// Splits a list of tags at its commas. A piece without `=` continues the value before it.
fn split_tags(list: &str) -> Vec<String> {
    let mut tags: Vec<String> = Vec::new();
    for piece in list.split(',') {
        match tags.last_mut() {
            Some(tag) if !piece.contains('=') => *tag = format!("{tag},{piece}"),
            _ if piece.trim().is_empty() => {}
            _ => tags.push(piece.into()),
        }
    }
    for tag in &mut tags {
        tag.truncate(tag.trim_end_matches(|c: char| c == ',' || c.is_whitespace()).len());
    }
    tags
}

/// Returns a path unless it is empty.
fn optional_path(path: Option<PathBuf>) -> Option<PathBuf> {
    path.filter(|path| path != Path::new("")).map(expand_tilde)
}

/// Returns the path of a file of secrets. An empty one is a mistake, which must not count as no file.
fn named_file(
    setting: &'static str,
    path: Option<PathBuf>,
) -> Result<Option<PathBuf>, SettingsError> {
    match path {
        Some(path) if path == Path::new("") => Err(SettingsError::NoFile(setting)),
        path => Ok(path.map(expand_tilde)),
    }
}

fn read_keys(file: &Path) -> Result<Vec<SealKey>, SettingsError> {
    let ring = key_file::parse(&read_text(file)?);
    let ring = ring.map_err(|source| SettingsError::Keys { file: file.into(), source })?;
    Ok(ring.keys().to_vec())
}

fn host_name() -> String {
    rustix::system::uname().nodename().to_string_lossy().into_owned()
}

#[cfg(test)]
mod tests {
    use clap::Parser;

    use super::*;
    use crate::cli::{Cli, Command};

    pub(super) fn read(arguments: &[&str], file: &str) -> Result<Settings, SettingsError> {
        let config = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(config.path(), file).unwrap();
        let command = ["gossip", "agent", "--config", config.path().to_str().unwrap()];
        let Command::Agent(options) = Cli::parse_from([&command, arguments].concat()).command
        else {
            panic!("no agent")
        };
        Settings::read(&options)
    }

    #[test]
    fn flag_wins_over_name_in_file() {
        let file = "name = \"file\"\n[tags]\nzone = \"file\"\n";
        let settings = read(&["--tag", "name=flag, zone = flag,"], file).unwrap();
        let tags = [("name", "flag"), ("zone", "flag")];
        assert_eq!(settings.tags, tags.map(|(key, value)| (key.into(), value.into())).into());
        let tag = read(&[], "[tags]\nname = \"tag\"\n").unwrap();
        assert_eq!(tag.tags["name"], "tag");
        assert!(!read(&["--learn-keys=no"], "learn-keys = true").unwrap().learn_keys);
        assert!(read(&["--learn-keys"], "").unwrap().learn_keys);
    }

    #[test]
    fn comma_in_a_tag_value_is_kept() {
        let tags = read(&["--tag", ",roles=web,,db, ,zone=a"], "").unwrap().tags;
        assert_eq!((&*tags["roles"], &*tags["zone"]), ("web,,db", "a"));
        for arguments in [&["--tag", "db,zone=a"][..], &["--tag", "zone=a", "--tag", "db"]] {
            assert!(read(arguments, "").unwrap_err().to_string().starts_with("invalid tag `db`:"));
        }
    }

    #[test]
    fn datagram_budget_reaches_the_configuration() {
        let budget = |arguments, file| read(arguments, file).unwrap().config().datagram_budget;
        assert_eq!(budget(&[], ""), 1_200);
        assert_eq!(budget(&[], "datagram-budget = 256"), 256);
        assert_eq!(budget(&["--datagram-budget", "65000"], "datagram-budget = 256"), 65_000);
    }

    #[test]
    fn key_limits_reach_the_configuration_if_it_accepts_them() {
        let named = |keys: &KeysConfig| {
            [
                ("keys-max", keys.max as usize),
                ("keys-max-bytes", keys.max_bytes),
                ("keys-max-per-member", keys.max_per_member as usize),
                ("keys-max-bytes-per-member", keys.max_bytes_per_member),
                ("keys-max-value", keys.max_value),
            ]
        };
        let preset = Config::lan().keys;
        assert_eq!(read(&[], "").unwrap().config().keys, preset);
        for (name, _) in named(&preset) {
            let flag = format!("--{name}");
            let file = format!("{name} = 2000");
            let values = |arguments: &[&str]| named(&read(arguments, &file).unwrap().config().keys);
            assert!(values(&[]).contains(&(name, 2_000)));
            assert!(values(&[&flag, "3000"]).contains(&(name, 3_000)));
            for value in (0..usize::BITS).map(|bits| 1_usize << bits).chain([0]) {
                match read(&[&flag, &value.to_string()], "") {
                    Ok(settings) => settings.config().validate().unwrap(),
                    Err(error) => {
                        assert!(error.to_string().starts_with(&format!("invalid `{name}`")));
                    }
                }
            }
        }
    }

    #[test]
    fn health_checks_are_a_list_or_a_table_and_flags_win() {
        let kinds = |arguments, file| {
            let probes = read(arguments, file).map_err(|error| error.to_string())?.health.probes;
            Ok::<Vec<_>, String>(probes.values().map(|probe| probe.kind()).collect())
        };
        let list = "health = [\"a=tcp:a:1\", \"b=tcp:b:1\"]";
        let table = "[health]\na = \"http://a\"";
        assert_eq!(kinds(&["--health", "b=exec:true"], list).unwrap(), ["tcp", "exec"]);
        assert_eq!(kinds(&[], table).unwrap(), ["http"]);
        for (arguments, file, problem) in [
            (&["--health", "a=exec:a", "--health", "a=exec:b"][..], "", "`a` has two checks"),
            (
                &[],
                "[health]\nlog-level = \"info\"",
                "if you meant the setting, move it above [health]",
            ),
            (&["--health-interval", "0s"], "", "expected 10ms to 1h"),
            (&[], "health = \"a=tcp:a:1\"", "expected a list, as in health = ["),
            (&[], "[health]\na = \"udp:a:1\"", "the check of `a` must start with"),
        ] {
            let error = kinds(arguments, file).unwrap_err();
            assert!(error.contains(problem), "{error}");
        }
    }

    #[test]
    fn max_pause_only_raises_the_suspicion_timeout() {
        let timeout = |arguments, file| {
            read(arguments, file).map(|it| it.config().detector.suspicion_timeout.as_millis())
        };
        assert_eq!(timeout(&[], "").unwrap(), 750);
        assert_eq!(timeout(&[], "max-pause = \"10s\"").unwrap(), 10_000);
        assert_eq!(timeout(&["--max-pause", "5s", "--profile", "wan"], "").unwrap(), 7_500);
        let error = timeout(&["--max-pause", "2h"], "").unwrap_err().to_string();
        assert_eq!(error, "invalid `max-pause`: 2h is out of range; expected 1ms to 1h");
    }

    #[test]
    fn voter_warns_of_a_lease_too_short_for_max_pause() {
        let warning = |arguments: &[&str]| {
            let warnings = read(arguments, "").unwrap().warnings(&TagChanges::default());
            warnings.into_iter().find(|text| text.contains("`max-pause`"))
        };
        let text = warning(&["--seat=0/3", "--max-pause=10s"]).unwrap();
        assert!(text.contains("above 500ms") && text.contains("`lease-duration` to 80s"), "{text}");
        let text = warning(&["--seat=0/3", "--max-pause=8m"]).unwrap();
        assert!(text.contains("no `lease-duration` is long enough"), "{text}");
        assert_eq!(warning(&["--seat=0/3", "--max-pause=10s", "--lease-duration=80s"]), None);
        assert_eq!(warning(&["--seat=0/3"]), None);
        assert_eq!(warning(&["--max-pause=10s"]), None);
    }

    #[test]
    fn isolation_timeout_reaches_the_configuration() {
        let timeout = |arguments, file| {
            read(arguments, file).map(|it| it.config().detector.isolation_timeout)
        };
        let sample = include_str!("../../packaging/agent.toml");
        assert_eq!(timeout(&[], "").unwrap(), None);
        assert_eq!(timeout(&[], sample).unwrap(), Some(Duration::from_secs(30)));
        assert_eq!(timeout(&["--isolation-timeout", "0s"], sample).unwrap(), None);
        let error = timeout(&["--isolation-timeout", "721h"], "").unwrap_err().to_string();
        assert!(error.ends_with("expected 0s to 30days"), "{error}");
    }

    #[test]
    fn connection_evidence_reaches_the_configuration() {
        let is_on =
            |arguments, file| read(arguments, file).unwrap().config().detector.connection_evidence;
        assert!(is_on(&[], ""));
        assert!(!is_on(&[], "connection-evidence = false"));
        assert!(!is_on(&["--connection-evidence=no"], "connection-evidence = true"));
    }

    #[test]
    fn whitespace_is_trimmed_and_empty_values_are_unset() {
        let file = "bind = \" \"\njoin = [\"a, \", \"\"]\nhttp = \"\"\ntoken = \"secret\\n\"\n";
        let settings = read(&["--join", " ,", "--token", ""], file).unwrap();
        assert_eq!((&*settings.bind, &*settings.join), ("0.0.0.0:7946", &["a".to_owned()][..]));
        assert_eq!((settings.http.as_deref(), settings.token()), (None, Some("secret")));
    }

    #[test]
    fn empty_data_dir_is_unset() {
        assert_eq!(read(&["--ephemeral"], "data-dir = \"\"").unwrap().data_dir, None);
    }

    #[test]
    fn unusable_token_is_kept_with_warning() {
        for (token, is_usable) in [("schlüssel", false), ("a\nb", false), ("a\tb c~", true)] {
            let settings = read(&["--token", token], "").unwrap();
            assert_eq!(settings.token(), Some(token));
            let warns = settings
                .warnings(&TagChanges::default())
                .iter()
                .any(|text| text.contains("printable ASCII"));
            assert_eq!(warns, !is_usable, "{token}");
        }
    }

    #[test]
    fn tilde_is_the_home_directory() {
        let settings = read(&[], "data-dir = \"~/gossip\"\nsocket = \"~a/~\"\n").unwrap();
        assert_eq!(settings.data_dir, std::env::home_dir().map(|home| home.join("gossip")));
        assert_eq!(settings.socket, Path::new("~a/~"));
    }
}
