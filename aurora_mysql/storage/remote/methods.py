"""Declare the requests of the storage service, so that mypy checks their callers and their handlers.

A request is a signature in a protocol class. Its name and the order of its arguments are the wire protocol, which
machines of other releases speak too. A list arrives as a tuple. Nothing is validated at run time.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from typing import Concatenate, NamedTuple, Never, Protocol

from aurora_mysql.storage.chunks.gc_lock import LockKind
from aurora_mysql.storage.copies.format import Fence
from aurora_mysql.storage.copies.segment import SegmentName
from aurora_mysql.storage.quorum.epochs import EpochHistory
from aurora_mysql.util.lsn import Lsn

#: A copy's id, zone, path on its machine and cluster id, and the random id of the client.
CopyAddress = tuple[int, str, str, str | None, bytes]
#: A record's LSN, epoch, CPL flag and payload.
RecordFields = tuple[Lsn, int, bool, bytes]
#: The options `journal_bytes`, `journal_round_s`, `journal_after_batches` and `retry_interval_s` of a writer's volume.
JournalSettings = tuple[int, float, int, float]
#: An open copy's handle for append streams, and the device number of its disk.
StreamAddress = tuple[int, int]


class Call[R](NamedTuple):
    """One request, whose result has the type `R`."""

    method: str
    arguments: Sequence[object]


class RemoteMethod[**P, R]:
    """A declared request, with the parameters `P` and the result `R`. Use it as the declaration's decorator."""

    def __init__(self, declaration: Callable[Concatenate[Never, P], R]) -> None:
        self.name = declaration.__name__

    def __call__(self, *args: P.args, **kwargs: P.kwargs) -> Call[R]:
        """Build a request. All parameters are positional-only."""
        return Call(self.name, args)

    def bind(self, handler: Callable[P, R]) -> tuple[str, Callable[..., object]]:
        """Return the entry of a table of handlers."""
        return self.name, handler

    def bind_unbound[T](
        self, handler: Callable[Concatenate[T, P], R]
    ) -> tuple[str, Callable[Concatenate[T, ...], object]]:
        """Return the entry for a handler that takes the object on which it works before the request's arguments."""
        return self.name, handler


class StorageRpc(Protocol):
    """The requests to a machine's storage service."""

    @RemoteMethod
    def copy(self, address: CopyAddress, generation: int, method: str, arguments: Sequence[object], /) -> object:
        """Run a request of `CopyRpc`; see :func:`address_copy`."""

    @RemoteMethod
    def place(self, zone: str, method: str, /, *arguments: object) -> object:
        """Run a request of `BlobRpc`; see :func:`address_zone`."""

    @RemoteMethod
    def stream(self, settings: JournalSettings, /) -> None:
        """Turn the connection into an append stream, after the response."""

    @RemoteMethod
    def attest(self, fence: Fence, copies: Sequence[tuple[int, str]], /) -> tuple[Sequence[int], float, int]:
        """Grant a lease of the default length; see `CopyService.attest`."""

    @RemoteMethod
    def lease(
        self, fence: Fence, copies: Sequence[tuple[int, str]], requested_s: float, /
    ) -> tuple[Sequence[int], float, int, float]:
        """Grant a lease of `requested_s`."""

    @RemoteMethod
    def resign(self, fence: Fence, /) -> None:
        """Release a writer's lease."""

    @RemoteMethod
    def lock(self, kind: LockKind, /) -> None:
        """Hold the garbage collection lock until the connection closes."""

    @RemoteMethod
    def pin(self, manifest: bytes, /) -> None:
        """Retain a checkpoint until the connection closes."""

    @RemoteMethod
    def pins(self, /) -> Sequence[bytes]:
        """Return the manifests of the pinned checkpoints."""

    @RemoteMethod
    def holds(self, /) -> None:
        """Confirm that the connection is open, and so still holds its locks."""

    @RemoteMethod
    def discard(self, moves: int, member_ids: Sequence[int], below_id: int, /) -> None:
        """Delete replaced copies, and the data of zones that have moved."""


class BlobRpc(Protocol):
    """The requests for the objects of one zone. Each begins with an object's name, or a prefix of names."""

    @RemoteMethod
    def read(self, name: str, /) -> bytes | None: ...
    @RemoteMethod
    def read_range(self, name: str, offset: int, size_bytes: int, /) -> bytes | None: ...
    @RemoteMethod
    def has(self, name: str, /) -> bool: ...
    @RemoteMethod
    def write(self, name: str, data: bytes, /) -> None: ...
    @RemoteMethod
    def remove(self, name: str, /) -> None: ...
    @RemoteMethod
    def names(self, prefix: str, after: str, /) -> Sequence[str]: ...


class CopyRpc(Protocol):
    """The requests for one copy. copy_service.py names the method of `LocalCopy` that serves and describes each."""

    @RemoteMethod
    def check_identity(self, /) -> None: ...
    @RemoteMethod
    def is_complete(self, /) -> bool: ...
    @RemoteMethod
    def read_fence(self, /) -> Fence: ...
    @RemoteMethod
    def read_history(self, /) -> EpochHistory: ...
    @RemoteMethod
    def describe(self, /) -> tuple[EpochHistory, bool]: ...
    @RemoteMethod
    def segments(self, history: EpochHistory | None, /) -> Sequence[SegmentName]: ...
    @RemoteMethod
    def room(self, /) -> tuple[int, int | None]: ...
    @RemoteMethod
    def segment_sizes(self, history: EpochHistory | None, /) -> Sequence[tuple[Lsn, int]]: ...
    @RemoteMethod
    def extent(self, history: EpochHistory, /) -> tuple[Lsn, Lsn, bool]: ...
    @RemoteMethod
    def named_vdl(self, history: EpochHistory, /) -> Lsn: ...
    @RemoteMethod
    def needed_from(self, /) -> Lsn: ...
    @RemoteMethod
    def shortened_to(self, /) -> Lsn: ...
    @RemoteMethod
    def probe(self, /) -> None: ...
    @RemoteMethod
    def read(self, history: EpochHistory, from_lsn: Lsn, to_lsn: Lsn, /) -> Sequence[RecordFields]: ...
    @RemoteMethod
    def scrub(self, history: EpochHistory, first_lsn: Lsn, last_lsn: Lsn, /) -> Sequence[int]: ...
    @RemoteMethod
    def list_discarded(self, /) -> Sequence[tuple[Lsn, Lsn, int]]: ...
    @RemoteMethod
    def set_aside(self, first_lsn: Lsn, last_lsn: Lsn, tag: int, /) -> None: ...
    @RemoteMethod
    def prepare(self, /) -> None: ...
    @RemoteMethod
    def format(self, cluster_id: str, history: EpochHistory, fence: Fence, refilling_for: int | None, /) -> None: ...
    @RemoteMethod
    def mark_complete(self, epoch: int, /) -> None: ...
    @RemoteMethod
    def raise_fence(self, fence: Fence, /) -> None: ...
    @RemoteMethod
    def write_history(self, history: EpochHistory, /) -> None: ...
    @RemoteMethod
    def remove_below(self, lsn: Lsn, history: EpochHistory, /) -> None: ...
    @RemoteMethod
    def shorten(self, lsn: Lsn, history: EpochHistory, /) -> None: ...
    @RemoteMethod
    def note_shortened(self, lsn: Lsn, /) -> None: ...
    @RemoteMethod
    def remove_void(self, history: EpochHistory, above_lsn: Lsn, fence: Fence, /) -> None: ...
    @RemoteMethod
    def begin(self, fence: Fence, history: EpochHistory, start_lsn: Lsn, segment_bytes: int, /) -> StreamAddress:
        """Open the copy for appends."""

    @RemoteMethod
    def append(self, fence: Fence, first_lsn: Lsn, last_lsn: Lsn, header: bytes, body: bytes, /) -> int: ...
    @RemoteMethod
    def check_end(self, fence: Fence, /) -> None: ...


def address_copy[R](address: CopyAddress, generation: int, call: Call[R]) -> Call[R]:
    """Wrap a request of `CopyRpc` for the service. remote_copy.py explains `generation`."""
    return Call(*StorageRpc.copy(address, generation, call.method, call.arguments))


def address_zone[R](zone: str, call: Call[R]) -> Call[R]:
    """Wrap a request of `BlobRpc` for the service."""
    return Call(*StorageRpc.place(zone, call.method, *call.arguments))
