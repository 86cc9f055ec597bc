//! Connection pools and limits, as state machines that neither read nor write.
//!
//! A *request* is one frame and its reply. The core uses requests for bulk sync, large calls, reliable sends and TCP
//! probes. A *stream* carries datagrams where UDP is blocked.
//!
//! | Connections | Policy | I/O |
//! | --- | --- | --- |
//! | Outgoing requests | [`pool`] | [`Dialer`](crate::adapter::Dialer) |
//! | Incoming requests | [`incoming`]: first [`admission`], then [`members`] | [`Served`](crate::adapter::Served) |
//! | Streams | [`streams`] | [`crate::streams`] |

pub(crate) mod admission;
pub(crate) mod budget;
pub mod frame;
pub(crate) mod incoming;
pub(crate) mod member_addresses;
pub(crate) mod members;
pub(crate) mod pool;
pub(crate) mod streams;
