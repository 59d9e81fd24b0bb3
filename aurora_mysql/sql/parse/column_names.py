"""Name result columns per execution: ``SELECT a * 2`` and ``SELECT a * 3`` share a plan, but not a column name."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, replace
from decimal import Decimal

from aurora_mysql.sql.parse.fingerprint import list_param_tokens
from aurora_mysql.sql.parse.samples import PackedParams
from aurora_mysql.sql.parse.tokens.statement import Statement
from aurora_mysql.sql.result import EncodedResult, Result, ResultColumn, ResultSet, Value

#: Longer result column names are truncated to this many characters.
MAX_COLUMN_NAME_LENGTH = 256


@dataclass(frozen=True, slots=True)
class ColumnNameTemplate:
    """A template for a column name: fixed strings, and indexes of literals whose source text is inserted.

    If `uses_value` is set, the name is the value of the only literal instead. Without `parts`, the name is fixed.
    """

    parts: tuple[str | int, ...]
    uses_value: bool = False

    def render(self, values: Sequence[Value], texts: Sequence[str]) -> str:
        """Return the column name, given the values and source texts of the statement's literals."""
        if self.uses_value:
            (only,) = (part for part in self.parts if isinstance(part, int))
            return "?" if texts[only] == "?" else str(values[only])[:MAX_COLUMN_NAME_LENGTH]
        parts = [part if isinstance(part, str) else texts[part] for part in self.parts]
        return "".join([part[:MAX_COLUMN_NAME_LENGTH] for part in parts])[:MAX_COLUMN_NAME_LENGTH]


@dataclass(frozen=True, slots=True)
class Spelling:
    """The text from a query's first token to the last select item that is named by its text.

    A plan's key has only tokens, but ``a+1`` and ``a + 1`` name their columns differently. `parts` are fixed strings
    and the indexes of literals.
    """

    parts: tuple[str | int, ...]

    def matches(self, statement: Statement) -> bool:
        texts = literal_texts(statement)
        if any([isinstance(part, int) and part >= len(texts) for part in self.parts]):
            return False
        return "".join([part if isinstance(part, str) else texts[part] for part in self.parts]) in statement.text


#: Name templates by column position.
ColumnNameTemplates = Mapping[int, ColumnNameTemplate]


def name_columns(
    columns: list[ResultColumn], templates: ColumnNameTemplates, values: Sequence[Value], texts: Sequence[str]
) -> list[ResultColumn]:
    """Return `columns` with their names and lengths for one execution, as the same list if none differs."""
    result = columns
    constants = [None if text == "?" else value for value, text in zip(values, texts, strict=False)]
    for index, template in templates.items():
        if index >= len(columns):
            continue
        column = columns[index]
        if template.parts and (name := template.render(values, texts)) != column.name:
            column = replace(column, name=name)
        if column.sizer is not None:
            column = column.sizer.resize(column, constants)
        if column is not columns[index]:
            result = list(columns) if result is columns else result
            result[index] = column
    return result


def add_sized_columns(templates: ColumnNameTemplates, columns: Sequence[ResultColumn]) -> ColumnNameTemplates:
    """Return `templates` with an empty one for each other column whose length depends on literals."""
    return {index: ColumnNameTemplate(()) for index, c in enumerate(columns) if c.sizer is not None} | dict(templates)


def list_used_params(templates: ColumnNameTemplates, columns: Sequence[ResultColumn]) -> list[int]:
    """Return the indexes of the literals that the names and lengths of `columns` depend on."""
    in_names = (part for template in templates.values() for part in template.parts if isinstance(part, int))
    return sorted({*in_names, *(index for c in columns if c.sizer is not None for index in c.sizer.param_indexes)})


def name_result_columns(
    result: Result, templates: ColumnNameTemplates, values: Sequence[Value], texts: Sequence[str]
) -> Result:
    """Set the column names of `result` for one execution, and return it."""
    if templates and isinstance(result, ResultSet | EncodedResult):
        result.columns = name_columns(result.columns, templates, values, texts)
    return result


def literal_texts(statement: Statement) -> list[str]:
    """Return the source text of each literal in a statement, or ``?`` for a bound parameter."""
    placeholders = statement.bound_positions
    return ["?" if index in placeholders else statement.tokens[index] for index in list_param_tokens(statement)]


def list_planned_texts(statement: Statement, params: Sequence[Value]) -> Sequence[str]:
    """Return the source text of each of a plan's `params`, which may be those of the statement's sample."""
    return params.texts if isinstance(params, PackedParams) else literal_texts(statement)


def format_literals(values: Sequence[Value]) -> list[str]:
    """Rebuild the source texts of the literals that the text cache has extracted."""
    return [
        f"'{value}'" if isinstance(value, str) else format(value, "f") if isinstance(value, Decimal) else str(value)
        for value in values
    ]
