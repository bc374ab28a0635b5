"""Consumer groups whose members keep state per partition and write in transactions.

A `role.Role` says how to load a partition and process a batch; a `worker.GroupWorker` runs it.
"""
