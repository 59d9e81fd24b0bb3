"""The types of the records in the manager's state. All table and field names are stored, so they must not change."""
