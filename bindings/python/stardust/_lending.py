"""Databases that are open only while they are used.

Nobody closes a file system of fsspec. If it kept its database open, it would keep other writers
out, and the latest commits would stay in the log beside the file.
"""

from __future__ import annotations

import atexit
import threading
import time
from dataclasses import dataclass
from typing import Any, Callable, Tuple

from ._database import Database, writers

Loan = Tuple[Database, Callable[[], None]]  # with the function that gives it back


@dataclass
class _Shared:
    database: Database
    users: int = 0


_lock = threading.RLock()  # the collector may give a database back while this thread borrows one
_shared: dict[tuple[str, bool, str], _Shared] = {}  # by path, whether it is written, and keys


def borrow(path: str, write: bool, keys: dict[str, Any], lock_timeout: float | None) -> Loan:
    """Lends the database at a real path, which it opens unless it is open."""
    with _lock:
        key = (path, True, repr(keys))  # no database is lent to whoever lacks its keys
        if key not in _shared:
            own = _opened_by_the_program(path)
            if own is not None:
                return own, lambda: None
            key = (path, write, repr(keys))
        shared = _shared.get(key)
        if shared is None:
            shared = _Shared(Database(path, read_only=not write, lock_timeout=lock_timeout, **keys))
            if write:
                writers.pop(path, None)  # it is lent only with a count
        shared.users += 1
        _shared[key] = shared

    def give_back() -> None:
        with _lock:
            _shared[key].users -= 1
            if _shared[key].users == 0:
                _shared.pop(key).database.close()

    return shared.database, give_back


def _opened_by_the_program(path: str) -> Database | None:
    """Returns the plain database that the program writes itself, for which a second writer would wait in vain."""
    database = writers.get(path)
    if database is None or not database._handle or database.keys():
        return None
    return database


class _Exit:
    """Holds the interpreter's exit back until a moment after the last file has ended.

    pyarrow lets go of a file that it has read, and then of its file system, on a thread of its own
    and after its call has returned. If the interpreter ends meanwhile, it stops that thread, and
    pyarrow waits for it forever.
    """

    _GRACE = 0.1  # seconds

    def __init__(self) -> None:
        self._open = 0
        self._last_end = -self._GRACE
        self._ended = threading.Condition(_lock)
        atexit.register(self._wait)

    def watch(self, give_back: Callable[[], None]) -> Callable[[], None]:
        """Counts a file as open, and returns give_back for it to call at its end."""

        def end() -> None:
            with self._ended:
                self._open -= 1
                try:
                    give_back()
                finally:
                    self._last_end = time.monotonic()
                    self._ended.notify_all()

        with self._ended:
            self._open += 1
        return end

    def _wait(self) -> None:
        with self._ended:  # which also waits for an end that has begun
            self._ended.wait_for(lambda: not self._open, 3 * self._GRACE)  # the program may have left one open
        time.sleep(max(self._last_end + self._GRACE - time.monotonic(), 0))


before_exit = _Exit()
