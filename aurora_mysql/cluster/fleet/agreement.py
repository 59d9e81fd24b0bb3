"""Which machine has a term is agreed on in etcd: one key, which is written once for each failover."""

from __future__ import annotations

import base64
import http.client
import json
import ssl
from collections.abc import Sequence
from typing import Any
from urllib.parse import urlsplit

from aurora_mysql.cluster.fleet.reports import Claim
from aurora_mysql.errors import AuroraError

#: A member whose leader has died answers nothing; the next try comes after its election.
_PATIENCE_S = 0.4
_TERM_DIGITS = 20


class NoAgreementError(AuroraError):
    """etcd doesn't answer. A claim may have been granted all the same: the next try tells."""


class Agreement:
    """Speaks to etcd's JSON gateway at `endpoints` (URLs), the next one after each failure. Blocking."""

    def __init__(self, cluster_id: str, endpoints: Sequence[str], tls: ssl.SSLContext) -> None:
        self._key = _encoded(f"/aurora-mysql/{cluster_id}/writer")
        self._endpoints, self._tls = list(endpoints), tls

    def claim(self, wanted: Claim) -> Claim:
        """The newest claim: `wanted`, unless its term or a later one was given before. Raises NoAgreementError."""
        term = f"{wanted.term:0{_TERM_DIGITS}d}"
        put = {"request_put": {"key": self._key, "value": _encoded(f"{term} {wanted.machine}")}}
        is_earlier = {"target": "VALUE", "result": "LESS", "value": _encoded(term)}
        is_missing = {"target": "CREATE", "result": "EQUAL", "create_revision": "0"}
        for condition in (is_earlier, is_missing):
            otherwise = {"request_range": {"key": self._key}}
            asked = {"compare": [{"key": self._key, **condition}], "success": [put], "failure": [otherwise]}
            answer = self._post("kv/txn", asked)
            if answer.get("succeeded"):
                return wanted
            for found in answer["responses"][0]["response_range"].get("kvs", ()):
                given, _, machine = base64.b64decode(found["value"]).decode().partition(" ")
                return Claim(int(given), machine)
        raise NoAgreementError("the key in etcd is neither there nor missing")

    def look(self) -> None:
        """Raises NoAgreementError unless a claim could be made now."""
        self._post("kv/range", {"key": self._key})

    def _post(self, path: str, body: dict[str, Any]) -> dict[str, Any]:
        endpoint = self._endpoints[0]
        parts = urlsplit(endpoint)
        connection = (
            http.client.HTTPSConnection(parts.netloc, timeout=_PATIENCE_S, context=self._tls)
            if parts.scheme == "https"
            else http.client.HTTPConnection(parts.netloc, timeout=_PATIENCE_S)
        )
        try:
            connection.request("POST", f"/v3/{path}", json.dumps(body))
            response = connection.getresponse()
            text = response.read()
            if response.status != http.HTTPStatus.OK:
                raise ValueError(text[:200].decode(errors="replace").strip())
            answer: dict[str, Any] = json.loads(text)
        except (OSError, ValueError, http.client.HTTPException) as error:
            self._endpoints = [*(other for other in self._endpoints if other != endpoint), endpoint]
            raise NoAgreementError(f"etcd at {endpoint}: {error}") from None
        finally:
            connection.close()
        return answer


def _encoded(text: str) -> str:
    return base64.b64encode(text.encode()).decode()
