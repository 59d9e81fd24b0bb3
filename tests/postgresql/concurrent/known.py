"""The differences from PostgreSQL that docs/reference/postgresql.md lists.

A lock that differs excuses only a wait, or the error of NOWAIT, on one side.
"""

from __future__ import annotations

import re

from tests.postgresql.concurrent.databases import WAITS, Event
from tests.postgresql.concurrent.script import Script, list_objects

_KEY = re.compile(r"CREATE TABLE (\w+) .* REFERENCES (\w+)")
_DEFERRABLE_KEY = re.compile(r"CREATE TABLE (\w+) .* DEFERRABLE( INITIALLY DEFERRED)?")
_REUSED_KEY = "two rows have one key"
#: PostgreSQL checks a key again for a row that its transaction has written, even if the key stays. This turns that off.
SKIP_UNCHANGED_KEYS = """
    CREATE TABLE pattern (id int, p int);
    CREATE TRIGGER pattern BEFORE UPDATE ON pattern FOR EACH ROW WHEN (OLD.p IS DISTINCT FROM NEW.p)
        EXECUTE FUNCTION suppress_redundant_updates_trigger();
    UPDATE pg_trigger SET tgqual = (SELECT tgqual FROM pg_trigger WHERE tgname = 'pattern')
        WHERE tgfoid = '"RI_FKey_check_upd"'::regproc;
    DROP TABLE pattern"""


def watch_keys(script: Script) -> Script:
    """Return a script whose statements report it if they write a row and then see another one with its primary key."""
    added = [
        "CREATE FUNCTION watch_key() RETURNS trigger LANGUAGE plpgsql AS $$ DECLARE n int; BEGIN "
        "EXECUTE format('SELECT count(*) FROM %I WHERE id = $1', TG_TABLE_NAME) INTO n USING NEW.id; "
        f"IF n > 1 THEN RAISE NOTICE '{_REUSED_KEY}'; END IF; RETURN NULL; END $$"
    ]
    for table in list_objects(tuple(sql for sql in script.schema if re.search(r"\(id \w+ PRIMARY KEY", sql)), "TABLE"):
        # Triggers fire in the order of their names, and another one may fail the statement.
        added.append(f'CREATE TRIGGER "0" AFTER INSERT OR UPDATE ON {table} FOR EACH ROW EXECUTE FUNCTION watch_key()')
    return script._replace(schema=(*script.schema, *added))


def has_reused_key(script: Script, watched: list[Event], own: Event) -> bool:
    """Return whether PostgreSQL's events for :func:`watch_keys` report two rows in the transaction of the event `own`.

    Its snapshot has a row that another transaction has deleted, beside the new one. That excuses only the error 40001.
    """
    if own.status != "40001" and "caught 40001" not in own.notices:
        return False
    session = script.steps[own.at].session
    steps = [at for at in range(own.at + 1) if script.steps[at].session == session]
    bounds = [at for at in steps[:-1] if re.match("BEGIN|COMMIT|ROLLBACK$", script.steps[at].sql)]
    start = bounds[-1] if bounds and script.steps[bounds[-1]].sql.startswith("BEGIN") else own.at
    events = [event for event in watched if event.at in steps and event.at >= start]
    return any(_REUSED_KEY in event.notices or _REUSED_KEY in event.error for event in events)


def has_stronger_lock(script: Script, before: list[Event], at: int) -> bool:
    """Return whether the step `at`, which follows the events `before`, may meet such a lock."""
    text = "\n".join(script.steps[number].sql for number in (*(event.at for event in before), at))
    # A statement that has waited for a row keeps the lock on its key even if the row is then gone.
    # That lock also covers a new row with the key, which the step or an earlier one may have added.
    has_waited = any(event.status == WAITS for event in before)
    adds_key = re.search("INSERT|SET id", script.steps[at].sql) or re.search(r"(?s)DELETE.*\n.*(INSERT|SET id)", text)
    if has_waited and re.search("DELETE|SET id", text) and adds_key:
        return True
    # An assignment to a key locks the row as a change of the key would, even if the value stays.
    if re.search(r"SET id = id WHERE|SET u = \d", text):
        return True
    # ON CONFLICT DO NOTHING also waits for a row that is only locked.
    only_locks = re.search(r"FOR .*UPDATE|take_|DO UPDATE .* WHERE", text) or "skip_row" in str(script.schema)
    if re.search(r"CONFLICT( \(\w+\))? DO NOTHING", script.steps[at].sql) and only_locks:
        return True
    # It also turns its transaction's KEY SHARE lock, which a foreign key may have taken, into SHARE.
    if re.search(r"(?s)(KEY SHARE|\(id, p|SET p).*CONFLICT( \(\w+\))? DO NOTHING.*\n", text):
        return True
    # A new primary key for a child locks its parent.
    if any(f"UPDATE {match[1]} SET id = id +" in text for match in map(_KEY.match, script.schema) if match):
        return True
    # A rollback to a savepoint doesn't weaken a lock that the transaction had before.
    if re.search(r"(?s)(LOCK TABLE|FOR (KEY )?SHARE).*(SAVEPOINT|EXCEPTION)|(SAVEPOINT|EXCEPTION).*LOCK TABLE", text):
        return True
    # The shared modes of LOCK TABLE also block locking queries.
    return " IN SHARE " in text or _has_deferred_reference(script.schema, text)


def checks_after_locks(script: Script, own: Event, other: Event, ours: list[Event]) -> bool:
    """Return whether PostgreSQL rejects a row, where the endpoint is still taking that statement's locks.

    The newest version of an updated row may meet a CHECK. After any other such error, the endpoint must not succeed.
    """
    if own.at != other.at or not (own.status == "40001" or Event(own.at, WAITS) in ours):
        return False
    if other.status == "23514" or "caught 23514" in other.notices:
        # Every CHECK of the schemas forbids a negative number.
        return "UPDATE" in script.steps[own.at].sql and not any(" -" in row for event in ours for row in event.rows)
    *_, end = (event for event in ours if event.at == own.at)
    return own.status == WAITS and other.status.startswith(("23", "40001")) and (end == own or bool(end.error))


def waits_for_duplicate(own: Event, other: Event) -> bool:
    """Return whether PostgreSQL reports a duplicate at once, which shows that its row is only locked."""
    return own == Event(other.at, WAITS) and (other.status == "23505" or "caught 23505" in other.notices)


def mistakes_lock_for_key_change(script: Script, before: list[Event], own: Event, other: Event) -> bool:
    """Return whether PostgreSQL fails a key's lock only because the other session updated the row under FOR UPDATE."""
    if other[:2] != (own.at, "40001"):
        return False
    step = script.steps[own.at]
    text = "\n".join(one.sql for one in (script.steps[event.at] for event in before) if one.session != step.session)
    locks_key = re.search(r"\(id, p|SET p|KEY SHARE|^COMMIT|^SET CONSTRAINTS", step.sql)
    has_locked_update = re.search("FOR UPDATE|take_", text) and re.search(r"UPDATE \w+ (t )?SET|take_", text)
    return bool(locks_key and has_locked_update) and not re.search("DELETE|SET id", text)


def fires_triggers_first(script: Script, own: Event, other: Event) -> bool:
    """Return whether both fail, the endpoint in a deferred trigger and PostgreSQL in a deferred key's earlier check."""
    has_guard = any(re.match(r"CREATE CONSTRAINT TRIGGER .* guard_", sql) for sql in script.schema)
    # The check comes later here if the key held when its child was written, or if the child's table was updated since.
    changes_rows = any(re.search("DELETE|UPDATE", step.sql) for step in script.steps[: own.at + 1])
    return has_guard and changes_rows and (own[:2], other.status) == ((other.at, "P0001"), "23503")


def may_skip_table_lock(script: Script, before: list[Event], at: int) -> bool:
    """Return whether a foreign key may search a locked table, which takes no lock unless it finds a row."""
    text = "\n".join(script.steps[number].sql for number in (*(event.at for event in before), at))
    for match in filter(None, map(_KEY.match, script.schema)):
        child, parent = match.groups()
        if f"LOCK TABLE {child} " in text and re.search("DELETE|SET id", text):
            return True
        is_locked = re.search(f"LOCK TABLE {parent} IN (ACCESS )?EXCLUSIVE", text)
        if is_locked and re.search(f"(INTO|UPDATE) {child} |raise_{child}|DELETE|SET id", text):
            return True
    return False


def ignores_wait_policy(script: Script, before: list[Event], own: Event) -> bool:
    """Return whether PostgreSQL's wait, where the endpoint has the event `own`, is for a newer version of a row.

    FOR KEY SHARE locks those versions too, and heap_lock_updated_tuple() knows neither NOWAIT nor SKIP LOCKED. Such a
    query has nothing else to wait for, unless a table is locked.
    """
    sql = script.steps[own.at].sql
    match = re.fullmatch(r"SELECT [^()]* FROM .* FOR KEY SHARE( OF \w+)? (NOWAIT|SKIP LOCKED)", sql)
    if match is None or any("LOCK TABLE" in script.steps[event.at].sql for event in before):
        return False
    return own.status == "55P03" if match[2] == "NOWAIT" else not own.error


def finds_duplicate_at_once(script: Script, before: list[Event], own: Event, theirs: list[Event]) -> bool:
    """Return whether PostgreSQL waits for an update of a duplicate's other columns, and then ends like `own`.

    That update may also be a serialization failure then.
    """
    step, (*_, end) = script.steps[own.at], (event for event in theirs if event.at == own.at)
    others = [script.steps[event.at].sql for event in before if script.steps[event.at].session != step.session]
    is_duplicate = "_u_key" in own.error or bool(re.search(r"CONFLICT( \(u\))? DO NOTHING", step.sql))
    has_update = any(re.search(r"SET [vp] =", sql) for sql in others)
    return is_duplicate and has_update and (end.status in (WAITS, "40001") or end[:3] == own[:3])


def _has_deferred_reference(schema: tuple[str, ...], text: str) -> bool:
    # A deferred key locks the parent when the child is written, and not when the key is checked.
    for match in filter(None, map(_DEFERRABLE_KEY.match, schema)):
        writes_key = re.search(rf"INSERT INTO {match[1]} (AS t )?\(id, p|UPDATE {match[1]} SET p", text)
        if writes_key and (match[2] or "ALL DEFERRED" in text):
            return True
    return False
