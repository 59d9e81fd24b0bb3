"""The history of an instance's load: which sessions ran or waited in each second, for what, and who blocked them."""
