//! One of two members that measure `send_reliable`, which the agent's API does not offer.
//!
//! The receiver prints the number of each intact payload. The sender prints the seconds until the last ack.

use std::error::Error;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::{Duration, Instant};

use clap::Parser;
use futures_util::future::try_join_all;
use gossip_tokio::{Event, Gossip, MessageEvent, Tcp, Tls, Update};
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use rustls::server::WebPkiClientVerifier;
use rustls::{ClientConfig, RootCertStore, ServerConfig};

type Result<T> = std::result::Result<T, Box<dyn Error>>;

/// Timeout for the join, and for each payload including its time in the queue.
const TIMEOUT: Duration = Duration::from_secs(100);

/// Sends or receives reliable payloads. The transport flags match the agent's.
#[derive(Parser)]
struct Args {
    #[arg(long, value_name = "HOST:PORT")]
    bind: String,
    /// The receiver's address. Without it, this member is the receiver.
    #[arg(long, value_name = "HOST:PORT")]
    send_to: Option<String>,
    /// Number of payloads to send.
    #[arg(long)]
    payloads: u8,
    /// Length of each payload.
    #[arg(long)]
    bytes: usize,
    #[arg(long)]
    tcp: bool,
    #[command(flatten)]
    tls: Option<TlsArgs>,
}

#[derive(clap::Args)]
struct TlsArgs {
    #[arg(long = "tls-ca", required = false)]
    ca: PathBuf,
    #[arg(long = "tls-cert", required = false)]
    cert: PathBuf,
    #[arg(long = "tls-key", required = false)]
    key: PathBuf,
    #[arg(long = "tls-name", required = false)]
    name: String,
}

impl TlsArgs {
    fn load(&self) -> Result<Tls> {
        let mut roots = RootCertStore::empty();
        roots.add(CertificateDer::from_pem_file(&self.ca)?)?;
        let roots = Arc::new(roots);
        let chain = vec![CertificateDer::from_pem_file(&self.cert)?];
        let key = PrivateKeyDer::from_pem_file(&self.key)?;
        #[allow(deprecated, reason = "the agent has the same provider")]
        let provider = Arc::new(rustls::crypto::ring::default_provider());
        let client = ClientConfig::builder_with_provider(Arc::clone(&provider))
            .with_safe_default_protocol_versions()?
            .with_root_certificates(Arc::clone(&roots))
            .with_client_auth_cert(chain.clone(), key.clone_key())?;
        let verifier = WebPkiClientVerifier::builder_with_provider(roots, Arc::clone(&provider));
        let server = ServerConfig::builder_with_provider(provider)
            .with_safe_default_protocol_versions()?
            .with_client_cert_verifier(verifier.build()?)
            .with_single_cert(chain, key)?;
        Ok(Tls::new(client, server, &self.name))
    }
}

#[tokio::main(flavor = "current_thread")]
async fn main() -> Result<()> {
    let args = Args::parse();
    // Plain UDP and TCP are among the transports to measure.
    let builder = gossip_tokio::bind(&args.bind).insecure().seeds(&args.send_to);
    let gossip = match &args.tls {
        Some(tls) => builder.over(tls.load()?).start().await?,
        None if args.tcp => builder.over(Tcp::new()).start().await?,
        None => builder.start().await?,
    };
    if args.send_to.is_some() {
        send(&gossip, &args).await?;
    } else {
        receive(&gossip, &args).await;
    }
    Ok(())
}

/// Submits all payloads together, and lets the node limit how many are in flight. Each payload repeats its number.
async fn send(gossip: &Gossip, args: &Args) -> Result<()> {
    gossip.ready(TIMEOUT).await?;
    let mut ids = gossip.live_members().into_iter().map(|member| member.id());
    let receiver = ids.find(|id| *id != gossip.id()).ok_or("the receiver is no member")?;
    let start = Instant::now();
    let send = |number| gossip.send_reliable(receiver, vec![number; args.bytes], TIMEOUT);
    try_join_all((0..args.payloads).map(send)).await?;
    println!("{}", start.elapsed().as_secs_f64());
    Ok(())
}

async fn receive(gossip: &Gossip, args: &Args) {
    let mut events = gossip.events();
    while let Some(update) = events.next().await {
        if let Update::Event(Event::Message(MessageEvent::Received { payload, .. })) = update
            && let Some(&number) = payload.first()
            && *payload == *vec![number; args.bytes]
        {
            println!("{number}");
        }
    }
}
