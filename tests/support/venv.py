"""Re-execute the importing script in the checkout's .venv, creating it if needed. Import this module first.

An interpreter that already has the benchmarks' dependencies is used as it is. In both cases, the native core is
compiled if its sources have changed.
"""

from __future__ import annotations

from tests.support.prepare import enter_venv

enter_venv("bench")
