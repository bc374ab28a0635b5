"""What runs in the router's driver around the query: election, rollovers, recovery, health and status."""
