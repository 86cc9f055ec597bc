//! The scenarios: a file for each subject, and a function for each property.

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
    "large_state_comes_in_pages",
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
        concurrent_calls_all_complete_once
        expired_calls_displace_no_open_one
        failed_call_names_its_reason
        large_answers_wait_for_room
        leaving_member_completes_its_calls
        leaving_member_delivers_its_answers
        slow_topic_delays_no_other_call
    }
    connections {
        lone_survivor_drops_crashed_peers
        refused_connection_is_evidence
        stalled_member_stays_suspect_for_longer
    }
    joins {
        cancelled_join_leaves_no_trace
        dead_seed_does_not_delay_join
        joined_nodes_know_each_other
        late_joiner_learns_all_members
        late_seed_is_found
        leave_waits_for_no_join
        leaving_node_begins_no_join
        seed_hears_leave_during_join
        other_cluster_is_told_apart
        replaced_seeds_are_joined
        resolved_name_works_like_address
        shutdown_ends_join
        unresolved_name_is_reported
    }
    keys {
        dead_owner_keeps_its_keys
        key_watch_sees_snapshot_and_changes
        keys_file_survives_restart
        large_value_arrives
        prefix_finds_keys_of_all_owners
    }
    lifecycle {
        crash_is_noticed
        last_handle_dropped_stops_node
        members_follow_address_change
        members_see_leaver_leave
        name_is_a_tag_beside_the_others
        nodes_agree_on_tags_and_owners
        restart_begins_new_life
        stopped_node_owns_nothing
        watch_yields_when_value_differs
    }
    leases {
        lease_passes_from_holder_to_holder
        leaving_node_waits_for_its_holder
        minority_of_seats_holds_no_lease
        seat_with_files_grants_its_own_node
        wrong_seat_or_lease_name_is_refused
    }
    pages {
        large_state_comes_in_pages
    }
    pooling {
        dead_hosts_delay_no_healthy_member
        fan_in_loses_nothing
        fan_in_through_a_sidecar_loses_nothing
        restarted_member_is_dialed_again
        sequential_calls_reuse_connections
    }
    queries {
        query_names_silent_member
    }
    ready {
        node_that_is_its_only_seed_is_ready
        ready_has_all_keys_beside_busy_writers
        ready_times_out_without_a_member
    }
    requests {
        burst_of_requests_is_served
        delivered_payload_is_in_the_readers_queue
        failing_send_keeps_node_running
        leave_waits_for_reliable_sends
        payloads_arrive_both_ways
        refused_request_is_reported
        reliable_send_waits_for_a_slow_reader
        stalled_member_takes_few_requests
        withdrawn_send_is_not_retried
    }
    encryption {
        sealed_nodes_tell_wrong_keys
    }
    snapshots {
        damaged_snapshot_is_moved_aside
        dead_members_meet_again_through_snapshot
        loser_of_conflict_keeps_snapshot
        node_rejoins_through_snapshot
        running_node_writes_snapshot
    }
    streams {
        frames_above_budget_are_cut_off
        hostile_stream_is_cut_off
        silent_connections_keep_no_member_out
        trickling_stream_is_cut_off
    }
    topics {
        busy_publisher_waits
        slow_subscriber_learns_its_lag
        slow_topic_subscriber_learns_gaps
        topic_messages_arrive_in_order
        typed_topic_carries_values
    }
    warnings {
        absent_seed_is_warned_of_once
        accused_node_is_warned_once
        damaged_file_is_warned_of_once
        key_limit_is_named_and_logged_once
        other_version_is_warned_of_once
        start_is_logged_once
        unresolved_name_is_warned_of_once
        unwritable_keys_file_is_warned_of_once
    }
}
