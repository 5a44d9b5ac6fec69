"""Writes that wait, for another transaction or for a holder, and what ends that wait.

A write is a job of the library, for which its caller waits in short steps. Between two steps
Python runs signal handlers, and gevent runs other greenlets. A short write that waits for no
other writer needs no job, and runs on the caller's thread.
"""

from __future__ import annotations

import sys
import time
import weakref
from collections.abc import Callable
from ctypes import byref, c_uint64
from typing import Any, Self

from . import _pool
from ._calls import done
from ._commits import Bound
from ._errors import CANCELED, Error, timed_out, unknown_outcome
from ._library import BACKGROUND, IF_FREE, c
from ._watch import Cancel

_FIRST_STEP, STEP = 2, 50  # milliseconds of the first and of each later wait for a job; most writes need only one
_GEVENT_STEP = 0.002  # seconds between two polls of a job under gevent
_LAST_WAIT = 1  # seconds for which an interrupted caller still waits for a bucket
_MAY_HAVE_WRITTEN = "unknown_outcome", "partly_undone"  # codes that a timeout or an interrupt must not hide

Undo = Callable[[Any], object]

# The Waits of this process's exclusive transactions that hold a write lock.
lock_holders: weakref.WeakSet[Waits] = weakref.WeakSet()


def blocked_loop() -> object:
    """Returns the loop of asyncio that stands still while this thread waits, or None."""
    asyncio = sys.modules.get("asyncio")
    try:
        return asyncio.get_running_loop() if asyncio else None
    except (RuntimeError, AttributeError):  # another thread may still be importing asyncio
        return None


def may_block(write_timeout: float | None) -> bool:
    """Reports whether a write may run on the caller's thread. No timeout ends such a write, and it would stop all of gevent's greenlets."""
    return write_timeout is None and "gevent" not in sys.modules


def drop(result: int, interrupt: BaseException, undo: Undo | None) -> None:
    """Releases the result of an interrupted call. If the write's outcome is unknown or partial, that error becomes the
    interrupt's cause.
    """
    try:
        value = done(result)
    except Error as error:
        if error.code in _MAY_HAVE_WRITTEN:
            interrupt.__cause__ = error
        return
    if undo and value:
        undo(value)


def _poll_job(job: c_uint64) -> bool:
    """Waits briefly for a job, and reports whether it has ended. job then holds the handle of its result."""
    gevent = sys.modules.get("gevent")
    if not gevent or sys.is_finalizing() or gevent.getcurrent() is gevent.get_hub():  # gevent's hub must not sleep
        return bool(c.result_wait(byref(job), STEP))
    gevent.sleep(_GEVENT_STEP)
    return bool(c.result_wait(byref(job), 0))


class Waits:
    """Makes and awaits the library calls of one write, file or transaction. A timeout or Ctrl-C ends them all.

    timeout is in seconds, for each call.
    """

    skips_jobs = False  # whether calls that need not wait run on the caller's thread; never on an asyncio loop

    def __init__(self, database: int, timeout: float | None) -> None:
        self.timeout = timeout
        self.timed_out = False
        self._database = database
        self._cancel = Cancel()
        self._bound: Bound | None = None

    def bound(self) -> int:
        """Returns a database handle whose calls run as background jobs that this object can cancel."""
        cancel = self._cancel._live()
        self._bound = self._bound or Bound(self._database, cancel, BACKGROUND | IF_FREE if self.skips_jobs else BACKGROUND)
        return self._bound._handle

    def job_arguments(self) -> tuple[int, int]:
        """Returns the flags and the cancel handle for a call that makes its own job, and so needs no bound database."""
        return BACKGROUND, self._cancel._live()

    def begin(self, function: Callable[..., int], *arguments: object, undo: Undo | None = None) -> Any:
        """Makes a call whose first argument is the database."""
        return self.call(function, self.bound(), *arguments, undo=undo)

    def handle(self, function: Callable[..., int], *arguments: object) -> int:
        """Calls a function on the database, and returns the new handle that it gives through its last argument."""
        handle = c_uint64()
        self.begin(function, *arguments, byref(handle))
        return handle.value

    def call(self, function: Callable[..., int], *arguments: object, undo: Undo | None = None) -> Any:
        """Calls a function on a stream or batch from begin(), and waits for it. If an interrupt keeps the result
        from the caller, undo gets it.
        """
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

    def tell_trackers(self) -> None:
        if self._bound:
            self._bound.tell_trackers()

    def value_of(self, result: int) -> Any:
        try:
            value = done(result)
        except Error as error:
            if self.timed_out and error.status == CANCELED and error.code not in _MAY_HAVE_WRITTEN:
                raise timed_out(error) from None
            raise
        finally:
            self.tell_trackers()
        return self._bound.with_commit(value) if self._bound else value

    def _wait(self, job: c_uint64) -> None:
        began = time.monotonic()
        while not lock_holders:
            if _poll_job(job):
                return
            self.check_timeout(began)
        with _pool.extra_thread():
            while not _poll_job(job):
                self.check_timeout(began)

    def check_timeout(self, began: float) -> None:
        """Cancels the calls once the timeout has passed. Shortly before that, it asks the owner of the write lock to
        yield, as the library does before a deadline.
        """
        if self.timeout is None:
            return
        left = began + self.timeout - time.monotonic()
        if left <= 0:
            self.timed_out = True
            self.cancel()
        elif left <= min(self.timeout / 4, 1) + STEP / 1000:
            c.db_hurry(self._database)

    def cancel(self) -> None:
        """Cancels all calls, and releases the write lock if one of them has taken it."""
        self._cancel.now()

    def _give_up(self, job: c_uint64, interrupt: BaseException, undo: Undo | None) -> None:
        self.cancel()
        began = time.monotonic()
        while not c.result_wait(byref(job), STEP):
            if self.has_waited_enough(began):
                c.result_release(job.value)
                interrupt.__cause__ = unknown_outcome()
                return
        drop(job.value, interrupt, undo)
        self.tell_trackers()

    def has_waited_enough(self, began: float) -> bool:
        """Reports whether an interrupted caller should leave its call behind. A commit that was sent to a bucket cannot be
        canceled, and its answer may never come.
        """
        return time.monotonic() - began > _LAST_WAIT and bool(c.db_downloads(self._database))

    def raise_if_timed_out(self) -> None:
        """Raises if the timeout has passed. A call may succeed just as that happens, and later calls must say why
        they fail.
        """
        if self.timed_out:
            raise timed_out()

    def close(self) -> None:
        self._cancel.close()
        if self._bound:
            self._bound.close()

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()
