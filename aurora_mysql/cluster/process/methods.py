"""Declare the methods of the control protocol, so that mypy checks their callers and their handlers.

A method is a signature in a protocol class, decorated with :func:`method`. Its name and the names of its parameters
are sent between processes. Calling it builds a :class:`Request`, which has only the arguments that the caller has
passed, because a process of an earlier release may refuse a newer one. Nothing is validated at run time.
"""

from __future__ import annotations

import inspect
from collections.abc import Awaitable, Callable, Mapping
from dataclasses import dataclass, field
from typing import Any, Concatenate, NamedTuple, Never, Protocol


@dataclass(frozen=True, slots=True)
class Request[R]:
    """One call of a method, whose result has the type `R`."""

    op: str
    args: Mapping[str, object] = field(default_factory=dict)

    def is_for(self, *methods: NamedMethod) -> bool:
        return any(self.op == one.name for one in methods)


class NamedMethod(Protocol):
    """A method of any signature."""

    @property
    def name(self) -> str: ...


class Send(Protocol):
    """A function that has a request served, and returns its result."""

    def __call__[R](self, request: Request[R], /) -> Awaitable[R]: ...


class Binding(NamedTuple):
    """A method's name, and the function that serves it from a request's arguments."""

    name: str
    serve: Callable[[Mapping[str, object]], Awaitable[Any]]


class Method[**P, R]:
    """A declared method, with the parameters `P` and the result `R`."""

    def __init__(self, declaration: Callable[Concatenate[Never, P], R], *, is_strict: bool) -> None:
        self.name, self._is_strict = declaration.__name__, is_strict
        self._signature = inspect.getfullargspec(declaration)

    def __call__(self, *args: P.args, **kwargs: P.kwargs) -> Request[R]:
        """Build a request. All parameters are keyword-only."""
        return Request(self.name, kwargs)

    def bind(self, handler: Callable[P, Awaitable[R]]) -> Binding:
        """Pair this method with its handler, which has the declared signature and supplies the defaults."""
        run: Callable[..., Awaitable[R]] = handler
        known = self._signature.kwonlyargs
        if self._is_strict or self._signature.varkw:
            return Binding(self.name, lambda args: run(**args))
        return Binding(self.name, lambda args: run(**{name: args[name] for name in known if name in args}))

    def bind_request(self, handler: Callable[[Request[R]], Awaitable[R]]) -> Binding:
        """Pair this method with a handler that forwards the request, and so needs the arguments as they were sent."""
        return Binding(self.name, lambda args: handler(Request(self.name, args)))


def method[**P, R](declaration: Callable[Concatenate[Never, P], R]) -> Method[P, R]:
    """Declare a method that ignores the arguments that a later release has added."""
    return Method(declaration, is_strict=False)


def strict_method[**P, R](declaration: Callable[Concatenate[Never, P], R]) -> Method[P, R]:
    """Declare a method that fails if it gets an unknown argument, which may have been meant to restrict it."""
    return Method(declaration, is_strict=True)


def list_methods(*protocols: type) -> list[NamedMethod]:
    """Return the methods that these classes declare."""
    return [value for protocol in protocols for value in vars(protocol).values() if isinstance(value, Method)]
