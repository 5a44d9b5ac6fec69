"""Keeps waiting writes from filling the thread pool of FastAPI and Starlette.

They run each step of a request on a thread of AnyIO's pool, which has 40. A dependency takes its turn in one
step, and the handler uses it in the next. If 40 other requests wait for that turn meanwhile, the handler gets no
thread. So a thread that waits adds a place to the pool for as long as it does.

Each step has a context of its own. Only the task that waits for them shows that two are of one request.
"""

from __future__ import annotations

import sys
import threading
import time
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from contextvars import ContextVar
from functools import partial
from importlib import import_module
from typing import Any, NamedTuple

_TASK_LOOKUPS = 1000  # how often to look for the task that awaits a pool call, a millisecond apart

_loop: Any = None
_limiter: Any = None  # the CapacityLimiter of _loop's thread pool

# The task for which a thread of stardust.aio makes a call.
aio_task: ContextVar[object] = ContextVar("aio_task", default=None)


class Step(NamedTuple):
    """One call that runs on a thread of AnyIO's pool, such as a dependency or a handler."""

    future: Any
    task: object  # the task that awaits the call, or None


def current_step() -> Step | None:
    """Returns the step that this thread runs. AnyIO has no call for that, so it is None if its internals differ."""
    if "anyio" not in sys.modules:
        return None
    worker = type(threading.current_thread())
    if not worker.__module__.startswith("anyio."):
        return None
    with suppress(AttributeError, LookupError, ValueError):
        frame: Any = sys._getframe()
        while frame.f_globals.get("__name__") != worker.__module__:
            frame = frame.f_back
        future = frame.f_locals["future"]
        current_task = partial(import_module("asyncio").current_task, future.get_loop())
        running = current_task()  # perhaps the task that started this call, and is about to await it
        for _ in range(_TASK_LOOKUPS):
            if not running or _task_awaiting(future) or current_task() is not running:
                break
            time.sleep(0.001)
        return Step(future, _task_awaiting(future))
    return None


def _task_awaiting(future: Any) -> object:
    """Returns the task that awaits a future, directly or in asyncio.wait, or None."""
    for callback, _ in future._callbacks or ():
        if hasattr(callback, "__self__"):
            return callback.__self__
        cells = dict(zip(callback.__code__.co_freevars, callback.__closure__ or ()))
        if "waiter" in cells:
            return _task_awaiting(cells["waiter"].cell_contents)
    return None


def waiting_task() -> object:
    """Returns the task that waits for this thread's call, or None."""
    step = current_step()
    return step.task if step else aio_task.get()


def _is_pool_unknown() -> bool:
    is_known = _loop and _loop.is_running()
    return not is_known and "anyio" in sys.modules


async def find() -> None:
    """Remembers the pool of the running loop, if the program uses AnyIO."""
    global _loop, _limiter
    if _is_pool_unknown():
        _limiter = import_module("anyio.to_thread").current_default_thread_limiter()
        _loop = import_module("asyncio").get_running_loop()


def find_from_thread() -> None:
    """Remembers AnyIO's pool, from one of its threads. This waits for the loop, so call it before queueing for the
    write lock.
    """
    if _is_pool_unknown():
        with suppress(RuntimeError):  # this thread is not of AnyIO's pool
            import_module("anyio.from_thread").run(find)


@contextmanager
def extra_thread() -> Iterator[None]:
    """Adds one thread to the limit of AnyIO's pool for the with block, if a pool is known."""
    loop, limiter = _loop, _limiter

    def resize(change: int) -> None:
        limiter.total_tokens += change
        # AnyIO 3 leaves the tasks that this wakes in its queue, where they would swallow the wakeups of others.
        with suppress(AttributeError):
            for task in [task for task, event in limiter._wait_queue.items() if event.is_set()]:
                del limiter._wait_queue[task]

    def resize_soon(change: int) -> None:
        if loop:
            with suppress(RuntimeError):  # the loop has ended
                loop.call_soon_threadsafe(resize, change)

    resize_soon(+1)
    try:
        yield
    finally:
        resize_soon(-1)
