//! The application. It copies the shared key `setpoint` to its own key `applied`, and the topic `ping` to `pong`.

use core::net::SocketAddr;

use gossip_core::{CommandError, Event, Instant, KeyEvent, Node, Order, Scope, Topic, TopicEvent};

pub(crate) fn start(node: &mut Node) {
    node.subscribe(Topic::new("ping"));
}

pub(crate) fn handle(
    node: &mut Node,
    now: Instant,
    event: &Event<SocketAddr>,
) -> Result<(), CommandError> {
    match event {
        Event::Key(KeyEvent::Changed { owner: None, key }) if **key == *b"setpoint" => {
            // The key may have been removed since the event was queued.
            if let Some(setpoint) = node.keys().get_shared(key) {
                let value = setpoint.value.to_vec();
                node.set_key(now, Scope::Own, b"applied", &value, None)?;
            }
        }
        Event::Topic(TopicEvent::Published { topic, payload, .. })
            if *topic == Topic::new("ping") =>
        {
            node.publish(now, Topic::new("pong"), payload, Order::Fifo)?;
        }
        _ => {}
    }
    Ok(())
}
