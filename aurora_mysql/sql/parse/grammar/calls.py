"""Validate function calls: functions with keywords among their arguments, aggregates and window functions."""

from __future__ import annotations

from collections.abc import Callable

from aurora_mysql.sql.parse.grammar.cursor import BYTES, INTEGER, NUMBER, PARAMETER, STRING
from aurora_mysql.sql.parse.grammar.expressions import ExpressionGrammar
from aurora_mysql.sql.parse.tokens.keywords import BARE_FUNCTIONS, INTERVAL_UNITS, word_set

_RESERVED_FUNCTIONS = BARE_FUNCTIONS | word_set("IF INSERT LEFT MOD REPEAT REPLACE RIGHT ROW_NUMBER")
_DISTINCT_AGGREGATES = word_set("SUM AVG MIN MAX JSON_ARRAYAGG ST_COLLECT")
_AGGREGATES = _DISTINCT_AGGREGATES | word_set(
    "BIT_AND BIT_OR BIT_XOR STD STDDEV STDDEV_POP STDDEV_SAMP VARIANCE VAR_POP VAR_SAMP"
)
#: Window-only functions and their valid argument counts.
_WINDOW_FUNCTIONS = {
    **dict.fromkeys(word_set("ROW_NUMBER RANK DENSE_RANK PERCENT_RANK CUME_DIST"), (0,)),
    **dict.fromkeys(word_set("NTILE FIRST_VALUE LAST_VALUE"), (1,)),
    **{"LAG": (1, 2, 3), "LEAD": (1, 2, 3), "NTH_VALUE": (2,)},
}
_ALLOW_OVER = {*_AGGREGATES, *_WINDOW_FUNCTIONS, "COUNT", "GROUP_CONCAT", "JSON_OBJECTAGG"}
#: CAST target types and the maximum number of numeric arguments of each.
_CAST_TYPES = {
    **dict.fromkeys(word_set("SIGNED UNSIGNED INT INTEGER DATE YEAR JSON REAL"), 0),
    **dict.fromkeys(word_set("BINARY CHAR CHARACTER NCHAR VARCHAR TIME DATETIME FLOAT"), 1),
    **dict.fromkeys(word_set("DECIMAL DEC DOUBLE"), 2),
    **dict.fromkeys(word_set("POINT LINESTRING POLYGON GEOMETRYCOLLECTION GEOMCOLLECTION"), 0),
    **dict.fromkeys(word_set("MULTIPOINT MULTILINESTRING MULTIPOLYGON"), 0),
}


class CallGrammar(ExpressionGrammar):
    """The grammar rules for calls. A method named after a function consumes the arguments inside its parentheses."""

    def call(self) -> None:
        name = self.symbol
        if self.accept("EXISTS"):
            self.subquery()
            return
        if self.accept("MATCH"):
            self._match()
            return
        arguments = _ARGUMENT_RULES.get(name)
        self.require(arguments is not None or self.is_name or name in _RESERVED_FUNCTIONS)
        self.expect(name, "(")
        if arguments is not None:
            arguments(self)
        elif name in _AGGREGATES:
            self.accept_any(("ALL", "DISTINCT") if name in _DISTINCT_AGGREGATES else ("ALL",))
            self.expression()
        else:
            count = 0 if self.symbol == ")" else self.comma_list(self.expression)
            self.require(count in _WINDOW_FUNCTIONS.get(name, (count,)) or self.peek() != "OVER")
        self.expect(")")
        if name in _ALLOW_OVER:
            self._over(name)

    def _over(self, function: str) -> None:
        if function == "NTH_VALUE" and self.accept("FROM"):
            self.expect_any(("FIRST", "LAST"))
        if function in _WINDOW_FUNCTIONS and self.accept_any(("RESPECT", "IGNORE")):
            self.expect("NULLS")
        if self.accept("OVER"):
            if self.symbol == "(":
                self.window()
            else:
                self.name()

    def window(self) -> None:
        self.expect("(")
        if self.is_name:
            self.advance()
        if self.accept("PARTITION", "BY"):
            self.comma_list(self.sort_term)
        self.order_by()
        if self.accept_any(("ROWS", "RANGE")):
            if self.accept("BETWEEN"):
                self._frame_bound()
                self.expect("AND")
            self._frame_bound()
        self.expect(")")

    def _frame_bound(self) -> None:
        if self.accept("CURRENT", "ROW"):
            return
        if self.symbol == "INTERVAL":
            self._interval()
        else:
            self.expect_any(("UNBOUNDED", INTEGER, NUMBER, PARAMETER))
        self.expect_any(("PRECEDING", "FOLLOWING"))

    def order_by(self) -> None:
        """Consume an optional ORDER BY clause."""
        if self.accept("ORDER", "BY"):
            self.comma_list(self.sort_term)

    def sort_term(self) -> None:
        self.expression()
        self.accept_any(("ASC", "DESC"))

    def _match(self) -> None:
        if self.symbol == "(":
            self.enclosed_list(self.dotted_name)
        else:
            self.comma_list(self.dotted_name)
        self.expect("AGAINST", "(")
        self.arithmetic()
        if self.accept("IN") and not self.accept("BOOLEAN", "MODE"):
            self.expect("NATURAL", "LANGUAGE", "MODE")
        self.accept("WITH", "QUERY", "EXPANSION")
        self.expect(")")

    def _type(self) -> None:
        name = self.symbol
        self.expect_any(_CAST_TYPES)
        if name in ("SIGNED", "UNSIGNED"):
            self.accept_any(("INT", "INTEGER"))
        elif name == "DOUBLE":
            self.accept("PRECISION")
        if _CAST_TYPES[name] and self.accept("(", INTEGER):
            if _CAST_TYPES[name] > 1:
                self.accept(",", INTEGER)
            self.expect(")")
        if "CHAR" in name:
            if self.accept("CHARACTER", "SET") or self.accept("CHARSET"):
                self.name_or_string()
            self.accept_any(("BINARY", "ASCII", "UNICODE"))
            if self.accept("COLLATE"):
                self.name_or_string()

    def _cast(self) -> None:
        self.expression()
        if self.accept("AT", "TIME", "ZONE"):
            self.accept("INTERVAL")
            self.expect(STRING)
            self.expect("AS")
            self.expect("DATETIME")
            if self.accept("("):
                self.expect(INTEGER)
                self.expect(")")
            return
        self.expect("AS")
        self._type()
        self.accept("ARRAY")

    def _convert(self) -> None:
        self.expression()
        if self.accept("USING"):
            self.name_or_string()
        else:
            self.expect(",")
            self._type()

    def _char(self) -> None:
        self.comma_list(self.expression)
        if self.accept("USING"):
            self.name_or_string()

    def _count(self) -> None:
        if self.accept("DISTINCT"):
            self.comma_list(self.expression)
            return
        self.accept("ALL")
        if not self.accept("*"):
            self.expression()

    def _date_add(self) -> None:
        self.expression()
        self.expect(",")
        self._interval()

    def _extract(self) -> None:
        self.expect_any(INTERVAL_UNITS)
        self.expect("FROM")
        self.expression()

    def _group_concat(self) -> None:
        self.accept("DISTINCT")
        self.comma_list(self.expression)
        self.order_by()
        if self.accept("SEPARATOR"):
            self.expect_any((STRING, BYTES, PARAMETER))

    def _json_value(self) -> None:
        self.comma_list(self.expression)
        if self.accept("RETURNING"):
            self._type()
        while self.symbol != ")":
            if self.accept("DEFAULT"):
                self.arithmetic()
            else:
                self.expect_any(("NULL", "ERROR"))
            self.expect("ON")
            self.expect_any(("EMPTY", "ERROR"))

    def _position(self) -> None:
        self.arithmetic()
        self.expect("IN")
        self.expression()

    def _substring(self) -> None:
        self.expression()
        before_length = "FOR" if self.symbol == "FROM" else ","
        self.expect_any(("FROM", ","))
        self.expression()
        if self.accept(before_length):
            self.expression()

    def _trim(self) -> None:
        has_side = self.accept_any(("LEADING", "TRAILING", "BOTH"))
        if not (has_side and self.symbol == "FROM"):
            self.expression()
        if has_side or self.symbol == "FROM":
            self.expect("FROM")
            self.expression()

    def _weight_string(self) -> None:
        self.expression()
        if self.accept("AS"):
            self._type()


_ARGUMENT_RULES: dict[str, Callable[[CallGrammar], None]] = {
    "CAST": CallGrammar._cast,
    "CHAR": CallGrammar._char,
    "CONVERT": CallGrammar._convert,
    "COUNT": CallGrammar._count,
    "DATE_ADD": CallGrammar._date_add,
    "DATE_SUB": CallGrammar._date_add,
    "DEFAULT": CallGrammar.dotted_name,
    "EXTRACT": CallGrammar._extract,
    "GROUP_CONCAT": CallGrammar._group_concat,
    "JSON_VALUE": CallGrammar._json_value,
    "MID": CallGrammar._substring,
    "POSITION": CallGrammar._position,
    "SUBSTR": CallGrammar._substring,
    "SUBSTRING": CallGrammar._substring,
    "TRIM": CallGrammar._trim,
    "VALUES": CallGrammar.dotted_name,
    "WEIGHT_STRING": CallGrammar._weight_string,
}


def has_plain_arguments(name: str) -> bool:
    """Return True if the grammar allows any list of expressions in a call of the function `name` (upper case)."""
    return name not in _ARGUMENT_RULES and name not in _ALLOW_OVER
