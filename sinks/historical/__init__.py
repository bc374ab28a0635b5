"""The statistics sink: gateway counters from `tbmq.sys.historical.data` into SQL.

rows  converts records to rows
job   the entry point
"""
