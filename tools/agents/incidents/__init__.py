"""A comparison of gossip and Serf in ordinary incidents."""
