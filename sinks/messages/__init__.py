"""The message sink: acknowledged QoS 1 and 2 publishes from `tbmq.msg.all` into SQL.

rows  converts records to rows
job   the entry point
"""
