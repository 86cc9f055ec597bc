"""A soak test of the examples that bring their own network stack."""
