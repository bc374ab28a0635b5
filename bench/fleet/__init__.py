"""A fleet of impatient devices, and the phases that the `fleet` bench takes it through."""
