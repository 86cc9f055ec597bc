"""Real agents on a real network: namespaces, certificates, proxies and packet captures."""
