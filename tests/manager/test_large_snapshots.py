"""Test manual snapshots that are too large for an export, and so stay in their cluster's bucket."""

from contextlib import closing

from aurora_mysql.cluster.state.data_dir import DataDir
from tests.support.cluster import ask_process, wait_for
from tests.support.guarded_s3 import KEYS, run_guarded_s3
from tests.support.manager import ManagerProcess, query


def test_a_snapshot_without_an_export_outlives_its_cluster(tmp_path, monkeypatch):
    for name, value in KEYS.items():
        monkeypatch.setenv(name.upper(), value)
    with run_guarded_s3() as s3:
        s3.reset()
        config = f'[manager]\ncluster_backups = "s3://{s3.bucket}/all"\nsnapshot_export_bytes = 0\n'
        config += f'[chunk_store]\nendpoint = "{s3.endpoint}"\nregion = "us-east-1"\nallow_http = true\n'
        with closing(ManagerProcess(tmp_path, config=config)) as site:
            rds = site.start().client("rds")

            def list_statuses():
                snapshots = rds.describe_db_cluster_snapshots(SnapshotType="manual")["DBClusterSnapshots"]
                return {one["DBClusterSnapshotIdentifier"]: one["Status"] for one in snapshots}

            def list_keys():
                listing = s3.client.list_objects_v2(Bucket=s3.bucket, Prefix=f"all/{resource_id}/")
                return [one["Key"] for one in listing.get("Contents", ())]

            cluster = site.create_cluster("shop", StorageEncrypted=True, DatabaseName="d")
            resource_id = cluster["DbClusterResourceId"]
            directory = DataDir(site.data_dir / "manager" / "clusters" / resource_id)
            query(cluster, "CREATE TABLE d.t (id INT PRIMARY KEY)")
            query(cluster, "INSERT d.t VALUES (1)")
            wait_for(lambda: directory.load().medium.url, 90, "the move to the bucket")
            wait_for(lambda: any(key.endswith("recovery.json") for key in list_keys()), 60, "the settings")
            ask_process(directory.root, directory.load().members[0].id, "checkpoint", 60)
            rds.create_db_cluster_snapshot(DBClusterIdentifier="shop", DBClusterSnapshotIdentifier="early")
            wait_for(lambda: list_statuses() == {"early": "available"}, 60, "the snapshot")
            query(cluster, "INSERT d.t VALUES (2)")
            rds.delete_db_instance(DBInstanceIdentifier="shop-1")
            rds.delete_db_cluster(DBClusterIdentifier="shop", FinalDBSnapshotIdentifier="final")
            wait_for(lambda: not any("/checkpoints/" in key for key in list_keys()), 120, "the deletion")
            assert list_statuses() == {"early": "available", "final": "available"}
            assert not any((site.data_dir / "manager" / "snapshots").glob("*"))

            names = {"SourceDBClusterSnapshotIdentifier": "early", "TargetDBClusterSnapshotIdentifier": "copy"}
            rds.copy_db_cluster_snapshot(**names)
            engine = {"DBClusterIdentifier": "back", "Engine": "aurora-mysql"}
            rds.restore_db_cluster_from_snapshot(**engine, SnapshotIdentifier="final")
            rds.create_db_instance(**engine, DBInstanceIdentifier="back-1", DBInstanceClass="db.local")
            assert [row[0] for row in query(site.wait_until_available("back", 120), "SELECT * FROM d.t")] == [1, 2]
            wait_for(lambda: list_statuses()["copy"] == "available", 60, "the copy")
            for name in ("early", "final"):
                rds.delete_db_cluster_snapshot(DBClusterSnapshotIdentifier=name)
            wait_for(lambda: not list_keys(), 120, "the emptied path")
            site.assert_clean_log()
