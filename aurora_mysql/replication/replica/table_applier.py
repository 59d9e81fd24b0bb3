"""This module applies row images to one table. It enforces the table's constraints, and fires no triggers."""

from __future__ import annotations

from collections.abc import Sequence

from aurora_mysql.binlog.json_patch import JsonPatch
from aurora_mysql.binlog.row_reader import MISSING
from aurora_mysql.binlog.source_rules import fingerprint_postgresql_rules
from aurora_mysql.catalog.model import Table
from aurora_mysql.catalog.values.converters import converter
from aurora_mysql.catalog.values.zero_date import ANY_DATE, ZeroDate
from aurora_mysql.engine.rows.irregular_values import Irregular
from aurora_mysql.engine.time_slice import TimeSlice
from aurora_mysql.engine.transaction.locking import get_for_update
from aurora_mysql.engine.transaction.transaction import Transaction
from aurora_mysql.engine.transaction.unique_values import check_counters
from aurora_mysql.errors import ER, MySQLError, mysql_error
from aurora_mysql.redo.record import Row
from aurora_mysql.replication.replica.messages import Images
from aurora_mysql.replication.replica.own_rules import find_own_expressions, find_own_types, is_own_key
from aurora_mysql.replication.replica.row_search import RowSearch
from aurora_mysql.sql.context.plan import PlanContext
from aurora_mysql.sql.statements.row_writer.foreign_keys import checks_parents
from aurora_mysql.sql.statements.row_writer.plan import WritePlan
from aurora_mysql.sql.statements.row_writer.postgresql_columns import ENDPOINT_ONLY, name_condition, refuse_unchecked
from aurora_mysql.sql.statements.row_writer.requests import RowWriter
from aurora_mysql.sql.statements.row_writer.table_writer import TableWriter

#: The searches of a transaction, by table id and the positions that they compare.
Searches = dict[tuple[int, tuple[int, ...], bool], RowSearch]


class TableApplier:
    """Applies changes to one definition of a table. Its methods raise StalePlanError once that has changed."""

    def __init__(self, table: Table, plan_ctx: PlanContext, searches: Searches) -> None:
        self.table, self._plan_ctx, self._searches = table, plan_ctx, searches
        self._ctx, self._engine = plan_ctx.ctx, plan_ctx.engine
        self._keys = self._engine.keys_of(table)
        types = [column.type.name for column in table.columns]
        self._has_json = "json" in types
        self._dates = [at for at, name in enumerate(types) if name in ("date", "datetime", "timestamp")]
        #: The writers of the current transaction, by whether an event checks foreign keys and postpones that.
        self._row_writers: dict[tuple[bool, bool], RowWriter] = {}
        self._has_virtual = any(column.generated and not column.generated_stored for column in table.columns)
        self._fingerprints: frozenset[bytes] | None = None
        self._compile()

    def use_source_rules(self, fingerprints: frozenset[bytes] | None) -> None:
        """Adapt to the source's definitions, and to the foreign keys that other tables have gained here."""
        if fingerprints != self._fingerprints or self._engine.catalog is not self._catalog:
            self._fingerprints = fingerprints
            self._compile()

    def _compile(self) -> None:
        table = self.table
        self._catalog = self._engine.catalog
        self._own = find_own_expressions(table, self._fingerprints)
        self._own_types = find_own_types(table, self._catalog, self._fingerprints)
        own_checks = self._own.checks.union(map(name_condition, self._own_types.values()))
        if table.has_postgresql_rules and fingerprint_postgresql_rules(table) not in (self._fingerprints or ()):
            own_checks |= {ENDPOINT_ONLY}
        writer = self._writer = TableWriter(table, self._plan_ctx, fires_triggers=False)
        writer.checks = [
            (name, errno, condition)
            for name, errno, condition in writer.checks
            if name in own_checks or errno == ER.NO_PARTITION_FOR_GIVEN_VALUE
        ]
        children = self._catalog.referencing.get((table.database, table.name), ())
        writer.logged_actions = {
            (child.id, key.name) for child, key in children if not is_own_key(child, key, self._fingerprints)
        }
        self._has_own_children = len(writer.logged_actions) < len(children)
        self._has_own_cascade = any(
            key.on_delete == "CASCADE" and is_own_key(table, key, self._fingerprints) for key in table.foreign_keys
        )
        # No session of the source has accepted these values, so they must fit as in strict mode.
        self._strict_converters = {
            at: converter(column, strict=True, zone=self._ctx.settings.tzinfo, dates=ANY_DATE)
            for at, column in enumerate(writer.columns)
            if self._fingerprints is not None and (at in self._own.generated or column.default_is_expr)
        }
        self._plan = WritePlan(writer)
        self._row_writers.clear()

    def check_net_deletions(self, changes: Sequence[Images]) -> None:
        """Raise 13146 if it matters here whether the source has deleted these rows or updated them."""
        image = changes[0][0]
        assert image is not None
        stored = [at for at, column in enumerate(self._writer.columns) if not column.generated]
        if self._has_own_children or any(image[at] is MISSING for at in stored):
            message = (
                "The source has logged only the net effect of a transaction, which could erase the additional "
                f"columns or child rows of table '{self.table.database}.{self.table.name}'"
            )
            raise MySQLError(ER.SERVER_REPLICA_CONVERSION_FAILED, "HY000", message)

    async def prepare(self, tx: Transaction, changes: Sequence[Images]) -> None:
        """Do the work that all of `changes` share."""
        await tx.use_table(self.table)
        self._row_writers.clear()
        if not self._keys.has_hidden_key:
            return
        if not self._engine.auto_increment.is_checked(self.table):
            await check_counters(tx, self.table)
        by_search: dict[RowSearch, list[Row]] = {}
        for before, _ in changes:
            if before is not None:
                by_search.setdefault(self._get_search(tx, before), []).append(before)
        for search, images in by_search.items():
            await search.prefetch(images)

    def _get_search(self, tx: Transaction, image: Row, *, is_signed: bool = True) -> RowSearch:
        table = self.table
        positions = tuple(
            at for at, value in enumerate(image) if value is not MISSING and not table.columns[at].generated
        )
        if not positions:
            raise mysql_error(ER.KEY_NOT_FOUND, f"{table.database}.{table.name}")
        key = (table.id, positions, is_signed)
        if key not in self._searches:
            self._searches[key] = RowSearch(
                tx, table, positions, TimeSlice(self._ctx), self._engine.xa, is_signed=is_signed
            )
        return self._searches[key]

    async def apply(self, tx: Transaction, before: Row | None, after: Row | None) -> None:
        table = self.table
        mode = checks_parents(self._ctx), self._ctx.postponed_keys is not None
        if (writer := self._row_writers.get(mode)) is None:
            writer = self._row_writers[mode] = RowWriter(self._plan, self._ctx, tx)
        assert writer.tx is tx, "`prepare` comes first"
        old = None if before is None else await self._lock_row(tx, before)
        if before is not None and old is None:
            if after is None and self._has_own_cascade:
                return  # The source's application deletes what a cascade has already deleted here.
            raise mysql_error(ER.KEY_NOT_FOUND, f"{table.database}.{table.name}")
        if after is None:
            assert old is not None
            await writer.run("delete", [old])
            return
        image = after
        if self._has_json or self._has_virtual or self._own.generated or MISSING in after:
            after = await self._complete(tx, old, after)
        if self._own_types:
            self._check_own_types(old, image, after)
        for position in self._dates:
            if isinstance(after[position], ZeroDate):
                self._engine.irregular_values.add(table.id, Irregular.DATES)
        after += (old or (None,) * len(table.columns))[len(after) :]  # the hidden key
        if old is not None:
            await writer.run("overwrite", [old + after])
            return
        for number in range(len(self._writer.checks)):
            await self._writer.check(number, after, self._ctx, tx)
        await writer.run("add", [after])

    def _check_own_types(self, old: Row | None, image: Row, row: Row) -> None:
        """Raise 1235 if the completed `row` needs a value that only PostgreSQL can validate or compute."""
        for at, column in self._own_types.items():
            declared = column.postgresql
            assert declared is not None
            if old is not None and old[at] == row[at]:
                continue
            is_default = image[at] is MISSING and not column.generated
            if is_default and declared.default and column.default is None:
                raise mysql_error(ER.NOT_SUPPORTED_YET, f"computing the PostgreSQL default of the column {column.name}")
            if declared.needs_value or (row[at] is not None and not is_default):
                refuse_unchecked([column])

    async def _lock_row(self, tx: Transaction, image: Row) -> Row | None:
        if not self._own.generated.isdisjoint(self.table.key_positions) and self._fingerprints is not None:
            image = tuple(MISSING if at in self._own.generated else value for at, value in enumerate(image))
        table, key = self.table, self._keys.key_values(image)
        if MISSING in key:
            row = await self._get_search(tx, image).lock_row(image)
            if row is None:  # a row that was copied as text may have lost the sign of a zero
                row = await self._get_search(tx, image, is_signed=False).lock_row(image)
        else:
            row = await get_for_update(tx, table, key)
        return row

    async def _complete(self, tx: Transaction, old: Row | None, image: Row) -> Row:
        """Fill in what an image lacks: from the old row or the defaults, and by computing generated columns."""
        writer, row = self._writer, list(image)
        for position, value in enumerate(image):
            if value is MISSING:
                row[position] = None if old is None else old[position]
            elif isinstance(value, JsonPatch):
                row[position] = value.apply(None if old is None else old[position])
        if old is None:
            await self._fill_defaults(tx, row, image)
        for position, expression in writer.generated:
            column = writer.columns[position]
            if image[position] is MISSING or not column.generated_stored or position in self._own.generated:
                row[position] = self._convert(position, await expression.evaluate(tuple(row), (), self._ctx, tx))
            if row[position] is None and not column.nullable:
                row[position] = writer.resolve_null(column, self._ctx, lenient=position not in self._strict_converters)
        return tuple(row)

    async def _fill_defaults(self, tx: Transaction, row: list[object], image: Row) -> None:
        columns = self._writer.columns
        omitted = [at for at, column in enumerate(columns) if image[at] is MISSING and not column.generated]
        # An expression may read the constant default of a later column.
        for at in sorted(omitted, key=lambda at: columns[at].default_is_expr):
            default = await self._writer.compute_default(columns[at], tuple(row), self._ctx, tx, lenient=True)
            row[at] = self._convert(at, default)
            if row[at] is None:
                row[at] = self._writer.resolve_null(columns[at], self._ctx, lenient=self._fingerprints is None)

    def _convert(self, position: int, value: object) -> object:
        convert = self._strict_converters.get(position) or self._writer.get_converters(self._ctx)[position]
        return None if value is None else convert(value, 1, self._ctx.warn)
