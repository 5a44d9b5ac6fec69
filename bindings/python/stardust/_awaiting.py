"""How a task of asyncio waits for the library.

A call that may wait for the write lock or for another process runs as a background job of the library, and one thread
notices the end of all jobs. Other calls take a thread of a pool. The pool is not the loop's default pool, which the
program may fill with calls that wait for a turn.

A task that is cancelled stops its call, and still waits for its end. So nothing goes on behind its back.
Only a wait for a bucket is left behind, since an outage may last.
"""

from __future__ import annotations

import asyncio
import threading
import time
from collections.abc import Callable
from concurrent.futures import Future, ThreadPoolExecutor
from contextlib import suppress
from contextvars import copy_context
from ctypes import byref, c_uint64
from typing import Any

from ._errors import unknown_outcome
from ._interrupt import TaskState, task_state
from ._library import after_fork, c
from ._pool import aio_task
from ._waits import STEP, Undo, Waits, drop


class _Workers:
    """Owns the thread pool, and the thread that waits for the library's background jobs."""

    def __init__(self) -> None:
        self.reset()

    def reset(self) -> None:
        self.pool = ThreadPoolExecutor(thread_name_prefix="stardust")
        self._lock = threading.Lock()
        self._jobs: dict[int, Future[int]] = {}
        self._is_running = False

    def result_of(self, job: int) -> Future[int]:
        with self._lock:
            future = self._jobs[job] = Future()
            self._poll(job)
            if self._jobs and not self._is_running:
                threading.Thread(target=self._run, name="stardust", daemon=True).start()
                self._is_running = True
        return future

    def _poll(self, job: int) -> None:
        result = c_uint64(job)
        if c.result_wait(byref(result), 0):
            self._jobs.pop(job).set_result(result.value)

    def _run(self) -> None:
        ended = 0
        while True:
            before, ended = ended, c.jobs_wait(ended, 1000)
            with self._lock:
                if ended == before and not self._jobs:
                    self._is_running = False
                    return
                for job in self._ended_between(before, ended):
                    self._poll(job)

    def _ended_between(self, before: int, ended: int) -> list[int]:
        """Returns the jobs to poll after the count of ended jobs has grown. It returns all jobs if the library
        cannot tell which have ended.
        """
        if ended - before >= len(self._jobs):
            return list(self._jobs)
        jobs = [c.jobs_ended(number) for number in range(before + 1, ended + 1)]
        return list(self._jobs) if 0 in jobs else [job for job in jobs if job in self._jobs]


_workers = _Workers()
after_fork(_workers.reset)


async def _wait_despite_cancel(future: asyncio.Future[Any]) -> None:
    """Waits for a future in a task that has been cancelled, and ignores further cancellations."""
    while not future.done():
        with suppress(asyncio.CancelledError):
            await asyncio.wait([future])


async def in_thread[T](function: Callable[..., T], *arguments: object, undo: Undo | None = None, **keywords: object) -> T:
    """Runs a call that needs no write lock on the thread pool. If the task is cancelled meanwhile, undo gets the
    call's result.
    """
    context = copy_context()
    context.run(aio_task.set, asyncio.current_task())
    state = TaskState()
    context.run(task_state.set, state)
    future = asyncio.wrap_future(_workers.pool.submit(lambda: context.run(function, *arguments, **keywords)))
    try:
        await asyncio.wait([future])
    except asyncio.CancelledError:
        state.is_cancelled = True
        await _wait_despite_cancel(future)
        if not future.exception() and undo:
            await in_thread(undo, future.result())
        raise
    return future.result()


async def as_job(waits: Waits, function: Callable[..., int], *arguments: object, undo: Undo | None = None) -> Any:
    """Starts a background job of the library and awaits its result, as Waits.call does for a thread."""
    waits.raise_if_timed_out()
    began = time.monotonic()
    job = _workers.result_of(function(*arguments))
    future = asyncio.wrap_future(job)
    try:
        while not future.done():
            await asyncio.wait([future], timeout=None if waits.timeout is None else STEP / 1000)
            if not future.done():
                waits.check_timeout(began)
    except asyncio.CancelledError as cancelled:
        waits.cancel()
        began = time.monotonic()
        while not future.done():
            if waits.has_waited_enough(began):
                job.add_done_callback(lambda ended: c.result_release(ended.result()))
                raise cancelled from unknown_outcome()
            with suppress(asyncio.CancelledError):
                await asyncio.wait([future], timeout=STEP / 1000)
        drop(future.result(), cancelled, undo)
        waits.tell_trackers()
        raise
    return waits.value_of(future.result())
