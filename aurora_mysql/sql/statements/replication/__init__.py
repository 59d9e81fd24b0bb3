"""The statements and procedures that control binary log replication."""
