"""Databases."""

from __future__ import annotations

import inspect
import os
import sys
import threading
import weakref
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from contextlib import AbstractContextManager
from datetime import timedelta
from functools import partial
from typing import Any, TypeVar, cast

from ._calls import (
    HELD_ELSEWHERE,
    Owner,
    as_bytes,
    conditions,
    document,
    done,
    expected,
    integer,
    local_path,
    milliseconds,
    new_handle,
    number,
    parse,
    patch_document,
    text,
    tree_path,
    value_of,
    with_attributes,
    write_options,
)
from ._commits import Bound, track
from ._errors import Error, invalid
from ._find import Search
from ._library import DIRECTORY, EXACT, EXCLUSIVE, FORCE, RECURSIVE, c
from ._opening import Handle, Opening, close_database, reopen_lock, seconds
from ._raw import File, SmallFile, Upload, open_to_read, read_whole
from ._snapshot import Snapshot, is_path, name_of
from ._stream import PIECE, Stream
from ._transaction import Transaction, Writable, branch_arguments, entered, not_inherited
from ._types import (
    Attributes,
    Branch,
    Bytes,
    Conditions,
    Difference,
    Erased,
    Key,
    LogEntry,
    Merged,
    NewAttributes,
    News,
    Node,
    Outcome,
    Path,
    Place,
    Report,
    Request,
    Restored,
    Revision,
    Tag,
    Version,
    WriteOptions,
)
from ._unfinished import Unfinished, looks_successful
from ._view import _checked_limit, last_name, take_buffer, this_thread
from ._waits import Waits, may_block
from ._watch import Cancel, OnProblem, OnProgress

_WRITES = "create", "update", "move", "remove"  # operations of the objects plugin
_OUTSIDE_TRANSACTION = "this write would not be part of the open transaction; make it on tx of: with db.transaction() as tx, or after the transaction"

_T = TypeVar("_T")

# The databases that this process has open for writing, by their real paths.
writers: weakref.WeakValueDictionary[str, Database] = weakref.WeakValueDictionary()


def _write_if_free(database: int, name: bytes, data: bytes, flags: int, options: WriteOptions) -> Node | None:
    """Stores a small file with one call of the library. Returns None, and does nothing, if the write would have to wait."""
    buffer = take_buffer()
    try:
        with Bound(database) as bound:
            done(c.db_write_file_if_free(bound._handle, name, data, len(data), flags, *options, buffer.address))
        node = buffer.node(last_name(name))
        return cast(Node, bound.with_commit(node)) if node["entity"] else None
    finally:
        buffer.give_back()


class Hold(Owner):
    """Makes a database refuse writes until it is closed."""

    def __init__(self, database: int, cancel: int) -> None:
        self._acquire(c.db_hold_writes, database, cancel)

    def _end(self, handle: int) -> None:
        c.hold_release(handle)


class Database(Writable):
    """An open database, in a file or a bucket. A missing file is made. Any thread may use it. Close it, or use it in a with statement.

    Paths in the database begin at its root, with or without a slash. Each write is one commit, whose number is its revision.
    The dict that a write returns has that number as `.commit`, which is 0 if the write changed nothing.
    Its member "revision" may be that of somebody's earlier commit. `track_commits` tells the commit of every write.

    Writes share these keywords:

    - `attributes`: each member replaces the file's attribute of that name, and None removes it. The others stay.
    - `exclusive`: raises FileExistsError unless the name is free.
    - `expected_revision`: raises an Error with the code stale_revision unless the node has that revision. 0 allows any.
    - `expected_entity`: does the same unless the node is that entity. Two files of one commit have the same revision.

    In another process, after a fork or a pickle, it opens its file or URL again. A pickle has the keys in the clear.

    Args:
        path: The database's file, or the URL of a bucket, such as "s3://lab/store". Any number of processes and machines
            may have a URL open. A write is in the bucket when it returns, and every later read sees it.
        options: A dict of rarer options, or DUST text. It must have `"plugins": {"objects": {}}`.
            "memoryBudget" is the number of bytes for buffers and caches: by default 256 MiB, or 64 MiB for a URL.
            "compression" is "none" or "zstd", for new content. "mustExist" refuses to make the file.
            "guest", if False, waits for a running serve, mount or watch instead of writing through it.
            "sharedOnly" admits only processes that ask for shared too.
        read_only: Refuses writes. Another process may write meanwhile.
        passphrase: Opens an encrypted file, or encrypts a new one.
        identities: Private keys of age, which do the same.
        recipients: Public keys of age, for which a new file is encrypted too.
        lock_timeout: How many seconds to wait for another writer to close the file. None means five.
        shared: Lets any number of processes write the file at once.
        write_timeout: How many seconds a write may wait. It then raises TimeoutError, and has changed nothing.
            If it may have been made, it raises an Error with the code unknown_outcome instead.
        maintain: Applies the policy of `set_retention` in the background. Of several processes, one does the work.
            For a URL, it also frees the bucket's space once a day.
        checksum_reads: Lets a read verify only the checksums of its blocks, which is faster than hashing whole chunks.
        create: Makes the database at a URL if there is none. Without it, a mistyped URL is an error.
        storage_options: A bucket's credentials and endpoint, with the names of s3fs, gcsfs or adlfs. By default they come from the
            environment and its profiles.
        cache_size: How many bytes of a URL this machine caches, for all processes together. None means 10 GiB.
        outage_timeout: For how many seconds a request to a bucket is retried. None means 60.

    Raises:
        Error: With the code in_use, not_a_database, newer_format, key_required, wrong_key or not_encrypted.
            For a URL also with no_database, access_denied or not_local.
    """

    _prefix = "db_"
    _reports_dropped = True  # whether close raises for dropped files; otherwise the exit of the process fails

    def __init__(
        self, path: Path, options: Request = "plugins {objects {}}", *, read_only: bool = False,
        passphrase: str | None = None, identities: Sequence[str] | None = None, recipients: Sequence[str] | None = None,
        lock_timeout: float | None = None, shared: bool = False, write_timeout: float | None = None, maintain: bool = False,
        checksum_reads: bool = False, create: bool = False,
        storage_options: Mapping[str, Any] | None = None, cache_size: int | None = None, outage_timeout: float | None = None,
    ) -> None:
        patience = None if lock_timeout is None else timedelta(seconds=lock_timeout) // timedelta(milliseconds=1)
        outage = seconds(outage_timeout, "outage_timeout")
        keys = _without_none(passphrase=passphrase, identities=identities, recipients=recipients)
        more = _without_none(
            readOnly=read_only or None, encryption=keys or None, lockTimeout=patience, shared=shared or None,
            maintain=maintain or None, checksumReads=checksum_reads or None, create=create or None,
            storageOptions=dict(storage_options) if storage_options else None, cacheSize=cache_size,
            outageTimeout=None if outage is None else milliseconds(outage),
        )
        given = value_of(parse(options or {}))
        if not isinstance(given, dict):
            raise invalid("options: must be an object")
        given.update(more)
        self._prepare(Opening(local_path(path), given, seconds(write_timeout, "write_timeout")))
        try:
            self._opening.open(self)
        except BaseException:
            self.close()
            raise
        self._note_bucket()
        self._note_writer()

    @classmethod
    def temporary(cls, **options: Any) -> Database:
        """Opens a new database for a test, which is removed when it is closed. It takes the keywords of Database."""
        return cls("", "plugins {objects {}} temporary true", **options)

    def _prepare(self, opening: Opening) -> None:
        self._opening = opening
        self._has_bucket = self._is_consistent = self._downloads = self._reads_by_snapshot = opening.is_url
        self._callbacks = threading.local()
        self._unfinished = Unfinished()
        self._reads_only = False  # whether a forked child has the file open read-only, as it does until its first write
        self._read_only_handle: Handle | None = None  # the read-only handle that was used until the first write

    def _note_writer(self) -> None:
        if not self._opening.options.get("readOnly") and not self._opening.is_url:
            writers[self._opening.real_path] = self

    def __reduce_ex__(self, _: object) -> Any:
        return object.__new__, (type(self),), (self._opening, bool(self._held[0]))

    def __setstate__(self, state: tuple[Opening, bool]) -> None:
        opening, is_open = state
        self._prepare(opening)
        self._held = HELD_ELSEWHERE if is_open else (0, 0)

    def _reopen(self) -> None:
        """Opens the file in a child process. Unless it is shared, the parent may still be its writer, so the child
        opens it read-only until its first write.
        """
        with reopen_lock():
            if self._is_inherited():
                self._reads_only = not (self._opening.options.get("shared") or self._opening.is_url)
                self._handle = self._opening.reopen(self._reads_only).take()
                self._note_bucket()
                if not self._reads_only:
                    self._note_writer()

    def _writer(self) -> int:
        self._before_write()
        return self._upload_handle()

    def _upload_handle(self) -> int:
        """Returns a handle that can write, without the checks for open transactions. That suits uploads, which need
        no write lock.
        """
        handle = self._live()
        if not self._reads_only or self._opening.options.get("readOnly"):
            return handle
        with reopen_lock():
            if self._reads_only:
                other = self._opening.reopen(reads_only=False)
                self._handle, other._handle = other._handle, self._handle
                self._read_only_handle, self._reads_only = other, False
                self._note_writer()
        return self._live()

    def _end(self, handle: int) -> None:
        self._unfinished.note_open_files()
        if self._read_only_handle:
            self._read_only_handle.close()
        close_database(handle)

    def _at_one_revision(self) -> Snapshot:
        return self.snapshot()

    def _open_to_read(self, path: Path) -> File | SmallFile:
        if not self._downloads or "gevent" in sys.modules:
            return self._open_file(path) if self._reads_by_snapshot else open_to_read(self, path)
        self._live()
        return self._patiently(lambda: open_to_read(self, path))

    def _read_version_by_snapshot(self, path: Path) -> tuple[bytes, int]:
        return super()._read_version_by_snapshot(path) if "gevent" in sys.modules else read_whole(self, path)

    def _search(self, *arguments: bytes | None) -> Search:
        if not self._reads_by_snapshot:
            return super()._search(*arguments)
        with Waits(self._live(), None) as waits:
            search = Search(self)
            search._handle = waits.begin(c.find, *arguments, None, undo=c.search_release)
        return search

    def _catch_up(self) -> None:
        self._write(self._live(), c.db_catch_up)

    def _waits(self, handle: int) -> Waits:
        return Waits(handle, self._opening.write_timeout)

    def _write(self, handle: int, function: Callable[..., int], *arguments: object) -> Any:
        with self._waits(handle) as waits:
            return waits.begin(function, *arguments)

    def _call_untimed(self, handle: int, function: Callable[..., int], *arguments: object) -> Any:
        """Makes a call that write_timeout does not end. Its last argument is a cancel handle."""
        with Waits(handle, None) as waits:
            return waits.begin(function, *arguments, 0)

    def _wait_for_transactions(self, handle: int) -> int:
        """Returns the handle for a long write, once the transactions before it have ended. write_timeout limits that wait."""
        try:
            if not may_block(self._opening.write_timeout):
                Transaction(self)._begin_in_turn(None).close()
        except Error as error:
            if error.code in ("timed_out", "writes_held"):  # the write itself reports any other error that applies to it
                raise
        return handle

    def call(self, operation: str, request: Request) -> Any:
        """Runs a low-level operation, which names nodes by their entities: `db.call("get", {"entity": 1})`.

        The reads are get, lookup, children, path, files and manifest. The writes are create, update, move and remove.
        docs/reference/objects.md has their requests and results.
        """
        if operation not in _WRITES:
            return super().call(operation, request)
        with document(request) as given:
            return self._write(self._writable(), c.db_plugin_call, b"objects", text(operation, "operation"), given)

    def _create_file(self, name: bytes, flags: int, options: WriteOptions) -> Upload:
        waits = self._waits(self._writable())
        if self._has_bucket:
            return self._new_upload(waits.begin(c.db_create_file_with_attributes, name, flags, *options, None, undo=c.stream_close), waits)
        return self._new_upload(waits.handle(c.db_create_file_with_attributes, name, flags, *options), waits)

    def _refuse_in_callback(self, action: str) -> None:
        if getattr(self._callbacks, "depth", 0):  # the callback would wait for its own call
            raise invalid(f"a callback can't {action} the database that its call works on")

    def close(self) -> None:
        """Closes the database. A second call does nothing.

        Raises:
            Error: With the code not_finished, after the database has closed, if files that were opened for writing were never
                closed. Nothing of them is stored, and report["paths"] lists them.
        """
        was_open = bool(self._handle)
        if was_open and not sys.is_finalizing():  # gevent's thread-locals are gone by then, and so are all callbacks
            self._refuse_in_callback("close")
        super().close()
        error = self._unfinished.take_error() if was_open and self._reports_dropped else None
        if error:
            raise error

    def _close_unasked(self) -> None:
        self._reports_dropped = False
        self.close()

    def __exit__(self, kind: object = None, error: object = None, *_: object) -> None:
        if not isinstance(error, BaseException):
            return self.close()
        if not looks_successful(error):
            self._unfinished.give_up_open_files()
        self._close_unasked()  # no other error may replace the program's own

    def _payload(self, request: Request) -> Stream:
        with document(request) as given:
            handle = self._live()
            return self._patiently(lambda: Stream(new_handle(c.db_plugin_stream_open, handle, b"objects", b"open", given), False, self))

    def upload(self) -> Stream:
        """Begins to store content without a name. Write to the stream, and call its finish. It waits for no transaction."""
        waits = self._waits(self._upload_handle())
        return Stream(waits.handle(c.db_plugin_stream_open, b"objects", b"upload", 0), True, self, waits)

    def put(self, data: Bytes) -> Report:
        """Stores content without a name. It waits for no transaction.

        Returns "digest", "size" in bytes, and "deduplicated": whether the database had that content already.
        `Transaction.write_published` takes the digest, and gives the content a path.
        """
        with self.upload() as upload:
            upload.write(data)
            return upload.finish()

    def _write_at_path(self, function: Callable[..., int], path: Path, *arguments: object) -> Any:
        with tree_path(path) as name:
            return self._write(self._writable(), function, name, *arguments)

    def transaction(self, *, exclusive: bool = False, timeout: float | None = None, message: str = "") -> Transaction:
        """Begins edits that become one revision. Make them on the result: with db.transaction() as tx.

        An exclusive one waits for its turn, as SQLite's BEGIN IMMEDIATE does. All other writers of this machine then
        wait until it ends, so it meets no conflict from them. Its caller's own writes outside it raise ValueError,
        except put and upload. It raises TimeoutError if it has waited for timeout seconds, or else for write_timeout.

        The message describes the commit in the log. Inside another transaction of this database it raises ValueError.
        """
        transaction = self._new_transaction(exclusive, timeout, message)
        transaction._waits.skips_jobs = may_block(self._opening.write_timeout)
        return transaction._begin_in_turn(timeout) if exclusive else transaction._begin()

    def atomically(self, function: Callable[[Transaction], _T], *, timeout: float | None = None, message: str = "") -> _T:
        """Waits for the write lock, calls a function once with an exclusive transaction, commits that, and returns the function's result.

        timeout is in seconds. It ends the wait for the lock, and each later wait as write_timeout does, with TimeoutError.
        The message describes the commit in the log.
        """
        if inspect.iscoroutinefunction(function):
            raise TypeError("function: it must not be async, since the transaction would end before it runs")
        limits = [limit for limit in (seconds(timeout, "timeout"), self._opening.write_timeout) if limit is not None]
        shortest = min(limits, default=None)
        with self.transaction(exclusive=True, timeout=shortest, message=message) as transaction:
            transaction._waits.timeout = shortest
            return function(transaction)

    def track_commits(self) -> AbstractContextManager[list[int]]:
        """Collects the revisions that this thread or task makes in this database: with db.track_commits() as commits.

        Each write, closed file and transaction adds one, which undo takes. A write that changes nothing adds none.
        """
        return track(self)

    def _entered_transactions(self) -> list[Transaction]:
        inside = [one for one in entered.get() if one._database is self and one._handle and not one._failure and not one._is_ending]
        return inside and not_inherited(inside)

    def _writable(self) -> int:
        """Returns the handle for a write. Raises inside the with statement of a transaction, where the write would
        look like one of its edits.
        """
        self._before_write()
        if self._entered_transactions():
            raise invalid(_OUTSIDE_TRANSACTION)
        return self._upload_handle()

    def write_bytes(
        self, path: Path, data: Bytes,
        *, expected_revision: int = 0, expected_entity: int = 0, exclusive: bool = False, attributes: NewAttributes = None,
    ) -> Node:
        """Stores a file, with missing directories, in one commit.

        Each member of attributes replaces the file's attribute of that name, and None removes it. The others stay.
        """
        whole, flags, options = as_bytes(data), EXCLUSIVE if exclusive else 0, write_options(expected_revision, expected_entity, attributes)
        with tree_path(path) as name:
            if len(whole) > PIECE:
                return cast(Node, self._write_in_pieces(name, whole, flags, options))
            handle = self._writable()
            written = _write_if_free(handle, name, whole, flags, options) if may_block(self._opening.write_timeout) else None
            return written or cast(Node, self._write(handle, c.db_write_file_with_attributes, name, whole, len(whole), flags, *options))

    def write_text(
        self, path: Path, data: str, encoding: str | None = None, errors: str | None = None,
        *, expected_revision: int = 0, expected_entity: int = 0, exclusive: bool = False, attributes: NewAttributes = None,
    ) -> Node:
        """Stores text as `write_bytes` stores bytes. encoding and errors are those of str.encode, with UTF-8 as the default."""
        encoded = str.encode(data, encoding or "utf-8", errors or "strict")
        return self.write_bytes(
            path, encoded, expected_revision=expected_revision, expected_entity=expected_entity, exclusive=exclusive, **with_attributes(attributes),
        )

    def mkdir(self, path: Path, *, parents: bool = False, exist_ok: bool = False) -> Node:
        """Makes a directory, and returns it. parents also makes the missing ones above it. exist_ok accepts one that exists."""
        return cast(Node, self._write_at_path(c.db_make_directory, path, (RECURSIVE if parents else 0) | (0 if exist_ok else EXCLUSIVE)))

    def makedirs(self, path: Path, *, exist_ok: bool = False) -> Node:
        """Makes a directory and the missing ones above it, and returns it. exist_ok accepts one that exists."""
        return self.mkdir(path, parents=True, exist_ok=exist_ok)

    def rename(self, source: Path, target: Path, *, expected_revision: int = 0, exclusive: bool = False) -> Node:
        """Moves a file or directory with its attributes, and returns it. As os.replace does, it replaces a file at the target."""
        this_thread.note_removal(source)
        with tree_path(target) as name:
            return cast(Node, self._write_at_path(c.db_move_if, source, name, EXCLUSIVE if exclusive else 0, expected(expected_revision)))

    def _remove(self, path: Path, flags: int, expects: Conditions) -> None:
        self._write_at_path(c.db_remove_if_entity, path, flags, *expects)
        this_thread.note_removal(path)

    def remove(self, path: Path, *, expected_revision: int = 0, expected_entity: int = 0) -> None:
        """Removes a file. History keeps it."""
        self._remove(path, 0, conditions(expected_revision, expected_entity))

    def rmdir(self, path: Path, *, expected_revision: int = 0, expected_entity: int = 0) -> None:
        """Removes an empty directory. One with entries raises an Error with the code not_empty."""
        self._remove(path, DIRECTORY, conditions(expected_revision, expected_entity))

    def rmtree(self, path: Path, *, expected_revision: int = 0, expected_entity: int = 0) -> None:
        """Removes a directory and all that is in it, in one commit."""
        self._remove(path, DIRECTORY | RECURSIVE, conditions(expected_revision, expected_entity))

    def patch(self, path: Place, patch: Mapping[str, Any] | str, expected_revision: int = 0) -> Attributes:
        """Changes a node's attributes by a merge patch (RFC 7396) in one commit, and returns them all.

        None removes a member, dictionaries merge, and anything else replaces. A str is DUST.
        With an expected_revision, the patch is refused unless the node still has that revision.
        """
        with patch_document(patch) as given:
            if is_path(path):
                return cast(Attributes, self._write_at_path(c.db_patch_path, cast(Path, path), given, expected(expected_revision)))
            return cast(Attributes, self._write(self._writable(), c.db_patch, self._entity(path), given, expected(expected_revision)))

    def history(self, path: Path) -> list[Version]:
        """Returns the versions that a path had, the oldest first. as_of(version["since"]) shows one."""
        with tree_path(path) as name:
            return cast("list[Version]", self._ask(c.db_history, self._live(), name))

    def copy(self, source: Path, target: Path, *, at: Revision | Snapshot | None = None, exclusive: bool = False, exact: bool = False) -> Node:
        """Copies a file or directory with its attributes, and makes missing directories. No content is read or stored.

        at is the revision or snapshot that has the original. Files that are at the copy's paths are overwritten,
        and others stay. As in a write, they keep those of a program's attributes that the original lacks.
        exclusive requires that the target is free. exact removes what the original lacks, so that the target equals it.

        If a file and a directory are in each other's way, it commits the rest and then raises an Error with the code
        other_kind. A transaction's copy makes all of its changes or none.
        """
        with tree_path(source) as name:
            handle, flags = self._wait_for_transactions(self._writable()), copy_flags(exclusive, exact)
            with self._snapshot_handle(at) as originals:
                return cast(Node, self._call_untimed(handle, c.db_copy, name, text(os.fspath(target), "target"), originals, flags))

    def restore(self, path: Path, at: Revision | Snapshot, *, exact: bool = False) -> Restored:
        """Gives a file or directory the content and attributes that it had at a revision, as a new commit.

        Files and attributes that were added since then stay, unless exact is true.
        Without exact, a file and a directory may be in each other's way. It then commits the rest, and raises an Error
        with the code other_kind, whose report has the counts, and the paths that were left out in "conflicts".
        """
        with tree_path(path) as name:
            handle = self._wait_for_transactions(self._writable())
            with self._snapshot_handle(at) as then:
                return cast(Restored, self._call_untimed(handle, c.db_restore, name, then, EXACT if exact else 0))

    def diff(self, before: Revision | Snapshot, after: Revision | Snapshot | None = None, *, path: Path = "/") -> list[Difference]:
        """Returns what differs at and beneath a path between two revisions, in the order of the paths. after is by default the latest."""
        with tree_path(path) as name, self._snapshot_handle(before) as older, self._snapshot_handle(after) as newer:
            return cast("list[Difference]", self._call_untimed(self._live(), c.db_diff, name, older, newer))

    def log(self, path: Path = "/", *, before: int | None = None, limit: int | None = None) -> Iterator[LogEntry]:
        """Yields what has changed a path or anything beneath it, the newest first. An entry is a commit, or all commits of a command.

        It begins before the revision before, and ends after limit entries.
        """
        pages = LogPages(before, limit)
        while pages.size:
            with tree_path(path) as name:
                page = pages.take(self._call_untimed(self._live(), c.db_log, name, pages.before, pages.size))
            yield from page

    def undo(self, revision: int | str, *, path: Path = "/", dry_run: bool = False) -> Outcome:
        """Takes back, by a new commit, what an entry of the log did at and beneath a path, and returns what it changed. Later work stays.

        revision is a number, or "latest" for the newest entry of log(path). A tag or a time is refused: restore goes back to those.
        It raises an Error with the code changed_since if a later commit has changed the same thing, or with nothing_to_undo.
        Nothing has changed then, and the error's report["conflicts"] has all paths. After the code partly_undone, call it again.

        With dry_run, it returns or raises the same, and changes nothing.
        """
        with tree_path(path) as name:
            if dry_run:
                return cast(Outcome, self._call_untimed(self._live(), c.db_take_back_dry_run, name, revision_text(revision)))
            handle = self._wait_for_transactions(self._writable())
            return cast(Outcome, self._call_untimed(handle, c.db_take_back, name, revision_text(revision)))

    def branch(self, source: Path, target: Path, *, tag: str | None = None) -> int:
        """Copies a directory for a later merge, and returns the revision. No content is read or stored.

        A tag records the branch, and is chosen if you name none. It raises FileExistsError if the target or the tag exists.
        """
        with tree_path(source) as name:
            handle = self._wait_for_transactions(self._writable())
            return cast(int, self._call_untimed(handle, c.db_branch, name, *branch_arguments(target, tag)))

    def merge(
        self, source: Path, target: Path, *, since: Revision | Snapshot | None = None, at: Revision | Snapshot | None = None,
        skip: Iterable[Path] = (), message: str = "", dry_run: bool = False,
    ) -> Merged:
        """Does to the directory target what was done to the branch source since its last merge, in one commit. Returns what it changed.

        at is the revision of the branch to merge, by default the latest. At the relative paths in skip, the target stays as it is.
        If both sides have changed the same thing, nothing changes, and it raises an Error with the code changed_since.
        Its report["conflicts"] has all relative paths, and report["details"] says what each side did.
        A target that cannot take the branch raises the code no_base or catch_up, whose message says what to do.

        The message describes the commit in the log. With dry_run, it returns or raises the same, and changes nothing.
        since names a revision to begin at, in place of the last merge. Such a merge is not remembered.
        """
        with tree_path(source) as name:
            handle = self._wait_for_transactions(self._writable())
            return cast(Merged, self._call_untimed(handle, c.db_merge, name, *self._merge_arguments(target, since, at, skip, dry_run, message)))

    def branches(self) -> list[Branch]:
        """Returns the branches in the order of their paths."""
        return cast("list[Branch]", self._call_untimed(self._live(), c.db_branches))

    def delete_branch(self, path: Path, *, force: bool = False) -> None:
        """Removes a branch's directory and its tag. Without force, unmerged changes raise an Error with the code unmerged."""
        with tree_path(path) as name:
            self._call_untimed(self._wait_for_transactions(self._writable()), c.db_delete_branch, name, FORCE if force else 0)

    def changes(self, after: Revision, path: Path = "/", *, timeout: float | None = None) -> News:
        """Waits until any process has changed something at or beneath a path, after a revision.

        Pass the result's "revision" to the next call. After timeout seconds its "commits" are empty.
        An Error with the code forgotten says that changes were missed, since their revisions are gone.
        """
        limit = seconds(timeout, "timeout")
        wait = -1 if limit is None else milliseconds(limit)
        with tree_path(path) as name:
            return cast(News, self._call_untimed(self._live(), c.db_changes, name, self._revision(after), wait))

    def forget(
        self, *, keep_last: int = 0, keep_hourly: int = 0, keep_daily: int = 0, keep_weekly: int = 0,
        keep_monthly: int = 0, keep_yearly: int = 0, keep_within: timedelta | str | None = None,
        unnamed: bool = False, dry_run: bool = False, end_series: str | Sequence[str] | None = None,
    ) -> Report:
        """Drops for good the revisions that no rule keeps, and the content that only they had. `compact` then frees the space.

        The latest revision and tagged ones always stay. The rules count runs: a run is one commit, or all commits of one import.
        They apply to each series by itself, such as the imports of one folder into one directory. A count of -1 keeps all.

        Args:
            keep_last: Keeps so many of the newest runs.
            keep_hourly: Keeps the last run of each of so many hours.
            keep_daily: The same for days, in the local time zone.
            keep_weekly: The same for weeks, which begin on Monday.
            keep_monthly: The same for months.
            keep_yearly: The same for years.
            keep_within: Keeps every state of a recent time, such as "30d".
            unnamed: Also frees the content of a put or upload that never got a path.
            dry_run: Only reports.
            end_series: The ids of series to end first, so that their last runs can expire.

        Returns:
            The numbers of revisions "kept" and "forgotten", and what went: "versions", "payloads", "payloadBytes", "chunks"
            and "chunkBytes". If there are "series", each has its "id" and "destination", and counts its "runs" and those "kept".

        Raises:
            ValueError: There is no rule.
            Error: With the code "incomplete" and the report, after the work is done, if a directory has more than seven series
                of one run, which cannot expire. Give its imports the option "series".
        """
        options = _without_none(
            keepLast=keep_last, keepHourly=keep_hourly, keepDaily=keep_daily, keepWeekly=keep_weekly,
            keepMonthly=keep_monthly, keepYearly=keep_yearly, keepWithin=_duration(keep_within),
            unnamed=unnamed, dryRun=dry_run, endSeries=[end_series] if isinstance(end_series, str) else end_series,
        )
        with document(options) as given:
            handle = self._upload_handle() if dry_run else self._wait_for_transactions(self._writer())
            return cast(Report, self._call_untimed(handle, c.db_forget, given))

    def set_retention(
        self, *, keep_last: int = 0, keep_hourly: int = 0, keep_daily: int = 0, keep_weekly: int = 0,
        keep_monthly: int = 0, keep_yearly: int = 0, keep_within: timedelta | str | None = None, unnamed: bool = False,
    ) -> None:
        """Stores the policy that the option maintain applies. Storing the same one again makes no commit.

        keep_last, keep_hourly, keep_daily, keep_weekly, keep_monthly, keep_yearly, keep_within and unnamed are the rules of `forget`.
        Without keep_within, maintain also keeps every state of the last day.
        """
        policy = _without_none(
            keepLast=keep_last, keepHourly=keep_hourly, keepDaily=keep_daily, keepWeekly=keep_weekly,
            keepMonthly=keep_monthly, keepYearly=keep_yearly, keepWithin=_duration(keep_within), unnamed=unnamed,
        )
        with document(policy) as given:
            self._write(self._writable(), c.db_set_retention, given)

    def retention(self) -> Report | None:
        """Returns the stored policy, such as {"keepWithin": "30d"}, or None."""
        return cast("Report | None", self._ask(c.db_retention, self._live()))

    def remove_retention(self) -> None:
        """Removes the stored policy, if there is one."""
        self._write(self._writable(), c.db_remove_retention)

    def erase(self, path: Path, *, missing_ok: bool = False, dry_run: bool = False, compact: bool = True) -> Erased:
        """Removes a file or directory from every revision, and its bytes from the database's file. That cannot be undone.

        The result's "stays" says what is left, and why. If data stays in another file, the erase does the rest, and then raises
        an `Error` with the code "incomplete" and that result as its report.

        Args:
            path: It is taken literally, without wildcards. It may have been removed already.
            missing_ok: Accepts a path that no revision has, and still wipes what an expiry or an earlier erase has left.
            dry_run: Only reports.
            compact: False leaves the bytes to the next `compact`, which is faster for many erases in a row.
        """
        options = {"ifExists": missing_ok, "dryRun": dry_run, "noCompact": not compact}
        with tree_path(path) as name, document(options) as given:
            handle = self._live() if dry_run else self._wait_for_transactions(self._writable())
            return cast(Erased, self._call_untimed(handle, c.db_erase, name, given))

    def compact(self) -> Report:
        """Wipes forgotten bytes, and gives free space back to the file system. Other writes wait while it rewrites the tables.

        Returns the file's length as "sizeBefore" and "sizeAfter", and its use of the disk as "storedBefore" and "storedAfter",
        all in bytes. "waiting" says that a reader has kept some space for the next time.

        For a URL, it also deletes from the bucket what was forgotten more than a day ago, and reports those bytes as "bucketFreed".
        """
        return cast(Report, self._call_untimed(self._wait_for_transactions(self._writer()), c.db_compact))

    def keys(self) -> list[Key]:
        """Returns the keys that open the file; a plain one has none."""
        return cast("list[Key]", self._ask(c.db_keys, self._live()))

    def add_passphrase(self, passphrase: str, label: str = "") -> Key:
        """Lets a further passphrase open an encrypted file, which can have ten keys. label is a note that `keys` shows."""
        return cast(Key, self._ask(c.db_add_passphrase, self._writer(), text(passphrase, "passphrase"), text(label, "label")))

    def add_recipient(self, recipient: str) -> Key:
        """Lets the identity of a public key of age open an encrypted file, which can have ten keys."""
        return cast(Key, self._ask(c.db_add_recipient, self._writer(), text(recipient, "recipient")))

    def remove_key(self, number: int) -> None:
        """Removes a key by its "number", unless it is the last. Whoever had the key may have kept what decrypts the file."""
        self._ask(c.db_remove_key, self._writer(), integer(number, "number", 32))

    def info(self) -> Report:
        """Describes the database.

        - "path", "format", "identity", "compression" and "fileSize" describe its file. "fastCommits" is there if that is on.
        - "lastRevision" is the newest commit. "files" and "directories" count the nodes.
        - "payloads" and "payloadBytes" count the different contents, and "chunks" and "chunkBytes" their different pieces.
        - "storedBytes" is the size of those pieces after compression, for a URL in its bucket.
        - "attributeIndex" and "elementIndex" say whether the file has those indexes for queries.
        """
        return cast(Report, self._ask(c.db_info, self._live()))

    def hold_writes(self, cancel: Cancel | None = None) -> Hold:
        """Refuses all writes until the result is closed, so that the file can be copied: `with db.hold_writes():`.

        Writes raise an Error with the code writes_held meanwhile. cancel ends the wait for earlier writes.
        """
        return Hold(self._writer(), cancel._handle if cancel else 0)

    def snapshot(self) -> Snapshot:
        """Returns the tree as it is now. Later writes do not change it. Use it in a with statement."""
        if self._reads_by_snapshot:
            return self.as_of("latest")
        return Snapshot(new_handle(c.db_snapshot, self._live()), self)

    def as_of(self, revision: Revision) -> Snapshot:
        """Returns the tree at a revision: a number, "latest", a tag, or a time for the last commit by then.

        A time is a datetime, a date or text such as "2 days ago". Without a zone it is local.
        """
        name = name_of(revision)
        if self._has_bucket and not isinstance(name, int):
            with Waits(self._live(), None) as waits:
                return Snapshot(waits.begin(c.db_as_of_name, name, None, undo=c.snapshot_release), self)
        handle = self._live()
        return self._patiently(lambda: Snapshot(new_handle(c.db_as_of if isinstance(name, int) else c.db_as_of_name, handle, name), self))

    def _revision(self, revision: Revision) -> int:
        name = name_of(revision)
        return name if isinstance(name, int) else self._patiently(partial(number, c.db_find_revision, self._live(), name))

    def set_tag(self, name: str, revision: Revision = "latest") -> None:
        """Names a revision, which forget then keeps. A tag that exists is moved."""
        handle = self._writable()
        with self.as_of(revision) as kept:  # the snapshot pins the revision until the tag does
            self._write(handle, c.db_set_tag, text(name, "name"), kept.revision())

    def remove_tag(self, name: str) -> None:
        """Removes a tag. Its revision stays until it is forgotten."""
        self._write(self._writable(), c.db_remove_tag, text(name, "name"))

    def tags(self) -> list[Tag]:
        """Returns the tags in the order of their names."""
        return cast("list[Tag]", self._ask(c.db_tags, self._live()))

    def backup(self, path: Path, progress: OnProgress = None, cancel: Cancel | None = None) -> None:
        """Copies the database to a new file, while others read and write.

        The path must not exist, and a failure leaves no file. progress and cancel are as for `import_`.
        """
        arguments = self._live(), local_path(path)
        self._watch(progress, None, cancel).run(c.db_backup, *arguments)

    def check(self, progress: OnProgress = None, problem: OnProblem = None, cancel: Cancel | None = None) -> Report:
        """Verifies the whole file. Damage is in the report, and raises nothing.

        The report counts the problems in "damaged", and has the first 1000 as text in "problems". It counts what was verified
        in "chunks", "bytes", "payloads", "nodes", "versions" and "transactions". progress, problem and cancel are as for `import_`.
        """
        self._refuse_in_callback("check")
        handle = self._live()
        return cast(Report, self._watch(progress, problem, cancel).run(c.db_check, handle))

    def import_(
        self, path: Path, into: Place = 0, options: Request = None,
        progress: OnProgress = None, problem: OnProblem = None, cancel: Cancel | None = None,
    ) -> Report:
        """Copies a directory of the operating system into the database. After an interruption, call it again.

        Up to 16,384 changes are one commit, however large the files are.

        Args:
            path: The local directory.
            into: A directory's path, which is made if it is missing, or its entity. The default is the root.
            options: A dict. "exclude" has patterns as in gitignore. "delete" removes what the source lacks,
                and "deleteExcluded" also what is excluded. "allowEmpty" says that a source without files is no mistake.
                "strict" also refuses a directory that another host imports into, which is otherwise listed in the report's "warnings".
                "workers" is the number of files at a time, and "host" names this machine. "series" names the job, so that
                its backups can expire although its path or host changes. "followLinks" stores the targets of symbolic links,
                as a model in the cache of Hugging Face needs. "message" describes the commit, and "attributes" are set on the directory.
            progress: Is called with a `Progress` now and then. It stops the call by returning False, or by raising.
            problem: Is called with a path, whether that was only skipped, and the Error. It can stop the call too.
            cancel: Stops the call from another thread.

        Returns:
            The numbers of "directories", "files" and "bytes", and of the files "created", "updated", "unchanged", "skipped" and "failed".
            "moved", "removed", "excluded" and "outsideLinks", the links that lead out of the source, are there unless they are 0.
            "problems" has the first 1000 that failed or were skipped, each with "path", "error" and "skipped".

        Raises:
            Error: With the code "incomplete" and the report, if a file has failed. All others are stored.
        """
        source = local_path(path)
        watch = self._watch(progress, problem, cancel)
        with document(options) as given, Bound(self._wait_for_transactions(self._writable())) as bound:
            if is_path(into):
                report = watch.run(c.db_import_path, bound._handle, source, text(os.fspath(cast(Path, into)), "into"), given)
            else:
                report = watch.run(c.db_import, bound._handle, source, integer(cast(int, into), "into"), given)
        return cast(Report, bound.with_commit(report))


class LogPages:
    """The arguments of the calls of stardust_db_log that read a log. Each call asks for more than the last."""

    def __init__(self, before: int | None, limit: int | None) -> None:
        self._left = _checked_limit(limit)
        self.before = integer(before or 0, "before")
        self.size = min(self._left, 32)  # the size of the next page; 0 after the last

    def take(self, page: list[LogEntry]) -> list[LogEntry]:
        self._left -= len(page)
        self.size = min(self._left, 4 * self.size, 2048) if len(page) == self.size else 0
        self.before = page[-1]["revision"] if page else 0
        return page


def copy_flags(exclusive: bool, exact: bool) -> int:
    return (EXCLUSIVE if exclusive else 0) | (EXACT if exact else 0)


def revision_text(revision: Revision) -> bytes:
    """Returns a revision's name or number as a C string."""
    name = name_of(revision)
    return b"%d" % name if isinstance(name, int) else name


def _without_none(**members: object) -> dict[str, object]:
    return {name: value for name, value in members.items() if value is not None}


def _duration(length: timedelta | str | None) -> str | None:
    return f"{length // timedelta(microseconds=1)}us" if isinstance(length, timedelta) else length
