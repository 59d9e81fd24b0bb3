"""Test that every non-reserved keyword works as a variable wherever it does on MySQL.

To record MySQL's answers: ``python -m tests.unit.sql.routines.test_keyword_variables PORT``.
"""

import json
import sys
from collections import defaultdict
from pathlib import Path

import pymysql
import pytest

from tests.support.exhaustive import mark_seeds
from tests.support.local_server import query, run_local_server

RECORDED = Path(__file__).with_name("keyword_variables.json")
#: Each use of the variable `$` changes the result `r`.
USES = {
    "read": "SET r = $ + CASE $ WHEN $ THEN $ ELSE $ END + TIMESTAMPDIFF(DAY, d, d + INTERVAL $ DAY)",
    "set": "SET $ = $ + 1",
    "select": "SELECT $ + r INTO r FROM t WHERE id < $ ORDER BY $ LIMIT $",
    "into": "SELECT 4 INTO $",
    "write": "INSERT INTO t SET id = 1, n = $ ON DUPLICATE KEY UPDATE n = $",
    "loops": "WHILE 5 > $ DO REPEAT CALL bump($); UNTIL 0 < $ END REPEAT; END WHILE",
    "declare": "BEGIN DECLARE $ INT DEFAULT 100; IF $ THEN CALL bump($); END IF; SET r = r + $; END",
}
SETUP = (
    "CREATE TABLE t (id INT PRIMARY KEY, n INT)",
    "INSERT INTO t VALUES (1, 0)",
    "CREATE PROCEDURE bump(INOUT n INT) SET n = n + 1",
)


def run_uses(connection, keyword, uses):
    """Return the row that a procedure with these uses selects, or its error number."""
    body = "".join(f"{USES[use]}; " for use in uses) + "SELECT r, n, $ AS v FROM t"
    name = f"{keyword}_{'_'.join(use[:3] for use in uses)}"[-64:]
    try:
        query(connection, f"CREATE PROCEDURE {name}($ INT, r INT, d DATE) BEGIN {body}; END".replace("$", keyword))
        return list(query(connection, f"CALL {name}(2, 0, '2030-01-01')")[0])
    except pymysql.MySQLError as error:
        return error.args[0]


@pytest.mark.parametrize("quarter", mark_seeds(range(4), default=[0]))
def test_keywords_are_variables_as_on_mysql(tmp_path, quarter):
    """The first quarter has keywords of every group that MySQL treats alike."""
    groups = json.loads(RECORDED.read_text())
    with run_local_server(tmp_path) as server, server.connect() as connection:
        for sql in SETUP:
            query(connection, sql)
        wrong = {
            keyword: answer
            for group in groups
            for keyword in group["keywords"].split()[quarter::4]
            if group["uses"] and (answer := run_uses(connection, keyword, group["uses"])) != group["answer"]
        }
    assert not wrong


def record(port):
    groups = defaultdict(list)
    with pymysql.connect(host="127.0.0.1", port=port, user="root", autocommit=True) as connection:
        for sql in ("CREATE DATABASE vars_keywords", "USE vars_keywords", *SETUP):
            query(connection, sql)
        for (keyword,) in query(
            connection, "SELECT word FROM information_schema.keywords WHERE NOT reserved ORDER BY 1"
        ):
            uses = list(USES)
            if isinstance(answer := run_uses(connection, keyword, uses), int):
                uses = [use for use in USES if isinstance(run_uses(connection, keyword, [use]), list)]
                answer = run_uses(connection, keyword, uses)
            groups[json.dumps({"uses": uses, "answer": answer})].append(keyword)
        query(connection, "DROP DATABASE vars_keywords")
    recorded = [json.loads(outcome) | {"keywords": " ".join(keywords)} for outcome, keywords in groups.items()]
    RECORDED.write_text(json.dumps(recorded, indent=1) + "\n")


if __name__ == "__main__":
    record(int(sys.argv[1]))
