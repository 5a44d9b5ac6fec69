"""Passes the library's log on to the logger "stardust".

The library's threads must not call Python: they log within commits, and while the interpreter exits.
So one thread of Python's fetches the messages of all open databases. The module threading does not know
of it, since a program may wait for all threads that it lists.
"""

from __future__ import annotations

import _thread
import logging
import threading
import time
from contextlib import suppress
from sys import is_finalizing
from typing import Any

from ._calls import done
from ._errors import Error
from ._library import after_fork, c

_POLL = 0.25  # seconds between two fetches
_LEVELS = {"debug": logging.DEBUG, "info": logging.INFO, "warn": logging.WARNING, "error": logging.ERROR}

# It has no NullHandler: a program that configures no logging must still see that a bucket has lost commits.
_logger = logging.getLogger("stardust")


class _LogPoller:
    """Polls the open databases for log messages, on a thread that runs while any is open."""

    def __init__(self) -> None:
        self.reset()

    def reset(self) -> None:
        self._handles: set[int] = set()
        self._lock = threading.RLock()  # reentrant: the collector may close a database while this thread holds the lock
        self._is_running = False

    def follow(self, handle: int) -> None:
        """Logs the messages from opening a database, and begins to poll it for more."""
        _emit(_fetch(handle))
        with self._lock:
            self._handles.add(handle)
            if self._is_running or is_finalizing():
                return
            self._is_running = True
        try:
            _thread.start_new_thread(self._run, ())
        except RuntimeError:  # the interpreter is exiting
            self._is_running = False

    def leave(self, handle: int) -> None:
        """Logs the last messages of a database that is about to be closed."""
        self._handles.discard(handle)
        if not is_finalizing():  # the modules that a fetch needs may be gone by then
            _emit(_fetch(handle))

    def _run(self) -> None:
        while True:
            time.sleep(_POLL)
            with self._lock:
                if not self._handles:
                    self._is_running = False
                    return
            entries = [entry for handle in self._handles.copy() for entry in _fetch(handle)]
            if entries:  # emit on another thread: logging would add this one to threading.enumerate() for good
                with suppress(RuntimeError):  # the interpreter is exiting
                    threading.Thread(target=_emit, args=(entries,), name="stardust-log", daemon=True).start()


def _fetch(handle: int) -> list[Any]:
    try:
        return done(c.db_take_log(handle)) or []
    except Error:  # another thread has closed the database
        return []


def _emit(entries: list[Any]) -> None:
    for entry in entries:
        _logger.log(_LEVELS[entry["level"]], "%s", entry["message"])


log = _LogPoller()
after_fork(log.reset)
