"""Compare the rows of a replica, such as the green cluster of a deployment, with those of its source."""

from __future__ import annotations

from dataclasses import replace

from aurora_mysql.migration.client import Client, MigrationError, Server
from aurora_mysql.migration.comparison import CATCH_UP_S, compare_rows, list_missing
from aurora_mysql.migration.following import catch_up, read_replica_status
from aurora_mysql.migration.inventory import adopt_spellings, read_inventory
from aurora_mysql.migration.output import print_line
from aurora_mysql.migration.state import Selection


def compare_with_source(server: Server, selection: Selection, jobs: int) -> bool:
    """Print the differences, and return True if there are none. The same login must work on both servers.

    The replica may have further tables and columns, which are listed but not compared.
    """
    with Client(replace(server, label="the replica")) as replica:
        if not (status := read_replica_status(replica)):
            raise MigrationError(f"{server.address} follows no source: give the writer's endpoint of a green cluster")
        source = replace(server, label="the source", host=status["Source_Host"], port=int(status["Source_Port"]))
        with Client(source) as origin:
            catch_up(origin, replica, CATCH_UP_S)
            adopt_spellings(replica, origin)
            expected, actual = read_inventory(origin, selection), read_inventory(replica, selection)
            for line in list_missing(actual, expected, origin):
                print_line(f"not compared: {line}")
            columns = {table.sql_name: table.column_names for table in actual.tables}
            tables = [table for table in expected.tables if table.column_names <= columns.get(table.sql_name, set())]
            return compare_rows(origin, replica, tables, jobs, list_missing(expected, actual, replica))
