"""A regular package, because gmqtt installs another one of this name, which would otherwise win."""
