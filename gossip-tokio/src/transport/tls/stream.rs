//! A TLS stream that makes its handshake with the first read, and explains its errors.

use std::io::{self, ErrorKind};
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::AtomicBool;
use std::task::{Context, Poll, ready};

use rustls::{AlertDescription, CertificateError, Error};
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};

/// A connection after its handshake.
pub(super) trait Connection: AsyncRead + AsyncWrite + Send + Unpin {}

impl<T: AsyncRead + AsyncWrite + Send + Unpin> Connection for T {}

type Handshake = Pin<Box<dyn Future<Output = io::Result<Box<dyn Connection>>> + Send>>;

pub(super) struct Stream {
    pub(super) state: State,
    /// Whether the configuration of its handshake has been replaced.
    pub(super) is_outdated: Arc<AtomicBool>,
}

pub(super) enum State {
    Handshake(Handshake),
    Open(Box<dyn Connection>),
    Failed,
}

impl State {
    /// Completes the handshake, and then polls the connection.
    fn poll_open<T>(
        &mut self,
        cx: &mut Context<'_>,
        poll: impl FnOnce(Pin<&mut dyn Connection>, &mut Context<'_>) -> Poll<io::Result<T>>,
    ) -> Poll<io::Result<T>> {
        if let Self::Handshake(handshake) = self {
            let result = ready!(handshake.as_mut().poll(cx));
            *self = Self::Failed;
            *self = Self::Open(result.map_err(explain)?);
        }
        match self {
            Self::Open(connection) => poll(Pin::new(&mut **connection), cx).map_err(explain),
            _ => Poll::Ready(Err(ErrorKind::NotConnected.into())),
        }
    }
}

impl AsyncRead for Stream {
    fn poll_read(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buf: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        self.state.poll_open(cx, |connection, cx| connection.poll_read(cx, buf))
    }
}

impl AsyncWrite for Stream {
    fn poll_write(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buf: &[u8],
    ) -> Poll<io::Result<usize>> {
        self.state.poll_open(cx, |connection, cx| connection.poll_write(cx, buf))
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.state.poll_open(cx, |connection, cx| connection.poll_flush(cx))
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.state.poll_open(cx, |connection, cx| connection.poll_shutdown(cx))
    }
}

/// Says whose certificate is at fault and why, where rustls gives only the name of an error or an alert.
pub(super) fn explain(error: io::Error) -> io::Error {
    use AlertDescription::{
        BadCertificate, CertificateExpired, CertificateRequired, DecryptError, UnknownCA,
    };
    use CertificateError::{BadSignature, Expired, ExpiredContext, UnknownIssuer};

    let Some(cause) = error.get_ref().and_then(|cause| cause.downcast_ref::<Error>()) else {
        return error;
    };
    let reason = match cause {
        // A CA with the name of a trusted one, but another key, shows as a bad signature.
        Error::InvalidCertificate(UnknownIssuer | BadSignature) => {
            "the peer's certificate is not signed by a CA that this node trusts"
        }
        Error::InvalidCertificate(Expired | ExpiredContext { .. }) => {
            "the peer's certificate has expired"
        }
        Error::NoCertificatesPresented => {
            "the peer has no client certificate, or this node's `ServerConfig` does not request one"
        }
        Error::AlertReceived(UnknownCA | DecryptError) => {
            "this node's certificate is not signed by a CA that the peer trusts"
        }
        Error::AlertReceived(CertificateExpired) => {
            "this node's certificate has expired or is not valid yet, by the peer's clock"
        }
        Error::AlertReceived(CertificateRequired) => "this node has no client certificate",
        Error::AlertReceived(BadCertificate) => {
            "the peer rejected this node's certificate, which may be issued for another name"
        }
        _ => return error,
    };
    io::Error::new(ErrorKind::InvalidData, format!("{reason} ({cause})"))
}
