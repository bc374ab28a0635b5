"""The interface between an edge and a coordinator. Start with `port`; other modules hold each feature's messages."""
