"""Appends messages to `tbmq.msg.all`, behind the subscription barrier (I2). Start with `service`.

`publisher` serves the edge in this process. `batch_publisher` serves the threads that write transactions: the intake,
session owners and the delayed-message scheduler.
"""
