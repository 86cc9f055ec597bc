"""The measurements. Each row is a function whose docstring states its target."""

# The size of a cluster, unless a row has a reason for another.
NODES = 25
KIB = 1 << 10
MIB = 1 << 20
