"""Functions that validate, measure and query whole JSON and XML documents. Importing the package registers them."""

from aurora_mysql.sql.builtins.documents import json_schema, json_storage, xml  # noqa: F401
