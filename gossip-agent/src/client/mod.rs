//! Requests to an agent: HTTP over its control socket or over TCP, with JSON in and out.

mod error;
mod local;
mod messages;

use std::fmt::{self, Display};
use std::io;
use std::path::PathBuf;
use std::time::Duration;

use gossip_tokio::error::AmbiguousHost;
use http_body_util::{BodyExt, Full};
use hyper::body::{Bytes, Incoming};
use hyper::client::conn::http1;
use hyper::header::{ACCEPT, AUTHORIZATION, CONTENT_TYPE, HOST};
use hyper::{Method, Request, Response, StatusCode};
use hyper_util::rt::TokioIo;
use percent_encoding::{NON_ALPHANUMERIC, utf8_percent_encode};
use serde::Serialize;
use serde::de::DeserializeOwned;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::{TcpStream, UnixStream};
use tokio::time::timeout;

pub(crate) use self::error::{CliError, CliResult};
use self::messages::Messages;
use crate::api_types::{Failure, Info, MAX_READINESS_WAIT, Member, Ready};
use crate::cli::{ClientOptions, Stale};
use crate::util::socket_path;

/// Timeout for connecting to an agent.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);

/// Timeout for the start of a GET response, which may involve querying all members, and for each chunk of a body.
const READ_TIMEOUT: Duration = Duration::from_secs(10);

/// Timeout for the start of any other response, such as a join or leave. Streams send keep-alives more often.
const COMMAND_TIMEOUT: Duration = Duration::from_secs(60);

/// Maximum size of a response, or of one line of a stream, in bytes.
const MAX_RESPONSE_LEN: usize = 256 << 20;

/// The control address of an agent.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Address {
    Socket(PathBuf),
    /// Host and port.
    Http(String),
}

impl Display for Address {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Socket(path) => Display::fmt(&path.display(), f),
            Self::Http(host) => write!(f, "http://{host}"),
        }
    }
}

impl Address {
    /// Reads the option `--agent`: a path, or an address with or without `http://`.
    fn read(text: &str) -> CliResult<Self> {
        if text.starts_with("https://") {
            let advice =
                "the agent does not serve HTTPS: use http://, or forward its socket with `ssh -L`";
            return Err(CliError::Usage(advice.to_owned()));
        }
        let host = match text.strip_prefix("http://") {
            Some(rest) => rest.trim_end_matches('/'),
            None if text.contains(':') && !text.contains('/') => text,
            None => return Ok(Self::Socket(text.into())),
        };
        AmbiguousHost::check(host).map_err(|error| CliError::Usage(format!("{text}: {error}")))?;
        if !host.contains(':') {
            return Err(CliError::Usage(format!("{text} has no port: try http://{host}:7980")));
        }
        Ok(Self::Http(host.to_owned()))
    }
}

/// The body of a request.
pub(crate) enum Body {
    None,
    Raw(Vec<u8>),
    Json(String),
}

impl Body {
    pub(crate) fn json(value: &impl Serialize) -> Self {
        Self::Json(serde_json::to_string(value).expect("the types of the API are JSON"))
    }
}

/// Returns a text percent-encoded for a path or a query.
pub(crate) fn url_encode(text: &str) -> impl Display {
    utf8_percent_encode(text, NON_ALPHANUMERIC)
}

/// A client of one agent. Each request has a connection of its own.
#[derive(Clone)]
pub(crate) struct Client {
    address: Address,
    token: Option<String>,
    /// How to treat an agent that is not ready, if the requests depend on that.
    gate: Option<Stale>,
}

impl Client {
    pub(crate) fn new(common: &ClientOptions) -> CliResult<Self> {
        let address = match &common.agent {
            Some(text) => Address::read(text)?,
            None => Address::Socket(socket_path::find()),
        };
        // A token read from a file may have a trailing newline, which the agent also trims.
        let token = common.token.as_ref().map(|token| token.trim_end().to_owned());
        Ok(Self { address, token, gate: None })
    }

    /// Returns a client for requests that the agent holds back until it is ready.
    pub(crate) fn gated(common: &ClientOptions, stale: Stale) -> CliResult<Self> {
        Ok(Self { gate: Some(stale), ..Self::new(common)? })
    }

    /// Returns the members, even if the agent is not ready.
    pub(crate) async fn members(&self, info: &Info) -> CliResult<Vec<Member>> {
        // An agent of 0.1.4, which may still run after an upgrade, rejects the parameter.
        let is_open = info.ready || info.version.starts_with("0.1.");
        self.get(if is_open { "/v1/members" } else { "/v1/members?stale=true" }).await
    }

    /// Returns whether the agent is ready, apart from a vote.
    pub(crate) async fn has_joined(&self) -> CliResult<bool> {
        let unavailable = [StatusCode::SERVICE_UNAVAILABLE];
        let answer =
            self.request_unless::<Ready>(&unavailable, Method::GET, "/v1/ready?voting=false");
        Ok(answer.await?.is_ok())
    }

    pub(crate) fn address(&self) -> &Address {
        &self.address
    }

    /// Sends a GET request and parses the JSON response.
    pub(crate) async fn get<T: DeserializeOwned>(&self, path: &str) -> CliResult<T> {
        self.request_json(Method::GET, path, Body::None).await
    }

    /// Sends a request and parses the JSON response.
    pub(crate) async fn request_json<T: DeserializeOwned>(
        &self,
        method: Method,
        path: &str,
        body: Body,
    ) -> CliResult<T> {
        self.parse(&self.request(method, path, body).await?)
    }

    /// Sends a request without a body. If the status is one of `expected`, the inner error holds the agent's reason.
    pub(crate) async fn request_unless<T: DeserializeOwned>(
        &self,
        expected: &[StatusCode],
        method: Method,
        path: &str,
    ) -> CliResult<Result<T, String>> {
        let response = self.send(method, path, Body::None).await?;
        let status = response.status();
        if expected.contains(&status) {
            // The status decides, even if the body is lost.
            let failure = serde_json::from_slice(&self.read(response).await.unwrap_or_default());
            return Ok(Err(failure.map_or(status.to_string(), |it: Failure| it.error)));
        }
        let bytes = self.read(self.successful(response).await?).await?;
        self.parse(&bytes).map(Ok)
    }

    /// Sends a request and returns the response body.
    pub(crate) async fn request(
        &self,
        method: Method,
        path: &str,
        body: Body,
    ) -> CliResult<Vec<u8>> {
        let response = self.send(method, path, body).await?;
        self.read(self.successful(response).await?).await
    }

    /// Opens a stream of messages with a GET request.
    pub(crate) async fn get_stream(&self, path: &str) -> CliResult<Messages> {
        self.stream(Method::GET, path, Body::None).await
    }

    /// Opens a stream of messages.
    pub(crate) async fn stream(
        &self,
        method: Method,
        path: &str,
        body: Body,
    ) -> CliResult<Messages> {
        let response = self.send(method, path, body).await?;
        Ok(Messages::new(self.clone(), self.successful(response).await?))
    }

    fn parse<T: DeserializeOwned>(&self, json: &[u8]) -> CliResult<T> {
        serde_json::from_slice(json).map_err(|error| self.invalid_response(error))
    }

    /// Reads a response body.
    async fn read(&self, response: Response<Incoming>) -> CliResult<Vec<u8>> {
        let mut body = response.into_body();
        let mut bytes = Vec::new();
        while let Some(frame) =
            timeout(READ_TIMEOUT, body.frame()).await.map_err(|_| self.timeout_error())?
        {
            let frame = frame.map_err(|_| self.closed_error())?;
            bytes.extend(frame.into_data().unwrap_or_default());
            if bytes.len() > MAX_RESPONSE_LEN {
                return Err(self.invalid_response("the response is too large"));
            }
        }
        Ok(bytes)
    }

    async fn send(&self, method: Method, path: &str, body: Body) -> CliResult<Response<Incoming>> {
        let request = self.prepare(method, path, body)?;
        let response = self.transmit(request.clone()).await?;
        match self.local_agent(&response).await {
            Some(local) => local.transmit(request).await,
            None => Ok(response),
        }
    }

    /// Sends a request once. Over TCP, the response's extensions have the peer's address.
    async fn transmit(&self, request: Request<Full<Bytes>>) -> CliResult<Response<Incoming>> {
        match &self.address {
            Address::Http(host) => {
                let stream = self.connect(TcpStream::connect(host)).await?;
                let peer = stream.peer_addr().map_err(|_| self.closed_error())?;
                let mut response = self.exchange(stream, request).await?;
                response.extensions_mut().insert(peer);
                Ok(response)
            }
            Address::Socket(path) => {
                self.exchange(self.connect(UnixStream::connect(path)).await?, request).await
            }
        }
    }

    /// Converts an error response into a [`CliError`].
    async fn successful(&self, response: Response<Incoming>) -> CliResult<Response<Incoming>> {
        if response.status().is_success() {
            return Ok(response);
        }
        let status = response.status();
        let bytes = self.read(response).await?;
        match serde_json::from_slice::<Failure>(&bytes) {
            Ok(failure) => Err(CliError::Refused(failure.error)),
            Err(_) => Err(self.invalid_response(status)),
        }
    }

    fn prepare(&self, method: Method, path: &str, body: Body) -> CliResult<Request<Full<Bytes>>> {
        let host = match &self.address {
            Address::Http(host) => host,
            Address::Socket(_) => "localhost",
        };
        let mut uri = path.to_owned();
        if self.gate.is_some_and(|gate| gate.stale) {
            uri += if path.contains('?') { "&stale=true" } else { "?stale=true" };
        }
        let mut request = Request::builder().method(method).uri(uri).header(HOST, host);
        request = request.header(ACCEPT, "application/json, text/event-stream, */*");
        if let Some(token) = &self.token {
            request = request.header(AUTHORIZATION, format!("Bearer {token}"));
        }
        let bytes = match body {
            Body::None => Bytes::new(),
            Body::Raw(bytes) => bytes.into(),
            Body::Json(text) => {
                request = request.header(CONTENT_TYPE, "application/json");
                text.into()
            }
        };
        let refused = |_| {
            CliError::Usage(
                "the address or the token contains characters that are invalid in HTTP".into(),
            )
        };
        request.body(Full::new(bytes)).map_err(refused)
    }

    async fn connect<S>(&self, connecting: impl Future<Output = io::Result<S>>) -> CliResult<S> {
        let address = || self.address.clone();
        match timeout(CONNECT_TIMEOUT, connecting).await {
            Ok(Ok(stream)) => Ok(stream),
            Ok(Err(error)) if error.kind() == io::ErrorKind::PermissionDenied => {
                Err(CliError::Forbidden { address: address() })
            }
            _ => Err(CliError::NoAgent { address: address() }),
        }
    }

    async fn exchange(
        &self,
        stream: impl AsyncRead + AsyncWrite + Send + Unpin + 'static,
        request: Request<Full<Bytes>>,
    ) -> CliResult<Response<Incoming>> {
        let (mut sender, connection) =
            http1::handshake(TokioIo::new(stream)).await.map_err(|_| self.closed_error())?;
        tokio::spawn(connection);
        let limit = match (request.method(), self.gate) {
            (&Method::GET, None) => READ_TIMEOUT,
            (&Method::GET, Some(_)) => READ_TIMEOUT + MAX_READINESS_WAIT,
            _ => COMMAND_TIMEOUT,
        };
        match timeout(limit, sender.send_request(request)).await {
            Ok(Ok(response)) => Ok(response),
            Ok(Err(error)) if error.is_parse() => Err(self.invalid_response(error)),
            Ok(Err(_)) => Err(self.closed_error()),
            Err(_) => Err(self.timeout_error()),
        }
    }

    /// Returns the error for an agent that closed the connection.
    pub(crate) fn closed_error(&self) -> CliError {
        CliError::Ended { address: self.address.clone() }
    }

    /// Returns the error of an agent that does not answer in time.
    pub(crate) fn timeout_error(&self) -> CliError {
        CliError::Silent { address: self.address.clone() }
    }

    fn invalid_response(&self, reason: impl Display) -> CliError {
        CliError::NotAnAgent { address: self.address.clone(), reason: reason.to_string() }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn addresses_are_paths_or_hosts() {
        let read = |text| Address::read(text).map_err(|error| error.to_string());
        assert_eq!(read("/run/gossip.sock"), Ok(Address::Socket("/run/gossip.sock".into())));
        assert_eq!(read("gossip.sock"), Ok(Address::Socket("gossip.sock".into())));
        for text in ["http://127.0.0.1:7980", "http://127.0.0.1:7980/", "127.0.0.1:7980"] {
            assert_eq!(read(text), Ok(Address::Http("127.0.0.1:7980".into())));
        }
        assert_eq!(read("http://db"), Err("http://db has no port: try http://db:7980".to_owned()));
        assert!(read("127.0.0.010:7980").unwrap_err().contains("without leading zeros"));
        assert!(read("http://7980").unwrap_err().contains("is a port"));
        assert!(read("https://db:1").unwrap_err().contains("does not serve HTTPS"));
    }

    #[test]
    fn path_segments_are_url_encoded() {
        assert_eq!(url_encode("service/web ü").to_string(), "service%2Fweb%20%C3%BC");
    }
}
