"""The recipe of docs/deploy.md on several hosts, each with its own systemd and network stack: `make test-hosts`."""
