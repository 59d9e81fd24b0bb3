"""Parse function calls: functions with keywords among their arguments, aggregates and window functions."""

from __future__ import annotations

from collections.abc import Callable

from sqlglot import exp

from aurora_mysql.sql.parse.dialect import DEFAULT_OF
from aurora_mysql.sql.parse.grammar.cursor import BYTES, INTEGER, NUMBER, PARAMETER, QUOTED, STRING
from aurora_mysql.sql.parse.grammar.data_types import parse_cast_type, parse_charset_name
from aurora_mysql.sql.parse.grammar.expressions import ExpressionGrammar
from aurora_mysql.sql.parse.grammar.json_value import parse_json_value
from aurora_mysql.sql.parse.grammar.operands import make_call
from aurora_mysql.sql.parse.tokens.keywords import BARE_FUNCTIONS, INTERVAL_UNITS, word_set
from aurora_mysql.sql.parse.trees import Node, make_node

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
#: These functions have nodes of their own, which they get even if their names are quoted.
_QUOTABLE = word_set("`COUNT` `SUBSTR` `SUBSTRING` `TRIM` `CHAR` `GROUP_CONCAT` `JSON_VALUE` `WEIGHT_STRING`")


class CallGrammar(ExpressionGrammar):
    """The grammar rules for calls. A method named after a function consumes the arguments inside its parentheses."""

    def call(self) -> Node:
        word = self.symbol
        if self.accept("EXISTS"):
            return make_node(exp.Exists, this=self.enclosed_query())
        if self.accept("MATCH"):
            return self._match()
        self.require(self.is_name or word in _RESERVED_FUNCTIONS or word in _NODE_RULES)
        if word == QUOTED and (quoted := self.tokens[self.position].upper()) in _QUOTABLE:
            word = quoted[1:-1]
        name = self.name() if word == QUOTED else self.advance()
        self.expect("(")
        node = _NODE_RULES[word](self) if word in _NODE_RULES else make_call(name, self._arguments(word))
        self.expect(")")
        return self._over(word, node) if word in _ALLOW_OVER else node

    def _arguments(self, function: str) -> list[Node]:
        if function in _AGGREGATES:
            if function in _DISTINCT_AGGREGATES and self.accept("DISTINCT"):
                return [make_node(exp.Distinct, expressions=[self.expression()])]
            self.accept("ALL")
            return [self.expression()]
        if function in ("DATE_ADD", "DATE_SUB"):
            date = self.expression()
            self.expect(",")
            return [date, self.interval()]
        if function == "MID":
            return list(self._substring().args.values())
        arguments = [] if self.symbol == ")" else self.comma_list(self.expression)
        if function in _WINDOW_FUNCTIONS:
            self.require(len(arguments) in _WINDOW_FUNCTIONS[function] or self.peek() != "OVER")
        return arguments

    def _over(self, function: str, node: Node) -> Node:
        if function == "NTH_VALUE" and self.accept("FROM") and self.expect_any(("FIRST", "LAST")) == "LAST":
            self.refuse()
        if function in _WINDOW_FUNCTIONS and (word := self.accept_any(("RESPECT", "IGNORE"))):
            self.expect("NULLS")
            node = make_node(exp.IgnoreNulls, this=node) if word == "IGNORE" else node
        if not self.accept("OVER"):
            if self.peek(-1) != ")":
                self.refuse()
            return node
        node = self.window(node) if self.symbol == "(" else make_node(exp.Window, this=node, alias=self.name())
        node.args["over"] = "OVER"
        return node

    def window(self, owner: Node) -> Node:
        """Consume the window of `owner`, which is a call or the window's name."""
        self.expect("(")
        base = self.name() if self.is_name else None
        keys = self.comma_list(self.group_term) if self.accept("PARTITION", "BY") else []
        order = self.order_by()
        frame = self._frame() if self.symbol in ("ROWS", "RANGE") else None
        self.expect(")")
        return make_node(exp.Window, this=owner, partition_by=keys, order=order, spec=frame, alias=base)

    def _frame(self) -> Node:
        frame = make_node(exp.WindowSpec, kind=self.advance())
        has_end = self.accept("BETWEEN")
        frame.args["start"], frame.args["start_side"] = self._frame_bound()
        if has_end:
            self.expect("AND")
            frame.args["end"], frame.args["end_side"] = self._frame_bound()
        return frame

    def _frame_bound(self) -> tuple[Node | str, str | None]:
        if self.accept("CURRENT", "ROW"):
            return "CURRENT ROW", None
        distance = self.accept_any(("UNBOUNDED",)) or (
            self.interval(is_frame=True) if self.symbol == "INTERVAL" else self.literal(INTEGER, NUMBER, PARAMETER)
        )
        self.require(self.symbol in ("PRECEDING", "FOLLOWING"))
        return distance, self.advance()

    def order_by(self, subject: Node | None = None) -> Node | None:
        """Consume an optional ORDER BY clause. `subject` is the argument that it sorts in an aggregate."""
        if not self.accept("ORDER", "BY"):
            return subject
        return make_node(exp.Order, this=subject, expressions=self.comma_list(self._sort_term))

    def _sort_term(self) -> Node:
        key, direction = self.expression(), self.accept_any(("ASC", "DESC"))
        descends = None if direction is None else direction == "DESC"
        return make_node(exp.Ordered, this=key, desc=descends, nulls_first=not descends)

    def group_term(self) -> Node:
        key = self.expression()
        if self.accept_any(("ASC", "DESC")):
            self.refuse()
        return key

    def _match(self) -> Node:
        columns = self.enclosed_list(self.column) if self.symbol == "(" else self.comma_list(self.column)
        self.expect("AGAINST", "(")
        search, start = self.arithmetic(), self.position
        if self.accept("IN") and not self.accept("BOOLEAN", "MODE"):
            self.expect("NATURAL", "LANGUAGE", "MODE")
        self.accept("WITH", "QUERY", "EXPANSION")
        modifier = " ".join(self.tokens[start : self.position]).upper()
        if "BOOLEAN MODE WITH" in modifier:
            self.refuse()
        self.expect(")")
        return make_node(exp.MatchAgainst, this=search, expressions=columns, modifier=modifier or None)

    def _cast(self) -> Node:
        value = self.expression()
        if has_zone := self.accept("AT", "TIME", "ZONE"):
            is_interval, zone = self.accept("INTERVAL"), self.literal(STRING)
            zone = make_node(exp.Interval, this=zone) if is_interval else zone
            value = make_node(exp.AtTimeZone, this=value, zone=zone)
        self.expect("AS")
        self.require(not has_zone or self.symbol == "DATETIME")
        kind = parse_cast_type(self)
        if not has_zone and self.accept("ARRAY"):
            kind = make_node(exp.DataType, this=exp.DType.ARRAY, expressions=[kind], nested=True)
        return make_node(exp.Cast, this=value, to=kind)

    def _convert(self) -> Node:
        value = self.expression()
        if self.expect_any(("USING", ",")) == ",":
            return make_node(exp.Cast, this=value, to=parse_cast_type(self))
        kind = make_node(exp.DataType, this=exp.DType.CHARACTER_SET, kind=parse_charset_name(self))
        return make_node(exp.Cast, this=value, to=kind)

    def _char(self) -> Node:
        codes = self.comma_list(self.expression)
        return make_node(exp.Chr, expressions=codes, charset=self.accept("USING") and parse_charset_name(self))

    def _count(self) -> Node:
        if self.accept_any(("ALL", "DISTINCT")) == "DISTINCT":
            counted = make_node(exp.Distinct, expressions=self.comma_list(self.expression))
        else:
            counted = exp.Star() if self.accept("*") else self.expression()
        return make_node(exp.Count, this=counted, big_int=True)

    def _default(self) -> Node:
        return make_call(self.tokens[self.position - 2] if self.is_stored else DEFAULT_OF, [self.column()])

    def _extract(self) -> Node:
        unit = self.expect_any(INTERVAL_UNITS)
        self.expect("FROM")
        return make_node(exp.Extract, this=exp.Var(this=unit), expression=self.expression())

    def _group_concat(self) -> Node:
        is_distinct, parts = self.accept("DISTINCT"), self.comma_list(self.expression)
        value = parts[0] if len(parts) == 1 else make_node(exp.Concat, expressions=parts, safe=True)
        ordered = self.order_by(make_node(exp.Distinct, expressions=[value]) if is_distinct else value)
        separator = self.literal(STRING, BYTES, PARAMETER) if self.accept("SEPARATOR") else None
        return make_node(exp.GroupConcat, this=ordered, separator=separator)

    def _if(self) -> Node:
        arguments = self._arguments("IF")
        if len(arguments) not in (2, 3):
            self.refuse(0)
        return make_node(exp.If, **dict(zip(("this", "true", "false"), arguments, strict=False)))

    def _position(self) -> Node:
        needle = self.arithmetic()
        self.expect("IN")
        return make_node(exp.StrPosition, this=self.expression(), substr=needle)

    def _substring(self) -> Node:
        text, separator = self.expression(), self.expect_any(("FROM", ","))
        node = make_node(exp.Substring, this=text, start=self.expression())
        if self.accept("FOR" if separator == "FROM" else ","):
            node.args["length"] = self.expression()
        return node

    def _trim(self) -> Node:
        side = self.accept_any(("LEADING", "TRAILING", "BOTH"))
        first = None if side and self.symbol == "FROM" else self.expression()
        if not side and self.symbol != "FROM":
            return make_node(exp.Trim, this=first)
        self.expect("FROM")
        return make_node(exp.Trim, this=self.expression(), position=side, expression=first)

    def _values(self) -> Node:
        return make_call("VALUES", [self.column()])

    def _weight_string(self) -> Node:
        return make_node(exp.WeightString, this=self.expression(), to=self.accept("AS") and parse_cast_type(self))


#: Every other call becomes ``exp.Anonymous``, with the name as it is written.
_NODE_RULES: dict[str, Callable[[CallGrammar], Node]] = {
    "CAST": CallGrammar._cast,
    "CHAR": CallGrammar._char,
    "CONVERT": CallGrammar._convert,
    "COUNT": CallGrammar._count,
    "DEFAULT": CallGrammar._default,
    "EXTRACT": CallGrammar._extract,
    "GROUP_CONCAT": CallGrammar._group_concat,
    "IF": CallGrammar._if,
    "JSON_VALUE": parse_json_value,
    "POSITION": CallGrammar._position,
    "SUBSTR": CallGrammar._substring,
    "SUBSTRING": CallGrammar._substring,
    "TRIM": CallGrammar._trim,
    "VALUES": CallGrammar._values,
    "WEIGHT_STRING": CallGrammar._weight_string,
}
