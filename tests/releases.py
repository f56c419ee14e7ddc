"""The latest release. The tests upgrade from it, and the linters take its files as clean."""

PREVIOUS_RELEASE = "e6cdb6cd"
