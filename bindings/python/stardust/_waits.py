"""Writes that wait for another process, and what ends that wait."""

from __future__ import annotations

from ctypes import byref, c_uint64
from typing import Any, Callable

from ._calls import done, new_handle
from ._errors import timed_out
from ._library import c
from ._watch import Cancel, Watch


class Waits:
    """The calls of one write, file or transaction. A timeout or Ctrl-C ends them all.

    timeout is in seconds, for each call. Without one, only a guest can wait for good, so the
    calls of any other database are made directly.
    """

    def __init__(self, database: int, timeout: float | None) -> None:
        self.timeout = timeout
        self._timed_out = False
        self._database = database
        self._cancel = Cancel() if timeout is not None or c.db_is_guest(database) else None

    def begin(self, function: Callable[..., int], *arguments: object) -> Any:
        """Makes a call whose first argument is the database."""
        if self._cancel is None:
            return done(function(self._database, *arguments))
        bound = new_handle(c.db_bind, self._database, self._cancel._live(), 0)
        try:
            return self.call(function, bound, *arguments)
        finally:
            done(c.db_close(bound))

    def handle(self, function: Callable[..., int], *arguments: object) -> int:
        """Is begin for a function that gives a handle through its last argument."""
        handle = c_uint64()
        self.begin(function, *arguments, byref(handle))
        return handle.value

    def call(self, function: Callable[..., int], *arguments: object) -> Any:
        """Makes a call on what begin has opened."""
        if self._cancel is None:
            return done(function(*arguments))
        self.raise_if_timed_out()
        watch = Watch(stop=self._cancel, timeout=self.timeout)
        try:
            return watch.run_plain(function, *arguments)
        finally:
            self._timed_out |= watch.timed_out

    def raise_if_timed_out(self) -> None:
        """A call may succeed just as its timeout passes. That still ends all later calls, which must say why."""
        if self._timed_out:
            raise timed_out()

    def close(self) -> None:
        if self._cancel:
            self._cancel.close()

    def __enter__(self) -> Waits:  # noqa: PYI034 (Self needs Python 3.11)
        return self

    def __exit__(self, *_: object) -> None:
        self.close()
