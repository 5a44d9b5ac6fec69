"""Keeps waiting writes from filling the thread pool of FastAPI and Starlette.

They run each step of a request on a thread of AnyIO's pool, which has 40. A dependency takes its turn in one
step, and the handler uses it in the next. If 40 other requests wait for that turn meanwhile, the handler gets no
thread. So a thread that waits adds a place to the pool for as long as it does.
"""

from __future__ import annotations

import sys
from contextlib import contextmanager, suppress
from importlib import import_module
from typing import Any, Iterator

_loop: Any = None
_limiter: Any = None  # of that loop's pool


def _is_unknown() -> bool:
    is_known = _loop and _loop.is_running()
    return not is_known and "anyio" in sys.modules


async def find() -> None:
    """Remembers the pool of the running loop, if the program uses AnyIO."""
    global _loop, _limiter
    if _is_unknown():
        _limiter = import_module("anyio.to_thread").current_default_thread_limiter()
        _loop = import_module("asyncio").get_running_loop()


def find_from_thread() -> None:
    """Is find for a thread of the pool. It waits for the loop, so the caller must not be in the line yet."""
    if _is_unknown():
        with suppress(RuntimeError):  # it is another thread
            import_module("anyio.from_thread").run(find)


@contextmanager
def another_place() -> Iterator[None]:
    """Enlarges the pool for a while, if one was found."""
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
