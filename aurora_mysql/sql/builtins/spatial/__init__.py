"""The spatial functions. Importing the package registers all of them; `aurora_mysql.spatial` has the algorithms."""

from aurora_mysql.sql.builtins.spatial import accessors, analysis, constructors, formats  # noqa: F401
