"""The measurements. Each scenario is a function whose docstring states its target."""

# The default cluster size.
NODES = 25
KIB = 1 << 10
MIB = 1 << 20
