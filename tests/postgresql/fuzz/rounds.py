"""One round of the differential fuzzer: the seed chooses the data, the session's settings and the statements."""

from tests.postgresql.fuzz.comparison import describe, judge, observe, observe_warm
from tests.postgresql.fuzz.data import create_tables
from tests.postgresql.fuzz.generator import Generator

_TIME_ZONES = ("UTC", "America/New_York", "UTC", "Asia/Kathmandu")
_INTERVAL_STYLES = ("postgres", "postgres", "iso_8601", "postgres", "sql_standard")


def run_round(endpoint, reference, seed, count, *, is_warm=True):
    """Yield the verdict and the description of each statement."""
    database, generator = endpoint.create_database(), Generator(seed)
    with endpoint.connect(database) as pg, reference.connect(reference.create_database()) as oracle:
        with endpoint.connect_mysql(database) as mysql:
            create_tables(mysql, pg, oracle, seed)
        oracle.execute("SET jit = off")
        for connection in (pg, oracle):
            connection.execute(f"SET TimeZone = '{_TIME_ZONES[seed % len(_TIME_ZONES)]}'")
            connection.execute(f"SET IntervalStyle = '{_INTERVAL_STYLES[seed % len(_INTERVAL_STYLES)]}'")
        for _ in range(count):
            case = generator.generate()
            theirs = observe(oracle, case)
            ours = observe_warm(pg, case, theirs) if is_warm else observe(pg, case)
            yield judge(ours, theirs), describe(case, ours, theirs)
