"""Tests and measurements with real agents. Each subcommand has a subpackage, and all of them share `testbed`."""
