//! The syntax of a health check: `TAG=tcp:HOST:PORT`, `TAG=http://…` or `TAG=exec:COMMAND`.

use std::num::NonZeroU16;
use std::str::FromStr;

use gossip_tokio::error::AmbiguousHost;
use hyper::Uri;
use hyper::http::uri::Authority;

/// A health check, and the tag that depends on it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Check {
    pub(crate) tag: String,
    pub(crate) probe: Probe,
}

/// The test that a service has to pass.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Probe {
    /// `HOST:PORT` accepts a connection.
    Tcp(String),
    /// `HOST:PORT` answers a GET of the URL with a status of 200 to 399.
    Http { address: String, url: Uri },
    /// The shell command exits with status 0.
    Exec(String),
}

/// An invalid health check. It quotes only the tag, because a URL or a command may hold a secret.
#[derive(Debug, thiserror::Error)]
pub(crate) enum ParseCheckError {
    #[error("a check needs a tag, as in api=tcp:127.0.0.1:8080")]
    NoTag,
    #[error("the check of `{tag}` {problem}")]
    Invalid { tag: String, problem: &'static str },
}

impl Check {
    pub(crate) fn new(tag: &str, probe: &str) -> Result<Self, ParseCheckError> {
        let tag = tag.trim().to_owned();
        // In `http://host/?a=b` and `exec:a=b`, the text before `=` is not a tag.
        if tag.is_empty() || tag.contains("://") || tag.starts_with("exec:") {
            return Err(ParseCheckError::NoTag);
        }
        if tag == "name" {
            let problem = "would withdraw the agent's name: use the tag of a service";
            return Err(ParseCheckError::Invalid { tag, problem });
        }
        match Probe::parse(probe.trim()) {
            Ok(probe) => Ok(Self { tag, probe }),
            Err(problem) => Err(ParseCheckError::Invalid { tag, problem }),
        }
    }
}

impl FromStr for Check {
    type Err = ParseCheckError;

    fn from_str(text: &str) -> Result<Self, ParseCheckError> {
        let (tag, probe) = text.split_once('=').ok_or(ParseCheckError::NoTag)?;
        Self::new(tag, probe)
    }
}

impl Probe {
    /// Returns `tcp`, `http` or `exec`.
    pub(crate) fn kind(&self) -> &'static str {
        match self {
            Self::Tcp(_) => "tcp",
            Self::Http { .. } => "http",
            Self::Exec(_) => "exec",
        }
    }

    fn parse(text: &str) -> Result<Self, &'static str> {
        let (kind, rest) = text.split_once(':').unwrap_or_default();
        match (kind.to_ascii_lowercase().as_str(), rest.trim()) {
            ("tcp", rest) => {
                let address = rest.trim_start_matches("//").parse().ok();
                address_of(address.as_ref(), None).map(Self::Tcp)
            }
            ("http", rest)
                if rest.split(',').skip(1).any(|piece| piece.parse::<Check>().is_ok()) =>
            {
                Err("contains a second check: repeat --health instead of using commas")
            }
            ("http", rest) if rest.starts_with("//") => {
                let url: Uri = text.parse().or(Err("has an invalid URL"))?;
                Ok(Self::Http { address: address_of(url.authority(), Some(80))?, url })
            }
            ("exec", "") => Err("has no command"),
            ("exec", command) => Ok(Self::Exec(command.into())),
            ("https", _) => Err("does not support TLS: use exec:curl --fail https://…"),
            _ => Err("must start with tcp:, http:// or exec:"),
        }
    }
}

/// Returns `HOST:PORT`.
fn address_of(authority: Option<&Authority>, default: Option<u16>) -> Result<String, &'static str> {
    const INCOMPLETE: &str = "needs a host and a port, as in 127.0.0.1:8080";
    let authority = authority.ok_or(INCOMPLETE)?;
    let host = authority.host();
    let Some(port) = authority.as_str().strip_prefix(host).filter(|rest| !rest.contains('@'))
    else {
        return Err("does not support credentials: use exec:curl --fail --user …");
    };
    let port = match port.strip_prefix(':') {
        Some(port) => port.parse().ok().map(NonZeroU16::get),
        None => default,
    };
    if host.is_empty() {
        return Err(INCOMPLETE);
    }
    let port = port.ok_or(INCOMPLETE)?;
    let address = format!("{host}:{port}");
    let ambiguous = "has an invalid IP address: use four numbers without leading zeros";
    AmbiguousHost::check(&address).or(Err(ambiguous))?;
    Ok(address)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn probe(text: &str) -> Probe {
        text.parse::<Check>().unwrap().probe
    }

    #[test]
    fn checks_are_parsed_as_people_type_them() {
        for text in ["api=tcp:db:5432", " api = TCP: db:5432\r", "api=tcp://db:5432"] {
            assert_eq!(text.parse::<Check>().unwrap(), Check::new("api", "tcp:db:5432").unwrap());
        }
        assert_eq!(probe("api=tcp:[::1]:80"), Probe::Tcp("[::1]:80".into()));
        assert_eq!(probe("api=exec: A=1 ./a, b"), Probe::Exec("A=1 ./a, b".into()));
        let url = "http://web/health?full=1";
        let expected = Probe::Http { address: "web:80".into(), url: url.parse().unwrap() };
        assert_eq!(probe(&format!("api={url}")), expected);
    }

    #[test]
    fn errors_name_the_problem_and_no_secret() {
        for (text, problem) in [
            ("tcp:db:1", "needs a tag"),
            ("=tcp:db:1", "needs a tag"),
            ("http://db/?secret=1", "needs a tag"),
            ("exec:secret=1 ./a", "needs a tag"),
            ("name=tcp:db:1", "the agent's name"),
            ("api=db:1", "must start with"),
            ("api=http://a/,db=tcp:db:1", "repeat --health"),
            ("api=http:8080", "must start with"),
            ("api=tcp:8080", "a host and a port"),
            ("api=tcp::8080", "a host and a port"),
            ("api=tcp:db:0", "a host and a port"),
            ("api=tcp:::1:80", "a host and a port"),
            ("api=http://db:70000/", "a host and a port"),
            ("api=tcp:127.0.0.010:1", "invalid IP address"),
            ("api=http://a b/", "invalid URL"),
            ("api=http://db:secret@db/", "credentials"),
            ("api=https://db/", "does not support TLS"),
            ("api=exec: ", "no command"),
        ] {
            let error = text.parse::<Check>().unwrap_err().to_string();
            assert!(error.contains(problem) && !error.contains("secret"), "{text}: {error}");
        }
    }
}
