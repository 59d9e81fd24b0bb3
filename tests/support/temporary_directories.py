"""A pytest plugin that deletes the temporary directories of a module's or package's fixture when the fixture ends.

pytest keeps them until the session ends, and the clusters of one run would fill 20 GB. After a failure they stay.
"""

import shutil

import pytest


@pytest.hookimpl(wrapper=True)
def pytest_fixture_setup(fixturedef, request):
    if fixturedef.scope in ("function", "session") or "tmp_path_factory" not in fixturedef.argnames:
        return (yield)
    base, session = request.getfixturevalue("tmp_path_factory").getbasetemp(), request.session
    existing, failed_before, created = set(base.iterdir()), session.testsfailed, set()

    def delete():
        if session.testsfailed == failed_before:
            for path in created:
                shutil.rmtree(path, ignore_errors=True)

    fixturedef.addfinalizer(delete)  # finalizers run in reverse, so this follows the fixture's own
    try:
        return (yield)
    finally:
        created.update(path for path in base.iterdir() if path not in existing and not path.is_symlink())
