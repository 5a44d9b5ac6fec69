"""Transactions: edits that become one revision, or nothing."""

from __future__ import annotations

import inspect
import os
import time
import weakref
from contextlib import contextmanager
from contextvars import ContextVar
from ctypes import byref, c_int64, c_uint64
from functools import partial
from typing import IO, TYPE_CHECKING, Any, Callable, Iterator, Mapping, TypeVar, cast

from ._calls import as_bytes, done, expected, number, patch_document, text, tree_path
from ._errors import Error, invalid
from ._file import Opener, Upload, open_file
from ._library import DIRECTORY, EXCLUSIVE, IF_EXISTS, RECURSIVE, c
from ._opening import Opening
from ._snapshot import Snapshot, View
from ._types import Attributes, Bytes, Node, Path, Report
from ._waits import Waits

if TYPE_CHECKING:
    from typing_extensions import Self

_RETRY_TIMEOUT = 30  # seconds

_T = TypeVar("_T")

# The transactions whose with statements this thread or task is in.
entered: ContextVar[tuple[Transaction, ...]] = ContextVar("entered", default=())


class Writable(View):
    """What a transaction needs of its database."""

    _opening: Opening
    _uploads: weakref.WeakSet[Upload]

    def _writer(self) -> int:
        """Returns the handle for a call that may write."""
        raise NotImplementedError

    def snapshot(self) -> Snapshot:
        raise NotImplementedError


class _Try:
    """What one call of atomically's function has read and stored. Paths are kept without their leading slash."""

    def __init__(self, earlier: _Try | None) -> None:
        self._sizes: dict[bytes, int] = {}
        self._read: set[bytes] = set()
        self._filled: set[bytes] = earlier.filled() if earlier else set()

    def note_read(self, path: Path) -> None:
        self._read.add(text(os.fspath(path), "path").lstrip(b"/"))

    def note_size(self, name: bytes, size: int) -> None:
        self._sizes[name.lstrip(b"/")] = size

    def filled(self) -> set[bytes]:
        """Returns the paths that this try or an earlier one has given content."""
        return self._filled | {name for name, size in self._sizes.items() if size}

    def refuse_used_up_streams(self) -> None:
        """Raises if a file has become empty since an earlier try. One that this try has read may be emptied on purpose."""
        for name in self._filled - self._read:
            if self._sizes.get(name) == 0:
                raise invalid(
                    f"{os.fsdecode(b'/' + name)!r} would be empty, but had content before a conflict made the transaction run again; "
                    "if it comes from a stream, read that before you call atomically"
                )


class _Part(Upload):
    """An upload that tells its size to a transaction."""

    note_size: Callable[[int], None]

    def finish(self) -> Report:
        self.note_size(self.size())
        return super().finish()


class Transaction(Opener):
    """Edits that the end of a with statement commits as one revision. An exception drops them all.

    They take effect at the commit, in their order, and each sees those before it. So the commit
    raises the error of an edit that is refused; its report has the edit's number and path. An edit
    that raises ends the transaction. Any thread may add edits.

    Its reads see one revision, with its own edits. The commit raises an Error with the code
    stale_revision if another writer has changed what they saw. Database.atomically then tries again.
    """

    _prefix = "batch_"
    revision = 0  # after the commit; 0 if nothing changed

    def __init__(self, database: Writable, deadline: float | None = None) -> None:
        self._database = database
        self._deadline = deadline  # by time.monotonic
        self._failure: BaseException | None = None
        self._conflicts: int | None = None  # those before it, if it is run again after one
        self._pause = -1  # in microseconds before that; negative if it would be in vain
        self._try = _Try(None)
        self._begin()

    def _begin(self) -> None:
        self._waits = Waits(self._database._writer(), self._timeout())
        self._handle = self._waits.handle(c.db_batch, 0)

    def _live(self) -> int:
        handle = super()._live()
        self._waits.raise_if_timed_out()
        return handle

    def _timeout(self) -> float | None:
        """Returns for how many seconds the next call may wait."""
        each = self._database._opening.write_timeout
        if self._deadline is None:
            return each
        left = max(self._deadline - time.monotonic(), 0)
        return left if each is None else min(left, each)

    def _write(self, function: Callable[..., int], *arguments: object) -> None:
        self._waits.timeout = self._timeout()
        self._waits.call(function, self._live(), *arguments)

    def _end(self, handle: int) -> None:
        try:
            if self._conflicts is not None and not self.revision:
                self._pause = number(c.batch_backoff, handle, self._conflicts)
        except Error:
            pass  # the database is closed
        finally:
            c.batch_release(handle)
            self._waits.close()

    def __enter__(self) -> Self:
        entered.set((*entered.get(), self))
        return self

    def __exit__(self, failure: object = None, *_: object) -> None:
        entered.set(tuple(one for one in entered.get() if one is not self))
        try:
            if failure is None and (self._held[0] or self._failure):
                self.commit()
        finally:
            self.close()

    def commit(self) -> int:
        """Commits now, and returns the revision. close() drops the edits instead."""
        failure, self._failure = self._failure, None
        if failure:
            raise failure
        try:
            self._try.refuse_used_up_streams()
            revision = c_int64()
            self._write(c.batch_commit, byref(revision))
            self.revision = revision.value
        finally:
            self.close()
        return self.revision

    def _commit_and_go_on(self) -> None:
        """Commits the edits so far. It cannot be run again afterwards."""
        self._conflicts = None
        self.commit()
        self._begin()

    @contextmanager
    def _edit(self, path: Path) -> Iterator[bytes]:
        """Lends an edit's path. A program that swallows the edit's error must not commit the rest."""
        self._live()
        try:
            with tree_path(path) as name:
                yield name
        except BaseException as failure:
            self._fail(failure)
            raise

    def _fail(self, failure: BaseException) -> None:
        """Drops the edits, and has the commit raise an error."""
        self._failure = failure
        self.close()

    def read_version(self, path: Path) -> tuple[bytes, int]:
        self._try.note_read(path)
        return super().read_version(path)

    def write_bytes(self, path: Path, data: Bytes, *, expected_revision: int = 0, exclusive: bool = False) -> None:
        """Stores a file, with missing directories. exclusive requires that the name is free."""
        with self._edit(path) as name:
            whole = as_bytes(data)
            self._write(c.batch_write_file, name, whole, len(whole), EXCLUSIVE if exclusive else 0, expected(expected_revision))
            self._try.note_size(name, len(whole))

    def write_text(
        self, path: Path, data: str, encoding: str | None = None, errors: str | None = None,
        *, expected_revision: int = 0, exclusive: bool = False,
    ) -> None:
        with self._edit(path):
            encoded = str.encode(data, encoding or "utf-8", errors or "strict")
        self.write_bytes(path, encoded, expected_revision=expected_revision, exclusive=exclusive)

    def open(
        self, path: Path, mode: str = "r", buffering: int = -1, encoding: str | None = None, errors: str | None = None,
        newline: str | None = None, *, expected_revision: int = 0,
    ) -> IO[Any]:
        """Opens a file with the mode r, w or x. Closing one that is written adds it. Use either before the commit."""
        if "r" in mode and "+" not in mode:
            self._try.note_read(path)
            return open_file(self, path, mode, buffering, encoding, errors, newline, None, expected_revision)
        with self._edit(path):
            if "r" in mode or "a" in mode:
                raise invalid(f"mode {mode!r}: a transaction writes whole files, with w or x")
            return open_file(self, path, mode, buffering, encoding, errors, newline, None, expected_revision)

    def _create_file(self, name: bytes, flags: int, revision: int) -> Upload:
        stream = c_uint64()
        self._write(c.batch_create_file, name, flags, revision, byref(stream))
        upload = _Part(stream.value, True, self._database, self._waits)
        upload.note_size = partial(self._try.note_size, name)
        self._database._uploads.add(upload)
        return upload

    def _list(self, path: Path, after: str, limit: int) -> Iterator[Node]:
        with tree_path(path) as name:
            nodes: list[Node] = done(c.batch_list(self._live(), name))
        yield from [node for node in nodes if node["name"] > after][:limit]

    def attributes(self, path: Path) -> Attributes:
        """Returns all attributes of a file or directory."""
        with tree_path(path) as name:
            return cast(Attributes, done(c.batch_attributes(self._live(), name)))

    def mkdir(self, path: Path, *, parents: bool = False, exist_ok: bool = False) -> None:
        with self._edit(path) as name:
            done(c.batch_make_directory(self._handle, name, (RECURSIVE if parents else 0) | (0 if exist_ok else EXCLUSIVE)))

    def makedirs(self, path: Path, *, exist_ok: bool = False) -> None:
        self.mkdir(path, parents=True, exist_ok=exist_ok)

    def rename(self, source: Path, target: Path, *, expected_revision: int = 0, exclusive: bool = False) -> None:
        """Moves a node as os.replace does. exclusive requires that the target is free."""
        with self._edit(source) as name:
            to = text(os.fspath(target), "target")
            done(c.batch_move(self._handle, name, to, EXCLUSIVE if exclusive else 0, expected(expected_revision)))

    def _remove(self, path: Path, flags: int, revision: int, missing_ok: bool) -> None:
        with self._edit(path) as name:
            done(c.batch_remove(self._handle, name, flags | (IF_EXISTS if missing_ok else 0), expected(revision)))

    def remove(self, path: Path, *, expected_revision: int = 0, missing_ok: bool = False) -> None:
        self._remove(path, 0, expected_revision, missing_ok)

    def rmdir(self, path: Path, *, expected_revision: int = 0, missing_ok: bool = False) -> None:
        self._remove(path, DIRECTORY, expected_revision, missing_ok)

    def rmtree(self, path: Path, *, expected_revision: int = 0, missing_ok: bool = False) -> None:
        self._remove(path, DIRECTORY | RECURSIVE, expected_revision, missing_ok)

    def patch(self, path: Path, patch: Mapping[str, Any] | str, expected_revision: int = 0) -> None:
        with self._edit(path) as name, patch_document(patch) as given:
            done(c.batch_patch(self._handle, name, given, expected(expected_revision)))

    def require(self, path: Path, revision: int) -> None:
        """Refuses the transaction unless a node still has a revision, as for a file that was only read."""
        with self._edit(path) as name:
            done(c.batch_require(self._handle, name, expected(revision)))

    def require_free(self, path: Path) -> None:
        """Refuses the transaction if anything has a path."""
        with self._edit(path) as name:
            done(c.batch_require_free(self._handle, name))


def atomically(database: Writable, function: Callable[[Transaction], _T], timeout: float | None) -> _T:
    """Is Database.atomically. The library says how long to pause."""
    if inspect.iscoroutinefunction(function):
        raise TypeError("function: it must not be async, since the transaction would end before it runs")
    deadline = time.monotonic() + (_RETRY_TIMEOUT if timeout is None else timeout)
    last: Error | None = None
    conflicts = 0
    earlier = None
    while True:
        transaction = Transaction(database, None if timeout is None else deadline)
        transaction._conflicts = conflicts
        transaction._try = earlier = _Try(earlier)
        try:
            with transaction:
                return function(transaction)
        except Error as error:
            if last and error.code == "timed_out" and time.monotonic() >= deadline:
                raise last from None
            pause = transaction._pause / 1e6
            if error.code != "stale_revision" or pause < 0 or time.monotonic() + pause >= deadline:
                raise
            last = error
        time.sleep(pause)
        conflicts += 1
