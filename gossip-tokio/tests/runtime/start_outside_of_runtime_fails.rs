//! A node that starts outside of a runtime, or in one without time, says so.

use std::panic::{AssertUnwindSafe, catch_unwind};
use std::pin::pin;
use std::task::{Context, Poll, Waker};

use gossip_tokio::Error;

#[test]
fn start_outside_of_runtime_fails() {
    let mut starting = pin!(gossip_tokio::bind("127.0.0.1:0").start());
    let Poll::Ready(started) = starting.as_mut().poll(&mut Context::from_waker(Waker::noop()))
    else {
        panic!("it waits")
    };
    let error = started.unwrap_err();
    assert!(matches!(error, Error::NoRuntime), "{error}");
    assert!(error.to_string().contains("#[tokio::main]"), "{error}");
}

#[test]
fn start_panics_in_runtime_without_time() {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_io().build().unwrap();
    let start = || runtime.block_on(gossip_tokio::bind("127.0.0.1:0").start());
    let panic = catch_unwind(AssertUnwindSafe(start)).unwrap_err();
    let text = panic.downcast_ref::<&str>().map(ToString::to_string);
    let text = text.or_else(|| panic.downcast_ref().cloned()).unwrap();
    assert!(text.contains("timers are disabled"), "{text}");
}
