//! The outcomes of a probe's connection.

use std::io::ErrorKind;

use gossip_core::events::ConnectionOutcome;

use super::*;

/// Runs a node without its peers until it dials one.
fn next_request(engine: &Arc<Engine>) -> Request<SocketAddr> {
    loop {
        engine.link.clock.advance(STEP);
        engine.handle_timeout();
        while engine.poll_transmit(&mut [0; Engine::MAX_DATAGRAM]).is_some() {}
        if let Some(request) = poll_request(engine, &mut Vec::new()) {
            return request;
        }
    }
}

#[test]
fn only_acceptance_and_refusal_are_evidence() {
    for (result, expected) in [
        (Ok(()), ConnectionOutcome::Accepted),
        (Err(ErrorKind::ConnectionRefused), ConnectionOutcome::Refused),
        (Err(ErrorKind::HostUnreachable), ConnectionOutcome::Unanswered),
        (Err(ErrorKind::PermissionDenied), ConnectionOutcome::Unanswered),
    ] {
        let nodes = cluster(2, &Config::lan());
        let engine = nodes[0].1.guard.engine();
        engine.handle_connection(&next_request(engine), &result.map_err(Into::into));
        run(&nodes[..1], Duration::from_secs(30));
        let why = gossip(&nodes, 0).why(&gossip(&nodes, 1).id()).unwrap();
        assert_eq!(why.probe.unwrap().connection, Some(expected));
    }
}

#[test]
fn acceptance_does_not_wake_the_driver() {
    let nodes = cluster(2, &Config::lan());
    let engine = nodes[0].1.guard.engine();
    let request = next_request(engine);
    let mut cx = std::task::Context::from_waker(std::task::Waker::noop());
    let mut woken = std::pin::pin!(engine.link.woken());
    while woken.as_mut().poll(&mut cx).is_ready() {
        woken.set(engine.link.woken());
    }
    engine.handle_connection(&request, &Ok(()));
    assert!(woken.as_mut().poll(&mut cx).is_pending());
    engine.handle_request_failed(&request, None, &"closed");
    assert!(woken.poll(&mut cx).is_ready());
}
