"""Appends messages to `tbmq.msg.all`, behind the barrier of I2."""
