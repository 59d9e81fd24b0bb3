"""Store the leader term in etcd, in one key that is written once per failover."""

from __future__ import annotations

import base64
import contextlib
import http.client
import json
import ssl
import time
from collections.abc import Callable, Mapping, Sequence
from typing import TypedDict

from aurora_mysql.cluster.fleet.reports import LeaderTerm
from aurora_mysql.cluster.state.etcd_urls import EtcdEndpoint
from aurora_mysql.errors import AuroraError
from aurora_mysql.network.error_text import describe_error

#: The first timeout is short: a member whose leader has died answers nothing, and the next try comes after its
#: election. It doubles whenever it expires, up to more than the 7 s that etcd allows itself for a commit.
_MIN_TIMEOUT_S, _MAX_TIMEOUT_S = 0.4, 8.0
#: Connecting involves no disk, so a dead machine must not cost as much time as a slow commit may.
_MAX_CONNECT_S = 1.6
#: A timeout that was increased this long ago says nothing about the server any more.
_TIMEOUT_MEMORY_S = 60.0
_TERM_DIGITS = 20


class _Range(TypedDict, total=False):
    kvs: list[dict[str, str]]


class _Answer(TypedDict, total=False):
    """The keys of etcd's answers that are used here. etcd omits those that are false or empty."""

    token: str
    succeeded: bool
    responses: list[dict[str, _Range]]


#: Returns the IP address of a host within a timeout. It suits only servers whose names TLS doesn't verify.
Resolve = Callable[[str, float], str]


class EtcdUnavailableError(AuroraError):
    """etcd did not respond. The term may have been granted anyway; the next attempt finds out."""


class _RejectedError(ValueError):
    """etcd has answered with an error."""


class EtcdClient:
    """A blocking client of one server's JSON gateway. Methods raise EtcdUnavailableError."""

    def __init__(
        self, endpoint: EtcdEndpoint, tls: ssl.SSLContext, max_timeout_s: float, resolve: Resolve | None = None
    ) -> None:
        self._resolve = resolve
        self._endpoint, self._tls, self._max_timeout_s = endpoint, tls, max_timeout_s
        self._token = ""
        self._raised_timeout_s, self._raised_until_s = _MIN_TIMEOUT_S, 0.0

    def post(self, path: str, body: Mapping[str, object]) -> _Answer:
        """Send one request, after logging in if the endpoint has a user."""
        timeout_s = self._raised_timeout_s if time.monotonic() < self._raised_until_s else _MIN_TIMEOUT_S
        began_s = time.monotonic()
        try:
            answer = self._post_as_user(path, body, timeout_s)
        except (OSError, ValueError, http.client.HTTPException) as error:
            if isinstance(error, TimeoutError):
                self._set_timeout(2 * timeout_s)
                raise EtcdUnavailableError(f"etcd at {self._endpoint}: no answer in time") from None
            raise EtcdUnavailableError(f"etcd at {self._endpoint}: {describe_error(error)}") from None
        self._set_timeout(2 * (time.monotonic() - began_s))
        return answer

    def _set_timeout(self, timeout_s: float) -> None:
        self._raised_timeout_s = min(max(timeout_s, _MIN_TIMEOUT_S), self._max_timeout_s)
        self._raised_until_s = time.monotonic() + _TIMEOUT_MEMORY_S

    def _post_as_user(self, path: str, body: Mapping[str, object], timeout_s: float) -> _Answer:
        if self._token:
            # Tokens expire. Any other reason for a rejection is raised by the second try.
            with contextlib.suppress(_RejectedError):
                return self._exchange(path, body, timeout_s, self._token)
        self._token = self._log_in(timeout_s) if self._endpoint.user else ""
        return self._exchange(path, body, timeout_s, self._token)

    def _log_in(self, timeout_s: float) -> str:
        credentials = {"name": self._endpoint.user, "password": self._endpoint.password}
        try:
            return str(self._exchange("auth/authenticate", credentials, timeout_s, "").get("token", ""))
        except _RejectedError as error:
            # This lets an operator configure the user first and enable authentication afterwards.
            if "authentication is not enabled" in str(error):
                return ""
            raise

    def _exchange(self, path: str, body: Mapping[str, object], timeout_s: float, token: str) -> _Answer:
        host, port, connect_s = self._endpoint.host, self._endpoint.port, min(timeout_s, _MAX_CONNECT_S)
        if self._resolve is not None:
            host = self._resolve(host, connect_s)
        connection = (
            http.client.HTTPSConnection(host, port, timeout=connect_s, context=self._tls)
            if self._endpoint.scheme == "https"
            else http.client.HTTPConnection(host, port, timeout=connect_s)
        )
        with contextlib.closing(connection):
            connection.connect()
            connection.sock.settimeout(timeout_s)
            connection.request("POST", f"/v3/{path}", json.dumps(body), {"Authorization": token} if token else {})
            response = connection.getresponse()
            text = response.read()
        if response.status != http.HTTPStatus.OK:
            raise _RejectedError(_explain_rejection(text))
        answer: _Answer = json.loads(text)
        if not isinstance(answer, dict):
            raise ValueError("the answer is not from etcd")
        return answer


class TermStore:
    """A blocking client that claims terms. It uses the first of `endpoints`, and the next one after each failure."""

    def __init__(
        self,
        cluster_id: str,
        endpoints: Sequence[EtcdEndpoint],
        tls: ssl.SSLContext,
        max_timeout_s: float = _MAX_TIMEOUT_S,
        resolve: Resolve | None = None,
    ) -> None:
        self._key = _encode_base64(f"/aurora-mysql/{cluster_id}/writer")
        self._clients = [EtcdClient(endpoint, tls, max_timeout_s, resolve) for endpoint in endpoints]

    def claim(self, requested: LeaderTerm) -> LeaderTerm:
        """Claim a term and return the newest one, which differs if this or a later term was already granted.

        Raises EtcdUnavailableError.
        """
        term = f"{requested.term:0{_TERM_DIGITS}d}"
        put = {"request_put": {"key": self._key, "value": _encode_base64(f"{term} {requested.machine}")}}
        is_earlier = {"target": "VALUE", "result": "LESS", "value": _encode_base64(term)}
        is_missing = {"target": "CREATE", "result": "EQUAL", "create_revision": "0"}
        for condition in (is_earlier, is_missing):
            otherwise = {"request_range": {"key": self._key}}
            transaction = {"compare": [{"key": self._key, **condition}], "success": [put], "failure": [otherwise]}
            answer = self._post("kv/txn", transaction)
            if answer.get("succeeded"):
                return requested
            for entry in answer["responses"][0]["response_range"].get("kvs", ()):
                granted, _, machine = base64.b64decode(entry["value"]).decode().partition(" ")
                return LeaderTerm(int(granted), machine)
        raise EtcdUnavailableError("the key in etcd changed during the transaction")

    def check_writable(self) -> None:
        """Raise EtcdUnavailableError unless a claim could be made now at one of the endpoints.

        The probe is a write whose condition never holds. It passes through Raft, the quota and the permissions like a
        claim, but adds no revision, so regular probes don't fill an etcd that is never compacted.
        """
        never = {"key": self._key, "target": "CREATE", "result": "LESS", "create_revision": "0"}
        probe = {"compare": [never], "success": [{"request_put": {"key": self._key, "value": _encode_base64("probe")}}]}
        errors = []
        for _ in self._clients:
            try:
                self._post("kv/txn", probe)
            except EtcdUnavailableError as error:
                errors.append(str(error))
            else:
                return
        raise EtcdUnavailableError("; ".join(sorted(errors)))

    def check_readable(self) -> None:
        """Raise EtcdUnavailableError unless the current endpoint serves a linearizable read, which needs a quorum."""
        self._post("kv/range", {"key": self._key})

    def _post(self, path: str, body: Mapping[str, object]) -> _Answer:
        client = self._clients[0]
        try:
            return client.post(path, body)
        except EtcdUnavailableError:
            self._clients = [*(other for other in self._clients if other is not client), client]
            raise


def _explain_rejection(body: bytes) -> str:
    text = body[:500].decode(errors="replace").strip()
    with contextlib.suppress(ValueError, KeyError, TypeError):  # not JSON: the text is the message
        text = str(json.loads(body)["message"])
    if "CommonName" in text:
        return (
            "with authentication enabled, etcd's JSON gateway refuses client certificates that have a common name:"
            " use an etcd_cert without one, and set [machines] etcd_user and etcd_password"
        )
    if "user name is empty" in text:
        return "authentication is enabled: set [machines] etcd_user and etcd_password"
    return text[:200]


def _encode_base64(text: str) -> str:
    return base64.b64encode(text.encode()).decode()
