"""Administration: the `sluicemq` command, the API, the console, the embedded stack, backups and upgrades.

It starts the other four programs, so it alone may import them.
"""
