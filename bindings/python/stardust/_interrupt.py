"""Lets Ctrl-C, or the cancellation of a task, end a call that waits for a bucket.

Python runs signal handlers on the main thread, between two steps of its own, and a call of the library has none. So a
helper thread makes such a call, while the caller waits. An interrupted caller leaves the call to the helper, where it
ends by itself, or when its file or database is closed. The call must therefore write to no memory of the caller's.
"""

from __future__ import annotations

import _thread
import queue
import sys
import threading
from collections.abc import Callable
from contextlib import suppress
from contextvars import ContextVar
from typing import Any

from ._errors import Error, canceled
from ._library import after_fork

_STEP = 0.05  # seconds between two looks for a cancellation, and on Windows for Ctrl-C



class TaskState:
    """Tells a thread of stardust.aio that the task which waits for it was cancelled."""

    is_cancelled = False


task_state: ContextVar[TaskState | None] = ContextVar("task_state", default=None)
_is_direct: ContextVar[bool] = ContextVar("is_direct", default=False)

_idle_helpers: list[queue.SimpleQueue[_Call[Any]]] = []  # the queue of each
after_fork(_idle_helpers.clear)


class _Call[T]:
    """A call on its way to a helper, and its outcome on the way back."""

    def __init__(self, function: Callable[[], T], undo: Callable[[T], object] | None) -> None:
        self._function, self._undo = function, undo
        self._values: list[T] = []  # lists, since exactly one of two threads can pop an item
        self._errors: list[BaseException] = []
        self._is_abandoned = False
        self.ended = _thread.allocate_lock()
        self.ended.acquire()

    def run(self) -> None:
        try:
            self._values.append(self._function())
        except BaseException as error:  # noqa: BLE001 - outcome raises it
            self._errors.append(error)
        del self._function  # it may be the last reference to a database
        if self._is_abandoned:
            self.abandon()

    def outcome(self) -> T:
        if self._errors:
            raise self._errors.pop()
        return self._values.pop()

    def abandon(self) -> None:
        self._is_abandoned = True
        self._errors.clear()
        with suppress(IndexError, Error):
            value = self._values.pop()
            if self._undo:
                self._undo(value)


def _help(calls: queue.SimpleQueue[_Call[Any]]) -> None:
    while True:
        call = calls.get()
        call.run()
        _idle_helpers.append(calls)
        call.ended.release()


def _take_helper() -> queue.SimpleQueue[_Call[Any]] | None:
    """Returns the queue of a helper that has nothing to do, or None if the interpreter is exiting."""
    with suppress(IndexError):
        return _idle_helpers.pop()
    calls: queue.SimpleQueue[_Call[Any]] = queue.SimpleQueue()
    try:
        _thread.start_new_thread(_help, (calls,))  # unknown to the module threading, for whose threads a program may wait
    except RuntimeError:
        return None
    return calls


def can_be_interrupted() -> bool:
    """Reports whether this thread's waits need a helper. Under gevent, a helper would be no thread."""
    if sys.is_finalizing() or "gevent" in sys.modules or _is_direct.get():
        return False
    return _thread.get_ident() == threading.main_thread().ident or task_state.get() is not None


def _without_helper[T](function: Callable[[], T]) -> T:
    """Calls a function on this thread, such that it does not ask for a helper again."""
    token = _is_direct.set(True)
    try:
        return function()
    finally:
        _is_direct.reset(token)


def interruptible[T](function: Callable[[], T], stop: Callable[[], object] | None = None, undo: Callable[[T], object] | None = None) -> T:
    """Returns the result of a function that may wait for a bucket. After an interrupt, stop is called to end the function
    early, and undo gets its result, if there is one.
    """
    if not can_be_interrupted():
        return function()
    helper = _take_helper()
    if helper is None:
        return _without_helper(function)
    call, task = _Call(function, undo), task_state.get()
    try:
        helper.put(call)
        while not call.ended.acquire(timeout=_STEP):
            if task and task.is_cancelled:
                raise canceled("the task was cancelled")
    except BaseException:
        call.abandon()
        if stop:
            stop()
        raise
    return call.outcome()
