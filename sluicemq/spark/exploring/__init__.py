"""Shows what is on a broker, from its recent messages (docs/payloads.md).

profiles    topic patterns, their rates and their payloads
patterns    groups topics into filters
schemas     the schema of sampled payloads
"""
