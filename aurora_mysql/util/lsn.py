"""Define the type of log sequence numbers, so that mypy refuses a time, a count or a size in their place."""

from __future__ import annotations

from typing import TYPE_CHECKING, Final, overload

if TYPE_CHECKING:

    class Lsn(int):
        """An LSN is a position in the redo log. A count moves it, and the difference of two LSNs is a count.

        The class exists only for mypy: at run time, an LSN is a plain integer. A `NewType` would lose the type in
        ``lsn + 1``, and restoring it would cost a call for each record.
        """

        def __add__(self, count: int, /) -> Lsn: ...

        @overload
        def __sub__(self, other: Lsn, /) -> int: ...  # type: ignore[overload-overlap]
        @overload
        def __sub__(self, other: int, /) -> Lsn: ...
        def __sub__(self, other: int, /) -> int: ...

else:
    Lsn = int

#: The position before the first record.
ZERO_LSN: Final = Lsn(0)
#: The position of a volume's first record.
FIRST_LSN: Final = Lsn(1)
