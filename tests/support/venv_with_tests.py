"""Do what `tests.support.venv` does, for a script that also needs the tests' dependencies. Import this module first."""

from __future__ import annotations

from tests.support.prepare import enter_venv

enter_venv("test", "boto3", "django", "greenlet", "pytest", "sqlalchemy", "xxhash")
