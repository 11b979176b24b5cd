"""A holder's commands, which register a node, change or end its registration, and keep its collateral locked."""
