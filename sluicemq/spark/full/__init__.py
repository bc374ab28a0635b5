"""The parts of `sluicemq.spark` that the small wheel lacks. Import them only where `server` says that they work."""
