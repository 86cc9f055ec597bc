//! The scenarios: a file for each subject, and a function for each property.
//!
//! They check what an adapter can get wrong, and set no upper bound on time that a busy machine could exceed. The logic
//! that all adapters share is tested once, in virtual time, in `gossip-tokio/tests/node`.

mod one_cluster_of_all_adapters;

pub use one_cluster_of_all_adapters::one_cluster_of_all_adapters;

use crate::{Network, Scenario};

/// The scenarios that depend on the source of a UDP datagram. Over streams a node dials the advertised address.
const NEED_UDP: &[&str] = &[
    "accused_node_is_warned_once",
    "node_replies_from_called_address",
    "second_address_is_source_of_datagrams",
];

/// The scenarios that write or read plain bytes on a connection.
const NEED_PLAIN_TCP: &[&str] = &[
    "frames_above_budget_are_cut_off",
    "other_version_is_warned_of_once",
    "sealed_nodes_tell_wrong_keys",
    "seed_hears_leave_during_join",
    "trickling_stream_is_cut_off",
];

/// Returns whether a scenario can run over a network.
pub(crate) fn applies(name: &str, network: Network) -> bool {
    match network {
        Network::Udp => true,
        Network::Tcp => !NEED_UDP.contains(&name),
        Network::Tls => !NEED_UDP.contains(&name) && !NEED_PLAIN_TCP.contains(&name),
    }
}

/// Declares the module of each subject, and lists all scenarios by name.
macro_rules! scenarios {
    ($($subject:ident { $($name:ident)* })*) => {
        $(mod $subject;)*

        /// All scenarios by name.
        pub const ALL: &[(&str, Scenario)] =
            &[$($((stringify!($name), $subject::$name),)*)*];
    };
}

scenarios! {
    addresses {
        dual_stack_socket_reaches_ipv4
        ipv6_cluster_works
        node_on_all_addresses_is_reached
        node_replies_from_called_address
        nodes_join_at_unadvertised_addresses
        second_address_is_source_of_connections
        second_address_is_source_of_datagrams
        second_address_loses_no_reliable_send
        taken_port_is_named_in_error
        unreachable_address_is_refused
        wrong_port_is_named_in_error
    }
    calls {
        call_carries_a_mebibyte_each_way
        leaving_member_delivers_its_answers
    }
    connections {
        accepted_connection_is_evidence
        refused_connection_is_evidence
    }
    joins {
        joined_nodes_know_each_other
        late_seed_is_found
        seed_hears_leave_during_join
        replaced_seeds_are_joined
        resolved_name_works_like_address
        shutdown_ends_join
        unresolved_name_is_reported
    }
    keys {
        keys_file_survives_restart
        large_value_arrives
    }
    leases {
        released_lease_passes_to_next_holder
    }
    lifecycle {
        last_handle_dropped_stops_node
        members_follow_address_change
        members_see_leaver_leave
        watch_yields_when_value_differs
    }
    pooling {
        dead_hosts_delay_no_healthy_member
        fan_in_loses_nothing
        fan_in_through_a_sidecar_loses_nothing
        restarted_member_is_dialed_again
        sequential_calls_reuse_connections
    }
    ready {
        node_that_is_its_only_seed_is_ready
        ready_times_out_without_a_member
    }
    requests {
        failing_send_keeps_node_running
        leave_waits_for_reliable_sends
        payloads_arrive_both_ways
        refused_request_is_reported
        stalled_member_takes_few_requests
    }
    encryption {
        sealed_nodes_tell_wrong_keys
    }
    exposure {
        keyring_keeps_strangers_out
        loopback_needs_no_permission
        plaintext_is_advertised_only_if_permitted
        plaintext_is_bound_only_if_permitted
        plaintext_leaves_loopback_only_if_permitted
    }
    snapshots {
        node_rejoins_through_snapshot
    }
    streams {
        continuous_flood_fails_no_attempt
        frames_above_budget_are_cut_off
        full_node_pauses_its_listener
        hostile_stream_is_cut_off
        silent_connections_keep_no_member_out
        trickling_stream_is_cut_off
    }
    topics {
        topic_messages_arrive_in_order
    }
    warnings {
        accused_node_is_warned_once
        other_version_is_warned_of_once
        start_is_logged_once
        unresolved_name_is_warned_of_once
    }
}
