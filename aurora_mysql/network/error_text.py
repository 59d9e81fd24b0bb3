"""Descriptions of connection errors for operators."""

from __future__ import annotations

import os
import socket
import ssl

from aurora_mysql.core._native import TlsError

TLS_CLOSED = "it closed the TLS connection"
_NOT_ACCEPTED = "it does not accept this machine's certificate"
_NOT_TLS = "it does not answer with TLS"


def describe_error(error: BaseException) -> str:
    """Return the cause of a failed connection without error numbers or the source positions that `ssl` includes."""
    if isinstance(error, TimeoutError):
        return "the TLS handshake timed out" if "handshake" in str(error) else "no answer in time"
    if isinstance(error, ssl.SSLCertVerificationError):
        return f"its certificate is not trusted ({error.verify_message})"
    if isinstance(error, (ssl.SSLEOFError, ssl.SSLZeroReturnError, ssl.SSLSyscallError)):
        return TLS_CLOSED
    if isinstance(error, TlsError):
        return _describe_rustls_failure(str(error))
    if isinstance(error, ssl.SSLError):
        return _describe_tls_failure(getattr(error, "reason", None) or "UNKNOWN_ERROR")
    if isinstance(error, socket.gaierror):
        return f"its host name can't be resolved ({error.strerror})"
    if isinstance(error, OSError) and error.strerror:
        # asyncio replaces the reason with the address.
        is_replaced = error.strerror.startswith("Connect call failed")
        return os.strerror(error.errno) if is_replaced and error.errno else error.strerror
    return str(error) or type(error).__name__


def _describe_rustls_failure(message: str) -> str:
    kind, _, detail = message.partition(": ")
    if kind == "invalid peer certificate":
        return "its certificate is not trusted (it is not that of a machine of this cluster)"
    if kind == "received fatal alert" and ("Certificate" in detail or detail == "UnknownCA"):
        return _NOT_ACCEPTED
    return _NOT_TLS if kind.startswith("received corrupt message") else f"TLS failed ({message})"


def _describe_tls_failure(reason: str) -> str:
    if "ALERT" in reason and ("CERTIFICATE" in reason or "UNKNOWN_CA" in reason):
        return _NOT_ACCEPTED
    if reason in ("WRONG_VERSION_NUMBER", "RECORD_LAYER_FAILURE"):
        return _NOT_TLS
    return f"TLS failed ({reason.lower().replace('_', ' ')})"
