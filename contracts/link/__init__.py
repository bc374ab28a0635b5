"""The interface between an edge and a coordinator. Start with `port`; the other modules hold each feature's messages."""
