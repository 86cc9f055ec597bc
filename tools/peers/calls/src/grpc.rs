//! Unary gRPC, through the functions that tonic's generated code calls.

use std::convert::Infallible;

use anyhow::Result;
use bytes::Bytes;
use tonic::transport::server::TcpIncoming;
use tonic::transport::{Endpoint, Server, Uri};
use tonic::{Request, Response, Status, client, server};
use tonic_prost::ProstCodec;
use tower::service_fn;

use crate::run::{LOOPBACK, Run, Sample};
use crate::tls::Credentials;

/// The size of HTTP/2's windows and frames, at which flow control delays no payload.
const WINDOW: u32 = 8 << 20;

type Codec = ProstCodec<Bytes, Bytes>;

pub(crate) async fn unary(mut run: Run, tls: Option<Credentials>) -> Result<Sample> {
    let incoming = TcpIncoming::bind(LOOPBACK.parse()?)?.with_nodelay(Some(true));
    let scheme = if tls.is_some() { "https" } else { "http" };
    let mut endpoint = Endpoint::from_shared(format!("{scheme}://{}", incoming.local_addr()?))?
        .tcp_nodelay(true)
        .initial_stream_window_size(WINDOW)
        .initial_connection_window_size(WINDOW)
        .max_frame_size(WINDOW);
    let mut server = Server::builder()
        .initial_stream_window_size(WINDOW)
        .initial_connection_window_size(WINDOW)
        .max_frame_size(WINDOW);
    if let Some(credentials) = tls {
        endpoint = endpoint.tls_config(credentials.tonic_client)?;
        server = server.tls_config(credentials.tonic_server)?;
    }
    let service = service_fn(|request| async {
        let response = server::Grpc::new(Codec::default()).unary(service_fn(echo), request).await;
        Ok::<_, Infallible>(response)
    });
    tokio::spawn(server.serve_with_incoming(service, incoming));

    let mut client = client::Grpc::new(endpoint.connect().await?);
    let path = Uri::from_static("/Echo/Echo").into_parts().path_and_query.expect("it is a path");
    while run.has_more() {
        client.ready().await?;
        let request = Request::new(run.payload.clone());
        let answer = client.unary(request, path.clone(), Codec::default()).await?;
        run.record(answer.get_ref())?;
    }
    Ok(run.finish())
}

async fn echo(request: Request<Bytes>) -> Result<Response<Bytes>, Status> {
    Ok(Response::new(request.into_inner()))
}
