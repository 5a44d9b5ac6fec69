"""Transactions: edits that become one revision, or nothing."""

from __future__ import annotations

import os
import sys
import threading
import weakref
from collections.abc import Callable, Iterable, Iterator, Mapping
from contextlib import contextmanager
from contextvars import ContextVar
from ctypes import byref, c_uint64
from functools import partial
from typing import IO, Any, Self, TypeVar, cast

from . import _pool
from ._calls import (
    as_bytes,
    conditions,
    done,
    expected,
    milliseconds,
    object_text,
    patch_document,
    text,
    tree_path,
    with_attributes,
    write_options,
)
from ._errors import Error, closed, invalid
from ._file import open_file
from ._find import Search
from ._interrupt import interruptible
from ._library import DIRECTORY, EXCLUSIVE, FORCE, IF_EXISTS, RECURSIVE, c
from ._opening import Opening, close_with_worker, seconds
from ._raw import File, Opener, Upload
from ._snapshot import Snapshot, View, name_of
from ._stream import PIECE
from ._types import Attributes, Branch, Bytes, Merged, NewAttributes, Node, Path, Revision, Stat, WriteOptions
from ._unfinished import Unfinished
from ._view import take_buffer, this_thread
from ._waits import Waits, blocked_loop, lock_holders

_T = TypeVar("_T")

_SHORTEST_WAIT = 50  # milliseconds; a guest needs a round trip to the holder even if the write lock is free

# The transactions whose with statements this thread or task is in.
entered: ContextVar[tuple[Transaction, ...]] = ContextVar("entered", default=())
# The exclusive transactions that this thread or task has begun, perhaps for a with statement elsewhere.
_begun_exclusive: ContextVar[tuple[weakref.ref[Transaction], ...]] = ContextVar("begun", default=())
# The exclusive transactions in a with statement, each with its task's loop or None. A blocking write stops all tasks
# of its loop.
_entered_exclusive: dict[Transaction, object] = {}
# The exclusive transactions whose with statements began on a thread of AnyIO's pool.
_entered_on_pool: set[Transaction] = set()


def branch_arguments(target: Path, tag: str | None) -> tuple[bytes, bytes | None]:
    """Returns the target and the tag of stardust_db_branch."""
    return text(os.fspath(target), "target"), None if tag is None else text(tag, "tag")


class Writable(View):
    """What a transaction needs of its database."""

    _opening: Opening
    _unfinished: Unfinished
    _has_bucket = _is_consistent = False

    def _note_bucket(self) -> None:
        """Notes whether the database is a live replica, which decides how calls wait. Results stay right if the
        holder restarts with another setting.
        """
        self._has_bucket = bool(c.db_is_live(self._handle))
        self._is_consistent = bool(c.db_is_consistent(self._handle))
        self._downloads = bool(c.db_downloads(self._handle))
        self._reads_by_snapshot = self._opening.is_url or (self._is_consistent and "gevent" in sys.modules)
        if self._downloads:
            close_with_worker(self)

    def _new_upload(self, stream: int, waits: Waits) -> Upload:
        upload = Upload(stream, True, self, waits)
        upload.unfinished = self._unfinished
        self._unfinished.open.add(upload)
        return upload

    def _writer(self) -> int:
        """Returns the handle for a call that may write."""
        raise NotImplementedError

    def snapshot(self) -> Snapshot:
        raise NotImplementedError

    def as_of(self, revision: Revision) -> Snapshot:
        raise NotImplementedError

    def _writable(self) -> int:
        raise NotImplementedError

    def _revision_of(self, at: Revision | Snapshot) -> Revision:
        """Returns a snapshot's revision, or at itself. After a fork, the snapshot's own handle may be of another opening of the file."""
        if not isinstance(at, Snapshot):
            return at
        if cast(Writable, at._database)._opening.real_path != self._opening.real_path:
            raise invalid("the snapshot is of another database")
        return at.revision()

    @contextmanager
    def _snapshot_handle(self, at: Revision | Snapshot | None) -> Iterator[int]:
        """Yields the handle of a snapshot of a revision, or 0 for None."""
        if at is None:
            yield 0
            return
        with self.as_of(self._revision_of(at)) as snapshot:
            yield snapshot._live()

    def _merge_arguments(
        self, target: Path, since: Revision | Snapshot | None, at: Revision | Snapshot | None, skip: Iterable[Path], dry_run: bool,
        message: str = "",
    ) -> tuple[bytes, bytes | None]:
        """Returns the target and the options of stardust_db_merge."""
        paths = [skip] if isinstance(skip, (str, bytes, os.PathLike)) else skip
        options: dict[str, object] = {"skip": [os.fsdecode(path) for path in paths], "message": message, "dryRun": bool(dry_run)}
        if since is not None and at is None:
            at = "latest"  # programs with since rely on a transaction that does not read the whole source
        for member, revision in ("since", since), ("at", at):
            if revision is not None:
                name = name_of(self._revision_of(revision))
                options[member] = name if isinstance(name, int) else name.decode()
        return text(os.fspath(target), "target"), object_text(options, "options")

    def _new_transaction(self, exclusive: bool, timeout: float | None, message: str) -> Transaction:
        """Returns a transaction that has not begun yet."""
        if seconds(timeout, "timeout") is not None and not exclusive:
            raise invalid("timeout: only an exclusive transaction waits for its turn")
        waits = Waits(self._writable(), self._opening.write_timeout)
        transaction = Transaction(self, waits, message)
        transaction._is_exclusive = exclusive
        return transaction

    def _before_write(self) -> None:
        this_thread.writes += 1
        if not _entered_exclusive and not _begun_exclusive.get():
            return
        mine = [one for one in entered.get() if one in _entered_exclusive] + [one for one in _open_transactions(_begun_exclusive.get()) if one not in _entered_exclusive]
        mine = not_inherited(mine)
        task = _pool.waiting_task()
        mine += [one for one in _entered_on_pool.copy() if task and one._step and one._step.task is task]
        if any(self._waits_for(one) for one in mine if not one._is_ending):
            raise invalid("this write would wait for its caller's exclusive transaction; make it on tx, or after the transaction")
        own_loop = blocked_loop()
        if own_loop and any(self._waits_for(one) for one, loop in _entered_exclusive.copy().items() if own_loop in (loop, one._loop_of_next_step())):
            raise invalid(
                "this write would block the thread of another task's exclusive transaction, and wait for that; "
                "use stardust.aio for both",
            )

    def _waits_for(self, turn: Transaction) -> bool:
        is_in_line = bool(turn._handle and not turn._failure) or turn._is_waiting
        return is_in_line and turn._database._opening.real_path == self._opening.real_path


_context_marker: ContextVar[object] = ContextVar("probe")


def not_inherited(transactions: list[Transaction]) -> list[Transaction]:
    """Leaves out the transactions of other threads, if this thread has merely started with a copy of their context.

    Threads of free-threaded Python do so. A context that is passed on purpose, as by asyncio.to_thread, still counts.
    """
    own_ones = [one for one in transactions if one._thread == threading.get_ident()]
    if len(own_ones) == len(transactions):
        return transactions
    first_context = getattr(threading.current_thread(), "_context", None) or {}
    marker = object()
    _context_marker.set(marker)
    return own_ones if first_context.get(_context_marker) is marker else transactions


def _open_transactions(references: tuple[weakref.ref[Transaction], ...]) -> list[Transaction]:
    return [one for one in (reference() for reference in references) if one and one._handle]


class Transaction(Opener):
    """Edits that the end of a with statement commits as one revision. An exception drops them all.

    They take effect at the commit, in their order, and each sees those before it. So the commit
    raises the error of an edit that is refused; its report has the edit's number and path. An edit
    that raises ends the transaction. Any thread may add edits.

    Its reads see one revision, with its own edits. The commit raises an Error with the code
    stale_revision if another writer has changed what they saw. An exclusive transaction keeps such writers waiting.

    The edits take the keywords of `Database`'s writes. After the commit, `revision` is its number, or 0 if nothing changed.
    """

    _prefix = "batch_"
    revision: int = 0  # the committed revision; 0 if nothing changed
    _is_exclusive = False
    _is_async = False  # whether stardust.aio closes the transaction, off the loop's thread
    _is_waiting = False  # whether the transaction is waiting for the write lock
    _is_ending = False  # once true, tasks that the with statement has started may write outside the transaction
    _step: _pool.Step | None = None  # the call of AnyIO's pool in which the with statement began

    def __init__(self, database: Writable, waits: Waits | None = None, message: str = "") -> None:
        self._database = database
        self._downloads = database._downloads
        self._message = text(message, "message")
        self._failure: BaseException | None = None
        self._thread = threading.get_ident()  # the thread that began the transaction, or is in its with statement
        self._waits = waits or Waits(database._writer(), database._opening.write_timeout)

    def _begin(self) -> Self:
        self._handle = self._waits.handle(c.db_batch, 0)
        return self

    @contextmanager
    def _awaiting_turn(self, timeout: float | None) -> Iterator[int]:
        """Surrounds the wait for the write lock, and yields its limit in milliseconds. The library enforces that
        limit.
        """
        each, self._waits.timeout = self._waits.timeout, None
        wait = each if timeout is None else timeout
        self._is_exclusive = self._is_waiting = True
        try:
            yield 0 if wait is None else max(milliseconds(wait), _SHORTEST_WAIT)
        except BaseException:  # an interrupt may have lost the handle
            self._waits.cancel()
            raise
        finally:
            self._is_waiting = False
        self._waits.timeout = each
        lock_holders.add(self._waits)

    def _begin_in_turn(self, timeout: float | None) -> Self:
        _pool.find_from_thread()
        try:
            with self._awaiting_turn(timeout) as limit:
                self._handle = self._waits.begin(c.db_batch_exclusive, 0, limit, None, undo=c.batch_release)
            begun: list[Transaction] = [*_open_transactions(_begun_exclusive.get()), self]
            _begun_exclusive.set(tuple(weakref.ref(one) for one in begun))
        except BaseException:  # the traceback of an interrupt would keep the transaction, and its write lock, alive
            self.close()
            raise
        return self

    def _live(self) -> int:
        handle = super()._live()
        if self._failure:
            raise closed("the transaction is closed")
        self._waits.raise_if_timed_out()
        return handle

    def _write(self, function: Callable[..., int], *arguments: object) -> Any:
        return self._waits.call(function, self._live(), *arguments)

    def _patiently(self, call: Callable[[], _T]) -> _T:
        """An interrupt also cancels the transaction, whose close would otherwise wait for the abandoned call."""
        return interruptible(call, self._waits.cancel) if self._downloads else call()

    # The first read of a transaction asks the bucket for new commits, whichever read that is.

    def stat(self, path: Path) -> Stat:
        """Returns the kind, size, revision and time of a file or directory. It raises FileNotFoundError if there is none."""
        return self._patiently(partial(super().stat, path))

    def _kind(self, path: Path) -> str | None:
        return self._patiently(partial(super()._kind, path))

    def _fetch(self, path: Path, after: str, limit: int, flags: int) -> tuple[bytes, list[str]]:
        return self._patiently(partial(super()._fetch, path, after, limit, flags))

    def _search(self, *arguments: bytes | None) -> Search:
        return self._patiently(partial(super()._search, *arguments))

    def _open_file(self, path: Path) -> File:
        return self._patiently(partial(super()._open_file, path))

    def _end(self, handle: int) -> None:
        c.batch_release(handle)
        lock_holders.discard(self._waits)
        self._waits.close()

    def __enter__(self) -> Self:
        try:
            entered.set((*entered.get(), self))
            self._thread = threading.get_ident()
            if self._is_exclusive:
                self._step = _pool.current_step()
                _entered_exclusive[self] = blocked_loop()
                if self._step:
                    _entered_on_pool.add(self)
        except BaseException as interrupt:  # the with statement will not call __exit__
            self.__exit__(interrupt)
            raise
        return self

    def _loop_of_next_step(self) -> object:
        """Returns the event loop that must run for the transaction to end, or None. That applies once it has
        outlived its pool call, as in a FastAPI dependency.
        """
        return self._step.future.get_loop() if self._step and self._step.future.done() else None

    def _leave(self) -> None:
        entered.set(tuple(one for one in entered.get() if one is not self))
        _entered_exclusive.pop(self, None)
        _entered_on_pool.discard(self)

    def _is_unfinished(self) -> bool:
        """Reports whether the end of the transaction's with statement has edits to commit, or an error to raise."""
        return bool(self._held[0] or self._failure)

    def __exit__(self, failure: object = None, *_: object) -> None:
        try:
            self._leave()
            if failure is None and self._is_unfinished():
                self.commit()
        except BaseException:
            self._leave()  # an interrupt may have cut the first call short
            raise
        finally:
            self.close()

    def _before_commit(self) -> None:
        failure, self._failure = self._failure, None
        if failure:
            raise failure
        if self._message:
            done(c.batch_set_message(self._live(), self._message))
        if self._is_exclusive:
            this_thread.writes += 1
        else:
            self._database._before_write()

    def commit(self) -> int:
        """Commits now, and returns the revision. close() drops the edits instead."""
        try:
            self._before_commit()
            self.revision = int(self._write(c.batch_commit, None))
        finally:
            self.close()
        return self.revision

    def _commit_and_go_on(self) -> None:
        """Commits the edits so far, and waits for the write lock again, so that other writers get their turn."""
        self.commit()
        self._waits = Waits(self._database._writer(), self._waits.timeout)
        self._begin_in_turn(None)

    def _edit(self, path: Path) -> _Edit:
        self._live()
        return _Edit(self, path)

    def _fail(self, failure: BaseException) -> None:
        """Drops the edits, and has the commit raise an error."""
        self._failure = failure
        if self._is_async and self._handle and blocked_loop():  # closing frees the written content, which would block the loop
            self._waits.cancel()  # releases the write lock
        else:
            self.close()

    def write_bytes(
        self, path: Path, data: Bytes,
        *, expected_revision: int = 0, expected_entity: int = 0, exclusive: bool = False, attributes: NewAttributes = None,
    ) -> None:
        """Stores a file, with missing directories. exclusive requires that the name is free."""
        with self._edit(path) as name:
            whole, flags, options = as_bytes(data), EXCLUSIVE if exclusive else 0, write_options(expected_revision, expected_entity, attributes)
            if len(whole) > PIECE:
                self._write_in_pieces(name, whole, flags, options)
            elif attributes is None:
                self._write(c.batch_write_file_if_entity, name, whole, len(whole), flags, *options[:2])
            else:
                self._write(c.batch_write_file_with_attributes, name, whole, len(whole), flags, *options)

    def write_text(
        self, path: Path, data: str, encoding: str | None = None, errors: str | None = None,
        *, expected_revision: int = 0, expected_entity: int = 0, exclusive: bool = False, attributes: NewAttributes = None,
    ) -> None:
        """Stores text as a file, with missing directories. The encoding is UTF-8 by default."""
        with self._edit(path):
            encoded = str.encode(data, encoding or "utf-8", errors or "strict")
        self.write_bytes(
            path, encoded, expected_revision=expected_revision, expected_entity=expected_entity, exclusive=exclusive, **with_attributes(attributes),
        )

    def write_published(
        self, path: Path, digest: str | Mapping[str, str],
        *, expected_revision: int = 0, expected_entity: int = 0, exclusive: bool = False, attributes: NewAttributes = None,
    ) -> None:
        """Stores a file whose content the database has. digest is the "digest" of a put, an upload or a file, or its digits."""
        with self._edit(path) as name:
            digits = text(digest.get("#sha256", "") if isinstance(digest, Mapping) else digest, "digest")
            options = write_options(expected_revision, expected_entity, attributes)
            self._ask(c.batch_write_published_with_attributes, self._handle, name, digits, EXCLUSIVE if exclusive else 0, *options)

    def copy(self, source: Path, target: Path, *, at: Revision | Snapshot | None = None, exclusive: bool = False) -> None:
        """Copies a file or directory as Database.copy does. Without at, the original is as this transaction sees it.

        After an Error with the code other_kind, it has copied nothing.
        """
        with self._edit(source) as name, self._database._snapshot_handle(at) as originals:
            self._ask(c.batch_copy, self._handle, name, text(os.fspath(target), "target"), originals, EXCLUSIVE if exclusive else 0)

    def branch(self, source: Path, target: Path, *, tag: str | None = None) -> None:
        """Adds the edits of Database.branch. If the transaction has edited the source, it cannot go on to edit the branch."""
        with self._edit(source) as name:
            self._write(c.batch_branch, name, *branch_arguments(target, tag))

    def branches(self) -> list[Branch]:
        """Returns the branches as this transaction sees them. "unmerged" leaves out its own edits of a branch."""
        return cast("list[Branch]", self._write(c.batch_branches))

    def delete_branch(self, path: Path, *, force: bool = False) -> None:
        """Adds the edits of Database.delete_branch. The transaction's own merges count."""
        with self._edit(path) as name:
            self._write(c.batch_delete_branch, name, FORCE if force else 0)

    def merge(
        self, source: Path, target: Path, *, since: Revision | Snapshot | None = None, at: Revision | Snapshot | None = None,
        skip: Iterable[Path] = (), dry_run: bool = False,
    ) -> Merged:
        """Adds the edits of Database.merge. The target is as this transaction sees it.

        Without at and since, the transaction must not have edited the source, and its commit conflicts if another writer has.
        Conflicts raise, but do not end the transaction. Make the same change in the target, or skip the path, and merge again.
        """
        with self._edit(source) as name:
            return cast(Merged, self._write(c.batch_merge, name, *self._database._merge_arguments(target, since, at, skip, dry_run)))

    def open(
        self, path: Path, mode: str = "r", buffering: int = -1, encoding: str | None = None, errors: str | None = None,
        newline: str | None = None, *, expected_revision: int = 0, expected_entity: int = 0, attributes: NewAttributes = None,
    ) -> IO[Any]:
        """Opens a file with the mode r, w or x. Closing one that is written adds it. Use either before the commit."""
        if "r" in mode and "+" not in mode:
            return open_file(self, path, mode, buffering, encoding, errors, newline, None, write_options(expected_revision, expected_entity, attributes))
        with self._edit(path):
            if "r" in mode or "a" in mode:
                raise invalid(f"mode {mode!r}: a transaction writes whole files, with w or x")
            return open_file(self, path, mode, buffering, encoding, errors, newline, None, write_options(expected_revision, expected_entity, attributes))

    def _create_file(self, name: bytes, flags: int, options: WriteOptions) -> Upload:
        stream = c_uint64()
        self._write(c.batch_create_file_with_attributes, name, flags, *options, byref(stream))
        upload = Upload(stream.value, True, self, self._waits)
        upload.is_in_turn = self._is_exclusive
        return upload

    @contextmanager
    def _peek(self, path: str) -> Iterator[tuple[Node | None, File | None]]:
        """Yields the node and the content of a file, if there is one. The commit does not check this read."""
        node, file = self._patiently(partial(self._open_unchecked, path))
        with file:
            yield (node, file) if node else (None, None)

    def _open_unchecked(self, path: str) -> tuple[Node | None, File]:
        buffer, stream = take_buffer(), c_uint64()
        try:
            with tree_path(path) as name:
                done(c.batch_peek(self._live(), name, buffer.address, byref(stream)))
            return buffer.node("") if stream.value else None, File(stream.value, False, self)
        finally:
            buffer.give_back()

    def _glob(self, pattern: str) -> dict[str, Node]:
        with tree_path(pattern) as name:
            return cast("dict[str, Node]", self._ask(c.batch_glob, self._live(), name))

    def _refresh(self) -> None:
        with self._edit("/"):
            self._ask(c.batch_refresh, self._handle)

    def attributes(self, path: Path) -> Attributes:
        """Returns all attributes of a file or directory."""
        with tree_path(path) as name:
            return cast(Attributes, self._ask(c.batch_attributes, self._live(), name))

    def mkdir(self, path: Path, *, parents: bool = False, exist_ok: bool = False) -> None:
        """Makes a directory. parents also makes the missing ones above it. exist_ok accepts one that exists."""
        with self._edit(path) as name:
            self._ask(c.batch_make_directory, self._handle, name, (RECURSIVE if parents else 0) | (0 if exist_ok else EXCLUSIVE))

    def makedirs(self, path: Path, *, exist_ok: bool = False) -> None:
        """Makes a directory and the missing ones above it. exist_ok accepts one that exists."""
        self.mkdir(path, parents=True, exist_ok=exist_ok)

    def rename(self, source: Path, target: Path, *, expected_revision: int = 0, exclusive: bool = False) -> None:
        """Moves a node as os.replace does. exclusive requires that the target is free."""
        self._move(source, target, EXCLUSIVE if exclusive else 0, expected_revision)
        this_thread.note_removal(source)

    def _move(self, source: Path, target: Path, flags: int, revision: int) -> None:
        with self._edit(source) as name:
            self._ask(c.batch_move, self._handle, name, text(os.fspath(target), "target"), flags, expected(revision))

    def _remove(self, path: Path, flags: int, revision: int, entity: int, missing_ok: bool) -> None:
        with self._edit(path) as name:
            self._ask(c.batch_remove_if_entity, self._handle, name, flags | (IF_EXISTS if missing_ok else 0), *conditions(revision, entity))
        this_thread.note_removal(path)

    def remove(self, path: Path, *, expected_revision: int = 0, expected_entity: int = 0, missing_ok: bool = False) -> None:
        """Removes a file. missing_ok accepts a path that does not exist."""
        self._remove(path, 0, expected_revision, expected_entity, missing_ok)

    def rmdir(self, path: Path, *, expected_revision: int = 0, expected_entity: int = 0, missing_ok: bool = False) -> None:
        """Removes an empty directory. missing_ok accepts a path that does not exist."""
        self._remove(path, DIRECTORY, expected_revision, expected_entity, missing_ok)

    def rmtree(self, path: Path, *, expected_revision: int = 0, expected_entity: int = 0, missing_ok: bool = False) -> None:
        """Removes a directory and all that is in it. missing_ok accepts a path that does not exist."""
        self._remove(path, DIRECTORY | RECURSIVE, expected_revision, expected_entity, missing_ok)

    def patch(self, path: Path, patch: Mapping[str, Any] | str, expected_revision: int = 0) -> None:
        """Changes a node's attributes: None removes a member, dictionaries merge, and anything else replaces."""
        with self._edit(path) as name, patch_document(patch) as given:
            self._ask(c.batch_patch, self._handle, name, given, expected(expected_revision))

    def require(self, path: Path, revision: int) -> None:
        """Refuses the transaction unless a node still has a revision, as for a file that was only read."""
        with self._edit(path) as name:
            self._ask(c.batch_require, self._handle, name, expected(revision))

    def require_free(self, path: Path) -> None:
        """Refuses the transaction if anything has a path."""
        with self._edit(path) as name:
            self._ask(c.batch_require_free, self._handle, name)


class _Edit:
    """A context manager that gives an edit's path as a C string. Any error fails the transaction, since a program
    that swallows it must not commit the rest.
    """

    __slots__ = ("_path", "_transaction")

    def __init__(self, transaction: Transaction, path: Path) -> None:
        self._transaction, self._path = transaction, path

    def __enter__(self) -> bytes:
        try:
            return text(os.fspath(self._path), "path")
        except BaseException as failure:
            self.__exit__(None, failure, None)
            raise

    def __exit__(self, kind: object, failure: BaseException | None, trace: object) -> None:
        if failure is None:
            return
        if isinstance(failure, Error):
            failure.filename = failure.filename or os.fspath(self._path)
            if failure.code == "changed_since":  # a merge has added nothing, and its caller may settle the conflicts
                return
        self._transaction._fail(failure)
