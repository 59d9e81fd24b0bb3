"""Parse the source text of a stored program, and compile it in the same pass."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from dataclasses import replace
from typing import NamedTuple

from aurora_mysql.core.programs.routines import Label, Pattern
from aurora_mysql.errors import ER, mysql_error
from aurora_mysql.sql.parse.grammar.statements import check_expression, check_setting, check_text
from aurora_mysql.sql.parse.mode_rewrite import ansi_to_backticks
from aurora_mysql.sql.parse.portability.extensions import extension
from aurora_mysql.sql.parse.portability.window import FormWarning
from aurora_mysql.sql.parse.statement_kinds import DYNAMIC_SQL, PREPARABLE, QUERY_TYPES
from aurora_mysql.sql.parse.tokens.statement import PARAMETERIZED_STATEMENTS, Statement, split
from aurora_mysql.sql.parse.variable_references import Name, find_references, referenced_names
from aurora_mysql.sql.routines.declarations import make_program_cursor, parse_variable_type
from aurora_mysql.sql.routines.embedded_sql import (
    FORBIDDEN_STATEMENTS,
    check_nested_statement,
    is_event_definition,
    returns_rows,
    split_into,
)
from aurora_mysql.sql.routines.expression_reader import ExpressionReader
from aurora_mysql.sql.routines.flow import Block, Code, Flow, Names
from aurora_mysql.sql.routines.nodes import Assign, CursorUse, Diagnostics, Parameter, Return, Signal, Sql, Task, Test

_CONDITION_ITEMS = {
    "CLASS_ORIGIN", "SUBCLASS_ORIGIN", "CONSTRAINT_CATALOG", "CONSTRAINT_SCHEMA", "CONSTRAINT_NAME", "CATALOG_NAME",
    "SCHEMA_NAME", "TABLE_NAME", "COLUMN_NAME", "CURSOR_NAME", "MESSAGE_TEXT", "MYSQL_ERRNO",
}  # fmt: skip


class _Target(NamedTuple):
    """A loop or a block, with the positions at which ITERATE and LEAVE continue."""

    label: str
    is_loop: bool
    start: Label
    end: Label


class BodyParser:
    """A single-use parser for the body of a stored program.

    `kind` is PROCEDURE, FUNCTION, TRIGGER or EVENT, and determines which statements are allowed. `is_new` is set while
    the program is being created, and checks all embedded SQL against the grammar. A program that is already stored
    instead runs until it reaches an invalid statement. `collation` is that of the program's database.
    """

    def __init__(
        self,
        source: str,
        kind: str,
        parameters: Sequence[Parameter],
        *,
        collation: str | None = None,
        ansi_quotes: bool = False,
        is_new: bool = False,
    ) -> None:
        self._is_new = is_new
        self._kind = kind
        self._collation = collation
        self._ansi = ansi_quotes
        self.cur = make_program_cursor(source, is_new=is_new, ansi_quotes=ansi_quotes)
        self._targets: list[_Target] = []
        #: A handler may reuse the labels of the targets before this index, which are outside it.
        self._first_target = 0
        self._flow = Flow()
        variables = [self._flow.add_variable(one.name, one.type) for one in parameters]
        self._scope = Block(Names({one.name: one for one in variables}, len(variables)))
        self._expressions = ExpressionReader(self.cur)
        #: The columns of NEW and OLD that a trigger reads or assigns.
        self._row_columns: set[Name] = set()
        self._has_return = False
        #: The forms that run here, although MySQL refuses them.
        self.extensions: list[FormWarning] = []

    def compile(self, returns: Parameter | None = None) -> Flow:
        """Compile the body, which must extend to the end of the source. A function's result follows its parameters.

        Raises:
            MySQLError: 1064, 1308, 1309, 1313, 1314, 1319, 1324, 1327, 1331 to 1333, 1337, 1338.
        """
        if returns is not None:
            self._flow.add_variable(returns.name, returns.type)
        code = self._node()
        self.cur.expect_end()
        if self._kind == "FUNCTION" and not self._has_return:
            raise mysql_error(ER.SP_NORETURN, "")
        self._flow.assemble(code + self._scope.emit("Halt"), sorted(self._row_columns))
        return self._flow

    def parse(self) -> Task | None:
        """Return the task of a body that is one simple statement, such as SIGNAL."""
        return self.compile().instructions[0].task

    # --- statements ------------------------------------------------------------------------------------------

    def _statement_list(self, *ends: str) -> Code:
        """Parse semicolon-terminated statements up to one of the keywords `ends`."""
        code: Code = []
        while not self.cur.peek_any(*ends):
            code += self._node()
            self.cur.expect_op(";")
        return code

    def _node(self) -> Code:
        cur = self.cur
        label = self._label()
        if cur.peek_word("BEGIN") and not cur.peek_word("BEGIN", "WORK"):
            return self._block(label)
        if kind := cur.accept_any("LOOP", "WHILE", "REPEAT"):
            return self._loop(kind, label)
        if label:
            raise cur.syntax_error()
        if word := cur.accept_any("IF", "CASE"):
            return self._conditional(word)
        if word := cur.accept_any("LEAVE", "ITERATE"):
            return self._jump(word)
        if word := cur.accept_any("OPEN", "FETCH", "CLOSE"):
            return self._cursor_step(word)
        if word := cur.accept_any("SIGNAL", "RESIGNAL"):
            return self._scope.emit("Run", self._signal(resignal=word == "RESIGNAL"))
        if cur.accept_word("RETURN"):
            return self._scope.emit("Return", self._return())
        if cur.accept_word("SET"):
            return self._set()
        return self._scope.emit("Run", self._diagnostics() if cur.accept_word("GET") else self._sql())

    def _label(self) -> str:
        token, following = self.cur.peek(), self.cur.peek(1)
        if token is None or following is None or token.kind not in ("word", "ident") or following.text != ":":
            return ""
        name = self.cur.expect_ident().lower()
        self.cur.expect_op(":")
        if any(name == target.label for target in self._targets[self._first_target :]):
            raise mysql_error(ER.SP_LABEL_REDEFINE, name)
        return name

    def _end_target(self) -> None:
        label = self._targets.pop().label
        token = self.cur.peek()
        if token is not None and token.kind in ("word", "ident") and token.upper != "UNTIL":
            self.cur.next()
            if str(token.value).lower() != label:
                raise mysql_error(ER.SP_LABEL_MISMATCH, token.value)

    def _block(self, label: str) -> Code:
        cur = self.cur
        cur.expect_word("BEGIN")
        if cur.accept_word("NOT"):
            cur.expect_word("ATOMIC")
        outer = self._scope
        self._scope = Block(outer.names, outer.conditions.new_child(), outer.cursors.new_child(), outer.scope)
        end = Label()
        self._targets.append(_Target(label, False, end, end))
        defaults: Code = []
        handlers: Code = []
        while cur.accept_word("DECLARE"):
            if cur.peek_word("EXIT", "HANDLER") or cur.peek_word("CONTINUE", "HANDLER"):
                handlers += self._handler(end)
            else:
                defaults += self._declare()
            cur.expect_op(";")
        code = self._flow.compile_declarations(self._scope, defaults, handlers)
        code += self._statement_list("END")
        cur.expect_word("END")
        self._end_target()
        self._scope = outer
        return [*code, end]

    def _handler(self, block_end: Label) -> Code:
        cur, block = self.cur, self._scope
        exits = cur.next().upper == "EXIT"
        cur.expect_word("HANDLER", "FOR")
        conditions = cur.parse_list(lambda: self._condition(named=True))
        if any(one in earlier for earlier, _, _ in block.handlers for one in conditions):
            self.extensions.append(extension(ER.SP_DUP_HANDLER, "A second handler for a condition in one block"))
        start, end = Label(), Label()
        block.handlers.append((conditions, start, end))
        outer, self._first_target = self._first_target, len(self._targets)
        body = self._node()
        self._first_target = outer
        return [start, *body, *block.emit({"EndHandler": block_end if exits else None}), end]

    def _declare(self) -> Code:
        """Parse the declaration of a condition, a cursor or some variables."""
        cur, block = self.cur, self._scope
        name = cur.expect_ident().lower()
        if cur.accept_word("CURSOR"):
            cur.expect_word("FOR")
            self._declare_cursor(name)
            return []
        if is_condition := cur.accept_word("CONDITION"):
            cur.expect_word("FOR")
        if block.cursors.maps[0] or block.handlers:
            raise mysql_error(ER.SP_VARCOND_AFTER_CURSHNDLR)
        if is_condition:
            if name in block.conditions.maps[0]:
                raise mysql_error(ER.SP_DUP_COND, name)
            block.conditions[name] = self._condition(named=False)
            return []
        names = [name]
        while cur.accept_op(","):
            names.append(cur.expect_ident().lower())
        seen = set()
        for variable in names:
            if variable in block.variables or variable in seen:
                raise mysql_error(ER.SP_DUP_VAR, variable)
            seen.add(variable)
        kind = parse_variable_type(cur, self._collation)
        default = self._expression() if cur.accept_word("DEFAULT") else "NULL"
        return self._flow.compile_variables(block, names, kind, default)

    def _declare_cursor(self, name: str) -> None:
        block = self._scope
        if block.handlers:
            raise mysql_error(ER.SP_CURSOR_AFTER_HANDLER)
        if name in block.cursors.maps[0]:
            raise mysql_error(ER.SP_DUP_CURS, name)
        statement = self._statement()
        if statement.into:
            self.extensions.append(extension(ER.SP_BAD_CURSOR_SELECT, "INTO in a cursor"))
        if statement.type not in QUERY_TYPES:
            raise mysql_error(ER.PARSE_ERROR, statement.text[:80], 1)
        block.cursors[name] = self._flow.cursor_count, statement, block.names
        self._flow.cursor_count += 1

    def _condition(self, *, named: bool) -> Pattern:
        cur = self.cur
        token = cur.peek()
        if token is not None and token.kind == "number":
            return {"errno": str(cur.expect_integer())}
        if cur.accept_word("SQLSTATE"):
            cur.accept_word("VALUE")
            state = cur.expect_string()
            if len(state) != 5 or state.startswith("00"):
                raise mysql_error(ER.SP_BAD_SQLSTATE, state)
            return {"sqlstate": state.upper()}
        if not named:
            raise cur.syntax_error()
        for condition_class in ("NOT FOUND", "SQLWARNING", "SQLEXCEPTION"):
            if cur.accept_word(*condition_class.split()):
                return condition_class
        return self._named_condition()

    def _named_condition(self) -> Pattern:
        name = self.cur.expect_ident()
        if name.lower() not in self._scope.conditions:
            raise mysql_error(ER.SP_COND_MISMATCH, name)
        return self._scope.conditions[name.lower()]

    def _conditional(self, kind: str) -> Code:
        """Parse the rest of IF or CASE."""
        cur = self.cur
        operand = None
        if kind == "CASE":
            operand = None if cur.peek_word("WHEN") else self._expression("WHEN")
            cur.expect_word("WHEN")
        separator = "WHEN" if kind == "CASE" else "ELSEIF"
        branches: list[tuple[str, Code]] = []
        while not branches or cur.accept_word(separator):
            condition = self._expression("THEN")
            cur.expect_word("THEN")
            branches.append((condition, self._statement_list(separator, "ELSE", "END")))
        otherwise: Code | None = None if kind == "CASE" else []
        if cur.accept_word("ELSE"):
            otherwise = self._statement_list("END")
        cur.expect_word("END", kind)
        return self._flow.compile_case(self._scope, operand, branches, otherwise)

    def _loop(self, kind: str, label: str) -> Code:
        cur, emit = self.cur, self._scope.emit
        start, end = Label(), Label()
        self._targets.append(_Target(label, True, start, end))
        code: Code = [start]
        if kind == "WHILE":
            code += emit({"JumpUnless": end}, Test(self._expression("DO")), end)
            cur.expect_word("DO")
        code += self._statement_list("UNTIL" if kind == "REPEAT" else "END")
        if kind == "REPEAT":
            cur.expect_word("UNTIL")
            code += emit({"JumpUnless": start}, Test(self._expression("END")))
        else:
            code += emit({"Jump": start})
        cur.expect_word("END", kind)
        self._end_target()
        return [*code, end]

    def _jump(self, verb: str) -> Code:
        label = self.cur.expect_ident().lower()
        targets = [target for target in self._targets if target.label == label]
        if not any(verb == "LEAVE" or target.is_loop for target in targets):
            raise mysql_error(ER.SP_LILABEL_MISMATCH, verb, label)
        if all(label != target.label for target in self._targets[self._first_target :]):
            self.extensions.append(extension(ER.SP_LILABEL_MISMATCH, "A jump out of a handler"))
        return self._scope.emit({"Jump": targets[-1].end if verb == "LEAVE" else targets[-1].start})

    def _return(self) -> Return:
        if self._kind != "FUNCTION":
            raise mysql_error(ER.SP_BADRETURN)
        self._has_return = True
        return Return(self._expression())

    def _cursor_step(self, action: str) -> Code:
        cur = self.cur
        if action == "FETCH":
            if cur.accept_word("NEXT"):
                cur.expect_word("FROM")
            else:
                cur.accept_word("FROM")
        name = cur.expect_ident().lower()
        if name not in self._scope.cursors:
            raise mysql_error(ER.SP_CURSOR_MISMATCH, name)
        number, query, names = self._scope.cursors[name]
        if action == "OPEN":
            return replace(self._scope, names=names).emit({"Open": number}, CursorUse(action, name, number, query))
        if action == "CLOSE":
            return self._scope.emit({"Close": number}, CursorUse(action, name, number, query))
        cur.expect_word("INTO")
        into = cur.parse_list(lambda: self._resolve_local(cur.expect_ident()))
        return self._scope.emit({"Fetch": number}, CursorUse(action, name, number, query, into))

    def _signal(self, *, resignal: bool) -> Signal:
        cur = self.cur
        signal = Signal("", {}, resignal)
        if not resignal or not (cur.peek_word("SET") or cur.peek_op(";") or cur.at_end):
            condition = self._condition(named=False) if cur.peek_word("SQLSTATE") else self._named_condition()
            if isinstance(condition, str) or "sqlstate" not in condition:
                raise mysql_error(ER.SIGNAL_BAD_CONDITION_TYPE)
            signal.sqlstate = condition["sqlstate"]
        if cur.accept_word("SET"):
            while not signal.items or cur.accept_op(","):
                name = cur.expect_ident().upper()
                if name not in _CONDITION_ITEMS:
                    raise cur.syntax_error()
                cur.expect_op("=")
                if name in signal.items:
                    self.extensions.append(extension(ER.DUP_SIGNAL_SET, "A repeated item of a condition"))
                signal.items[name] = self._expression(",")
        return signal

    def _diagnostics(self) -> Diagnostics:
        cur = self.cur
        cur.accept_any("CURRENT", "STACKED")
        cur.expect_word("DIAGNOSTICS")
        number = cur.next().text if cur.accept_word("CONDITION") else ""
        return Diagnostics(cur.parse_list(self._diagnostics_item), number)

    def _diagnostics_item(self) -> tuple[str, str]:
        token = self.cur.next()
        target = "@" + str(token.value).lower() if token.kind == "uservar" else self._resolve_local(str(token.value))
        self.cur.expect_op("=")
        return target, self.cur.expect_ident().upper()

    def _resolve_local(self, name: str) -> str:
        if self._scope.names.get(name.lower()) is None:
            raise mysql_error(ER.SP_UNDECLARED_VAR, name)
        return name.lower()

    def _set(self) -> Code:
        """Parse SET. Each target that is no local variable and no column of NEW gets a regular SET statement."""
        cur = self.cur
        code: Code = []
        keyword = ""
        while not code or cur.accept_op(","):
            token, dot, column = cur.peek(), cur.peek(1), cur.peek(2)
            if token is None:
                raise cur.syntax_error()
            name = str(token.value).lower() if token.kind in ("word", "ident") else ""
            is_assigned = dot is not None and dot.text in ("=", ":=")
            if self._kind == "TRIGGER" and name in ("new", "old") and dot is not None and dot.text == "." and column:
                if name == "old":
                    raise mysql_error(ER.TRG_CANT_CHANGE_ROW, "OLD", "")
                cur.position += 3
                self._row_columns.add(("new", str(column.value).lower()))
                code += self._assignment(str(column.value), "NEW")
            elif is_assigned and self._scope.names.get(name):
                cur.position += 1
                code += self._assignment(name, "")
            else:
                is_scoped = cur.peek_any("GLOBAL", "SESSION", "LOCAL", "PERSIST", "PERSIST_ONLY")
                source = self._expressions.read_up_to(",")
                if is_scoped:
                    keyword = token.upper
                elif keyword and name and is_assigned:
                    source = f"{keyword} {source}"  # the last scope keyword applies to it
                self._check(check_setting, source)
                (statement,) = split(f"SET {source}", ansi_quotes=self._ansi)
                self._add_row_columns(statement)
                code += self._scope.emit("Run", Sql(statement))
        return code

    def _assignment(self, name: str, row: str) -> Code:
        self.cur.expect_op("=", ":=")
        return self._scope.emit("Run", Assign(name, self._expression(","), row))

    # --- source text -----------------------------------------------------------------------------------------

    def _expression(self, *ends: str) -> str:
        source = self._expressions.read_up_to(*ends)
        if source.upper() != "DEFAULT":
            self._check(check_expression, source)
        if self._kind == "TRIGGER":
            self._row_columns.update(name for name in referenced_names(source, self._ansi) if name[0])
        return source

    def _check(self, check: Callable[[str], None], source: str) -> None:
        if self._is_new:
            check(ansi_to_backticks(source) if self._ansi else source)

    def _statement(self) -> Statement:
        """Parse an SQL statement. The targets of its INTO clause become its `into`."""
        cur, start = self.cur, self.cur.position
        while not cur.at_end and not cur.peek_op(";"):
            cur.position += 1
        source = cur.text_between(start, cur.position)
        statements = split(source, ansi_quotes=self._ansi)
        if len(statements) != 1:
            raise cur.syntax_error()
        statement = statements[0]
        if statement.type in FORBIDDEN_STATEMENTS:
            raise mysql_error(ER.SP_BADSTATEMENT, statement.type)
        is_export = not {"OUTFILE", "DUMPFILE"}.isdisjoint(map(str.upper, statement.tokens))
        is_unknown = statement.type not in PREPARABLE and statement.type not in DYNAMIC_SQL
        if is_unknown or (statement.type in (*PARAMETERIZED_STATEMENTS, "CALL", "DO") and not is_export):
            self._check(check_text, source)
        if self._kind == "EVENT" and is_event_definition(statement.tokens):
            raise mysql_error(ER.EVENT_RECURSION_FORBIDDEN)
        if self._kind in ("FUNCTION", "TRIGGER"):
            check_nested_statement(statement, self._kind)
        if statement.type in QUERY_TYPES:
            statement = split_into(statement, self._resolve_local)
        self._add_row_columns(statement)
        return statement

    def _add_row_columns(self, statement: Statement) -> None:
        if self._kind == "TRIGGER":
            found = find_references(statement.tokens, self._scope.names.get, has_rows=True)
            self._row_columns.update((one.name[0], one.name[1].lower()) for one in found.names if one.name[0])

    def _sql(self) -> Sql:
        statement = self._statement()
        if self._kind in ("FUNCTION", "TRIGGER") and returns_rows(statement) and not statement.into:
            raise mysql_error(ER.SP_NO_RETSET, self._kind.lower())
        return Sql(statement, statement.into)
