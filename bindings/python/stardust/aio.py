"""Stardust for asyncio.

    async with stardust.aio.connect("shop.stardust", shared=True) as db:
        async with db.transaction(exclusive=True) as tx:
            await tx.write_text("/next", "1")

The calls have the options and errors of `stardust.Database` and `stardust.Transaction`. None blocks the loop,
and waiting for a turn takes no thread. A task that is cancelled frees its turn. Its write is made whole or not at all.
"""

from __future__ import annotations

import asyncio
import os
from collections.abc import AsyncGenerator, AsyncIterable, AsyncIterator, Callable, Iterable, Iterator, Mapping, Sequence
from contextlib import AbstractContextManager, asynccontextmanager, contextmanager, nullcontext
from itertools import islice
from typing import (
    Any,
    Unpack,
    cast,
)

from . import _database, _pool, _raw, _snapshot, _transaction
from ._awaiting import as_job, in_thread
from ._calls import as_bytes, conditions, expected, milliseconds, patch_document, text, tree_path, with_attributes, write_options
from ._errors import canceled, invalid
from ._find import Kind, QueryOptions, Search, facet_pairs, find_arguments
from ._library import APPEND, DIRECTORY, EXACT, EXCLUSIVE, FORCE, RECURSIVE, SHARED, c
from ._opening import seconds
from ._stream import PIECE, Stream
from ._transaction import branch_arguments
from ._types import (
    Attributes,
    Branch,
    Bytes,
    Difference,
    Facet,
    Filter,
    LogEntry,
    Match,
    Merged,
    NewAttributes,
    News,
    Node,
    Outcome,
    Path,
    Report,
    Restored,
    Revision,
    Stat,
    Version,
    WriteOptions,
)
from ._view import removals_of_task, this_thread
from ._waits import Undo, Waits

__all__ = ["Database", "File", "Snapshot", "Transaction", "connect"]

_FLAGS = {"wb": 0, "xb": EXCLUSIVE, "ab": APPEND | SHARED}
_READ_SIZE = 256 << 10  # bytes that an iteration yields at a time
_PAGE = 1000  # nodes that a thread fetches at a time

_Reader = _snapshot.View | _transaction.Transaction


class File:
    """A binary file that is read, or written from start to end. Iteration yields its bytes in pieces.

    Concurrent calls run in their order. A cancelled read takes no bytes. After a cancelled write, the file cannot be stored.
    """

    def __init__(self, stream: Stream) -> None:
        self._stream = stream
        self._lock = asyncio.Lock()

    async def read(self, size: int = -1) -> bytes:
        """Returns up to size bytes, and by default all that are left."""
        async with self._lock:
            return await in_thread(self._stream.read, size, undo=lambda data: self._stream.seek(-len(data), os.SEEK_CUR))

    async def seek(self, offset: int, whence: int = os.SEEK_SET) -> int:
        """Moves the position of a file that is read, and returns it. whence is os.SEEK_SET, os.SEEK_CUR or os.SEEK_END."""
        if self._stream.writable():
            raise invalid("a file of stardust.aio is written from start to end")
        async with self._lock:
            return await in_thread(self._stream.seek, offset, whence)

    def __aiter__(self) -> File:
        return self

    async def __anext__(self) -> bytes:
        piece = await self.read(_READ_SIZE)
        if not piece:
            raise StopAsyncIteration
        return piece

    async def write(self, data: Bytes) -> int:
        """Adds all of some bytes to the file, and returns their number."""
        whole = as_bytes(data)
        try:
            async with self._lock:
                for start in range(0, len(whole), PIECE):
                    piece = whole[start:start + PIECE]
                    await self._call(c.stream_write, piece, len(piece))
        except asyncio.CancelledError:
            if self._stream._waits:  # cancel the upload, or the file would be stored with a gap
                self._stream._waits.cancel()
            raise
        return len(whole)

    async def _finish(self) -> Any:
        async with self._lock:
            return await self._call(c.stream_finish)

    async def _call(self, function: Callable[..., int], *arguments: object) -> Any:
        handle, waits = self._stream._live(), self._stream._waits
        if not waits:
            raise invalid("the file is open for reading")
        return await as_job(waits, function, handle, *arguments)


class _View[Sync: (_database.Database, _snapshot.Snapshot, _transaction.Transaction)]:
    """The reads by path. sync is the blocking object, which has all other calls."""

    def __init__(self, sync: Sync) -> None:
        self.sync: Sync = sync

    async def _reader(self) -> AbstractContextManager[_Reader]:
        """Returns a context manager for a view of the latest state, whose reads do not wait for a bucket."""
        return nullcontext(self.sync)

    async def _read[T](self, read: Callable[[_Reader], T], undo: Undo | None = None) -> T:
        with await self._reader() as view:
            return await in_thread(read, view, undo=undo)

    async def read_bytes(self, path: Path) -> bytes:
        """Returns a file's whole content."""
        return await self._read(lambda view: view.read_bytes(path))

    async def read_text(self, path: Path, encoding: str | None = None, errors: str | None = None) -> str:
        """Returns a file's whole text. The encoding is UTF-8 by default."""
        return await self._read(lambda view: view.read_text(path, encoding, errors))

    async def read_version(self, path: Path) -> tuple[bytes, int]:
        """Returns a file's content, and the revision that a write which depends on it should expect."""
        return await self._read(lambda view: view.read_version(path))

    async def stat(self, path: Path) -> Stat:
        """Returns the kind, size, revision and time of a file or directory."""
        return await self._read(lambda view: view.stat(path))

    async def readlink(self, path: Path) -> str:
        """Returns the target of a symbolic link."""
        return await self._read(lambda view: view.readlink(path))

    async def exists(self, path: Path) -> bool:
        """Reports whether a path names a file or directory."""
        return await self._read(lambda view: view.exists(path))

    async def isfile(self, path: Path) -> bool:
        """Reports whether a path names a file."""
        return await self._read(lambda view: view.isfile(path))

    async def isdir(self, path: Path) -> bool:
        """Reports whether a path names a directory."""
        return await self._read(lambda view: view.isdir(path))

    async def attributes(self, path: Path) -> Attributes:
        """Returns all attributes of a file or directory."""
        return await self._read(lambda view: view.attributes(path))

    async def listdir(self, path: Path = "/", *, after: str = "", limit: int | None = None) -> list[str]:
        """Returns the sorted names in a directory: at most limit names, behind the name after."""
        return await self._read(lambda view: view.listdir(path, after=after, limit=limit))

    async def scandir(self, path: Path = "/", *, after: str = "", limit: int | None = None) -> AsyncIterator[Node]:
        """Yields a directory's nodes in the order of their names: at most limit nodes, behind the name after."""
        with await self._reader() as view:
            nodes = view.scandir(path, after=after, limit=limit)
            while True:
                page = await in_thread(lambda: list(islice(nodes, _PAGE)))
                for node in page:
                    yield node
                if len(page) < _PAGE:
                    return

    async def find(
        self, path: Path = "/", filter: Filter = None, *, order_by: str | None = None, limit: int | None = None, after: str | None = None,
        where: str | Sequence[str] | None = None, name: str | None = None, iname: str | None = None, path_pattern: str | None = None,
        kind: Kind | None = None, min_size: int | None = None, max_size: int | None = None,
        digest: str | Mapping[str, str] | None = None, since: int | None = None, omit_attributes: bool | None = None,
        select: str | Sequence[str] | None = None, deleted: bool = False,
    ) -> AsyncIterator[Match]:
        """Yields the nodes at and beneath a path whose attributes match a filter. `stardust.Database.find` has the options.

            async for match in db.find("/docs", {"owner": "ada"}, order_by="-year", limit=50):
                print(match["path"])
        """
        arguments = find_arguments(
            filter, order_by=order_by, limit=limit, after=after, where=where, name=name, iname=iname, path_pattern=path_pattern,
            kind=kind, min_size=min_size, max_size=max_size, digest=digest, since=since, omit_attributes=omit_attributes, select=select,
            deleted=deleted or None,
        )
        with tree_path(path) as top:
            search = await self._search(top, *arguments)
        with search:
            while not search.is_done:
                for match in await in_thread(search.next_page):
                    yield match

    async def _search(self, *arguments: bytes | None) -> Search:
        return await in_thread(self.sync._search, *arguments, undo=Search.close)

    async def count(self, path: Path = "/", filter: Filter = None, **options: Unpack[QueryOptions]) -> int:
        """Returns the number of all nodes that find would yield. It takes the keywords of find, and ignores order_by and limit."""
        arguments = find_arguments(filter, **options)
        with tree_path(path) as top, Waits(0, None) as waits:
            view = await in_thread(self.sync._live)
            return cast(int, await as_job(waits, c.count, view, top, *arguments, *waits.job_arguments(), None))

    async def facets(self, attribute: str, path: Path = "/", filter: Filter = None, **options: Unpack[QueryOptions]) -> list[Facet]:
        """Returns an attribute's values among the matches of find, as pairs of a value and its count, the commonest first.

        It takes the keywords of find, but limit is the number of values: by default and at most 1000.
        """
        arguments = find_arguments(filter, **options)
        with tree_path(path) as top, Waits(0, None) as waits:
            view = await in_thread(self.sync._live)
            return facet_pairs(await as_job(waits, c.facets, view, text(attribute, "attribute"), top, *arguments, *waits.job_arguments()))

    async def walk(self, top: Path = "/") -> AsyncIterator[tuple[str, list[str], list[str]]]:
        """Yields what os.walk does, from the top down. All is of one revision, without what the task has removed since."""
        removed = removals_of_task()
        steps = (step for step in self.sync._walk(top, removed) if not self.sync._is_gone(step[0], removed))
        while True:
            step = await in_thread(lambda: next(steps, None))
            if not step:
                return
            yield step

    @asynccontextmanager
    async def open(
        self, path: Path, mode: str = "rb", *, expected_revision: int = 0, expected_entity: int = 0, attributes: NewAttributes = None,
    ) -> AsyncGenerator[File]:
        """Opens a file with the mode rb, wb, xb or ab. The end of the async with stores it, and an exception drops it."""
        if mode != "rb":
            async with self._create(path, mode, expected_revision, expected_entity, attributes) as file:
                yield file
                await self._store(file)
            return
        if expected_revision or expected_entity or attributes is not None:
            raise invalid("expected_revision and attributes are for a file that is written")
        stream = await self._read(lambda view: view._open_file(path), undo=Stream.close)
        try:
            yield File(stream)
        finally:
            await in_thread(stream.close)

    @asynccontextmanager
    async def _create(self, path: Path, mode: str, revision: int, entity: int, attributes: NewAttributes) -> AsyncGenerator[File]:
        with self._edit(path) as name:
            if mode not in _FLAGS:
                raise invalid(f"mode {mode!r}: it must be rb, wb, xb or ab; for text, use read_text and write_text")
            upload = await self._create_file(name, _FLAGS[mode], write_options(revision, entity, attributes))
        upload.path, upload.has_changes = path, True
        with tree_path(path):
            try:
                yield File(upload)
            finally:
                await in_thread(upload.discard)

    def _edit(self, path: Path) -> AbstractContextManager[bytes]:
        return tree_path(path)

    async def _create_file(self, name: bytes, flags: int, options: WriteOptions) -> _raw.Upload:
        return await in_thread(self.sync._create_file, name, flags, options, undo=_raw.Upload.discard)

    async def _store(self, file: File) -> Node:
        await in_thread(self.sync._before_write)
        return cast(Node, await file._finish())

    async def _write_file(self, path: Path, data: Bytes, revision: int, entity: int, exclusive: bool, attributes: NewAttributes) -> Node:
        async with self._create(path, "xb" if exclusive else "wb", revision, entity, attributes) as file:
            await file.write(data)
            return cast(Node, await file._finish())


class Snapshot(_View[_snapshot.Snapshot]):
    """The tree at a revision."""


def _sync_state[T](at: T | Snapshot) -> T | _snapshot.Snapshot:
    return at.sync if isinstance(at, Snapshot) else at


class Transaction(_View[_transaction.Transaction]):
    """Edits that the end of an async with commits as one revision. An exception or a cancellation drops them all."""

    @property
    def revision(self) -> int:
        """The number of the commit, once that is made. It is 0 if nothing changed."""
        return self.sync.revision

    @contextmanager
    def _edit(self, path: Path) -> Iterator[bytes]:
        try:
            with self.sync._edit(path) as name:
                yield name
        except asyncio.CancelledError:  # the commit must not raise CancelledError: that would pass for a silent cancellation of its task
            self.sync._fail(canceled("an edit was cancelled, so the transaction has changed nothing"))
            raise

    async def commit(self) -> int:
        """Commits now, and returns the revision."""
        self.sync._is_ending = True
        try:
            await in_thread(self.sync._before_commit)
            self.sync.revision = await as_job(self.sync._waits, c.batch_commit, self.sync._live(), None)
        finally:
            await self.close()
        return self.revision

    async def close(self) -> None:
        """Drops the edits, unless they are committed."""
        self.sync._is_ending = True
        if self.sync._handle:
            self.sync._waits.cancel()  # releases the write lock at once
            await in_thread(self.sync.close)

    async def write_bytes(
        self, path: Path, data: Bytes,
        *, expected_revision: int = 0, expected_entity: int = 0, exclusive: bool = False, attributes: NewAttributes = None,
    ) -> None:
        """Stores a file, with missing directories. It takes the keywords of the writes of `stardust.Database`."""
        with self._edit(path):
            await self._write_file(path, data, expected_revision, expected_entity, exclusive, attributes)

    async def write_text(
        self, path: Path, data: str, encoding: str | None = None, errors: str | None = None,
        *, expected_revision: int = 0, expected_entity: int = 0, exclusive: bool = False, attributes: NewAttributes = None,
    ) -> None:
        """Stores text as a file, with missing directories. The encoding is UTF-8 by default."""
        with self._edit(path):
            encoded = str.encode(data, encoding or "utf-8", errors or "strict")
            await self._write_file(path, encoded, expected_revision, expected_entity, exclusive, attributes)

    async def write_published(
        self, path: Path, digest: str | Mapping[str, str],
        *, expected_revision: int = 0, expected_entity: int = 0, exclusive: bool = False, attributes: NewAttributes = None,
    ) -> None:
        """Stores a file whose content the database has. digest is the "digest" of a put or a file, or its digits."""
        await in_thread(
            self.sync.write_published, path, digest, expected_revision=expected_revision, expected_entity=expected_entity, exclusive=exclusive,
            attributes=attributes,
        )

    async def copy(self, source: Path, target: Path, *, at: Revision | Snapshot | None = None, exclusive: bool = False) -> None:
        """Copies a file or directory with its attributes. Without the revision at, the original is as this transaction sees it."""
        await in_thread(self.sync.copy, source, target, at=_sync_state(at), exclusive=exclusive)

    async def branch(self, source: Path, target: Path, *, tag: str | None = None) -> None:
        """Adds the edits of Database.branch. If the transaction has edited the source, it cannot go on to edit the branch."""
        with self._edit(source) as name:
            await as_job(self.sync._waits, c.batch_branch, self.sync._live(), name, *branch_arguments(target, tag))

    async def branches(self) -> list[Branch]:
        """Returns the branches as this transaction sees them."""
        return await in_thread(self.sync.branches)

    async def delete_branch(self, path: Path, *, force: bool = False) -> None:
        """Adds the edits of Database.delete_branch. The transaction's own merges count."""
        with self._edit(path) as name:
            await as_job(self.sync._waits, c.batch_delete_branch, self.sync._live(), name, FORCE if force else 0)

    async def merge(
        self, source: Path, target: Path, *, since: Revision | Snapshot | None = None, at: Revision | Snapshot | None = None,
        skip: Iterable[Path] = (), dry_run: bool = False,
    ) -> Merged:
        """Adds the edits of Database.merge. Conflicts raise, but do not end the transaction: merge again with their paths in skip."""
        with self._edit(source) as name:
            arguments = self.sync._database._merge_arguments(target, _sync_state(since), _sync_state(at), skip, dry_run)
            return cast(Merged, await as_job(self.sync._waits, c.batch_merge, self.sync._live(), name, *arguments))

    async def mkdir(self, path: Path, *, parents: bool = False, exist_ok: bool = False) -> None:
        """Makes a directory. parents also makes the missing ones above it. exist_ok accepts one that exists."""
        await in_thread(self.sync.mkdir, path, parents=parents, exist_ok=exist_ok)

    async def makedirs(self, path: Path, *, exist_ok: bool = False) -> None:
        """Makes a directory and the missing ones above it. exist_ok accepts one that exists."""
        await self.mkdir(path, parents=True, exist_ok=exist_ok)

    async def rename(self, source: Path, target: Path, *, expected_revision: int = 0, exclusive: bool = False) -> None:
        """Moves a file or directory as os.replace does. exclusive requires that the target is free."""
        await in_thread(self.sync.rename, source, target, expected_revision=expected_revision, exclusive=exclusive)

    async def remove(self, path: Path, *, expected_revision: int = 0, expected_entity: int = 0, missing_ok: bool = False) -> None:
        """Removes a file. missing_ok accepts a path that does not exist."""
        await in_thread(self.sync._remove, path, 0, expected_revision, expected_entity, missing_ok)

    async def rmdir(self, path: Path, *, expected_revision: int = 0, expected_entity: int = 0, missing_ok: bool = False) -> None:
        """Removes an empty directory. missing_ok accepts a path that does not exist."""
        await in_thread(self.sync._remove, path, DIRECTORY, expected_revision, expected_entity, missing_ok)

    async def rmtree(self, path: Path, *, expected_revision: int = 0, expected_entity: int = 0, missing_ok: bool = False) -> None:
        """Removes a directory and all that is in it. missing_ok accepts a path that does not exist."""
        await in_thread(self.sync._remove, path, DIRECTORY | RECURSIVE, expected_revision, expected_entity, missing_ok)

    async def patch(self, path: Path, patch: Mapping[str, Any] | str, expected_revision: int = 0) -> None:
        """Changes a node's attributes: None removes a member, dictionaries merge, and anything else replaces."""
        await in_thread(self.sync.patch, path, patch, expected_revision)

    async def require(self, path: Path, revision: int) -> None:
        """Refuses the transaction unless a node still has a revision, as for a file that was only read."""
        await in_thread(self.sync.require, path, revision)

    async def require_free(self, path: Path) -> None:
        """Refuses the transaction if anything has a path."""
        await in_thread(self.sync.require_free, path)


class Database(_View[_database.Database]):
    """An open database, for the tasks of any loop. `connect` returns one.

    Its calls have the options and errors of `stardust.Database`. `sync` is that blocking object, which has all other calls.
    """

    def __init__(self, sync: _database.Database) -> None:
        if not isinstance(sync, _database.Database):
            raise TypeError(f"sync must be a stardust.Database, not {type(sync).__name__}; to open a file, use stardust.aio.connect")
        super().__init__(sync)

    async def close(self) -> None:
        """Closes the database, and raises as `stardust.Database.close` does. A second call does nothing."""
        await in_thread(self.sync.close)

    @asynccontextmanager
    async def transaction(self, *, exclusive: bool = False, timeout: float | None = None, message: str = "") -> AsyncGenerator[Transaction]:
        """Begins edits that become one revision. It belongs to its task, and to the tasks that this starts meanwhile."""
        sync = await in_thread(self.sync._new_transaction, exclusive, timeout, message)
        sync._is_async = True
        transaction = Transaction(sync)
        sync.__enter__()  # before the wait: a blocking write on this thread would queue behind the transaction, and must raise
        try:
            if exclusive:
                await _pool.find()
                with sync._awaiting_turn(timeout) as limit:
                    sync._handle = await as_job(sync._waits, c.db_batch_exclusive, sync._waits.bound(), 0, limit, None, undo=c.batch_release)
            else:
                await in_thread(sync._begin)
            yield transaction
            if sync._is_unfinished():
                await transaction.commit()
        finally:
            sync._leave()
            await transaction.close()

    async def _reader(self) -> AbstractContextManager[_Reader]:
        if self.sync._is_consistent:
            return await self._as_of("latest")
        return nullcontext(self.sync)

    async def _search(self, *arguments: bytes | None) -> Search:
        if not self.sync._is_consistent:
            return await super()._search(*arguments)
        search = Search(self.sync)
        search._handle = await self._call_untimed(await in_thread(self.sync._live), c.find, *arguments, None, undo=c.search_release)
        return search

    async def _call_untimed(self, database: int, function: Callable[..., int], *arguments: object, undo: Undo | None = None) -> Any:
        """Makes a call that write_timeout does not end."""
        with Waits(database, None) as waits:
            return await as_job(waits, function, waits.bound(), *arguments, undo=undo)

    async def _wait_for_transactions(self) -> int:
        """Returns the handle for a long write, once the transactions before it have ended. write_timeout limits that wait."""
        handle = await in_thread(self.sync._writable)
        if self.sync._opening.write_timeout is not None:
            async with self.transaction(exclusive=True) as transaction:
                await transaction.close()
        return handle

    @asynccontextmanager
    async def _snapshot_handle(self, at: Revision | Snapshot | None) -> AsyncGenerator[int]:
        """Yields the handle of a snapshot of a revision, or 0 for None."""
        if at is None:
            yield 0
            return
        with await self._as_of(self.sync._revision_of(_sync_state(at))) as snapshot:
            yield snapshot._live()

    async def _as_of(self, revision: Revision) -> _snapshot.Snapshot:
        name = _snapshot.name_of(revision)
        if not self.sync._has_bucket or isinstance(name, int):
            return await in_thread(self.sync.as_of, revision, undo=_snapshot.Snapshot.close)
        database = self.sync._handle or await in_thread(self.sync._live)
        return _snapshot.Snapshot(await self._call_untimed(database, c.db_as_of_name, name, None, undo=c.snapshot_release), self.sync)

    async def _create_file(self, name: bytes, flags: int, options: WriteOptions) -> _raw.Upload:
        if not self.sync._has_bucket:
            return await super()._create_file(name, flags, options)
        waits = self.sync._waits(await in_thread(self.sync._writable))
        stream = await as_job(waits, c.db_create_file_with_attributes, waits.bound(), name, flags, *options, None, undo=c.stream_close)
        return self.sync._new_upload(stream, waits)

    async def _write_at_path(self, function: Callable[..., int], path: Path, *arguments: object) -> Any:
        with tree_path(path) as name, self.sync._waits(await in_thread(self.sync._writable)) as waits:
            return await as_job(waits, function, waits.bound(), name, *arguments)

    async def write_bytes(
        self, path: Path, data: Bytes,
        *, expected_revision: int = 0, expected_entity: int = 0, exclusive: bool = False, attributes: NewAttributes = None,
    ) -> Node:
        """Stores a file with its attributes and missing directories, in one commit, and returns it."""
        whole = as_bytes(data)
        if len(whole) > PIECE:
            return await self._write_file(path, whole, expected_revision, expected_entity, exclusive, attributes)
        options = write_options(expected_revision, expected_entity, attributes)
        return cast(Node, await self._write_at_path(c.db_write_file_with_attributes, path, whole, len(whole), EXCLUSIVE if exclusive else 0, *options))

    async def write_text(
        self, path: Path, data: str, encoding: str | None = None, errors: str | None = None,
        *, expected_revision: int = 0, expected_entity: int = 0, exclusive: bool = False, attributes: NewAttributes = None,
    ) -> Node:
        """Stores text as `write_bytes` stores bytes. The encoding is UTF-8 by default."""
        encoded = str.encode(data, encoding or "utf-8", errors or "strict")
        return await self.write_bytes(
            path, encoded, expected_revision=expected_revision, expected_entity=expected_entity, exclusive=exclusive, **with_attributes(attributes),
        )

    async def put(self, data: Bytes | AsyncIterable[bytes]) -> Report:
        """Stores bytes, or the pieces of a stream, without a name. It waits for no transaction.

        `Transaction.write_published` takes the result's "digest", and gives the content a path.
        """
        upload = await in_thread(self.sync.upload, undo=Stream.close)
        file = File(upload)
        try:
            if isinstance(data, AsyncIterable):
                async for piece in data:
                    await file.write(piece)
            else:
                await file.write(data)
            return cast(Report, await file._finish())
        finally:
            await in_thread(upload.close)

    async def mkdir(self, path: Path, *, parents: bool = False, exist_ok: bool = False) -> Node:
        """Makes a directory, and returns it. parents also makes the missing ones above it. exist_ok accepts one that exists."""
        return cast(Node, await self._write_at_path(c.db_make_directory, path, (RECURSIVE if parents else 0) | (0 if exist_ok else EXCLUSIVE)))

    async def makedirs(self, path: Path, *, exist_ok: bool = False) -> Node:
        """Makes a directory and the missing ones above it, and returns it. exist_ok accepts one that exists."""
        return await self.mkdir(path, parents=True, exist_ok=exist_ok)

    async def rename(self, source: Path, target: Path, *, expected_revision: int = 0, exclusive: bool = False) -> Node:
        """Moves a file or directory as os.replace does, and returns it. exclusive requires that the target is free."""
        this_thread.note_removal(source)
        with tree_path(target) as name:
            return cast(Node, await self._write_at_path(c.db_move_if, source, name, EXCLUSIVE if exclusive else 0, expected(expected_revision)))

    async def _remove(self, path: Path, flags: int, revision: int, entity: int) -> None:
        this_thread.note_removal(path)
        await self._write_at_path(c.db_remove_if_entity, path, flags, *conditions(revision, entity))

    async def remove(self, path: Path, *, expected_revision: int = 0, expected_entity: int = 0) -> None:
        """Removes a file. History keeps it."""
        await self._remove(path, 0, expected_revision, expected_entity)

    async def rmdir(self, path: Path, *, expected_revision: int = 0, expected_entity: int = 0) -> None:
        """Removes an empty directory."""
        await self._remove(path, DIRECTORY, expected_revision, expected_entity)

    async def rmtree(self, path: Path, *, expected_revision: int = 0, expected_entity: int = 0) -> None:
        """Removes a directory and all that is in it, in one commit."""
        await self._remove(path, DIRECTORY | RECURSIVE, expected_revision, expected_entity)

    async def patch(self, path: Path, patch: Mapping[str, Any] | str, expected_revision: int = 0) -> Attributes:
        """Changes a node's attributes, and returns them all. None removes a member, dictionaries merge, and anything else replaces."""
        with patch_document(patch) as given:
            return cast(Attributes, await self._write_at_path(c.db_patch_path, path, given, expected(expected_revision)))

    async def history(self, path: Path) -> list[Version]:
        """Returns the versions that a path had, the oldest first."""
        return await in_thread(self.sync.history, path)

    async def copy(self, source: Path, target: Path, *, at: Revision | Snapshot | None = None, exclusive: bool = False, exact: bool = False) -> Node:
        """Copies a file or directory with its attributes, as it is now or at a revision. See `stardust.Database.copy`."""
        with tree_path(source) as name:
            database, flags = await self._wait_for_transactions(), _database.copy_flags(exclusive, exact)
            async with self._snapshot_handle(at) as originals:
                return cast(Node, await self._call_untimed(database, c.db_copy, name, text(os.fspath(target), "target"), originals, flags, 0))

    async def restore(self, path: Path, at: Revision | Snapshot, *, exact: bool = False) -> Restored:
        """Gives a path the content and attributes that it had at a revision, as a new commit. See `stardust.Database.restore`."""
        with tree_path(path) as name:
            database = await self._wait_for_transactions()
            async with self._snapshot_handle(at) as then:
                return cast(Restored, await self._call_untimed(database, c.db_restore, name, then, EXACT if exact else 0, 0))

    async def diff(self, before: Revision | Snapshot, after: Revision | Snapshot | None = None, *, path: Path = "/") -> list[Difference]:
        """Returns what differs at and beneath a path between two revisions. after is by default the latest."""
        with tree_path(path) as name:
            async with self._snapshot_handle(before) as older, self._snapshot_handle(after) as newer:
                return cast("list[Difference]", await self._call_untimed(await in_thread(self.sync._live), c.db_diff, name, older, newer, 0))

    async def log(self, path: Path = "/", *, before: int | None = None, limit: int | None = None) -> AsyncIterator[LogEntry]:
        """Yields what has changed a path or anything beneath it, the newest first: at most limit entries, before a revision."""
        pages = _database.LogPages(before, limit)
        while pages.size:
            with tree_path(path) as name:
                page = pages.take(await self._call_untimed(await in_thread(self.sync._live), c.db_log, name, pages.before, pages.size, 0))
            for entry in page:
                yield entry

    async def undo(self, revision: int | str, *, path: Path = "/", dry_run: bool = False) -> Outcome:
        """Takes back what an entry of the log did at and beneath a path. Later work stays. See `stardust.Database.undo`."""
        with tree_path(path) as name:
            database = await (in_thread(self.sync._live) if dry_run else self._wait_for_transactions())
            call = c.db_take_back_dry_run if dry_run else c.db_take_back
            return cast(Outcome, await self._call_untimed(database, call, name, _database.revision_text(revision), 0))

    async def branch(self, source: Path, target: Path, *, tag: str | None = None) -> int:
        """Copies a directory for a later merge, and returns the revision. Neither the target nor a given tag may exist."""
        with tree_path(source) as name:
            return cast(int, await self._call_untimed(await self._wait_for_transactions(), c.db_branch, name, *branch_arguments(target, tag), 0))

    async def branches(self) -> list[Branch]:
        """Returns the branches in the order of their paths."""
        return cast("list[Branch]", await self._call_untimed(await in_thread(self.sync._live), c.db_branches, 0))

    async def delete_branch(self, path: Path, *, force: bool = False) -> None:
        """Removes a branch's directory and its tag. Without force, unmerged changes raise an Error with the code unmerged."""
        with tree_path(path) as name:
            await self._call_untimed(await self._wait_for_transactions(), c.db_delete_branch, name, FORCE if force else 0, 0)

    async def merge(
        self, source: Path, target: Path, *, since: Revision | Snapshot | None = None, at: Revision | Snapshot | None = None,
        skip: Iterable[Path] = (), message: str = "", dry_run: bool = False,
    ) -> Merged:
        """Does to the directory target what was done to the branch source since its last merge, in one commit.

        See `stardust.Database.merge` for at, skip, since, message and dry_run.
        After an Error with the code changed_since nothing has changed, and its report["conflicts"] has all relative paths.
        """
        with tree_path(source) as name:
            arguments = self.sync._merge_arguments(target, _sync_state(since), _sync_state(at), skip, dry_run, message)
            return cast(Merged, await self._call_untimed(await self._wait_for_transactions(), c.db_merge, name, *arguments, 0))

    def track_commits(self) -> AbstractContextManager[list[int]]:
        """Collects the revisions that this task, and the tasks that it starts, make in a plain with statement. undo takes each."""
        return self.sync.track_commits()

    async def changes(self, after: Revision, path: Path = "/", *, timeout: float | None = None) -> News:
        """Waits for commits at or beneath a path, after a revision. After timeout seconds, the result has no "commits"."""
        limit = seconds(timeout, "timeout")
        wait = -1 if limit is None else milliseconds(limit)
        if after == "latest" and self.sync._is_consistent:
            with await self._as_of(after) as latest:
                after = latest.revision()
        database, revision = await in_thread(lambda: (self.sync._live(), self.sync._revision(after)))
        with tree_path(path) as name:
            return cast(News, await self._call_untimed(database, c.db_changes, name, revision, wait, 0))

    @asynccontextmanager
    async def as_of(self, revision: Revision = "latest") -> AsyncGenerator[Snapshot]:
        """Gives an async with the tree at a revision: a number, "latest", a tag or a time."""
        with await self._as_of(revision) as snapshot:
            yield Snapshot(snapshot)


@asynccontextmanager
async def connect(path: Path, **options: Any) -> AsyncGenerator[Database]:
    """Opens a database for an async with. It takes the keywords of stardust.Database."""
    database = Database(await in_thread(_database.Database, path, undo=_database.Database.close, **options))
    try:
        yield database
    except BaseException as error:
        await in_thread(database.sync.__exit__, type(error), error)
        raise
    await database.close()
