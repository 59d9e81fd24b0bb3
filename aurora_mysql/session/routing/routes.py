"""The instances to which a router or a forwarding reader can send statements."""

from __future__ import annotations

from dataclasses import dataclass
from typing import TypedDict


@dataclass(frozen=True, slots=True)
class Target:
    """An instance and the loopback port that reaches it. For an instance on another `machine`, that is the gateway."""

    id: str
    port: int
    machine: str = ""


class TargetDocument(TypedDict):
    id: str
    port: int
    machine: str


class RoutesDocument(TypedDict):
    """The form of :class:`Routes` that the supervisor sends. The keys are part of the control protocol."""

    writer: TargetDocument | None
    readers: list[TargetDocument]


@dataclass(frozen=True, slots=True)
class Routes:
    """The current writer, if there is one, and the readers that should get reads."""

    writer: Target | None = None
    readers: tuple[Target, ...] = ()

    def to_json(self) -> RoutesDocument:
        return {
            "writer": None if self.writer is None else _write_target(self.writer),
            "readers": [_write_target(reader) for reader in self.readers],
        }

    @classmethod
    def from_json(cls, document: RoutesDocument) -> Routes:
        """Read :meth:`to_json`'s form, ignoring fields that a later release has added."""
        writer = document["writer"]
        return cls(None if writer is None else _read_target(writer), tuple(map(_read_target, document["readers"])))


def _read_target(fields: TargetDocument) -> Target:
    return Target(fields["id"], fields["port"], fields["machine"])


def _write_target(target: Target) -> TargetDocument:
    return {"id": target.id, "port": target.port, "machine": target.machine}
