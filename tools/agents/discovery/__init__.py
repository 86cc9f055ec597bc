"""The checks. Each row is a function whose docstring states its target."""
