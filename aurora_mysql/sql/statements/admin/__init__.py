"""Administrative statements: accounts, privileges, variables, KILL and others."""
