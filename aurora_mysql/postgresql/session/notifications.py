"""LISTEN and NOTIFY. The writer passes a transaction's notifications to its listening sessions after the commit."""

from __future__ import annotations

from collections import deque
from collections.abc import Callable
from typing import NamedTuple

from aurora_mysql.postgresql import messages
from aurora_mysql.postgresql.errors import PgError
from aurora_mysql.postgresql.lexer import MAX_NAME_BYTES

MAX_CHANNELS = 10_000
MAX_PAYLOAD_BYTES = 7999
#: The limit of a transaction's notifications, and of those that wait for one listener.
MAX_QUEUED_BYTES = 16 << 20
_OVERHEAD_BYTES = 100


class _Action(NamedTuple):
    """LISTEN, UNLISTEN or NOTIFY. UNLISTEN has no channel if it concerns all."""

    command: str
    channel: str
    payload: str = ""


class NotificationHub:
    """The listeners of one instance, by database and channel."""

    def __init__(self) -> None:
        self.listeners: dict[tuple[str, str], set[Notifications]] = {}


class Notifications:
    """One session's channels, the actions of its open transaction, and the messages that it has yet to receive."""

    def __init__(self, hub: NotificationHub, database: str, process_id: int) -> None:
        self._hub, self._database, self._process_id = hub, database, process_id
        self._channels: set[str] = set()
        self._actions: list[_Action] = []
        self._action_bytes = self._inbox_bytes = 0
        self._inbox: deque[bytes] = deque()
        #: Called when messages have arrived, with False if the session has too many and must end.
        self.on_arrival: Callable[[bool], None] = lambda _: None

    def add(self, command: str, channel: str, payload: str = "") -> None:
        if command == "NOTIFY" or channel:
            _check_notification(channel, payload)
        if command == "LISTEN" and len(self._channels) >= MAX_CHANNELS:
            raise PgError("54000", f"a session may listen to {MAX_CHANNELS} channels at most")
        self._action_bytes += len(payload) + _OVERHEAD_BYTES
        if self._action_bytes > MAX_QUEUED_BYTES:
            raise PgError("54000", "too many notifications in the NOTIFY queue")
        self._actions.append(_Action(command, channel, payload))

    def mark(self) -> int:
        return len(self._actions)

    def roll_back_to(self, mark: int) -> None:
        del self._actions[mark:]
        self._action_bytes = sum(len(action.payload) + _OVERHEAD_BYTES for action in self._actions)

    def commit(self) -> None:
        actions, self._actions, self._action_bytes = self._actions, [], 0
        for command, channel, _ in actions:
            if command == "LISTEN":
                self._channels.add(channel)
                self._hub.listeners.setdefault((self._database, channel), set()).add(self)
            elif command == "UNLISTEN":
                self.stop_listening(channel)
        receivers = set()
        for _, channel, payload in dict.fromkeys(action for action in actions if action.command == "NOTIFY"):
            body = self._process_id.to_bytes(4) + messages.encode_string(channel) + messages.encode_string(payload)
            message = messages.encode(b"A", body)
            for listener in self._hub.listeners.get((self._database, channel), ()):
                listener._inbox.append(message)
                listener._inbox_bytes += len(message)
                receivers.add(listener)
        for listener in receivers:
            listener.on_arrival(listener._inbox_bytes <= MAX_QUEUED_BYTES)

    def stop_listening(self, channel: str = "") -> None:
        """Leave one channel, or all."""
        for name in self._channels & {channel} if channel else list(self._channels):
            self._channels.remove(name)
            self._hub.listeners[key := (self._database, name)].remove(self)
            if not self._hub.listeners[key]:
                del self._hub.listeners[key]

    @property
    def has_messages(self) -> bool:
        return bool(self._inbox)

    def take_messages(self) -> bytes:
        data = b"".join(self._inbox)
        self._inbox.clear()
        self._inbox_bytes = 0
        return data


def _check_notification(channel: str, payload: str) -> None:
    """Raise 22023 for a channel or payload that PostgreSQL rejects."""
    if not 0 < len(channel.encode()) <= MAX_NAME_BYTES:
        raise PgError("22023", "channel name too long" if channel else "channel name cannot be empty")
    if len(payload.encode()) > MAX_PAYLOAD_BYTES:
        raise PgError("22023", "payload string too long")
