//! Access without a token to the HTTP address of the user's own agent.

use std::ffi::OsString;
use std::net::SocketAddr;
use std::os::unix::ffi::OsStringExt;

use hyper::body::Incoming;
use hyper::{Method, Response, StatusCode};
use percent_encoding::percent_decode;

use super::{Address, Body, Client};
use crate::api_types::{Http, SOCKET_HEADER};
use crate::util::socket_path;

impl Client {
    /// Returns a client of the control socket of the agent that has asked for a token, if this user can open it.
    ///
    /// Repeating the request there proves as much as the token, and sends no secret to whoever has the port.
    pub(super) async fn local_agent(&self, response: &Response<Incoming>) -> Option<Self> {
        let peer: SocketAddr = *response.extensions().get()?;
        let needs_token = self.token.is_none() && response.status() == StatusCode::UNAUTHORIZED;
        // Another machine must not make this one open a socket.
        if !needs_token || !peer.ip().is_loopback() {
            return None;
        }
        let socket = match response.headers().get(SOCKET_HEADER) {
            Some(path) => OsString::from_vec(percent_decode(path.as_bytes()).collect()).into(),
            None => socket_path::find(),
        };
        let local = Self { address: Address::Socket(socket), token: None, gate: self.gate };
        let request = local.prepare(Method::GET, "/v1/http", Body::None).ok()?;
        let body = local.read(local.transmit(request).await.ok()?).await.ok()?;
        let http: Http = local.parse(&body).ok()?;
        // The address may be a tunnel to another agent, whose socket has the same path.
        listens_on(http.address, peer).then_some(local)
    }
}

fn listens_on(listener: SocketAddr, target: SocketAddr) -> bool {
    let is_wildcard = listener.ip().is_unspecified() && (listener.is_ipv6() || target.is_ipv4());
    listener == target || (is_wildcard && listener.port() == target.port())
}
