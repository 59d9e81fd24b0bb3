"""The S3 requests of one statement: check their names, make them killable and translate their errors."""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable

from aurora_mysql.errors import ER, ConfigError, MySQLError, mysql_error
from aurora_mysql.sql.context.session import SessionContext
from aurora_mysql.storage.buckets.access import BucketAccess, ObjectName, try_parse_uri
from aurora_mysql.storage.buckets.client import Bucket

#: The maximum number of objects that a prefix or a manifest may name.
MAX_OBJECTS = 100_000
_MAX_SHOWN_CHARS = 200


def s3_error(message: str) -> MySQLError:
    return mysql_error(ER.S3_API_ERROR, message)


class S3Requests:
    """One statement's access to S3. The constructor raises 63985 if the operator has not enabled it."""

    def __init__(self, access: BucketAccess, ctx: SessionContext, *, is_export: bool = False) -> None:
        if not access.locations:
            raise s3_error("S3 is not enabled: set [s3] locations in the cluster's configuration")
        if not (access.may_export if is_export else access.may_load):
            feature = "s3Export" if is_export else "s3Import"
            raise s3_error(
                f"S3 is not enabled for this statement: the cluster has no active IAM role for {feature}."
                " Add one with AddRoleToDBCluster"
            )
        self._access, self._ctx = access, ctx
        self._buckets: dict[str, Bucket] = {}

    def resolve(self, uri: str) -> ObjectName:
        """Return the name in `uri`. Raises 63985 if it is invalid or not allowed."""
        name = try_parse_uri(uri)
        if name is None:
            raise s3_error(f"Invalid S3 URI {uri[:_MAX_SHOWN_CHARS]!r}")
        if not self._access.allows(name):
            raise s3_error(f"Access Denied: {name} is outside [s3] locations, or in the bucket of the backups")
        return name

    async def open(self, name: ObjectName) -> Bucket:
        """Return the client for the bucket of a name that :meth:`resolve` returned."""
        if name.bucket not in self._buckets:
            self._buckets[name.bucket] = await self.run(asyncio.to_thread(Bucket, self._access, name.bucket))
        return self._buckets[name.bucket]

    async def run[T](self, request: Awaitable[T]) -> T:
        """Wait for a request. Raises 63985 if it fails, or cancels it and raises 1317 if the statement is killed."""
        ctx, future = self._ctx, asyncio.ensure_future(request)

        def cancel() -> None:
            future.cancel()

        ctx.on_kill.append(cancel)
        try:
            if not ctx.kill_query:
                await asyncio.wait([future])
            if not future.done() or future.cancelled():
                raise mysql_error(ER.QUERY_INTERRUPTED)
            return future.result()
        except OSError as error:
            raise s3_error(error.strerror or str(error).partition("\n")[0]) from None
        except ConfigError as error:
            raise s3_error(str(error)) from None
        finally:
            ctx.on_kill.remove(cancel)
            future.cancel()
