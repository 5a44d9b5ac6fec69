"""How a write tells its commit: the library remembers it in the handle that the write was made with."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager
from contextvars import ContextVar
from typing import Any

from ._calls import Owner
from ._library import c
from ._results import WriteResult

# The with statements of track_commits that this thread or task is in: each one's database and list.
_trackers: ContextVar[tuple[tuple[Owner, list[int]], ...]] = ContextVar("trackers", default=())


@contextmanager
def track(database: Owner) -> Iterator[list[int]]:
    """Implements Database.track_commits."""
    commits: list[int] = []
    _trackers.set((*_trackers.get(), (database, commits)))
    try:
        yield commits
    finally:  # no reset by a token, since a framework may end the with statement in another context
        _trackers.set(tuple(tracker for tracker in _trackers.get() if tracker[1] is not commits))


class Bound(Owner):
    """A further handle of a database, for the calls of one write."""

    _tracked_commit = 0  # the last commit that the trackers know

    def __init__(self, database: int, cancel: int = 0, flags: int = 0) -> None:
        self._database = database
        self._acquire(c.db_bind, database, cancel, flags)

    def _end(self, handle: int) -> None:
        c.db_close(handle)

    def __exit__(self, *_: object) -> None:
        self.tell_trackers()
        self.close()

    def tell_trackers(self) -> None:
        """Adds the handle's commit to the lists of track_commits, if it has made a new one."""
        commit = c.db_last_commit(self._handle)
        if commit <= self._tracked_commit:
            return
        self._tracked_commit = commit
        for database, commits in _trackers.get():
            if database._handle == self._database:
                commits.append(commit)

    def with_commit(self, value: Any) -> Any:
        """Returns a call's result with the commit that tell_trackers has found, if the result is a dict."""
        if not isinstance(value, dict):
            return value
        result = WriteResult(value)
        result.commit = self._tracked_commit
        return result
