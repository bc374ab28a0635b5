"""Rate limits and session lifetimes. A limit that is not configured costs nothing."""
