"""The export tasks of RDS, which write a snapshot or a cluster to a bucket as Parquet files."""
