"""Test that an encrypted cluster logs no row values, and that displayed statements contain no passwords."""

from __future__ import annotations

import io
import logging
import subprocess
import sys

import duckdb
import pytest

from aurora_mysql.catalog.accounts import User
from aurora_mysql.cluster.process.logs import LineFormatter
from aurora_mysql.errors import StorageError, mysql_error
from aurora_mysql.sql.context.session import SessionContext
from aurora_mysql.sql.parse.tokens.password_masking import mask_statement
from aurora_mysql.util.redaction import StatementText, redact


def format_log_line(confidential: bool, text: str, *arguments: object, error: BaseException | None = None) -> str:
    stream = io.StringIO()
    handler = logging.StreamHandler(stream)
    handler.setFormatter(LineFormatter("i", confidential=confidential))
    logger = logging.Logger("l")
    logger.addHandler(handler)
    logger.error(text, *arguments, exc_info=error)
    return stream.getvalue()


def make_chained_error() -> BaseException:
    try:
        try:
            duckdb.connect().execute("SELECT CAST('SECRET' AS INT)")
        except duckdb.Error as error:
            raise StorageError(f"redo 3 could not be applied: {error}") from error
    except StorageError as error:
        return error
    raise AssertionError("it did not fail")


@pytest.mark.parametrize(
    "arguments",
    [
        ("%s: %s", StatementText("INSERT INTO t VALUES ('SECRET')"), ValueError("SECRET")),
        ("%s", mysql_error(1062, "SECRET", "t.PRIMARY")),
        ("the engine failed: %s", make_chained_error()),
        ("%(x)s", {"x": ValueError("SECRET")}),
    ],
    ids=lambda value: str(value[0]),
)
def test_values_stay_out_of_the_log(arguments: tuple[str, object]) -> None:
    assert "SECRET" in format_log_line(False, *arguments)
    assert "SECRET" not in format_log_line(True, *arguments)


def test_traceback_keeps_locations_but_not_values() -> None:
    text = format_log_line(True, "it failed", error=make_chained_error())
    assert "SECRET" not in text
    assert "StorageError" in text and "ConversionException" in text and "test_redaction.py" in text
    assert "SECRET" in format_log_line(False, "it failed", error=make_chained_error())


def test_uncaught_exceptions_are_redacted() -> None:
    """Set up logging in a subprocess, as an instance of an encrypted cluster does."""
    script = """
import asyncio, sys, threading
from aurora_mysql.cluster.process.logs import redact_uncaught_exceptions, log_loop_exception, set_up_logging
set_up_logging("i", "INFO", sys.stderr, confidential=True)
redact_uncaught_exceptions()
def fail():
    raise ValueError("SECRET")
class Passed:
    def __del__(self):
        fail()
async def main():
    asyncio.get_running_loop().set_exception_handler(log_loop_exception)
    async def work():
        fail()
    task = asyncio.create_task(work())
    await asyncio.sleep(0)
    del task
    await asyncio.sleep(0)
asyncio.run(main())
thread = threading.Thread(target=fail)
thread.start()
thread.join()
Passed()
fail()
"""
    done = subprocess.run([sys.executable, "-c", script], capture_output=True, text=True, timeout=60)
    assert done.returncode == 1
    assert "SECRET" not in done.stdout + done.stderr
    assert done.stderr.count("ValueError") == 4


def test_messages_without_row_data_are_kept() -> None:
    assert redact(StorageError("copy 3 is missing")) == "copy 3 is missing"
    assert redact(mysql_error(1062, "x", "y")) == "error 1062"
    assert format_log_line(True, "copy %d is lost: %s", 3, "disk full").endswith("copy 3 is lost: disk full\n")


@pytest.mark.parametrize(
    ("statement", "shown"),
    [
        ("CREATE USER 'a'@'h' IDENTIFIED BY 'SECRET'", "CREATE USER 'a'@'h' IDENTIFIED BY <secret>"),
        ("ALTER USER a IDENTIFIED BY \"it''s SECRET\", b@'h' IDENTIFIED BY 'SECRET' ACCOUNT LOCK",
         "ALTER USER a IDENTIFIED BY <secret>, b@'h' IDENTIFIED BY <secret> ACCOUNT LOCK"),
        ("ALTER USER a IDENTIFIED WITH caching_sha2_password AS 0x24",
         "ALTER USER a IDENTIFIED WITH caching_sha2_password AS <secret>"),
        ("SET PASSWORD FOR 'a'@'h' = 'SECRET'", "SET PASSWORD FOR 'a'@'h' = <secret>"),
        ("SET /* don't */ PASSWORD=PASSWORD('SECRET')", "SET /* don't */ PASSWORD=PASSWORD(<secret>)"),
        ("SELECT 'a'; CREATE USER a IDENTIFIED BY 'SECRET'; SELECT 'b'",
         "SELECT 'a'; CREATE USER a IDENTIFIED BY <secret>; SELECT 'b'"),
        ("PREPARE s FROM 'CREATE USER a IDENTIFIED BY ''SECRET'''", "PREPARE s FROM <secret>"),
        ("/*!50700 CREATE USER a IDENTIFIED BY 'SECRET' */", "/*!50700 CREATE USER a IDENTIFIED BY <secret> */"),
        ("CREATE USER a IDENTIFIED BY 'a\\'SECRET", "CREATE USER a IDENTIFIED BY <secret>"),
        ("SELECT id FROM account WHERE password = 'x'", "SELECT id FROM account WHERE password = <secret>"),
    ],
)  # fmt: skip
def test_passwords_are_masked_in_statements(statement: str, shown: str) -> None:
    assert mask_statement(statement) == shown


def test_long_statement_is_truncated_in_the_process_list() -> None:
    ctx = SessionContext(1, User("admin"))
    ctx.activity.info = "CREATE USER a IDENTIFIED BY 'SECRET'" + ", b IDENTIFIED BY 'SECRET'" * 5000
    assert "SECRET" not in ctx.shown_info
    ctx.activity.info = "x" * 100_000
    assert ctx.shown_info == "x" * 32_768 + "..."


def test_passwords_are_masked_without_backslash_escapes() -> None:
    text = "CREATE USER a IDENTIFIED BY 'SECRET\\', b IDENTIFIED BY 'SECRET'"
    assert "SECRET" not in mask_statement(text, backslash_escapes=False)
