"""Test that each way to configure a bucket passes `ca` on."""

from __future__ import annotations

import asyncio

from aurora_mysql.cluster.cli import main
from aurora_mysql.cluster.state.config_file import load_config
from aurora_mysql.storage.buckets.client import Bucket
from aurora_mysql.storage.checkpoints.backend import ChunkBackend
from tests.support.certificate_files import write_certificate


def test_the_settings_and_the_flag_name_the_trusted_certificate(s3, tmp_path, capsys):
    files = write_certificate(tmp_path / "server", "127.0.0.1", is_authority=True)
    s3.put("p/a")
    with s3.listen(files) as endpoint:
        shared = f'endpoint = "{endpoint}"\nca = "{files[0]}"\n'
        (tmp_path / "c.toml").write_text(f'[chunk_store]\nurl = "s3://{s3.bucket}/p"\n{shared}[s3]\n{shared}')
        config = load_config(tmp_path / "c.toml")
        assert ChunkBackend.from_json(config.medium.to_json()).open_bucket().read("a") == b"x"
        assert asyncio.run(Bucket(config.build_bucket_access(config.medium), s3.bucket).find("p/a")).size_bytes == 1
        source = ["--from", f"s3://{s3.bucket}/p", "--endpoint", endpoint, "--ca", str(files[0])]
        assert main(["restore", *source, "--to", "now", str(tmp_path / "new")]) == 1
        assert "has no cluster's backups" in capsys.readouterr().err
