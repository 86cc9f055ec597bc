"""The checks. Each scenario is a function whose docstring states its target."""
