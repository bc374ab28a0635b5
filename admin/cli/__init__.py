"""The `sluicemq` command, one module per subcommand. They only parse options and print results."""
