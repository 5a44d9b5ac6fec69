"""The databases of fsspec's file systems, which nobody closes.

A database is closed a short time after its last loan has ended. If it stayed open for good, its latest
commits would stay in the log beside the file.
"""

from __future__ import annotations

import atexit
import os
import threading
import time
import weakref
from contextlib import suppress
from typing import Any, Callable

from ._database import Database, before_writing, writers
from ._library import c

_IDLE = 1.0  # seconds


class Loan:
    """Keeps a database open until it is given back. One that an interrupt loses ends when it is collected."""

    def __init__(self, database: Database, lent: _Lent | None = None) -> None:
        self.database = database
        self._lent = lent
        if lent:
            lent.loans.add(self)

    def give_back(self) -> None:
        if self._lent:
            self._lent.used = time.monotonic()
            self._lent.loans.discard(self)

    def __enter__(self) -> Database:
        return self.database

    def __exit__(self, *_: object) -> None:
        self.give_back()


class _Lent:
    def __init__(self, database: Database) -> None:
        self.database = database
        self.loans: weakref.WeakSet[Loan] = weakref.WeakSet()
        self.used = time.monotonic()


_lock = threading.RLock()  # the collector may end a file while this thread borrows a database
_lent: dict[tuple[str, int, str, bool], _Lent] = {}  # by path, inode, keys, and whether it is written
_sweeper: threading.Thread | None = None


def borrow(path: str, write: bool, keys: dict[str, Any], lock_timeout: float | None) -> Loan:
    """Lends the database at a real path, which it opens unless it is open."""
    with _lock:
        _start_sweeper()
        known = path, _inode(path), repr(keys)  # no database is lent to whoever lacks its keys
        if (*known, True) not in _lent:
            own = _opened_by_the_program(path)
            if own is not None:
                return Loan(own)
        lent = _lent.get((*known, True)) or _lent.get((*known, write))
        if lent is None:
            _close_unused(path)  # perhaps of a file that this one has replaced
            lent = _Lent(Database(path, read_only=not write, shared=write, lock_timeout=lock_timeout, **keys))
            _lent[path, _inode(path), repr(keys), write] = lent
            if write:
                writers.pop(path, None)  # it is lent only by a loan
        return Loan(lent.database, lent)


def _inode(path: str) -> int:
    try:
        return os.stat(path).st_ino
    except OSError:
        return 0


def _close_unused(path: str | None = None, idle: float = 0) -> None:
    """Closes the databases, of one path or all, that have had no loan for some seconds."""
    with _lock:
        for key, lent in list(_lent.items()):
            if path in (None, key[0]) and not lent.loans and time.monotonic() - lent.used >= idle:
                del _lent[key]
                with suppress(OSError):  # its commits are durable, and the file may have been removed
                    lent.database.close()


before_writing.append(_close_unused)  # or the program's own database would be the guest of an idle one


def _start_sweeper() -> None:
    global _sweeper
    if threading.main_thread().is_alive() and not (_sweeper and _sweeper.is_alive()):  # no thread starts at the exit
        _sweeper = threading.Thread(target=_sweep, name="stardust", daemon=True)
        _sweeper.start()


def _sweep() -> None:
    global _sweeper
    while True:
        time.sleep(_IDLE / 4)
        with _lock:
            _close_unused(idle=_IDLE)
            if not _lent:
                _sweeper = None
                return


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

    def watch(self, loan: Loan) -> Callable[[], None]:
        """Counts a file as open, and returns the function for it to call at its end."""

        def end() -> None:
            with self._ended:
                loan.give_back()
                self._open -= 1
                self._last_end = time.monotonic()
                self._ended.notify_all()

        with self._ended:
            self._open += 1
        return end

    def _wait(self) -> None:
        if c.forked:  # the lock may be that of a thread which is gone
            return
        with self._ended:  # which also waits for an end that has begun
            self._ended.wait_for(lambda: not self._open, 3 * self._GRACE)  # the program may have left one open
        time.sleep(max(self._last_end + self._GRACE - time.monotonic(), 0))
        _close_unused()


before_exit = _Exit()
