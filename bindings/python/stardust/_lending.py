"""The databases of fsspec's file systems, which nobody closes.

A database is closed when its last loan ends. If it stayed open, its latest commits would stay in the
log beside the file, and programs that do not share it would wait. A bucket's URL has neither problem, and
takes several requests to open, so it stays open until the program ends.
"""

from __future__ import annotations

import atexit
import os
import threading
import time
import weakref
from collections.abc import Callable
from contextlib import suppress
from typing import Any

from ._database import Database, writers
from ._errors import Error, invalid
from ._library import after_fork
from ._opening import before_writing, is_url
from ._store_place import StorePlace

_SWEEP_INTERVAL = 0.1  # seconds between two checks for idle databases
# A program that has not asked to share the file may rely on having it to itself.
_WRITER = {"shared": True, "sharedOnly": True}
_CLOUD_VARIABLES = "AWS_", "AZURE_", "GOOGLE_", "STORAGE_EMULATOR_"


class Loan:
    """Keeps a database open until it is given back. A loan that a KeyboardInterrupt has leaked ends when it is
    collected.
    """

    _lent: _SharedDatabase | None = None

    def __init__(self, database: Database, lent: _SharedDatabase | None = None, keep_open: float = 0) -> None:
        self.database = database
        self._keep_open = keep_open
        self._lent = lent
        if lent:
            lent.loans.add(self)

    def give_back(self) -> None:
        lent, self._lent = self._lent, None
        if lent is None:
            return
        with _lock:
            lent.loans.discard(self)
            lent.until = max(lent.until, time.monotonic() + self._keep_open)
            _close_unused(when_due=True)

    __del__ = give_back

    def __enter__(self) -> Database:
        return self.database

    def __exit__(self, *_: object) -> None:
        self.give_back()


class _SharedDatabase:
    def __init__(self, database: Database) -> None:
        self.database = database
        self.loans: weakref.WeakSet[Loan] = weakref.WeakSet()
        self.until = float("-inf")  # the time.monotonic until which the database stays open without a loan


_lock = threading.RLock()  # the collector may end a file while this thread borrows a database
_lent: dict[tuple[str, int, str, bool], _SharedDatabase] = {}  # by path, inode or a URL's settings, options, and whether it is written
_sweeper: threading.Thread | None = None


def borrow(path: str, write: bool, options: dict[str, Any], lock_timeout: float | None, keep_open: float) -> Loan:
    """Lends the database at a real path, which it opens with some keywords of Database unless it is open."""
    with _lock:
        if keep_open:
            _start_sweeper()
        known = path, _inode(path), repr(options)  # no database is lent to whoever lacks its keys
        if (*known, True) not in _lent:
            own = _opened_by_the_program(path, options)
            if own is not None:
                return Loan(own)
        lent = _lent.get((*known, True)) or _lent.get((*known, write))
        if lent is not None:
            return Loan(lent.database, lent, keep_open)
        _close_unused(path)  # an idle database may belong to a file that has since been replaced
        lent = _SharedDatabase(_open(path, write, lock_timeout, **options))
        if writers.get(path) is lent.database:
            del writers[path]  # a lent database must not pass for one that the program has opened
        loan = Loan(lent.database, lent, keep_open)
        _lent[path, _inode(path), repr(options), write] = lent
        return loan


def borrow_url(url: str, options: dict[str, Any], settings: int, place: StorePlace) -> Loan:
    """Lends the database at a URL, as borrow does. settings is the result of cloud_settings."""
    with _lock:
        key = url, settings, repr(options), True
        if key not in _lent:
            try:
                _lent[key] = _SharedDatabase(_open(url, True, None, **{**options, "storage_options": place.pin(options["storage_options"])}))
            except Error as error:
                if error.code == "no_database":  # fsspec would show a FileNotFoundError as a missing file or an empty directory
                    raise invalid(str(error)) from error
                raise
            _lent[key].until = float("inf")
        return Loan(_lent[key].database, _lent[key])


def cloud_settings() -> int:
    """Returns a hash of the variables that say where a URL leads, and with which credentials."""
    return hash(frozenset(item for item in os.environ.items() if item[0].startswith(_CLOUD_VARIABLES)))


def close_idle(path: str) -> None:
    """Closes the databases at a path or URL that have no loan."""
    _close_unused(path)


def _open(path: str, write: bool, lock_timeout: float | None, passphrase: str | None, identities: Any, **more: Any) -> Database:
    options: dict[str, Any] = {"plugins": {"objects": {}}, **(_WRITER if write else {})}
    given = {name: key for name, key in {"passphrase": passphrase, "identities": identities}.items() if key is not None}
    if given:
        options["encryption"] = {**given, "remember": True}  # deriving the key from a passphrase is too slow to repeat for each call
    return Database(path, options, read_only=not write, lock_timeout=lock_timeout, **more)


def _inode(path: str) -> int:
    try:
        return os.stat(path).st_ino
    except OSError:
        return 0


def _close_unused(path: str | None = None, when_due: bool = False) -> None:
    """Closes the databases, of one path or all, that have no loan."""
    with _lock:
        for key, lent in list(_lent.items()):
            if path in (None, key[0]) and not lent.loans and not (when_due and time.monotonic() < lent.until):
                _lent.pop(key, None)
                with suppress(OSError):  # a failed close loses no commit, and the file may have been removed
                    lent.database._close_unasked()


def _close_idle_for_writer(path: str) -> bool:
    """Closes fsspec's idle databases at a path, so that the program's own open need not wait. Reports whether fsspec
    still writes there.
    """
    with _lock:
        _close_unused(path)
        return any(key[0] == path and key[3] for key in _lent)


before_writing.append(_close_idle_for_writer)


def _start_sweeper() -> None:
    global _sweeper
    if threading.main_thread().is_alive() and not (_sweeper and _sweeper.is_alive()):  # no thread starts at the exit
        _sweeper = threading.Thread(target=_sweep, name="stardust", daemon=True)
        _sweeper.start()


def _sweep() -> None:
    global _sweeper
    while True:
        time.sleep(_SWEEP_INTERVAL)
        with _lock:
            _close_unused(when_due=True)
            if all(is_url(key[0]) for key in _lent):
                _sweeper = None
                return


def _opened_by_the_program(path: str, options: dict[str, Any]) -> Database | None:
    """Returns the database that the program writes itself, for which a second writer would wait in vain.

    Its files end when the program closes it, and it refuses writes during the program's transactions.
    """
    database = writers.get(path)
    if database is None or not database._handle:
        return None
    if database.keys() or options["passphrase"] is not None or options["identities"] is not None:
        _open(path, False, None, **options).close()  # raises unless the keys fit the file
    return database


class _ExitDelay:
    """Holds the interpreter's exit back until a moment after the last file has ended.

    pyarrow lets go of a file that it has read, and then of its file system, on a thread of its own
    and after its call has returned. If the interpreter ends meanwhile, it stops that thread, and
    pyarrow waits for it forever.
    """

    _GRACE = 0.1  # seconds for which the exit waits after the last file has closed

    def __init__(self) -> None:
        self.reset()
        atexit.register(self._wait)

    def reset(self) -> None:
        self._open = 0
        self._last_end = -self._GRACE
        self._ended = threading.Condition(_lock)

    def watch(self, loan: Loan) -> Callable[[], None]:
        """Counts a file as open, and returns the function for it to call at its end."""

        def end() -> None:
            with self._ended:
                loan.give_back()
                self._open -= 1
                self._last_end = time.monotonic()
                self._ended.notify_all()

        with self._ended:
            self._open += 1
        return end

    def _wait(self) -> None:
        with self._ended:  # taking the lock also waits for a file that is being closed
            self._ended.wait_for(lambda: self._open <= 0, 3 * self._GRACE)  # the program may have left a file open
        time.sleep(max(self._last_end + self._GRACE - time.monotonic(), 0))
        _close_unused()


before_exit = _ExitDelay()


def _reset_after_fork() -> None:
    """Resets this module in a forked child. The parent's databases are not open here, and a thread that is gone may
    hold the lock.
    """
    global _lock
    _lock = threading.RLock()
    _lent.clear()
    before_exit.reset()


after_fork(_reset_after_fork)
