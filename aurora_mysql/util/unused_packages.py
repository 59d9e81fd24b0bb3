"""Keep optional packages that we never use out of the server's processes."""

from __future__ import annotations

import sys


class _PandasBlocker:
    def find_spec(self, name: str, path: object = None, target: object = None) -> None:
        if name == "pandas":
            raise ModuleNotFoundError("No module named 'pandas'", name=name)


def hide_pandas() -> None:
    """Behave as if pandas were not installed. Arrow would import it during a statement, and stall the event loop."""
    sys.meta_path.insert(0, _PandasBlocker())
