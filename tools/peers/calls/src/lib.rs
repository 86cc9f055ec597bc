//! Call latency on loopback, compared with a request and response over plain TCP.

use std::net::SocketAddr;
use std::time::{Duration, Instant};

use clap::Args;
use gossip_tokio::{Gossip, Tcp};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};
use tokio::runtime::Builder;

use crate::Error;
use crate::table::{self, Spread};

const TIMEOUT: Duration = Duration::from_secs(60);

/// Options for `calls`.
#[derive(Args, Clone, Copy)]
pub struct Calls {
    /// Size of each request and response in bytes.
    #[arg(long, default_value_t = 100, value_parser = clap::value_parser!(u32).range(1..=1 << 20))]
    payload: u32,
    /// Number of calls per run.
    #[arg(long, default_value_t = 1_000, value_parser = clap::value_parser!(u32).range(1..))]
    calls: u32,
    /// Number of runs. Each run measures every variant.
    #[arg(long, default_value_t = 21, value_parser = clap::value_parser!(u32).range(1..))]
    runs: u32,
    /// Run the two sides on two worker threads instead of one.
    #[arg(long)]
    threads: bool,
    /// Run the nodes over TCP streams instead of UDP.
    #[arg(long)]
    tcp: bool,
}

/// Prints the time of a call for each way to make it.
///
/// # Errors
///
/// A socket fails, or a call has no or a wrong answer.
pub fn measure(options: Calls) -> Result<(), Error> {
    let mut runtime =
        if options.threads { Builder::new_multi_thread() } else { Builder::new_current_thread() };
    let runtime = runtime.worker_threads(2).enable_all().build()?;
    let times = runtime.block_on(
        runtime.spawn(async move { run(options).await.map_err(|it| it.to_string()) }),
    )??;
    let ways =
        ["TCP, one connection", "TCP, a connection each", "call, one by one", "call, all at once"];
    let times = times.map(Spread::new);
    let mut table = table::new(&["way", "µs per call", "against one connection"]);
    for (way, time) in ways.into_iter().zip(times) {
        table.add_row([way.to_owned(), time.show(1), table::ratio(time.median, times[0].median)]);
    }
    println!("{table}");
    Ok(())
}

async fn run(options: Calls) -> Result<[Vec<f64>; 4], Error> {
    let payload = vec![7; options.payload as usize];
    let (server, (caller, callee)) =
        (serve_tcp(payload.len()).await?, start_nodes(options.tcp).await?);
    let mut connection = connect(server).await?;
    let mut times = [const { Vec::new() }; 4];
    let call = || caller.call(callee.id(), "echo", &payload, TIMEOUT);
    for _ in 0..options.runs {
        let mut start = Instant::now();
        let mut lap = |way: usize| {
            times[way].push(start.elapsed().as_secs_f64() * 1e6 / f64::from(options.calls));
            start = Instant::now();
        };
        for _ in 0..options.calls {
            check(&exchange(&mut connection, &payload).await?, &payload)?;
        }
        lap(0);
        for _ in 0..options.calls {
            let answer = exchange(&mut connect(server).await?, &payload).await?;
            check(&answer, &payload)?;
        }
        lap(1);
        for _ in 0..options.calls {
            check(&call().await?, &payload)?;
        }
        lap(2);
        for pending in (0..options.calls).map(|_| call()).collect::<Vec<_>>() {
            check(&pending.await?, &payload)?;
        }
        lap(3);
    }
    Ok(times)
}

fn check(answer: &[u8], payload: &[u8]) -> Result<(), &'static str> {
    if answer == payload { Ok(()) } else { Err("an answer differs from its request") }
}

/// Starts a caller, and a callee that answers each call with its payload.
async fn start_nodes(is_over_tcp: bool) -> Result<(Gossip, Gossip), Error> {
    let node = || {
        let builder = gossip_tokio::bind("127.0.0.1:0").cluster("calls");
        if is_over_tcp { builder.over(Tcp::new()) } else { builder }
    };
    let callee = node().start().await?;
    let mut questions = callee.questions("echo");
    tokio::spawn(async move {
        while let Some(mut question) = questions.next().await {
            let payload = std::mem::take(&mut question.payload);
            // The caller reports a missing answer.
            let _ = question.answer(payload);
        }
    });
    let caller = node().seeds([callee.local_addr()]).start().await?;
    caller.ready(TIMEOUT).await?;
    Ok((caller, callee))
}

/// Echoes requests of `len` bytes. They have no header, so each takes one read and one write.
async fn serve_tcp(len: usize) -> std::io::Result<SocketAddr> {
    let listener = TcpListener::bind("127.0.0.1:0").await?;
    let address = listener.local_addr()?;
    tokio::spawn(async move {
        while let Ok((mut stream, _)) = listener.accept().await {
            tokio::spawn(async move {
                stream.set_nodelay(true)?;
                let mut request = vec![0; len];
                while stream.read_exact(&mut request).await.is_ok() {
                    stream.write_all(&request).await?;
                }
                std::io::Result::Ok(())
            });
        }
    });
    Ok(address)
}

async fn connect(server: SocketAddr) -> std::io::Result<TcpStream> {
    let stream = TcpStream::connect(server).await?;
    stream.set_nodelay(true)?;
    Ok(stream)
}

async fn exchange(stream: &mut TcpStream, request: &[u8]) -> std::io::Result<Vec<u8>> {
    stream.write_all(request).await?;
    let mut response = vec![0; request.len()];
    stream.read_exact(&mut response).await?;
    Ok(response)
}
