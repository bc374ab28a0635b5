"""What an edge contributes to metrics, health and status reports, and its `$SYS` client events."""
