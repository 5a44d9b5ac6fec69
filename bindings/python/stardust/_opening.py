"""How a database is opened, in this process or in another that gets it."""

from __future__ import annotations

import atexit
import os
import re
import sys
import threading
import time
import weakref
from collections.abc import Callable
from contextlib import AbstractContextManager
from typing import Any, cast

from ._calls import Owner, document, done
from ._errors import Error, invalid
from ._interrupt import interruptible
from ._library import after_fork, c
from ._log import log
from ._store_place import StorePlace
from ._types import Path
from ._watch import Cancel

_LOCK_TIMEOUT, _LOCK_STEP = 5000, 250  # milliseconds; Ctrl-C is noticed between two steps
_URL = re.compile(r"[a-zA-Z][a-zA-Z0-9+.-]+://")  # as the library tells a URL from a path

# Hooks that get the real path of a database before it is opened for writing. Each reports whether fsspec is writing
# that file.
before_writing: list[Callable[[str], bool]] = []

_reopening = threading.RLock()
_temporary: weakref.WeakSet[Owner] = weakref.WeakSet()
_of_worker: list[weakref.WeakSet[Owner]] = []  # has one set once this process has arranged to close them


@atexit.register
def _close_temporary() -> None:
    """Closes the temporary databases at exit, since Python does not promise to collect them."""
    for database in list(_temporary):
        database._close_unasked()


def close_with_worker(database: Owner) -> None:
    """Closes a database when this process ends, if that is a worker of multiprocessing. A worker ends without collecting
    its objects, and its last downloads would be lost to the cache.
    """
    util, process = sys.modules.get("multiprocessing.util"), sys.modules.get("multiprocessing.process")
    if util and process and process.parent_process():
        if not _of_worker:
            util.Finalize(None, _close_those_of_worker, exitpriority=-1000)
            _of_worker.append(weakref.WeakSet())
        _of_worker[0].add(database)


def _close_those_of_worker() -> None:
    if all(thread.daemon or thread is threading.current_thread() for thread in threading.enumerate()):  # others may still use them
        for database in list(_of_worker[0]):
            database._close_unasked()


def reopen_lock() -> AbstractContextManager[object]:
    """Returns the lock under which a handle of another process is replaced."""
    return _reopening


def _reset() -> None:
    global _reopening
    _reopening = threading.RLock()
    _of_worker.clear()


after_fork(_reset)


def seconds(value: float | None, name: str) -> float | None:
    if value is not None and not value >= 0:
        raise invalid(f"{name}: {value} seconds; it cannot be negative")
    return value


def is_url(path: Path) -> bool:
    """Reports whether a database's path is the URL of a bucket."""
    return bool(_URL.match(os.fsdecode(path)))


def file_name(path: Path) -> str:
    """Returns a database's path, for a caller that makes it absolute. Refuses ":memory:", which the library would then not recognize."""
    if os.fsdecode(path) == ":memory:":
        raise invalid('there is no in-memory mode; use a file in a temporary directory, or write "./:memory:" for a file of that name')
    return os.fsdecode(path)


def close_database(handle: int) -> None:
    try:
        log.leave(handle)
    finally:
        try:
            if c.db_downloads(handle):
                interruptible(lambda: cast(object, done(c.db_close(handle))))
            else:
                done(c.db_close(handle))
        except Error as error:
            if error.code != "not_finished":  # _unfinished.py reports those files, since it also knows the collected ones
                raise


class Handle(Owner):
    """Owns a database handle until a Database takes it over."""

    def _end(self, handle: int) -> None:
        close_database(handle)

    def take(self) -> int:
        handle, self._handle = self._handle, 0
        return handle


def _open_url(url: bytes, options: dict[str, Any]) -> Handle:
    def open_handle() -> Handle:
        handle = Handle()
        handle._acquire(c.db_open_until, url, given, cancel._handle)
        return handle

    with document(options) as given, Cancel() as cancel:
        return interruptible(open_handle, cancel.now, Handle.close)


class Opening:
    """A database's file or URL, and its options. It can be pickled."""

    def __init__(self, file: bytes, options: dict[str, Any], write_timeout: float | None) -> None:
        self._file = file
        self.is_url = is_url(file)
        self.real_path = os.fsdecode(file) if self.is_url else os.path.realpath(os.fsdecode(file))
        self.options = options
        self._place = StorePlace(self.real_path if self.is_url else "")
        self.write_timeout = write_timeout

    def open(self, owner: Owner) -> None:
        self._acquire(owner, self._file, self.options)
        if self.options.pop("temporary", False):  # other processes open its file, and leave the removal to this one
            self.real_path = os.path.realpath(done(c.db_info(owner._handle))["path"])
            _temporary.add(owner)

    def reopen(self, reads_only: bool) -> Handle:
        """Opens the same file again by its real path, since the working directory may have changed. It never creates
        the file.
        """
        options = {**self.options, "mustExist": True}
        options.pop("create", None)
        options.pop("compression", None)  # the file stores this setting, and passing it would prevent opening as a guest
        if reads_only:
            options["readOnly"] = True
        if reads_only or self.is_url:
            options.pop("maintain", None)
        handle = Handle()
        self._acquire(handle, os.fsencode(self.real_path), options)
        return handle

    def _acquire(self, owner: Owner, file: bytes, options: dict[str, Any]) -> None:
        """Opens the file for owner. Waits for another writer's lock in short steps, so that Ctrl-C is noticed."""
        if self.is_url:
            if pinned := self._place.pin(options.get("storageOptions")):
                options = {**options, "storageOptions": pinned}
            owner._handle = _open_url(file, options).take()
            return log.follow(owner._handle)
        timeout = options.get("lockTimeout", _LOCK_TIMEOUT)
        is_lent = not options.get("readOnly") and any(prepare(self.real_path) for prepare in before_writing)
        if is_lent and timeout and not options.get("shared"):  # the caller might wait for its own open file
            options = {**options, "shared": True, "sharedOnly": True}
        in_steps = isinstance(timeout, int) and _LOCK_STEP < timeout <= 24 * 3600 * 1000 and not options.get("readOnly")
        began = time.monotonic()
        while True:
            try:
                with document({**options, "lockTimeout": _LOCK_STEP if in_steps else timeout}) as given:
                    owner._acquire(c.db_open, file, given)
                return log.follow(owner._handle)
            except Error as error:
                waited = 1000 * (time.monotonic() - began)
                if not (in_steps and error.code == "in_use" and _LOCK_STEP <= waited < timeout):
                    raise
