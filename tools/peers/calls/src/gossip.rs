//! Calls between two nodes on each adapter.

use std::thread;
use std::time::Duration;

use anyhow::Result;
use gossip_tokio::{Gossip, Starting, Tcp, Tls};
use smol::future::block_on;

use crate::run::{LOOPBACK, Run, Sample, WARM_UP};
use crate::tls::{Credentials, NAME};

const TIMEOUT: Duration = Duration::from_secs(60);
const METHOD: &str = "echo";

pub(crate) async fn udp(run: Run) -> Result<Sample> {
    Pair::on_tokio(|| gossip_tokio::bind(LOOPBACK).start()).await?.measure(run).await
}

pub(crate) async fn tcp(run: Run) -> Result<Sample> {
    let start = || gossip_tokio::bind(LOOPBACK).over(Tcp::new()).start();
    Pair::on_tokio(start).await?.measure(run).await
}

pub(crate) async fn tls(run: Run) -> Result<Sample> {
    let credentials = Credentials::new()?;
    let tls = Tls::new(credentials.client, credentials.server, NAME);
    let start = || gossip_tokio::bind(LOOPBACK).over(tls.clone()).start();
    Pair::on_tokio(start).await?.measure(run).await
}

pub(crate) async fn burst(mut run: Run) -> Result<Sample> {
    let pair = Pair::on_tokio(|| gossip_tokio::bind(LOOPBACK).start()).await?;
    for count in [WARM_UP, run.calls] {
        let call = |_| pair.caller.call(pair.callee.id(), METHOD, &run.payload, TIMEOUT);
        let calls = Vec::from_iter((0..count).map(call));
        for pending in calls {
            run.record(&pending.await?)?;
        }
    }
    Ok(run.finish())
}

pub(crate) async fn smol(run: Run) -> Result<Sample> {
    let (callee, driver) = gossip_smol::bind(LOOPBACK).start().await?;
    smol::spawn(driver).detach();
    let (caller, driver) = gossip_smol::bind(LOOPBACK).start().await?;
    smol::spawn(driver).detach();
    smol::spawn(echo(&callee)).detach();
    Pair::join(caller, callee).await?.measure(run).await
}

pub(crate) fn threads(run: Run) -> Result<Sample> {
    let callee = gossip_std_threads::bind(LOOPBACK).start()?;
    let caller = gossip_std_threads::bind(LOOPBACK).start()?;
    let server = echo(&callee);
    thread::spawn(|| block_on(server));
    block_on(async { Pair::join(caller, callee).await?.measure(run).await })
}

/// Answers each call with its payload, until the node stops.
fn echo(callee: &Gossip) -> impl Future<Output = ()> + use<> {
    let mut questions = callee.questions(METHOD);
    async move {
        while let Some(mut question) = questions.next().await {
            let payload = std::mem::take(&mut question.payload);
            // The caller reports a missing answer.
            let _ = question.answer(payload);
        }
    }
}

struct Pair {
    caller: Gossip,
    callee: Gossip,
}

impl Pair {
    async fn on_tokio(start: impl Fn() -> Starting) -> Result<Self> {
        let callee = start().await?;
        tokio::spawn(echo(&callee));
        Self::join(start().await?, callee).await
    }

    async fn join(caller: Gossip, callee: Gossip) -> Result<Self> {
        for outcome in caller.join([callee.local_addr()]).await {
            outcome.result?;
        }
        for node in [&caller, &callee] {
            node.until(|node| node.live_peer_count() == 1).await;
        }
        Ok(Self { caller, callee })
    }

    async fn measure(self, mut run: Run) -> Result<Sample> {
        let callee = self.callee.id();
        while run.has_more() {
            let answer = self.caller.call(callee, METHOD, &run.payload, TIMEOUT).await?;
            run.record(&answer)?;
        }
        let sample = run.finish();
        self.caller.shutdown().await;
        self.callee.shutdown().await;
        Ok(sample)
    }
}
