"""What the subcommands share: namespaces, networks, agents, the API client, waiting and reporting."""
