"""Reports each step of selected messages for `sluicemq trace`. Without an active trace it costs one check."""
