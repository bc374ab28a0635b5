"""Forwards `tbmq.msg.persisted` to the nodes where the clients are connected."""
