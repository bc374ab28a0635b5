"""The state of one client connection, shared by the other packages."""
