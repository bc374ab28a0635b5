"""What a user's Spark job must know too: the topic grammar, message headers, log positions and the archive.

It is in the small wheel, so it runs on Python 3.11 and, but for `text_files`, needs only the standard library. What
only the broker's programs exchange is in `sluicemq.contracts`.
"""
