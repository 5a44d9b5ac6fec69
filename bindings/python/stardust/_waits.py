"""Writes that wait, for another transaction or for a holder, and what ends that wait.

A write is a job of the library, for which its caller waits in short steps. Between two steps
Python runs signal handlers, and gevent runs other greenlets. A short write that waits for no
other writer needs no job, and runs on the caller's thread.
"""

from __future__ import annotations

import sys
import time
import weakref
from contextlib import contextmanager
from ctypes import byref, c_uint64
from typing import Any, Callable, Iterator

from . import _pool
from ._calls import done, new_handle
from ._errors import CANCELED, Error, timed_out
from ._library import BACKGROUND, IF_FREE, c
from ._watch import Cancel

_FIRST_STEP, STEP = 2, 50  # milliseconds; most writes end within the first
_GREEN_STEP = 0.002  # seconds

Undo = Callable[[Any], object]

# Those of this process's exclusive transactions that have their turns.
in_turn: weakref.WeakSet[Waits] = weakref.WeakSet()


def blocked_loop() -> object:
    """Returns the loop of asyncio that stands still while this thread waits, or None."""
    asyncio = sys.modules.get("asyncio")
    try:
        return asyncio.get_running_loop() if asyncio else None
    except (RuntimeError, AttributeError):  # another thread may be importing it
        return None


def may_block() -> bool:
    """Reports whether a blocking call may wait for its own flush in the library. Under gevent that would stop all greenlets."""
    return "gevent" not in sys.modules


def drop(result: int, interrupt: BaseException, undo: Undo | None) -> None:
    """Ends the result of a call that was interrupted. The interrupt, too, must say if the write may have been made."""
    try:
        value = done(result)
    except Error as error:
        if error.code == "unknown_outcome":
            interrupt.__cause__ = error
        return
    if undo and value:
        undo(value)


def _step(job: c_uint64) -> bool:
    """Waits a little for a job, and reports whether its result has taken its place."""
    gevent = sys.modules.get("gevent")
    if not gevent or sys.is_finalizing() or gevent.getcurrent() is gevent.get_hub():  # the hub cannot sleep
        return bool(c.result_wait(byref(job), STEP))
    gevent.sleep(_GREEN_STEP)
    return bool(c.result_wait(byref(job), 0))


class Waits:
    """The calls of one write, file or transaction. A timeout or Ctrl-C ends them all.

    timeout is in seconds, for each call.
    """

    skips_jobs = False  # where the library need not wait; never for calls that a loop of asyncio makes

    def __init__(self, database: int, timeout: float | None) -> None:
        self.timeout = timeout
        self.timed_out = False
        self._database = database
        self._cancel = Cancel()

    def _bind(self) -> int:
        return new_handle(c.db_bind, self._database, self._cancel._live(), BACKGROUND | IF_FREE if self.skips_jobs else BACKGROUND)

    @contextmanager
    def bound(self) -> Iterator[int]:
        """Lends the handle of the database for these calls."""
        handle = self._bind()
        try:
            yield handle
        finally:
            done(c.db_close(handle))

    def begin(self, function: Callable[..., int], *arguments: object, undo: Undo | None = None) -> Any:
        """Makes a call whose first argument is the database."""
        handle = self._bind()
        try:
            return self.call(function, handle, *arguments, undo=undo)
        finally:
            done(c.db_close(handle))

    def handle(self, function: Callable[..., int], *arguments: object) -> int:
        """Is begin for a function that gives a handle through its last argument."""
        handle = c_uint64()
        self.begin(function, *arguments, byref(handle))
        return handle.value

    def call(self, function: Callable[..., int], *arguments: object, undo: Undo | None = None) -> Any:
        """Makes a call on what begin has opened. undo gets its value, if an interrupt keeps the caller from getting that."""
        self.raise_if_timed_out()
        job = c_uint64()
        try:
            job.value = function(*arguments)
            if not job:
                return None
            if not c.result_wait(byref(job), _FIRST_STEP):
                self._wait(job)
        except BaseException as interrupt:
            self._give_up(job, interrupt, undo)
            raise
        return self.value_of(job.value)

    def value_of(self, result: int) -> Any:
        try:
            return done(result)
        except Error as error:
            if self.timed_out and error.status == CANCELED:
                raise timed_out(error) from None
            raise

    def _wait(self, job: c_uint64) -> None:
        began = time.monotonic()
        while not in_turn:
            if _step(job):
                return
            self.mind_timeout(began)
        with _pool.another_place():
            while not _step(job):
                self.mind_timeout(began)

    def mind_timeout(self, began: float) -> None:
        """Is called after each step of a wait. As the library does before a deadline, it first asks a turn to yield."""
        if self.timeout is None:
            return
        left = began + self.timeout - time.monotonic()
        if left <= 0:
            self.timed_out = True
            self.cancel()
        elif left <= min(self.timeout / 4, 1) + STEP / 1000:
            c.db_hurry(self._database)

    def cancel(self) -> None:
        """Ends all calls, and the turn that one may have got."""
        self._cancel.now()

    def _give_up(self, job: c_uint64, interrupt: BaseException, undo: Undo | None) -> None:
        self.cancel()
        while not c.result_wait(byref(job), STEP):
            pass
        drop(job.value, interrupt, undo)

    def raise_if_timed_out(self) -> None:
        """A call may succeed just as its timeout passes. That still ends all later calls, which must say why."""
        if self.timed_out:
            raise timed_out()

    def close(self) -> None:
        self._cancel.close()

    def __enter__(self) -> Waits:  # noqa: PYI034 (Self needs Python 3.11)
        return self

    def __exit__(self, *_: object) -> None:
        self.close()
