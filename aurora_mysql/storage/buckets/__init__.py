"""The S3 buckets that SQL statements and exports may read and write."""
