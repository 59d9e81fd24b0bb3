"""What a cluster of several machines has beyond that of one. Nothing here runs on one machine alone."""
