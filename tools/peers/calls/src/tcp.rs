//! The baselines: echoes without a header, into buffers that are reused.

use std::io::{self, Read, Write};
use std::thread;

use anyhow::Result;
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};
use tokio_rustls::{TlsAcceptor, TlsConnector};

use crate::run::{LOOPBACK, Run, Sample};
use crate::tls::{Credentials, NAME};

pub(crate) async fn open(run: Run) -> Result<Sample> {
    let (client, server) = connect(&TcpListener::bind(LOOPBACK).await?).await?;
    tokio::spawn(echo(server, run.payload.len()));
    measure(client, run).await
}

pub(crate) async fn tls(run: Run) -> Result<Sample> {
    let credentials = Credentials::new()?;
    let (client, server) = connect(&TcpListener::bind(LOOPBACK).await?).await?;
    let server = tokio::spawn(TlsAcceptor::from(credentials.server).accept(server));
    let client = TlsConnector::from(credentials.client).connect(NAME.try_into()?, client).await?;
    tokio::spawn(echo(server.await??, run.payload.len()));
    measure(client, run).await
}

pub(crate) async fn dial(mut run: Run) -> Result<Sample> {
    let listener = TcpListener::bind(LOOPBACK).await?;
    let mut answer = vec![0; run.payload.len()];
    while run.has_more() {
        let (mut client, server) = connect(&listener).await?;
        tokio::spawn(echo(server, answer.len()));
        client.write_all(&run.payload).await?;
        client.read_exact(&mut answer).await?;
        run.record(&answer)?;
    }
    Ok(run.finish())
}

pub(crate) fn threads(mut run: Run) -> Result<Sample> {
    let listener = std::net::TcpListener::bind(LOOPBACK)?;
    let mut client = std::net::TcpStream::connect(listener.local_addr()?)?;
    let (mut server, _) = listener.accept()?;
    client.set_nodelay(true)?;
    server.set_nodelay(true)?;
    let mut request = vec![0; run.payload.len()];
    thread::spawn(move || -> io::Result<()> {
        loop {
            server.read_exact(&mut request)?;
            server.write_all(&request)?;
        }
    });
    let mut answer = vec![0; run.payload.len()];
    while run.has_more() {
        client.write_all(&run.payload)?;
        client.read_exact(&mut answer)?;
        run.record(&answer)?;
    }
    Ok(run.finish())
}

/// Returns the client's and the server's end of a new connection.
async fn connect(listener: &TcpListener) -> io::Result<(TcpStream, TcpStream)> {
    let client = TcpStream::connect(listener.local_addr()?).await?;
    let (server, _) = listener.accept().await?;
    client.set_nodelay(true)?;
    server.set_nodelay(true)?;
    Ok((client, server))
}

async fn echo(mut stream: impl AsyncRead + AsyncWrite + Unpin, len: usize) -> io::Result<()> {
    let mut request = vec![0; len];
    loop {
        stream.read_exact(&mut request).await?;
        stream.write_all(&request).await?;
        stream.flush().await?;
    }
}

async fn measure(mut stream: impl AsyncRead + AsyncWrite + Unpin, mut run: Run) -> Result<Sample> {
    let mut answer = vec![0; run.payload.len()];
    while run.has_more() {
        stream.write_all(&run.payload).await?;
        stream.flush().await?;
        stream.read_exact(&mut answer).await?;
        run.record(&answer)?;
    }
    Ok(run.finish())
}
