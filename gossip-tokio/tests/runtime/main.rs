//! Nodes on real sockets, in a runtime that is busy, blocked, ending or missing.

mod busy_socket_yields;
mod ready_loops_yield;
mod rotation;
mod runtime_end_ends_waiting;
mod start_outside_of_runtime_fails;
