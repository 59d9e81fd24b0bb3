"""The DNS server, which answers for the names of endpoints."""
