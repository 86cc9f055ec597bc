//! An in-memory connection, and the driver's task that owns it.

use std::cell::RefCell;
use std::collections::VecDeque;
use std::io::{self, Read};
use std::mem::take;
use std::pin::Pin;
use std::rc::Rc;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::task::{Context, Poll, Wake, Waker};

use gossip_driver::adapter::Connection;

#[derive(Default)]
struct Buffers {
    input: VecDeque<u8>,
    is_closed: bool,
    unflushed: Vec<u8>,
    output: Vec<u8>,
}

/// The driver's end of a connection.
pub(super) struct Pipe {
    buffers: Rc<RefCell<Buffers>>,
    /// Maximum length of a write.
    chunk: usize,
}

impl Connection for Pipe {
    fn poll_read(&mut self, _: &mut Context<'_>, buf: &mut [u8]) -> Poll<io::Result<usize>> {
        assert!(!buf.is_empty(), "an empty read looks like the end of the stream");
        let mut buffers = self.buffers.borrow_mut();
        if buffers.input.is_empty() && !buffers.is_closed {
            return Poll::Pending;
        }
        Poll::Ready(buffers.input.read(buf))
    }

    fn poll_write(&mut self, _: &mut Context<'_>, buf: &[u8]) -> Poll<io::Result<usize>> {
        let len = buf.len().min(self.chunk);
        self.buffers.borrow_mut().unflushed.extend(&buf[..len]);
        Poll::Ready(Ok(len))
    }

    fn poll_flush(&mut self, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        let Buffers { unflushed, output, .. } = &mut *self.buffers.borrow_mut();
        output.append(unflushed);
        Poll::Ready(Ok(()))
    }
}

struct Woken(AtomicBool);

impl Wake for Woken {
    fn wake(self: Arc<Self>) {
        self.0.store(true, Ordering::Relaxed);
    }
}

/// A task of the driver, and the peer's end of its connection.
pub(super) struct Task<'a, T> {
    future: Pin<Box<dyn Future<Output = T> + 'a>>,
    woken: Arc<Woken>,
    buffers: Rc<RefCell<Buffers>>,
    chunk: usize,
    /// The result, once the task has closed the connection.
    pub(super) result: Option<T>,
}

impl<'a, T> Task<'a, T> {
    pub(super) fn spawn<F: Future<Output = T> + 'a>(
        chunk: usize,
        start: impl FnOnce(Pipe) -> F,
    ) -> Self {
        let buffers = Rc::default();
        let future = Box::pin(start(Pipe { buffers: Rc::clone(&buffers), chunk }));
        Self { future, woken: Arc::new(Woken(true.into())), buffers, chunk, result: None }
    }

    /// Sends bytes to the driver, which runs after each chunk.
    pub(super) fn send(&mut self, bytes: &[u8]) {
        for chunk in bytes.chunks(self.chunk) {
            self.buffers.borrow_mut().input.extend(chunk);
            self.woken.wake_by_ref();
            self.run();
        }
    }

    /// Ends the driver's input, which must end its task.
    pub(super) fn close(&mut self) {
        self.buffers.borrow_mut().is_closed = true;
        self.woken.wake_by_ref();
        self.run();
        assert!(self.result.is_some(), "a task outlives its connection");
    }

    /// Takes the bytes that the driver has flushed.
    pub(super) fn receive(&mut self) -> Vec<u8> {
        self.run();
        take(&mut self.buffers.borrow_mut().output)
    }

    /// Polls the task only while it is woken, so that a lost wake-up shows.
    fn run(&mut self) {
        let waker = Waker::from(Arc::clone(&self.woken));
        while self.result.is_none() && self.woken.0.swap(false, Ordering::Relaxed) {
            if let Poll::Ready(result) = self.future.as_mut().poll(&mut Context::from_waker(&waker))
            {
                self.result = Some(result);
            }
        }
    }
}
