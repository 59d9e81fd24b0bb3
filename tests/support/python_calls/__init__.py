"""Count the Python calls of a real cluster's commits, without any hook in the product."""
