"""Long calls: their callbacks, and how they are stopped."""

from __future__ import annotations

import os
import queue
import threading
from collections.abc import Callable
from concurrent.futures import Future
from ctypes import byref
from functools import partial
from typing import Any

from ._calls import Owner, done
from ._errors import Error, error_of
from ._library import CWatch, ProblemFunction, Progress, ProgressFunction, c

OnProgress = Callable[[Progress], object] | None
OnProblem = Callable[[str, bool, Error], object] | None


class Cancel(Owner):
    """Stops long calls from another thread."""

    def __init__(self) -> None:
        self._handle = c.cancel_new()

    def now(self) -> None:
        """Stops the calls that were given this object. They raise an Error with the status CANCELED."""
        c.cancel_now(self._handle)

    def _end(self, handle: int) -> None:
        c.cancel_release(handle)


class Watch:
    """One long call. A callback stops it by returning False, or by raising, which is raised.

    Python runs signal handlers on the main thread, between two steps of its own. During a
    call of C there are none, and ctypes drops what a handler raises on entering a callback.
    So the main thread lets another one make the call, and itself waits and runs the callbacks.
    """

    def __init__(self, progress: OnProgress = None, problem: OnProblem = None, cancel: Cancel | None = None) -> None:
        self._progress, self._problem = progress, problem
        self._raised: BaseException | None = None
        self._run_callback: Callable[[Callable[[], object]], bool] = self._call_guarded
        self._own_cancel = Cancel()
        self._c = CWatch(cancel=(cancel or self._own_cancel)._handle)
        if progress or cancel:  # others may share the caller's cancel, so only a callback can stop this call
            self._c.progress = ProgressFunction(self._on_progress)
        if problem:
            self._c.problem = ProblemFunction(self._on_problem)

    def run(self, function: Callable[..., int], *arguments: object) -> Any:
        """Calls a function whose last argument is a watch."""
        call = partial(function, *arguments, byref(self._c))
        with self._own_cancel:
            result = self._run_on_worker(call) if threading.current_thread() is threading.main_thread() else call()
        try:
            value = done(result)
        except Error as error:
            if self._raised is not None:  # Ctrl-C, too, must say if the write may have been made
                raise self._raised from (error if error.code == "unknown_outcome" else self._raised.__cause__)
            raise
        if self._raised is not None:
            raise self._raised
        return value

    def _on_progress(self, _: object, now: Any) -> bool:
        if self._raised is not None or not self._progress:
            return self._raised is not None
        return self._run_callback(partial(self._progress, Progress.from_buffer_copy(now.contents)))

    def _on_problem(self, _: object, path: bytes, skipped: int, error: Any) -> bool:
        if self._raised is not None or not self._problem:
            return self._raised is not None
        return self._run_callback(partial(self._problem, os.fsdecode(path), bool(skipped), error_of(error.contents)))

    def _call_guarded(self, callback: Callable[[], object]) -> bool:
        """Runs a callback, and returns whether the call is to stop."""
        try:
            return callback() is False
        except BaseException as raised:  # noqa: BLE001 - C must not see it, and run raises it
            self._raised = raised
            return True

    def _run_on_worker(self, call: Callable[[], int]) -> int:
        callbacks: queue.SimpleQueue[Callable[[], object] | None] = queue.SimpleQueue()
        answers: queue.SimpleQueue[bool] = queue.SimpleQueue()
        result: Future[int] = Future()

        def ask(callback: Callable[[], object]) -> bool:
            callbacks.put(callback)
            return answers.get()

        def work() -> None:
            try:
                if result.set_running_or_notify_cancel():
                    result.set_result(call())
            except BaseException as raised:  # noqa: BLE001 - the future raises it
                result.set_exception(raised)
            callbacks.put(None)

        self._run_callback = ask
        try:
            if not _start(work):
                self._run_callback = self._call_guarded
                work()
            for callback in iter(callbacks.get, None):
                answers.put(callback() is False)
        except BaseException as raised:  # noqa: BLE001 - run raises it, once the call has ended
            self._raised = raised
            self._own_cancel.now()
            answers.put(True)
        return 0 if result.cancel() else result.result()


def _start(work: Callable[[], None]) -> bool:
    """Starts a thread, unless the interpreter is exiting."""
    try:
        threading.Thread(target=work, name="stardust", daemon=True).start()
    except RuntimeError:
        return False
    return True
