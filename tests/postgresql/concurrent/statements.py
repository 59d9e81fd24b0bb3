"""Random transactions of one session.

PostgreSQL doesn't define the order in which a statement visits rows, but triggers and volatile functions can see it.
Every write therefore has a condition on the primary key, and joins either equal keys or a single row, so that all
plans that use indexes visit the rows in key order. Sequences have gaps after errors, so each use sets its sequence
first.
"""

from __future__ import annotations

from collections.abc import Callable
from random import Random

from tests.postgresql.concurrent.schemas import LAST_ID, TABLES, Schema
from tests.postgresql.concurrent.script import LEVELS

_ROW_LOCKS = ("UPDATE", "UPDATE", "NO KEY UPDATE", "SHARE", "KEY SHARE")
_TABLE_LOCKS = ("EXCLUSIVE", "ACCESS EXCLUSIVE", "SHARE", "SHARE ROW EXCLUSIVE", "ROW EXCLUSIVE", "ROW SHARE")


class Generator:
    """Most statements use `focus`, a table and an id, so that two sessions with the same focus conflict."""

    def __init__(self, random: Random, schema: Schema, session: str, focus: tuple[str, int]) -> None:
        self._random, self._schema = random, schema
        self._sequence = f"numbers_{session.lower()}"
        self._focus_table, self._focus_id = focus

    def generate_transactions(self) -> list[str]:
        statements = []
        for _ in range(self._pick(1, 1, 2)):
            if self._happens(0.2):
                statements.append(self._generate_statement())
                continue
            statements.append(f"BEGIN ISOLATION LEVEL {self._pick(*LEVELS[:2])}" if self._happens(0.1) else "BEGIN")
            if self._happens(0.12):
                statements.append(self._lock_table())
            for _ in range(self._random.randint(1, 3)):
                statements += self._generate_group()
            statements.append("COMMIT" if self._happens(0.85) else "ROLLBACK")
        return statements

    def generate_short_transactions(self) -> list[str]:
        """Return transactions that stay in the core once they are warm, unless their tables have triggers."""
        statements = []
        for _ in range(self._pick(1, 2)):
            body = [self._generate_short_statement(self._pick_table()) for _ in range(self._random.randint(1, 3))]
            statements += body if self._happens(0.25) else ["BEGIN", *body, self._pick("COMMIT", "COMMIT", "ROLLBACK")]
        return statements

    def _pick(self, *options):
        return self._random.choice(options)

    def _happens(self, probability: float) -> bool:
        return self._random.random() < probability

    def _call_any(self, weights: dict[Callable, float], *arguments):
        return self._random.choices(list(weights), list(weights.values()))[0](*arguments)

    def _pick_table(self) -> str:
        if self._happens(0.7):
            return self._focus_table
        pairs = [pair for pair in self._schema.references.items() if self._focus_table in pair]
        return self._pick(*TABLES, *(table for pair in pairs for table in pair))

    def _pick_another(self, *tables: str) -> str:
        return self._pick(*(table for table in (*TABLES, self._focus_table) if table not in tables))

    def _pick_id(self) -> int:
        return self._focus_id if self._happens(0.5) else self._random.randint(1, LAST_ID + 1)

    def _pick_new_id(self) -> int:
        return self._random.randint(LAST_ID + 1, LAST_ID + 4) if self._happens(0.9) else self._pick_id()

    def _pick_function(self, *names: str, table: str = "") -> str:
        tables = self._schema.functions
        table = table if table in tables and self._happens(0.7) else self._pick(*tables)
        return f"{self._pick(*names)}_{table}"

    def _pick_number(self) -> int:
        return self._random.randint(1, 30)

    # Expressions

    def _match_keys(self, alias: str = "") -> str:
        key = self._pick_id()
        return f"{alias}id " + self._pick(f"= {key}", f"= {key}", f"<= {key}", f">= {key}", f"IN ({key}, 6)", "> 0")

    def _filter(self, table: str, *, calls: bool = True) -> str:
        condition = self._match_keys()
        if self._happens(0.6):
            return condition
        source = self._pick_table()
        options = [
            f"v > {self._pick_number() // 2}",
            "v % 2 = 0",
            f"p = {self._pick_id()}",
            f"v >= (SELECT min(v) + 1 FROM {source})",
            f"{self._pick('', 'NOT ')}EXISTS (SELECT FROM {source} e WHERE e.id = {table}.id AND e.v > 9)",
        ]
        if calls:
            options += [
                f"{self._pick_function('volatile_count', table=table)}() > 3",
                f"v < {self._pick_function('stable_sum', 'volatile_sum', table=table)}()",
            ]
        return f"{condition} AND {self._pick(*options)}"

    def _compute(self, table: str, old: str, *, calls: bool = True) -> str:
        """Return a new value for v. `old` is an expression for the row's present one."""
        if self._happens(0.6):
            return self._pick(f"{old} + {self._pick_number()}", f"{old} + 1", f"{old} - 3", old, self._pick_number())
        source = self._pick_table()
        options = [
            f"(SELECT coalesce(max(v), 0) + 1 FROM {source})",
            f"coalesce((SELECT v FROM {source} WHERE id = {self._pick_id()}), 0)",
        ]
        if calls:
            options += [
                f"{self._pick('noted', 'logged')}({self._pick(old, self._pick_number())})",
                f"{self._pick_function('stable_sum', table=table)}()",
                f"{self._pick_function('volatile_sum', 'volatile_count', table=table)}()",
                f"{self._pick_function('raise')}({self._pick_id()})",
            ]
        return self._pick(*options)

    def _assign(self, table: str, *, calls: bool = True) -> str:
        if self._happens(0.75):
            return f"v = {self._compute(table, 'v', calls=calls)}"
        key = self._pick_id()
        return self._pick(f"p = {key}", f"p = {key}", "p = NULL", "id = id + 10", "id = id", "u = u + 10", f"u = {key}")

    def _list_rows(self, table: str, pick_id: Callable[[], int], *, calls: bool = True) -> str:
        rows = []
        for key in sorted({pick_id() for _ in range(self._pick(1, 1, 2, 3))}):
            value = self._compute(table, "5", calls=calls)
            rows.append(f"({key}, {self._pick(self._pick_id(), 2, 'NULL')}, {self._pick(key, key, 9)}, {value})")
        return ", ".join(rows)

    def _maybe_return(self, alias: str = "") -> str:
        return f" RETURNING {alias}id, {alias}p, {alias}v" * self._happens(0.4)

    # Writes

    def _insert(self, table: str, *, calls: bool = True) -> str:
        if self._happens(0.7):
            return f"INSERT INTO {table} (id, p, u, v) VALUES {self._list_rows(table, self._pick_new_id, calls=calls)}"
        source = self._pick_table()
        value = self._compute(table, "v", calls=calls)
        rows = f"SELECT id + {self._pick(5, 10)}, {value} FROM {source} WHERE {self._match_keys()} ORDER BY id"
        return f"INSERT INTO {table} (id, v) {rows}"

    def _upsert(self, table: str, *, calls: bool = True) -> str:
        rows = self._list_rows(table, lambda: self._pick(self._pick_id, self._pick_new_id)(), calls=False)
        insert = f"INSERT INTO {table} AS t (id, p, u, v) VALUES {rows} ON CONFLICT"
        key = "u" if table in self._schema.unique and self._happens(0.3) else "id"
        if self._happens(0.3):
            return f"{insert}{self._pick('', f' ({key})')} DO NOTHING"
        value = self._pick("t.v + excluded.v", self._compute(table, "t.v", calls=calls))
        return f"{insert} ({key}) DO UPDATE SET v = {value}{self._pick('', '', ', p = excluded.p', ' WHERE t.v > 9')}"

    def _update(self, table: str, *, calls: bool = True) -> str:
        return f"UPDATE {table} SET {self._assign(table, calls=calls)} WHERE {self._filter(table, calls=calls)}"

    def _delete(self, table: str, *, calls: bool = True) -> str:
        return f"DELETE FROM {table} WHERE {self._filter(table, calls=calls)}"

    def _write(self, table: str, *, calls: bool = True) -> str:
        write = self._pick(self._insert, self._upsert, self._update, self._update, self._delete)
        return write(table, calls=calls)

    def _write_and_return(self, table: str) -> str:
        return self._write(table) + self._maybe_return()

    def _write_by_key(self, table: str) -> str:
        """Return one of the short statements that the core runs."""
        key, number = self._pick_id(), self._pick_number()
        return self._pick(
            f"UPDATE {table} SET v = v + {number} WHERE id = {key}",
            f"UPDATE {table} SET v = v WHERE id = {key}",
            f"UPDATE {table} SET p = {self._pick_id()} WHERE id = {key}",
            f"DELETE FROM {table} WHERE id = {key}",
            f"INSERT INTO {table} (id, p, v) VALUES ({self._pick_new_id()}, {key}, {number})",
        )

    def _write_with_join(self, table: str) -> str:
        join = self._pick(f"s.id = t.id AND {self._match_keys('s.')}", f"s.id = {self._pick_id()} AND t.p = s.id")
        rest = f"{self._pick_table()} s WHERE {join} AND t.id > 0{self._pick('', '', ' AND s.v > 9', ' AND t.v > s.v')}"
        write = self._pick(f"UPDATE {table} t SET v = t.v + s.v FROM", f"DELETE FROM {table} t USING")
        return f"{write} {rest}{self._maybe_return('t.')}"

    def _merge(self, table: str) -> str:
        keys = sorted({self._pick_id(), self._pick_id(), self._pick_new_id()})
        source = self._pick(
            f"(VALUES {', '.join(f'({key}, {self._pick_number()})' for key in keys)}) s (id, v)",
            f"(SELECT id, v FROM {self._pick_table()} WHERE {self._match_keys()} ORDER BY id) s",
        )
        update = f"UPDATE SET v = {self._pick('t.v + s.v', 's.v', self._compute(table, 't.v'))}"
        clauses = [
            f"WHEN MATCHED AND {self._pick('t.v > 15', 't.v < s.v', 't.v % 2 = 0')} THEN "
            + self._pick("DELETE", "DELETE", "DO NOTHING", "UPDATE SET v = 0"),
            f"WHEN MATCHED THEN {self._pick(update, update, update, 'DELETE')}",
            f"WHEN NOT MATCHED{self._pick('', '', ' AND s.v > 9')} THEN INSERT (id, v) VALUES (s.id, s.v)",
        ]
        chosen = [clause for clause in clauses if self._happens(0.7)] or clauses
        return f"MERGE INTO {table} t USING {source} ON t.id = s.id {' '.join(chosen)}"

    def _write_in_with(self, table: str) -> str:
        """Return a statement whose parts can run in any order: they write different tables, and call no function."""
        target = self._pick_another(table)
        children = [child for child, parent in self._schema.references.items() if parent == table]
        read = self._pick(table, self._pick_table(), *children, *children)
        join = f"FROM {read} r JOIN w ON w.id = r.{'p' if read in children else 'id'}"
        main = self._pick(
            f"SELECT w.id, w.v, r.id, r.v {join}",
            f"SELECT (SELECT count(*) FROM w), count(*), sum(v) FROM {read}",
            f"INSERT INTO audit SELECT 'archive', r.id * 100 + r.v {join}",
            f"INSERT INTO {target} (id, v) SELECT id + 20, v FROM w ORDER BY id",
            f"UPDATE {target} t SET v = t.v + w.v FROM w WHERE t.id = w.id",
            self._write(target, calls=False),
        )
        return f"WITH w AS ({self._write(table, calls=False)} RETURNING id, v) {main}"

    def _take_from_queue(self, table: str) -> str:
        lock = f"FOR UPDATE{self._pick('', ' SKIP LOCKED')}"
        rows = f"SELECT id FROM {table} WHERE v > 5 ORDER BY id LIMIT {self._pick(1, 1, 2)} {lock}"
        return self._pick(
            f"WITH j AS ({rows}) UPDATE {table} t SET v = 0 FROM j WHERE t.id = j.id RETURNING t.id",
            f"DELETE FROM {table} WHERE id = (SELECT id FROM {table} ORDER BY id LIMIT 1 {lock}) RETURNING id",
        )

    # Queries

    def _read(self, table: str) -> str:
        return self._pick(
            f"SELECT id, p, v FROM {table} WHERE id = {self._pick_id()}",
            f"SELECT id, p, v FROM {table} WHERE {self._filter(table, calls=False)}",
            f"SELECT count(*), sum(v) FROM {table}",
            f"SELECT id, sum(v) OVER (ORDER BY id) FROM {table}",
        )

    def _read_laterally(self, table: str) -> str:
        source = f"FROM {self._pick_table()} b"
        output = self._pick("a.v", "a.v + b.v", "b.v", "coalesce(a.p, 0)", "1")
        inner = self._pick(
            f"SELECT {output} AS x, b.id AS y {source}",
            f"SELECT {output} AS x, b.id AS y {source} WHERE b.p = a.id",
            f"SELECT {output} AS x, b.id AS y {source} WHERE b.v > a.v ORDER BY b.id LIMIT 1",
            f"SELECT a.v + count(*) AS x, max(b.id) AS y {source} WHERE b.p = a.id",
            "SELECT a.v AS x, a.p AS y",
        )
        join, condition = self._pick("LEFT JOIN", "LEFT JOIN", "JOIN"), self._pick("true", "l.y = a.p", "l.x > 15")
        return f"SELECT a.id, l.x, l.y FROM {table} a {join} LATERAL ({inner}) l ON {condition}"

    def _lock_rows(self, table: str) -> str:
        lock = f"FOR {self._pick(*_ROW_LOCKS)}"
        option = self._pick("", "", "", " NOWAIT", " SKIP LOCKED")
        if self._happens(0.2):
            join = f"{table} t JOIN {self._pick_table()} s ON s.id = t.id WHERE t.id = {self._pick_id()}"
            return f"SELECT t.id, t.v, s.v FROM {join} {lock}{self._pick('', ' OF t')}{option}"
        limit = self._pick("", "", " LIMIT 1", " LIMIT 2", " LIMIT 1 OFFSET 1")
        return f"SELECT id, v FROM {table} WHERE {self._filter(table, calls=False)} ORDER BY id{limit} {lock}{option}"

    def _call_functions(self, table: str) -> str:
        change = f"{self._pick_function('raise', table=table)}({self._pick_id()})"
        read = f"{self._pick_function('stable_sum', 'volatile_sum', table=table)}()"
        call = f"{self._pick('noted', 'logged')}(id)"
        limit = self._pick("", " LIMIT 2", " LIMIT 1 OFFSET 1")
        return self._pick(
            f"SELECT {read}, {change}, {read}",
            f"SELECT {change}, (SELECT sum(v) FROM {table})",
            f"SELECT {self._pick_function('take', table=table)}()",
            f"SELECT id, {call} FROM {table} WHERE {self._match_keys()} ORDER BY {self._pick('id', 'v, id')}{limit}",
            f"SELECT v, {self._pick_function('raise', table=table)}(id + 1), {read} FROM {table} ORDER BY id{limit}",
            f"SELECT id, CASE WHEN v > 15 THEN {call} END FROM {table} ORDER BY id",
            f"WITH c AS (SELECT logged(1) AS x) SELECT coalesce((SELECT v FROM {table} WHERE id = {self._pick_id()}), "
            "(SELECT x FROM c))",
        )

    # Blocks and groups of statements

    def _run_block(self, _table: str) -> str:
        def write() -> str:
            return self._pick(self._write, self._write_by_key, self._merge)(self._pick_table())

        inner = [write() for _ in range(self._pick(1, 2))]
        inner += ["SET CONSTRAINTS ALL IMMEDIATE"] * self._happens(0.3) + ["RAISE 'undo'"] * self._happens(0.5)
        before, after = ([write()] * self._happens(0.4) for _ in range(2))
        if self._happens(0.2):
            orphan, parent = self._insert_child_first()
            before, inner = [orphan], [parent, *inner[1:]]
        handler = "EXCEPTION WHEN integrity_constraint_violation OR raise_exception THEN "
        block = f"BEGIN {'; '.join(inner)}; {handler}RAISE NOTICE 'caught %', SQLSTATE; END"
        return f"DO $$ BEGIN {'; '.join([*before, block, *after])}; END $$"

    def _insert_child_first(self) -> list[str]:
        child, parent = self._pick(*self._schema.references.items())
        key = self._pick_new_id()
        return [
            f"INSERT INTO {child} (id, p) VALUES ({self._pick_new_id()}, {key})",
            f"INSERT INTO {parent} (id) VALUES ({key})",
        ]

    def _generate_statement(self) -> str:
        weights = {
            self._write_and_return: 8,
            self._write_by_key: 5,
            self._write_with_join: 1.5,
            self._merge: 2,
            self._write_in_with: 2.5,
            self._take_from_queue: 0.7,
            self._read: 2,
            self._read_laterally: 1,
            self._lock_rows: 2.5,
            self._call_functions: 2,
            self._run_block: 1.5,
        }
        return self._call_any(weights, self._pick_table())

    def _generate_short_statement(self, table: str) -> str:
        if self._happens(0.5):
            return self._write_by_key(table) + self._maybe_return()
        rows = f"FROM {table} WHERE {self._match_keys()}"
        insert = f"INSERT INTO {table} (id, v) VALUES ({self._pick_id()}, {self._pick_number()}) ON CONFLICT (id) DO"
        return self._pick(
            f"SELECT id, p, v {rows}",
            f"SELECT id, v {rows} ORDER BY id FOR {self._pick(*_ROW_LOCKS)}",
            f"UPDATE {table} SET v = v + 1 WHERE {self._match_keys()} AND v > {self._pick_number() // 2}",
            f"DELETE {rows} AND v % 2 = 0",
            f"{insert} {self._pick('NOTHING', f'UPDATE SET v = {table}.v + excluded.v')}",
        )

    def _lock_table(self) -> str:
        return f"LOCK TABLE {self._pick_table()} IN {self._pick(*_TABLE_LOCKS)} MODE{' NOWAIT' * self._happens(0.1)}"

    def _use_savepoint(self) -> list[str]:
        inner = [sql for _ in range(self._pick(1, 1, 2)) for sql in self._generate_group()]
        return ["SAVEPOINT s", *inner, self._pick("ROLLBACK TO s", "ROLLBACK TO s", "RELEASE s")]

    def _use_cursor(self) -> list[str]:
        table = self._pick_table()
        output = self._pick("v", "v", f"{self._pick_function('stable_sum', table=table)}()", "logged(id)")
        query = f"SELECT id, {output} FROM {table} ORDER BY id{' FOR UPDATE' * self._happens(0.15)}"
        first = ["FETCH 2 FROM c"] * self._happens(0.5)
        return [f"DECLARE c CURSOR FOR {query}", *first, self._write(table), "FETCH 2 FROM c", "CLOSE c"]

    def _use_sequence(self) -> list[str]:
        table, number = self._pick_table(), f"nextval('{self._sequence}')"
        current = f"currval('{self._sequence}')"
        use = self._pick(
            f"SELECT id, {number} FROM {table} ORDER BY v, id LIMIT 2",
            f"UPDATE {table} SET v = {number} WHERE {self._filter(table, calls=False)}",
            f"INSERT INTO {table} (id, v) VALUES ({number}, {current}), ({number}, {current})",
            f"INSERT INTO {table} (id, v) VALUES ({self._pick_id()}, {number}) ON CONFLICT DO NOTHING",
            "INSERT INTO ticket (v) VALUES (currval('ticket_id_seq')), (currval('ticket_id_seq')) RETURNING id, v",
        )
        return [f"SELECT setval('{self._sequence}', 40)", use, f"SELECT {current}"]

    def _generate_group(self) -> list[str]:
        weights = {
            lambda: [self._generate_statement()]: 20,
            self._use_savepoint: 2,
            self._use_cursor: 0.7,
            self._use_sequence: 1,
            self._insert_child_first: 0.5,
            lambda: [self._lock_table()]: 0.4,
            lambda: [f"SET CONSTRAINTS ALL {self._pick('DEFERRED', 'DEFERRED', 'IMMEDIATE')}"]: 1.2,
            lambda: ["SET LOCAL app.audit = 'off'"]: 0.6,
        }
        return self._call_any(weights)
