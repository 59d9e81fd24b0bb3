"""The client for object stores, which backups and SQL statements share."""
