"""Log a lasting problem once, although a periodic check finds it many times."""

from __future__ import annotations

import logging


class ProblemLog:
    """Remembers the topics for which a problem has been logged."""

    def __init__(self, logger: logging.Logger) -> None:
        self._logger = logger
        self._topics: set[str] = set()

    def report(self, topic: str, level: int, text: str, *arguments: object) -> None:
        """Log a problem, unless one of this topic has been logged and not cleared."""
        if topic not in self._topics:
            self._topics.add(topic)
            self._logger.log(level, text, *arguments)

    def clear(self, topic: str) -> None:
        self._topics.discard(topic)
