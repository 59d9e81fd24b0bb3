"""Plan prepared statements in the database and with the syntax that they had when they were prepared."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from functools import partial

from aurora_mysql.engine.engine import Engine
from aurora_mysql.errors import ER, MySQLError, mysql_error
from aurora_mysql.sql.caches.text_cache import KnownStatement, KnownStatements, nulls_of
from aurora_mysql.sql.context.execution_hints import planning_with_hints, read_hints
from aurora_mysql.sql.context.prepared_statement import Prepared, StatementSource
from aurora_mysql.sql.context.session import SessionContext
from aurora_mysql.sql.context.settings import SessionSettings
from aurora_mysql.sql.context.statement_record import StatementShape
from aurora_mysql.sql.context.statistics.statement_stats import counter_of
from aurora_mysql.sql.parse.bound_values import list_value_kinds
from aurora_mysql.sql.parse.column_names import list_planned_texts, literal_texts, name_columns
from aurora_mysql.sql.parse.fingerprint import parameterize
from aurora_mysql.sql.parse.insert_rows import has_several_rows
from aurora_mysql.sql.parse.portability.scan import find_form_warnings
from aurora_mysql.sql.parse.statement_kinds import PREPARABLE, Trait, list_keywords
from aurora_mysql.sql.parse.text_patterns import same_values
from aurora_mysql.sql.parse.tokens.lexer import syntax_error
from aurora_mysql.sql.parse.tokens.sql_mode import SqlMode, parse_sql_mode
from aurora_mysql.sql.parse.tokens.statement import PARAMETERIZED_STATEMENTS, Statement
from aurora_mysql.sql.planning.long_statements import try_bind_sample
from aurora_mysql.sql.planning.statement_plans import LONG_SQL_THRESHOLD, TOKEN_THRESHOLD, Planned, Planning
from aurora_mysql.sql.result import Value
from aurora_mysql.sql.routines.embedded_sql import shows_diagnostics
from aurora_mysql.sql.statements.dml.scanned_insert import ScannedInsert
from aurora_mysql.sql.statements.transactions.statements import is_transaction_control

_REFUSED = list_keywords(Trait.REFUSED_BY_PREPARE)
_PLANNED = list_keywords(Trait.PLANNED_BY_PREPARE)
#: A statement with fewer placeholders is validated as it is.
_MIN_FOLDED_PLACEHOLDERS = 2
_MAX_PLACEHOLDERS = 65_535
#: More parameters don't go through the text cache, whose key has the kind of each.
_MAX_CACHED_PARAMS = 2000
_TEXT_CONNECTION = {"character_set_connection": "utf8mb4", "collation_connection": "utf8mb4_0900_ai_ci"}


@contextmanager
def use_origin_of(source: StatementSource, engine: Engine, ctx: SessionContext) -> Iterator[None]:
    """Make the statement's database the current one for the block, and keep its literals as text if they were."""
    current, is_text = ctx.database, ctx.has_become_binary(source)
    if source.database == current and not is_text:
        yield
        return
    if is_text:
        ctx.settings = SessionSettings.from_variables({**ctx.variables, **_TEXT_CONNECTION})
    existed, ctx.database = current in engine.catalog.databases, source.database
    try:
        yield
    finally:
        ctx.database = "" if existed and current not in engine.catalog.databases else current
        if is_text:
            ctx.settings = SessionSettings.from_variables(ctx.variables)


def keep_parameter_bytes(ctx: SessionContext, source: StatementSource, params: Sequence[Value]) -> Sequence[Value]:
    """Return the parameters of a binary connection as bytes if the statement's own literals are text."""
    if not ctx.has_become_binary(source):
        return params
    return [
        one.encode(errors="surrogateescape") if isinstance(one, str) and not one.isascii() else one for one in params
    ]


def record_source(ctx: SessionContext, source: StatementSource) -> None:
    """Have the logs and digests read the running statement in the database and sql_mode of `source`."""
    running = ctx.statement.running
    if running is not None and (source.database, source.sql_mode) != (ctx.database, ctx.settings.sql_mode_text):
        shape = make_shape(ctx, "", source)
        running.database = source.database
        running.backslash_escapes, running.ansi_quotes = shape.backslash_escapes, shape.ansi_quotes


async def prepare(planning: Planning, ctx: SessionContext, source: StatementSource) -> Prepared:
    """Validate a statement and determine its result columns, using dummy values for the parameters."""
    sql, mode = source.sql, parse_sql_mode(source.sql_mode)
    comment_version = planning.catalog.major_version if "/*!" in sql else ""
    # If some question mark is no placeholder, the core finds no sample.
    count = sql.count("?")
    planned = await _try_plan_sample(planning, ctx, sql, mode, count)
    sample = planned[0] if planned is not None and count > TOKEN_THRESHOLD else None
    statement = sample or await planning.read_statement(ctx, sql, mode)
    if statement.type in _REFUSED:
        raise mysql_error(ER.UNSUPPORTED_PS)
    if statement.type not in PREPARABLE:
        raise syntax_error(statement.text, 0)
    prepared = Prepared(source, statement, count if sample else statement.param_count, is_sample=sample is not None)
    prepared.comment_version = comment_version
    if statement.type in _PLANNED and (planned := planned or await _try_plan_probe(planning, ctx, statement)):
        probe, (cached, values) = planned
        planning.check_privileges(ctx, cached)
        prepared.dependencies = cached.dependencies
        prepared.needs = cached.needs
        prepared.columns = cached.plan.columns
        if cached.headings and prepared.columns is not None:
            prepared.columns = name_columns(
                prepared.columns, cached.headings, values, list_planned_texts(probe, values)
            )
        prepared.shared = cached.plan.cacheable or isinstance(cached.plan, ScannedInsert)
    if not ctx.call_stack.programs:
        await _warn_if_invalid(planning, ctx, statement)
    return prepared


async def _warn_if_invalid(planning: Planning, ctx: SessionContext, statement: Statement) -> None:
    """Warn about a statement that MySQL refuses to prepare. Here only its execution may fail."""
    if shows_diagnostics(statement):
        ctx.warn("Warning", ER.UNSUPPORTED_PS, mysql_error(ER.UNSUPPORTED_PS).message)
    elif statement.type in ("CREATE", "ALTER", "DROP", "TRUNCATE", "RENAME") and not statement.param_count:
        try:
            await planning.plan_any(ctx, statement)
        except MySQLError as error:
            if ctx.kill_query:
                raise
            ctx.warn("Warning", error.errno, error.message)


async def _try_plan_sample(
    planning: Planning, ctx: SessionContext, sql: str, mode: SqlMode, count: int
) -> tuple[Statement, Planned] | None:
    """Return the sample with 1 for each placeholder, and its plan. It has the statement's result columns."""
    if not _MIN_FOLDED_PLACEHOLDERS <= count <= _MAX_PLACEHOLDERS:
        return None
    read_whole, is_long = partial(planning.read_statement, ctx, sql, mode), len(sql) > LONG_SQL_THRESHOLD
    if (probe := await try_bind_sample(ctx, sql, mode, (1,) * count, read_whole, in_thread=is_long)) is None:
        return None
    probe.sample = probe.units = None  # it never runs, so it is planned as an ordinary statement
    try:
        return probe, await planning.plan_any(ctx, probe, folds_lists=False)
    except MySQLError:
        if ctx.kill_query:
            raise
        return None  # the whole statement gives the right message


async def _try_plan_probe(
    planning: Planning, ctx: SessionContext, statement: Statement
) -> tuple[Statement, Planned] | None:
    """Return the statement with dummy values and its plan, or None if only an execution may refuse it."""
    probe = await planning.bind_any(ctx, statement, [1] * statement.param_count) if statement.param_count else statement
    try:
        return probe, await planning.plan_any(ctx, probe)
    except MySQLError as error:
        if error.errno == ER.UPDATE_WITHOUT_KEY_IN_SAFE_MODE:
            return None  # that depends on the real values, and on sql_safe_updates at that time
        if error.errno == ER.PARSE_ERROR and probe.text != statement.text:
            await planning.plan_any(ctx, statement)  # fails too, but quotes no dummy value
        raise


async def bind_execution(
    planning: Planning, ctx: SessionContext, prepared: Prepared, params: Sequence[Value]
) -> Statement:
    """Return the statement to run, which is a sample if it has long lists."""
    sql, mode = prepared.sql, parse_sql_mode(prepared.source.sql_mode)

    async def bind_whole() -> Statement:
        if prepared.is_sample:
            prepared.statement, prepared.is_sample = await planning.read_statement(ctx, sql, mode), False
        return await planning.bind_any(ctx, prepared.statement, params)

    is_long = len(params) > TOKEN_THRESHOLD
    sample = await try_bind_sample(ctx, sql, mode, params, bind_whole, in_thread=True) if is_long else None
    return sample or await bind_whole()


def list_cached_kinds(prepared: Prepared, params: Sequence[Value]) -> tuple[str, ...] | None:
    """Return the kinds of the parameters, or None if the text cache can't hold such an execution."""
    return None if prepared.is_sample or len(params) > _MAX_CACHED_PARAMS else list_value_kinds(params)


async def learn_execution(
    planning: Planning,
    cache: KnownStatements,
    ctx: SessionContext,
    prepared: Prepared,
    bound: Statement,
    params: Sequence[Value],
) -> None:
    """Add an execution that has been planned to the text cache, if one entry can serve all values of its kinds."""
    environment = planning.environment(ctx)
    kinds = list_cached_kinds(prepared, params)
    prepared.numeric_placeholders |= bound.numeric_placeholders
    # An entry for a string at such a placeholder would also serve the strings that are numbers.
    if kinds is not None and all(kinds[number] != "s" for number in bound.numeric_placeholders):
        entry = await try_make_entry(planning, ctx, prepared, bound, params)
        if entry is not None and planning.environment(ctx) == environment:
            cache.learn(prepared.make_key(kinds), environment, entry, prepared.values(params))


async def try_make_entry(
    planning: Planning, ctx: SessionContext, prepared: Prepared, bound: Statement, params: Sequence[Value]
) -> KnownStatement | None:
    """Return the text cache entry that serves all parameters of the same kinds, or None if there can't be one."""
    counter, shape = counter_of(bound.type), make_shape(ctx, bound.type, prepared.source)
    if is_transaction_control(bound):
        return KnownStatement(None, bound.type, counter, bound, shape=shape)
    if bound.type not in PARAMETERIZED_STATEMENTS or has_several_rows(bound):
        return None
    hints = read_hints(bound) if bound.hints else None
    with planning_with_hints(hints, planning.services.variables, ctx):
        cached, extracted = await planning.plan_any(ctx, bound)
    if not cached.fits_text_cache:
        return None
    columns = None
    if cached.headings and cached.plan.columns is not None:
        columns = name_columns(cached.plan.columns, cached.headings, extracted, literal_texts(bound))
    has_cells = bound.type in ("INSERT", "REPLACE") and parameterize(bound).has_cells
    entry = KnownStatement(
        cached, bound.type, counter, None, nulls_of(extracted), columns,
        warnings=(*find_form_warnings(bound), *cached.hint_warnings),
        shape=shape,
        has_cells=has_cells,
        hints=hints,
    )  # fmt: skip
    return entry if same_values(entry.bind(prepared.values(params)), extracted) else None


def make_shape(ctx: SessionContext, keyword: str, source: StatementSource) -> StatementShape:
    mode = parse_sql_mode(source.sql_mode)
    return StatementShape(
        keyword, SqlMode.NO_BACKSLASH_ESCAPES not in mode, SqlMode.ANSI_QUOTES in mode, version=ctx.get_engine_version()
    )
