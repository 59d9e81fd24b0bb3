import os

import pytest

from tests.support.guarded_s3 import run_guarded_s3


@pytest.fixture(scope="package")
def shared_s3():
    with run_guarded_s3() as s3:
        yield s3


@pytest.fixture
def s3(shared_s3, monkeypatch):
    """Return the server with an empty bucket. Its keys are in the environment, and failed requests aren't retried."""
    for name in [name for name in os.environ if name.startswith("AWS_")]:
        monkeypatch.delenv(name)
    monkeypatch.setenv("AWS_ACCESS_KEY_ID", "test")
    monkeypatch.setenv("AWS_SECRET_ACCESS_KEY", "test")
    monkeypatch.setattr("aurora_mysql.storage.object_client.client.RETRIES", 0)
    return shared_s3.reset()
