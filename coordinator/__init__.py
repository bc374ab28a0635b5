"""The coordinator role: everything that needs cluster-wide state. It never imports `edge`."""
