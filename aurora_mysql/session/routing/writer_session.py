"""A front's session on the writer, which is opened again on the next writer after a failover."""

from __future__ import annotations

import asyncio
from collections.abc import Callable

from aurora_mysql.core._native import ends_lost_transaction, may_commit
from aurora_mysql.errors import ER, MySQLError
from aurora_mysql.session.routing import commands
from aurora_mysql.session.routing import link_protocol as protocol
from aurora_mysql.session.routing.link import Front, Link
from aurora_mysql.session.routing.routes import Target

#: A command waits this long for the cluster to have a writer.
WRITER_WAIT_S = 30.0
_RETRY_S = 0.02
#: A command is given up when this many instances have failed under it, because the command may be what ends them.
_MAX_FAILURES = 2


def make_no_writer_error() -> MySQLError:
    return MySQLError(
        ER.READ_ONLY_MODE, "HY000", f"Running in read-only mode: no writer was available for {WRITER_WAIT_S:g} s"
    )


def make_lost_transaction_error(*, is_forwarded: bool = False) -> MySQLError:
    """Return the error of a deadlock, because applications already retry their transaction after that error."""
    cause = (
        "its instance is gone, or it exceeded aurora_fwd_writer_idle_timeout"
        if is_forwarded
        else "its instance is gone"
    )
    return MySQLError(
        ER.LOCK_DEADLOCK, "40001", f"The transaction was rolled back because {cause}; try restarting transaction"
    )


def make_unknown_outcome_error() -> MySQLError:
    return MySQLError(
        ER.ERROR_DURING_COMMIT,
        "08007",
        "The writer was lost while it ran the statement, which may or may not be committed",
    )


def make_lost_resources_error() -> MySQLError:
    return MySQLError(
        ER.ABORTING_CONNECTION, "08S01", "Aborted connection: its temporary tables or locks were lost with the writer"
    )


class WriterSession:
    """Runs commands on the writer. A lost command is sent again only if it certainly had no durable effect.

    Attributes:
        link: the open link, or None.
        has_lost_transaction, has_lost_resources: a link closed while it held these, and the client doesn't know yet.
    """

    def __init__(self, front: Front, find_writer: Callable[[], Target | None], *, is_forwarded: bool) -> None:
        self._front, self._find_writer, self._is_forwarded = front, find_writer, is_forwarded
        self.link: Link | None = None
        self._opening: Link | None = None
        self.has_lost_transaction = self.has_lost_resources = False

    @property
    def is_pinned(self) -> bool:
        """True if the session has state that exists only on the writer."""
        return self.link is not None and self.link.copy.is_pinned

    def close(self) -> None:
        """End the session on the writer, without reporting a loss later."""
        links, self.link = (self.link, self._opening), None
        self.has_lost_transaction = self.has_lost_resources = False
        for link in filter(None, links):
            link.close()

    def follow_writer(self) -> None:
        """Give up a remote instance that another writer has replaced, because its machine may never answer again.

        A link stays while no writer is known, and when only the gateway's port changes. A planned failover, an upgrade
        and a restart of the other machine's supervisor all cause that, and must not end open transactions.
        """
        writer = self._find_writer()
        for link in filter(None, (self.link, self._opening)):
            if link.target.machine and writer is not None and link.target.id != writer.id:
                link.close()

    def handle_link_closed(self, link: Link) -> None:
        if link is not self.link:
            return
        self.link = None
        is_needed = not link.flags & (protocol.TRANSACTION_IS_EMPTY | protocol.CONTINUES_READ_ONLY)
        self.has_lost_transaction |= link.in_transaction and is_needed
        self.has_lost_resources |= bool(link.flags & protocol.HOLDS_RESOURCES)
        if link.closed_by == protocol.KILLED:
            self._front.client.close()

    def check_losses(self, payload: bytes, text: bytes) -> bool:
        """Report a loss to the client if the command depends on what was lost. Return False if it must not run."""
        code, client = payload[0], self._front.client
        if code in (commands.RESET_CONNECTION, commands.CHANGE_USER):
            self.has_lost_transaction = self.has_lost_resources = False
        elif self.has_lost_resources:
            if code not in (commands.LONG_DATA, commands.CLOSE_STATEMENT):  # these have no response
                client.close(make_lost_resources_error())
            return False
        elif self.has_lost_transaction and code in (commands.QUERY, commands.EXECUTE):
            self.has_lost_transaction = False
            # A prepared XA transaction is not lost, and the new writer reports any other one as unknown.
            if not ends_lost_transaction(text):
                client.send_error(make_lost_transaction_error(is_forwarded=self._is_forwarded))
                return False
        return True

    async def log_in(self) -> None:
        """Log the client in on the writer, or close it. Raises MySQLError if there is no writer, or ConnectionError."""
        deadline_s = self._front.client.loop.time() + WRITER_WAIT_S
        while True:
            if (target := self._find_writer()) is not None:
                link = self._opening = Link(self._front, target, to_writer=True)
                if await link.log_in() == protocol.DONE:
                    self._adopt_opened(link)
                    return
                if link.has_answered:
                    raise ConnectionAbortedError("the login failed")
            await self._pause(deadline_s)

    def report_login_progress(self) -> None:
        """Restart the writer's connect_timeout. The writer sees neither the TLS handshake nor parts of packets."""
        if self._opening is not None:
            self._opening.ping()

    async def try_open(self) -> Link | None:
        """Try once to open the session on the current writer. Raises MySQLError if the writer refuses it."""
        if (target := self._find_writer()) is None:
            return None
        link = self._opening = Link(self._front, target, to_writer=True)
        try:
            if await link.open(is_forwarded=self._is_forwarded) == protocol.DONE:
                self._adopt_opened(link)
        except MySQLError as error:
            if error.errno != ER.SERVER_SHUTDOWN:  # the instance is shutting down, or is still closing an earlier copy
                raise
        return self.link

    def _adopt_opened(self, link: Link) -> None:
        self._opening, self.link = None, link if link.closed_by is None else None

    async def _pause(self, deadline_s: float) -> None:
        client = self._front.client
        if client.loop.time() > deadline_s:
            raise make_no_writer_error()
        await asyncio.sleep(_RETRY_S)
        if client.is_closed:
            raise ConnectionResetError("client went away")

    async def run(
        self,
        payload: bytes,
        text: bytes,
        *,
        autocommit: bool,
        options: int = 0,
        read_only_isolation: str | None = None,
        failures: int = 0,
        before_opening: Callable[[], None] = lambda: None,
    ) -> Link | None:
        """Run a command, waiting for a writer if necessary. Return the link that ran it, or None if none did.

        With ONLY_READ in `options`, a command that is not a read is sent a second time, without that option.
        `failures` is the number of instances that have already failed while they had the command.

        Raises:
            MySQLError: the error for the client.
            ConnectionError: the client must be disconnected.
        """
        client = self._front.client
        deadline_s, sequence = client.loop.time() + WRITER_WAIT_S, client.sequence
        while True:
            if self.link is None:
                before_opening()
            link = self.link or await self.try_open()
            if link is None:
                await self._pause(deadline_s)
                continue
            is_risky = not options & protocol.ONLY_READ and may_commit(payload, text, autocommit, link.in_transaction)
            # Only on loopback is the confirmation certain to arrive before the news of the instance's end.
            confirms = is_risky and not link.target.machine
            outcome = await link.run(payload, options | confirms * protocol.CONFIRM_START, read_only_isolation)
            if outcome == protocol.DONE:
                return link
            if outcome in (protocol.NEEDS_WRITER, protocol.LAGGING):
                options &= ~protocol.ONLY_READ
                continue
            if link.has_answered or client.is_closed:
                raise ConnectionAbortedError("the writer was lost during a response")
            client.sequence = sequence
            if is_risky and outcome != protocol.GOODBYE and (link.has_started or not confirms):
                self.has_lost_transaction = False
                raise make_unknown_outcome_error()
            if not self.check_losses(payload, text):
                return None
            failures += outcome != protocol.GOODBYE
            if failures >= _MAX_FAILURES:
                raise ConnectionAbortedError("several instances failed under one command")
            if outcome != protocol.GOODBYE:  # the command may have run for a long time
                deadline_s = client.loop.time() + WRITER_WAIT_S
            await self._pause(deadline_s)
