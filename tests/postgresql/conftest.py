"""One cluster and one real PostgreSQL for all tests of the endpoint, and a new database in each for every test."""

import pytest

from tests.support.postgresql import run_endpoint, run_reference
from tests.support.skips import require_postgresql


@pytest.fixture(scope="package")
def programs():
    return require_postgresql()


@pytest.fixture(scope="package")
def endpoint(programs, tmp_path_factory):
    with run_endpoint(tmp_path_factory.mktemp("postgresql")) as server:
        yield server
        server.cluster.assert_clean_logs()


@pytest.fixture(scope="package")
def reference(programs):
    # Autovacuum would visit each database every minute.
    with run_reference(autovacuum="off") as server:
        yield server


@pytest.fixture
def database(endpoint):
    with endpoint.use_new_database() as name:
        yield name


@pytest.fixture
def pg(endpoint, database):
    with endpoint.connect(database) as connection:
        yield connection


@pytest.fixture
def mysql(endpoint, database):
    with endpoint.connect_mysql(database) as connection:
        yield connection


@pytest.fixture
def oracle(reference):
    with reference.use_new_database() as name, reference.connect(name) as connection:
        yield connection
