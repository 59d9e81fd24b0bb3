"""Answer the functions that the mirror passes back to the session, such as nextval(). See callbacks.sql."""

from __future__ import annotations

import json
import os
import tempfile
from collections.abc import Awaitable, Callable, Sequence
from pathlib import Path

from aurora_mysql.errors import MySQLError
from aurora_mysql.postgresql.errors import PgError, translate_error, unsupported

#: The SQLSTATE of a notice that is a request.
REQUEST_SQLSTATE = "AM001"
_REPLY_BYTES, _MAX_MESSAGE_CHARS = 4096, 300

#: Takes a function's name and the texts of its arguments, and returns the text of its result.
Handler = Callable[[str, Sequence[str | None]], Awaitable[str]]


async def refuse_call(name: str, arguments: Sequence[str | None]) -> str:
    raise unsupported(f"{name}() in a schema statement or a DO block")


class ReplyFile:
    """The file that one backend polls. It is created for the first reply."""

    def __init__(self, path: Path) -> None:
        self._path = path
        self._descriptor: int | None = None

    async def answer(self, message: str, handler: Handler) -> None:
        """Run a request and write its result or error. Any function can send such a notice, so it may be invalid."""
        try:
            token, name, *arguments = request = json.loads(message)
            if not isinstance(request, list) or not all(isinstance(part, str | None) for part in request):
                raise ValueError(message)
        except (ValueError, TypeError, RecursionError):
            raise PgError("08P01", f"the SQLSTATE {REQUEST_SQLSTATE} is reserved").as_fatal() from None
        try:
            sqlstate, text = None, await handler(str(name), arguments)
        except (PgError, MySQLError) as error:
            failure = translate_error(error) if isinstance(error, MySQLError) else error
            sqlstate, text = failure.sqlstate, failure.message[:_MAX_MESSAGE_CHARS]
        # The token is at both ends, because the backend may read half of a write.
        self._write(json.dumps([token, sqlstate, text, token]).encode().ljust(_REPLY_BYTES)[:_REPLY_BYTES])

    def _write(self, reply: bytes) -> None:
        if self._descriptor is None:
            self._descriptor, name = tempfile.mkstemp(dir=self._path.parent)
            os.fchmod(self._descriptor, 0o644)  # the mirror may run under another account, in its private directory
            Path(name).replace(self._path)
        os.pwrite(self._descriptor, reply, 0)

    def close(self) -> None:
        if self._descriptor is not None:
            os.close(self._descriptor)
            self._descriptor = None
            self._path.unlink(missing_ok=True)
