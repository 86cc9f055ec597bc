//! An in-memory network for testing applications. Requires the `test-util` feature.

mod connection;
mod endpoint;
mod links;
mod network;

#[doc(hidden)]
pub use self::endpoint::Endpoint;
pub use self::network::Network;
