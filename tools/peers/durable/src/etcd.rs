//! Three etcd members, and a client of their gRPC API.

use std::path::Path;
use std::process::Stdio;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, bail};
use bytes::Bytes;
use prost::Message;
use tokio::process::{Child, Command};
use tonic::client::Grpc;
use tonic::transport::{Channel, Endpoint};
use tonic_prost::ProstCodec;

use crate::{Client, Cluster, free_addresses};

const ELECTION_TIMEOUT: Duration = Duration::from_secs(30);

#[derive(Message)]
struct PutRequest {
    #[prost(string, tag = 1)]
    key: String,
    #[prost(bytes = "bytes", tag = 2)]
    value: Bytes,
}

#[derive(Message)]
struct StatusResponse {
    #[prost(message, required, tag = 1)]
    header: ResponseHeader,
    #[prost(uint64, tag = 4)]
    leader: u64,
}

#[derive(Message)]
struct ResponseHeader {
    #[prost(uint64, tag = 2)]
    member_id: u64,
}

pub(crate) struct Members {
    processes: Vec<Child>,
    /// The leader's comes first.
    connections: Vec<Connection>,
}

impl Members {
    pub(crate) async fn start(dir: &Path) -> Result<Self> {
        let urls: Vec<_> = free_addresses()?
            .into_iter()
            .map(|pair| pair.map(|it| format!("http://{it}")))
            .collect();
        let cluster: Vec<_> =
            urls.iter().enumerate().map(|(member, [peer, _])| format!("{member}={peer}")).collect();
        let mut members = Self { processes: Vec::new(), connections: Vec::new() };
        for (member, [peer, client]) in urls.iter().enumerate() {
            let mut etcd = Command::new("etcd");
            etcd.args(["--name", &member.to_string(), "--initial-cluster", &cluster.join(",")]);
            etcd.args(["--listen-peer-urls", peer, "--initial-advertise-peer-urls", peer]);
            etcd.args(["--listen-client-urls", client, "--advertise-client-urls", client]);
            etcd.arg("--data-dir").arg(dir.join(format!("etcd-{member}")));
            etcd.stderr(Stdio::null()).kill_on_drop(true);
            members.processes.push(etcd.spawn().context("cannot run etcd")?);
            let channel = Endpoint::from_shared(client.clone())?.tcp_nodelay(true).connect_lazy();
            members.connections.push(Connection(Grpc::new(channel)));
        }
        let deadline = Instant::now() + ELECTION_TIMEOUT;
        while !members.connections[0].is_leader().await {
            if Instant::now() > deadline {
                bail!("etcd has elected no leader");
            }
            members.connections.rotate_left(1);
            tokio::time::sleep(Duration::from_millis(100)).await;
        }
        Ok(members)
    }
}

impl Cluster for Members {
    type Client = Connection;

    fn processes(&self) -> &[Child] {
        &self.processes
    }

    async fn connect(&self, member: usize) -> Result<Connection> {
        Ok(self.connections[member].clone())
    }
}

#[derive(Clone)]
pub(crate) struct Connection(Grpc<Channel>);

impl Connection {
    async fn call<Q, A>(&mut self, method: &str, request: Q) -> Result<A>
    where
        Q: Message + 'static,
        A: Message + Default + 'static,
    {
        self.0.ready().await?;
        let response = self
            .0
            .unary(tonic::Request::new(request), method.parse()?, ProstCodec::default())
            .await?;
        Ok(response.into_inner())
    }

    async fn is_leader(&mut self) -> bool {
        let status = self.call("/etcdserverpb.Maintenance/Status", ()).await;
        status.is_ok_and(|it: StatusResponse| it.leader == it.header.member_id)
    }
}

impl Client for Connection {
    async fn put(&mut self, key: String, value: Bytes) -> Result<()> {
        self.call("/etcdserverpb.KV/Put", PutRequest { key, value }).await
    }
}
