"""The archive: every message of `tbmq.msg.all` exactly once, partitioned by date and hour.

records      record selection and columns
folder       file access on any file system that Spark supports
commits      the commit log: data files and Kafka offsets, one small file per commit
offsets      the offset range of a batch
staging      writes files to a hidden directory, then moves them into place
destination  the supervisor's interface to an archive
parquet      the Parquet backend
compaction   merges each hour's small Parquet files
retention    removes expired hours of Parquet files
delta        the Delta Lake backend, which has its own log, compaction and retention
job          the entry point
"""
