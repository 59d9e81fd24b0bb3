"""Run scripts on a PostgreSQL connection and record what a client sees, to compare two servers."""

import psycopg

from aurora_mysql.postgresql.lexer import split_statements


def run_statement(connection, sql):
    """Return the command tag with the texts of the rows, or the SQLSTATE."""
    try:
        result = connection.execute(sql).pgresult
    except psycopg.Error as error:
        return Failure(error)
    rows = [[result.get_value(row, at) for at in range(result.nfields)] for row in range(result.ntuples)]
    return result.command_status.decode(), rows


class Failure(str):
    """An SQLSTATE that shows its message in a failed assertion."""

    def __new__(cls, error):
        failure = super().__new__(cls, error.sqlstate)
        failure.message = str(error)
        return failure

    def __repr__(self):
        return f"{self}: {self.message}"


def list_statements(script):
    return [sql.strip() for _, sql in split_statements(script)]


def assert_same_results(ours, theirs, script):
    results = [(sql, run_statement(ours, sql), run_statement(theirs, sql)) for sql in list_statements(script)]
    differences = [f"{sql}\n    ours {own!r}\n    PostgreSQL {other!r}" for sql, own, other in results if own != other]
    assert not differences, "\n".join(differences)
