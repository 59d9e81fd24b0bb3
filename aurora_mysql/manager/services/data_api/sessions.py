"""The Data API's database sessions: one for each statement outside a transaction, and one for each transaction."""

from __future__ import annotations

import asyncio
import logging
import secrets
from collections import Counter
from collections.abc import Awaitable, Callable
from dataclasses import dataclass

from aurora_mysql.cluster.process.rpc import ControlError
from aurora_mysql.cluster.process.supervisor_rpc import SupervisorRpc
from aurora_mysql.errors import ER, MySQLError
from aurora_mysql.manager.core.clusters import ClusterRef
from aurora_mysql.manager.core.context import Manager
from aurora_mysql.manager.core.errors import ApiError, InvalidParameter
from aurora_mysql.manager.services.data_api.sql_client import ResultTooLargeError, SqlClient
from aurora_mysql.session.routing.routes import Routes, Target

log = logging.getLogger(__name__)


STATEMENT_TIMEOUT_S, IDLE_TIMEOUT_S, MAX_SESSION_S = 45.0, 180.0, 86_400.0
#: Limits for one cluster. All clusters together may use twice as much, which leaves half of the manager's running
#: requests to the other services.
MAX_RUNNING_STATEMENTS, MAX_SESSIONS = 32, 128
_LOGIN_TIMEOUT_S, _RESUME_TIMEOUT_S = 10.0, 45.0


@dataclass(frozen=True, slots=True)
class Login:
    """A cluster and a secret. `credentials` has the secret's user and password, and during a rotation also the next."""

    cluster: ClusterRef
    secret_arn: str
    credentials: tuple[tuple[str, str], ...]
    database: str


@dataclass(eq=False, slots=True)
class Session:
    """A connection. It is a transaction if it has an `id`."""

    login: Login
    client: SqlClient
    deadline_s: float
    id: str = ""
    is_busy: bool = False
    idle_timer: asyncio.TimerHandle | None = None


class _Quota:
    """Counts the use of a resource by cluster."""

    def __init__(self, what: str, limit: int) -> None:
        self._what, self._limit = what, limit
        self._used: Counter[str] = Counter()

    def acquire(self, login: Login) -> None:
        if self._used[login.cluster.resource_id] >= self._limit or self._used.total() >= 2 * self._limit:
            raise ApiError("ServiceUnavailableError", f"The Data API has too many {self._what}.", status=503)
        self._used[login.cluster.resource_id] += 1

    def release(self, login: Login) -> None:
        self._used -= Counter((login.cluster.resource_id,))


class Sessions:
    """Opens, runs and ends sessions. Connections are not reused, so every login is checked and no state is shared."""

    def __init__(self, _: Manager) -> None:
        self._running = _Quota("running statements", MAX_RUNNING_STATEMENTS)
        self._open = _Quota("open transactions", MAX_SESSIONS)
        self._transactions: dict[str, Session] = {}
        self._tasks: set[asyncio.Task[object]] = set()

    async def begin(self, login: Login) -> str:
        """Start a transaction, and return its id."""
        session = await self._open_session(login, autocommit=False)
        session.id = secrets.token_urlsafe(48)
        self._transactions[session.id] = session
        self._start_idle_timer(session)
        return session.id

    async def run[T](
        self,
        login: Login,
        transaction_id: str | None,
        work: Callable[[SqlClient], Awaitable[T]],
        *,
        ends_transaction: bool = False,
        continues_after_timeout: bool = False,
    ) -> T:
        """Run `work` in a transaction, or else in a session of its own. Raises ApiError."""
        if transaction_id is None:
            session = await self._open_session(login, autocommit=True)
        else:
            session = self._find_transaction(login, transaction_id)
        try:
            self._running.acquire(login)
        except ApiError:
            if not session.id:
                self._close(session)
            raise
        session.is_busy = True
        if session.idle_timer is not None:
            session.idle_timer.cancel()
        task = asyncio.create_task(_run_until_deadline(session, work))
        self._tasks.add(task)
        task.add_done_callback(lambda done: self._finish(done, session, ends_transaction=ends_transaction))
        await asyncio.wait((task,), timeout=STATEMENT_TIMEOUT_S)
        if task.done():
            return task.result()
        task.add_done_callback(_log_late_failure)
        if not continues_after_timeout:
            task.cancel()
            await asyncio.wait((task,))
        raise _make_timeout_error(session)

    def _finish[T](self, task: asyncio.Task[T], session: Session, *, ends_transaction: bool) -> None:
        self._tasks.discard(task)
        self._running.release(session.login)
        session.is_busy = False
        if session.id and session.client.is_idle and not ends_transaction:
            self._start_idle_timer(session)
        else:
            self._close(session)

    def _find_transaction(self, login: Login, transaction_id: str) -> Session:
        session = self._transactions.get(transaction_id)
        owner = login.cluster.resource_id, login.secret_arn
        if session is None or (session.login.cluster.resource_id, session.login.secret_arn) != owner:
            raise ApiError("TransactionNotFoundException", f"Transaction {transaction_id[:200]} is not found")
        if session.is_busy:
            raise InvalidParameter("The transaction is still running a statement.")
        return session

    async def _open_session(self, login: Login, *, autocommit: bool) -> Session:
        self._running.acquire(login)
        try:
            self._open.acquire(login)
            try:
                client = await _connect(login, autocommit=autocommit)
            except BaseException:
                self._open.release(login)
                raise
        finally:
            self._running.release(login)
        return Session(login, client, asyncio.get_running_loop().time() + MAX_SESSION_S)

    def _start_idle_timer(self, session: Session) -> None:
        loop = asyncio.get_running_loop()
        session.idle_timer = loop.call_at(min(loop.time() + IDLE_TIMEOUT_S, session.deadline_s), self._close, session)

    def _close(self, session: Session) -> None:
        self._transactions.pop(session.id, None)
        self._open.release(session.login)
        session.client.close()


async def _run_until_deadline[T](session: Session, work: Callable[[SqlClient], Awaitable[T]]) -> T:
    try:
        async with asyncio.timeout_at(session.deadline_s):
            return await work(session.client)
    except MySQLError as error:
        raise convert_database_error(error) from None
    except ResultTooLargeError:
        message = "Database returned more than the allowed response size limit"
        raise ApiError("UnsupportedResultException", message) from None
    except TimeoutError:
        raise _make_timeout_error(session) from None
    except OSError:
        # Clients repeat a request after a 5xx status, but this statement may have been committed.
        message = "The connection to the database was lost. A commit may or may not have happened."
        raise convert_database_error(MySQLError(ER.CR_SERVER_LOST, "08S01", message)) from None


def _log_late_failure[T](task: asyncio.Task[T]) -> None:
    """Log the error of a statement whose request has timed out, without the message, which may quote data."""
    if not task.cancelled() and (error := task.exception()) is not None:
        if isinstance(error, ApiError):
            log.warning("a Data API statement failed after its request had timed out: %s", error.code)
        else:
            log.error("a Data API statement failed unexpectedly", exc_info=error)


def _make_timeout_error(session: Session) -> ApiError:
    return ApiError("StatementTimeoutException", "Request timed out", dbConnectionId=session.client.connection_id)


def convert_database_error(error: MySQLError) -> ApiError:
    """Return the API's error. Drivers parse the end of its message."""
    return ApiError("DatabaseErrorException", f"{error.message}; Error code: {error.errno}; SQLState: {error.sqlstate}")


async def _connect(login: Login, *, autocommit: bool) -> SqlClient:
    try:
        # This request resumes a paused cluster, and is answered when that has finished.
        timeout_s = _RESUME_TIMEOUT_S if _may_be_paused(login.cluster) else _LOGIN_TIMEOUT_S
        routes = await login.cluster.call("supervisor", SupervisorRpc.routes(pid=0, applied=None), timeout_s=timeout_s)
        async with asyncio.timeout(_LOGIN_TIMEOUT_S):
            client = await _log_in(login, None if routes is None else Routes.from_json(routes).writer)
            try:
                await client.set_autocommit(autocommit)
            except BaseException:
                client.close()
                raise
            return client
    except MySQLError as error:
        raise convert_database_error(error) from None
    except (ControlError, OSError):
        raise ApiError("DatabaseUnavailableException", "The cluster's writer is not available.") from None


def _may_be_paused(cluster: ClusterRef) -> bool:
    return bool(cluster.attributes.get("ServerlessV2ScalingConfiguration", {}).get("MinCapacity") == 0)


async def _log_in(login: Login, writer: Target | None) -> SqlClient:
    cluster = login.cluster
    if writer is None:
        raise ConnectionRefusedError("the cluster has no writer")
    header = {
        "token": cluster.directory.token(),
        "to": "writer",
        "machine": writer.machine,
        "instance": writer.id,
        "client": "127.0.0.1",
        "own": False,
        "port": None,  # the client dialled no endpoint, so security groups do not apply
    }
    for user, password in login.credentials[:-1]:
        try:
            return await SqlClient.connect(writer.port, header, user, password, login.database)
        except MySQLError as error:
            if error.errno != ER.ACCESS_DENIED_ERROR:
                raise
    return await SqlClient.connect(writer.port, header, *login.credentials[-1], login.database)
