//! Three agents, and a client of their HTTP API.

use std::path::Path;
use std::process::Stdio;

use anyhow::{Context, Result, ensure};
use bytes::Bytes;
use http_body_util::Full;
use hyper::Request;
use hyper::client::conn::http1::{SendRequest, handshake};
use hyper_util::rt::TokioIo;
use tokio::net::TcpStream;
use tokio::process::{Child, Command};

use crate::{Client, Cluster, free_addresses};

const TOKEN: &str = "the-token-of-this-benchmark";

pub(crate) struct Agents {
    processes: Vec<Child>,
    http: Vec<String>,
}

impl Agents {
    pub(crate) async fn start(program: &Path, dir: &Path) -> Result<Self> {
        let key = Command::new(program).args(["seal", "generate"]).output().await;
        let key_file = dir.join("key");
        std::fs::write(
            &key_file,
            key.with_context(|| format!("cannot run {}", program.display()))?.stdout,
        )?;
        let addresses = free_addresses()?;
        let socket = |member: usize| dir.join(format!("gossip-{member}.sock"));
        let mut processes = Vec::new();
        for (member, [bind, http]) in addresses.iter().enumerate() {
            let mut agent = Command::new(program);
            agent.args([
                "agent",
                "--cluster",
                "durable",
                "--bind",
                bind,
                "--http",
                http,
                "--join",
                &addresses[0][0],
            ]);
            agent.arg("--key-file").arg(&key_file);
            agent.arg("--socket").arg(socket(member));
            agent.arg("--data-dir").arg(dir.join(format!("gossip-{member}")));
            agent.env("GOSSIP_TOKEN", TOKEN).stderr(Stdio::null());
            processes.push(agent.kill_on_drop(true).spawn()?);
        }
        for member in 0..processes.len() {
            let wait = Command::new(program)
                .arg("wait")
                .env("GOSSIP_AGENT", socket(member))
                .output()
                .await?;
            ensure!(wait.status.success(), "{}", String::from_utf8_lossy(&wait.stderr));
        }
        Ok(Self { processes, http: addresses.into_iter().map(|[_, http]| http).collect() })
    }
}

impl Cluster for Agents {
    type Client = Connection;

    fn processes(&self) -> &[Child] {
        &self.processes
    }

    async fn connect(&self, member: usize) -> Result<Connection> {
        let stream = TcpStream::connect(&self.http[member]).await?;
        stream.set_nodelay(true)?;
        let (sender, connection) = handshake(TokioIo::new(stream)).await?;
        tokio::spawn(connection);
        Ok(Connection(sender))
    }
}

pub(crate) struct Connection(SendRequest<Full<Bytes>>);

impl Client for Connection {
    async fn put(&mut self, key: String, value: Bytes) -> Result<()> {
        let request = Request::put(format!("/v1/kv/{key}"))
            .header("host", "127.0.0.1")
            .header("authorization", format!("Bearer {TOKEN}"))
            .body(Full::new(value))?;
        self.0.ready().await?;
        let status = self.0.send_request(request).await?.status();
        ensure!(status.is_success(), "an agent has answered {status}");
        Ok(())
    }
}
