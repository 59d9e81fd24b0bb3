"""A database whose rows a test bucket computes on demand, so that real instances can serve terabytes."""
