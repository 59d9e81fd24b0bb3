"""The stateful differential tester. `scripts/stateful` is its command line."""
