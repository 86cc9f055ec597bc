//! The task that moves the bytes of a connection over its link.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use tokio::io::{AsyncReadExt, AsyncWriteExt, DuplexStream, ReadHalf, WriteHalf, split};
use tokio::sync::{Semaphore, mpsc};
use tokio::time::{Instant, sleep, sleep_until, timeout};

use super::links::{Link, Links};

/// The limit on bytes in flight in each direction.
const WINDOW: usize = 64 << 10;

const MAX_SEGMENT: usize = 4 << 10;

/// Time for which bytes wait at a cut. After that the connection stays open and silent, as with TCP's longest backoff.
const RETRANSMISSION_LIMIT: Duration = Duration::from_secs(1);

/// Moves bytes between two streams until both directions have ended.
pub(super) async fn relay(links: Arc<Links>, link: Link, near: DuplexStream, far: DuplexStream) {
    let (from_near, to_near) = split(near);
    let (from_far, to_far) = split(far);
    // A direction fails when its receiver is dropped, whose last bytes must still arrive.
    let _ = tokio::join!(
        forward(&links, link, from_near, to_far),
        forward(&links, link, from_far, to_near),
    );
}

/// Moves the bytes of one direction. An empty segment marks their end.
async fn forward(
    links: &Links,
    link: Link,
    mut from: ReadHalf<DuplexStream>,
    mut to: WriteHalf<DuplexStream>,
) -> io::Result<()> {
    let window = Semaphore::new(WINDOW);
    let (sender, mut in_flight) = mpsc::unbounded_channel();
    let send = async {
        let mut buffer = vec![0; MAX_SEGMENT];
        loop {
            let len = from.read(&mut buffer).await?;
            let permit = window.acquire_many(len as u32).await.expect("it is never closed");
            let arrival = Instant::now() + links.latency();
            sender.send((arrival, buffer[..len].to_vec(), permit)).expect("the receiver is alive");
            if len == 0 {
                return Ok(());
            }
        }
    };
    let deliver = async {
        loop {
            let (arrival, segment, _permit) = in_flight.recv().await.expect("the sender is alive");
            sleep_until(arrival).await;
            if timeout(RETRANSMISSION_LIMIT, links.up(link)).await.is_err() {
                return Err(receiver_dropped(&mut to).await);
            }
            if segment.is_empty() {
                return to.shutdown().await;
            }
            to.write_all(&segment).await?;
        }
    };
    tokio::try_join!(send, deliver).map(drop)
}

/// Waits until the receiver is dropped, without sending it anything. A stream reveals that only by a failed write.
async fn receiver_dropped(to: &mut WriteHalf<DuplexStream>) -> io::Error {
    loop {
        if let Err(error) = to.write(&[]).await {
            return error;
        }
        sleep(RETRANSMISSION_LIMIT).await;
    }
}
