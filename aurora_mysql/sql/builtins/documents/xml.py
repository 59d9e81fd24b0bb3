"""ExtractValue and UpdateXML."""

from __future__ import annotations

from functools import partial

from aurora_mysql.errors import ER, mysql_error
from aurora_mysql.sql.builtins.documents.xml_tree import XmlError, parse_xml
from aurora_mysql.sql.builtins.documents.xpath import compile_xpath
from aurora_mysql.sql.builtins.documents.xpath_values import Context, Document, to_string
from aurora_mysql.sql.functions.parameters import CASE_SENSITIVE, STRING, WARNINGS
from aurora_mysql.sql.functions.registry import SAME_STRING, builtin, unbounded_length
from aurora_mysql.sql.udf.diagnostics import conversion_warning

_xml_function = partial(
    builtin, implicit=(CASE_SENSITIVE, WARNINGS), returns=SAME_STRING, max_length=unbounded_length, slow=True
)


def _try_parse(text: str, is_case_sensitive: bool, session: int) -> Context | None:
    """Return the context of the root node, or None with a warning if `text` is not well formed."""
    try:
        return Context(Document(parse_xml(text), is_case_sensitive, session))
    except XmlError as error:
        conversion_warning(session, ER.WRONG_VALUE, mysql_error(ER.WRONG_VALUE, "XML", str(error)).message)
        return None


@_xml_function("extractvalue", args=(STRING, STRING))
def extractvalue(text: str, path: str, is_case_sensitive: bool, session: int) -> str | None:
    expression = compile_xpath(path)
    root = _try_parse(text, is_case_sensitive, session)
    if root is None or (value := expression(root)) is None:
        return None
    return to_string(value, root)


@_xml_function("updatexml", args=(STRING, STRING, STRING))
def updatexml(text: str, path: str, replacement: str, is_case_sensitive: bool, session: int) -> str | None:
    """Replace the node that `path` selects. The text is unchanged unless the path selects exactly one."""
    expression = compile_xpath(path)
    root = _try_parse(text, is_case_sensitive, session)
    if root is None or not isinstance(selected := expression(root), list):
        return None
    if len(selected) != 1:
        return text
    node = root.document.nodes[selected[0]]
    return text[: node.start] + replacement + text[node.end :]
