"""The message store: acknowledged QoS 1 and 2 publishes in SQL, numbered from 1 per topic.

Written by `sinks/messages`; query it through `MessageStore`.
"""

from sluicemq.stores.messages.store import (
    ArrivedMessage,
    FoundMessage,
    MessageRange,
    MessageStore,
    StoredTopic,
    TopicPage,
)

__all__ = ["ArrivedMessage", "FoundMessage", "MessageRange", "MessageStore", "StoredTopic", "TopicPage"]
