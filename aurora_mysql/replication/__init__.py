"""Binary log replication: following a MySQL source (`replica/`), and being followed (`source/`)."""
