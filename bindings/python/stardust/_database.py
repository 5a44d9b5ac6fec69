"""Databases and their snapshots."""

from __future__ import annotations

import ctypes
import io
import os
import posixpath
import threading
import time
import weakref
from datetime import date, datetime, timedelta, timezone
from typing import IO, Any, BinaryIO, Callable, Iterator, Literal, Mapping, Sequence, TextIO, cast, overload

from ._calls import (
    Owner,
    as_bytes,
    document,
    done,
    expected,
    integer,
    local_path,
    new_handle,
    number,
    parse,
    patch_document,
    text,
    tree_path,
    value_of,
)
from ._errors import Error, invalid, read_only
from ._file import Upload, open_file
from ._library import DIRECTORY, EXCLUSIVE, RECURSIVE, CVersion, c
from ._stream import Stream
from ._transaction import Transaction, entered
from ._types import Attributes, Bytes, Key, Node, Path, Place, Report, Request, Revision, Stat, Tag, Version
from ._watch import Cancel, OnProblem, OnProgress, Watch

_PAGE = 1000  # nodes of a listing that one call fetches
_SMALL = 128 << 10  # bytes of a file that one call reads
_LOCK_TIMEOUT, _LOCK_STEP = 5000, 250  # milliseconds; Ctrl-C is noticed between two steps

_TextMode = Literal["r", "rt", "w", "wt", "x", "xt", "a", "at", "r+", "w+", "x+", "a+"]
_BinaryMode = Literal["rb", "wb", "xb", "ab", "r+b", "w+b", "x+b", "a+b", "rb+", "wb+", "xb+", "ab+"]

# The databases that this process has open for writing, by their real paths.
writers: weakref.WeakValueDictionary[str, Database] = weakref.WeakValueDictionary()
# Told the real path of a database that is about to be opened for writing.
before_writing: list[Callable[[str], None]] = []


class _Room:
    """What a file is read into."""

    def __init__(self, size: int) -> None:
        self.bytes: Any = ctypes.create_string_buffer(size)
        self.version = CVersion()
        self.arguments = ctypes.addressof(self.bytes), size, ctypes.addressof(self.version)


_rooms: list[_Room] = []  # those that no thread is using


class View(Owner):
    """What a database and a snapshot of it have in common. Paths begin at the root, with or without a slash."""

    _prefix: str
    _callbacks: threading.local  # depth counts the callbacks of the database that a thread is in
    _uploads: weakref.WeakSet[Upload]  # of a database: the files that were opened for writing

    def _function(self, name: str) -> Callable[..., int]:
        return cast(Callable[..., int], getattr(c, self._prefix + name))

    def _writable(self) -> int:
        """Returns the handle of the database that writes go to."""
        raise read_only("a snapshot cannot be written to")

    def _payload(self, request: Request) -> Stream:
        raise invalid("a snapshot opens paths; its database opens digests")

    def _watch(self, progress: OnProgress, problem: OnProblem, cancel: Cancel | None) -> Watch:
        def counted(callback: Callable[..., object]) -> Callable[..., object]:
            def run(*arguments: object) -> object:
                depth = getattr(self._callbacks, "depth", 0)
                self._callbacks.depth = depth + 1
                try:
                    return callback(*arguments)
                finally:
                    self._callbacks.depth = depth

            return run

        return Watch(counted(progress) if progress else None, counted(problem) if problem else None, cancel)

    def _entity(self, place: Place) -> int:
        if not _is_path(place):
            return integer(cast(int, place), "entity")
        with tree_path(cast(Path, place)) as name:
            return number(self._function("resolve"), self._live(), name)

    def call(self, operation: str, request: Request) -> Any:
        """Runs an operation of the objects plugin."""
        with document(request) as given:
            return value_of(new_handle(self._function("call"), self._live(), b"objects", text(operation, "operation"), given))

    def export(
        self, entity: Place, to: Path, options: Request = None,
        progress: OnProgress = None, problem: OnProblem = None, cancel: Cancel | None = None,
    ) -> Report:
        """Copies a file or directory, given by its path or entity, to a directory of the operating system."""
        with document(options) as given:
            arguments = self._live(), self._entity(entity), local_path(to), given
            return cast(Report, self._watch(progress, problem, cancel).run(self._function("export"), *arguments))

    @overload
    def open(self, request: Mapping[str, Any]) -> Stream: ...

    @overload
    def open(
        self, request: Path, mode: _TextMode = ..., buffering: int = ...,
        encoding: str | None = ..., errors: str | None = ..., newline: str | None = ..., *, expected_revision: int = ...,
    ) -> TextIO: ...

    @overload
    def open(self, request: Path, mode: _BinaryMode, buffering: int = ..., *, expected_revision: int = ...) -> BinaryIO: ...

    @overload
    def open(
        self, request: Path, mode: str, buffering: int = ...,
        encoding: str | None = ..., errors: str | None = ..., newline: str | None = ..., *, expected_revision: int = ...,
    ) -> IO[Any]: ...

    def open(
        self, request: Any, mode: str | None = None, buffering: int = -1,
        encoding: str | None = None, errors: str | None = None, newline: str | None = None, *, expected_revision: int = 0,
    ) -> Any:
        """Opens the file at a path as the built-in open does; text is UTF-8 by default.

        What is written becomes visible in one commit, with missing directories, when the file
        is closed; if its with statement ends in an exception, nothing changes. A file that is
        never closed is dropped with a DataDroppedWarning. Only modes with + can seek while
        writing, and they hold the file in memory.

        A request with a digest, and no mode, opens that payload as a Stream.
        """
        if mode is None and _names_payload(request):
            return self._payload(request)
        return open_file(self, request, "r" if mode is None else mode, buffering, encoding, errors, newline, None, expected_revision)

    def read_bytes(self, path: Path) -> bytes:
        return self.read_version(path)[0]

    def read_version(self, path: Path) -> tuple[bytes, int]:
        """Returns a file's content, and the revision that a write which depends on it should expect."""
        try:
            small = _rooms.pop()
        except IndexError:
            small = _Room(_SMALL)
        read = getattr(c, self._prefix + "read_file")
        try:  # tree_path would take as long as the read
            name = text(os.fspath(path), "path")
            room = small
            while True:
                done(read(self._live(), name, *room.arguments))
                size = room.version.size
                if size <= len(room.bytes):
                    return room.bytes[:size], room.version.revision
                room = _Room(size)
        except Error as error:
            error.filename = os.fspath(path)
            raise
        finally:
            _rooms.append(small)

    def read_text(self, path: Path, encoding: str | None = None, errors: str | None = None) -> str:
        return io.TextIOWrapper(io.BytesIO(self.read_bytes(path)), encoding or "utf-8", errors).read()

    def stat(self, path: Path) -> Stat:
        with tree_path(path) as name:
            return cast(Stat, done(self._function("stat")(self._live(), name)))

    def attributes(self, path: Place) -> Attributes:
        """Returns all attributes of a file or directory, given by its path or entity."""
        return cast(Attributes, done(self._function("attributes")(self._live(), self._entity(path))))

    def _kind(self, path: Path) -> str | None:
        try:
            return self.stat(path)["kind"]
        except (FileNotFoundError, NotADirectoryError) as error:
            if isinstance(error, Error) and error.code == "forgotten":
                raise  # nobody knows any more what the revision had
            return None

    def exists(self, path: Path) -> bool:
        return self._kind(path) is not None

    def isfile(self, path: Path) -> bool:
        return self._kind(path) == "file"

    def isdir(self, path: Path) -> bool:
        return self._kind(path) == "directory"

    def scandir(self, path: Path = "/") -> Iterator[Node]:
        """Yields a directory's nodes in the order of their names, a page at a time."""
        after = b""
        while True:
            with tree_path(path) as name:
                page: list[Node] = done(self._function("list")(self._live(), name, after, _PAGE))
            yield from page
            if len(page) < _PAGE:
                return
            after = page[-1]["name"].encode()

    def listdir(self, path: Path = "/") -> list[str]:
        return [node["name"] for node in self.scandir(path)]

    def walk(self, top: Path = "/") -> Iterator[tuple[str, list[str], list[str]]]:
        """Yields what os.walk does, from the top down."""
        with tree_path(top) as name:
            waiting = [name.decode()]
        while waiting:
            path = waiting.pop()
            directories: list[str] = []
            files: list[str] = []
            for node in self.scandir(path):
                (files if node["kind"] == "file" else directories).append(node["name"])
            yield path, directories, files
            waiting.extend(posixpath.join(path, directory) for directory in reversed(directories))


def _is_path(place: Place) -> bool:
    return isinstance(place, (str, bytes, os.PathLike))


def _names_payload(request: object) -> bool:
    """Tells a request of the operation open, which may be DUST text, from a path."""
    if isinstance(request, str) and "digest" in request:
        try:
            request = value_of(parse(request))
        except (Error, UnicodeError):
            return False
        return isinstance(request, dict) and "digest" in request
    return request is None or isinstance(request, (Mapping, list))


class Snapshot(View):
    """The tree at a revision."""

    _prefix = "snapshot_"

    def __init__(self, handle: int, database: Database) -> None:
        self._handle = handle
        self._database, self._callbacks = database, database._callbacks

    def _end(self, handle: int) -> None:
        c.snapshot_release(handle)

    def revision(self) -> int:
        return number(c.snapshot_revision, self._live())


class Hold(Owner):
    """Makes a database refuse writes until it is closed."""

    def __init__(self, database: int, cancel: int) -> None:
        self._acquire(c.db_hold_writes, database, cancel)

    def _end(self, handle: int) -> None:
        c.hold_release(handle)


class Database(View):
    """An open database, which is made if it is missing. Any thread may use it.

    options are those of stardust_db_open in stardust.h, and the keywords add to them. With a
    passphrase, age identities or recipients, a new file is encrypted. lock_timeout is how many
    seconds to wait for another writer; None means five. With shared, any number of processes write
    the file at once.

    A write with an expected_revision raises an Error with the code stale_revision unless its node
    has that revision. One with exclusive raises FileExistsError unless the name is free.
    """

    _prefix = "db_"

    def __init__(
        self, path: Path, options: Request = "plugins {objects {}}", *, read_only: bool = False,
        passphrase: str | None = None, identities: Sequence[str] | None = None, recipients: Sequence[str] | None = None,
        lock_timeout: float | None = None, shared: bool = False,
    ) -> None:
        self._callbacks = threading.local()
        self._uploads = weakref.WeakSet()
        milliseconds = None if lock_timeout is None else timedelta(seconds=lock_timeout) // timedelta(milliseconds=1)
        keys = _given(passphrase=passphrase, identities=identities, recipients=recipients)
        more = _given(readOnly=read_only or None, encryption=keys or None, lockTimeout=milliseconds, shared=shared or None)
        given = value_of(parse(options or {}))
        if not isinstance(given, dict):
            raise invalid("options: must be an object")
        given.update(more)
        file = local_path(path)
        real = os.path.realpath(os.fsdecode(file))
        try:
            for prepare in [] if given.get("readOnly") else before_writing:
                prepare(real)
            self._open(file, given)
            if not given.get("readOnly"):
                writers[real] = self
        except BaseException:
            self.close()
            raise

    def _open(self, file: bytes, options: dict[str, Any]) -> None:
        """Waits for another writer in short steps."""
        timeout = options.get("lockTimeout", _LOCK_TIMEOUT)
        in_steps = isinstance(timeout, int) and _LOCK_STEP < timeout <= 24 * 3600 * 1000 and not options.get("readOnly")
        began = time.monotonic()
        while True:
            try:
                with document({**options, "lockTimeout": _LOCK_STEP if in_steps else timeout}) as given:
                    return self._acquire(c.db_open, file, given)
            except Error as error:
                waited = 1000 * (time.monotonic() - began)
                if not (in_steps and error.code == "in_use" and _LOCK_STEP <= waited < timeout):
                    raise

    def _end(self, handle: int) -> None:
        try:
            done(c.db_close(handle))
        finally:
            for upload in list(self._uploads):
                upload.warn_if_open()

    def _outside_callbacks(self, action: str) -> None:
        if getattr(self._callbacks, "depth", 0):  # it would wait for itself
            raise invalid(f"a callback can't {action} the database that its call works on")

    def close(self) -> None:
        if self._handle:
            self._outside_callbacks("close")
        super().close()

    def _payload(self, request: Request) -> Stream:
        with document(request) as given:
            return Stream(new_handle(c.db_plugin_stream_open, self._live(), b"objects", b"open", given), False, self)

    def upload(self) -> Stream:
        """Begins a payload without a name."""
        return Stream(new_handle(c.db_plugin_stream_open, self._live(), b"objects", b"upload", 0), True, self)

    def put(self, data: Bytes) -> Report:
        """Publishes bytes as one payload without a name."""
        with self.upload() as upload:
            upload.write(data)
            return upload.finish()

    def _at(self, function: Callable[..., int], path: Path, *arguments: object) -> Any:
        with tree_path(path) as name:
            return done(function(self._writable(), name, *arguments))

    def transaction(self) -> Transaction:
        """Begins edits that become one revision. Make them on the result: with db.transaction() as tx."""
        return Transaction(self)

    def _writable(self) -> int:
        """Returns the handle for a write, which in the with statement of a transaction would pass for one of its edits."""
        if any(one._database is self and one._handle for one in entered.get()):
            raise invalid("this write would not be part of the open transaction; make it on tx of: with db.transaction() as tx")
        return self._live()

    def write_bytes(self, path: Path, data: Bytes, *, expected_revision: int = 0, exclusive: bool = False) -> Node:
        """Stores a file, with missing directories, in one commit."""
        whole = as_bytes(data)
        return cast(Node, self._at(c.db_write_file_if, path, whole, len(whole), EXCLUSIVE if exclusive else 0, expected(expected_revision)))

    def write_text(
        self, path: Path, data: str, encoding: str | None = None, errors: str | None = None,
        *, expected_revision: int = 0, exclusive: bool = False,
    ) -> Node:
        encoded = str.encode(data, encoding or "utf-8", errors or "strict")
        return self.write_bytes(path, encoded, expected_revision=expected_revision, exclusive=exclusive)

    def mkdir(self, path: Path, *, parents: bool = False, exist_ok: bool = False) -> Node:
        return cast(Node, self._at(c.db_make_directory, path, (RECURSIVE if parents else 0) | (0 if exist_ok else EXCLUSIVE)))

    def makedirs(self, path: Path, *, exist_ok: bool = False) -> Node:
        return self.mkdir(path, parents=True, exist_ok=exist_ok)

    def rename(self, source: Path, target: Path, *, expected_revision: int = 0, exclusive: bool = False) -> Node:
        """Moves a node as os.replace does."""
        with tree_path(target) as name:
            return cast(Node, self._at(c.db_move_if, source, name, EXCLUSIVE if exclusive else 0, expected(expected_revision)))

    def remove(self, path: Path, *, expected_revision: int = 0) -> None:
        """Removes a file. History keeps it."""
        self._at(c.db_remove_if, path, 0, expected(expected_revision))

    def rmdir(self, path: Path, *, expected_revision: int = 0) -> None:
        self._at(c.db_remove_if, path, DIRECTORY, expected(expected_revision))

    def rmtree(self, path: Path, *, expected_revision: int = 0) -> None:
        """Removes a directory and all that is in it, in one commit."""
        self._at(c.db_remove_if, path, DIRECTORY | RECURSIVE, expected(expected_revision))

    def patch(self, path: Place, patch: Mapping[str, Any] | str, expected_revision: int = 0) -> Attributes:
        """Changes a node's attributes by a merge patch (RFC 7396) in one commit, and returns them all.

        None removes a member, dictionaries merge, and anything else replaces. A str is DUST.
        With an expected_revision, the patch is refused unless the node still has that revision.
        """
        with patch_document(patch) as given:
            return cast(Attributes, done(c.db_patch(self._writable(), self._entity(path), given, expected(expected_revision))))

    def history(self, path: Path) -> list[Version]:
        """Returns the versions that a path had, the oldest first. as_of(version["since"]) shows one."""
        with tree_path(path) as name:
            return cast("list[Version]", done(c.db_history(self._live(), name)))

    def forget(
        self, *, keep_last: int = 0, keep_hourly: int = 0, keep_daily: int = 0, keep_weekly: int = 0,
        keep_monthly: int = 0, keep_yearly: int = 0, keep_within: timedelta | str | None = None,
        unnamed: bool = False, dry_run: bool = False,
    ) -> Report:
        """Drops for good the revisions that no rule keeps; see stardust_db_forget in stardust.h."""
        if isinstance(keep_within, timedelta):
            keep_within = f"{keep_within // timedelta(microseconds=1)}us"
        options = _given(
            keepLast=keep_last, keepHourly=keep_hourly, keepDaily=keep_daily, keepWeekly=keep_weekly,
            keepMonthly=keep_monthly, keepYearly=keep_yearly, keepWithin=keep_within,
            unnamed=unnamed, dryRun=dry_run,
        )
        with document(options) as given:
            return cast(Report, Watch().run_cancelable(c.db_forget, self._live(), given))

    def compact(self) -> Report:
        """Gives free space back to the file system."""
        return cast(Report, Watch().run_cancelable(c.db_compact, self._live()))

    def keys(self) -> list[Key]:
        """Returns the keys that open the file; a plain one has none."""
        return cast("list[Key]", done(c.db_keys(self._live())))

    def add_passphrase(self, passphrase: str, label: str = "") -> Key:
        return cast(Key, done(c.db_add_passphrase(self._live(), text(passphrase, "passphrase"), text(label, "label"))))

    def add_recipient(self, recipient: str) -> Key:
        return cast(Key, done(c.db_add_recipient(self._live(), text(recipient, "recipient"))))

    def remove_key(self, number: int) -> None:
        done(c.db_remove_key(self._live(), integer(number, "number", 32)))

    def info(self) -> Report:
        return cast(Report, done(c.db_info(self._live())))

    def hold_writes(self, cancel: Cancel | None = None) -> Hold:
        """Refuses all writes until it is closed: use it in a with statement."""
        return Hold(self._live(), cancel._handle if cancel else 0)

    def snapshot(self) -> Snapshot:
        return Snapshot(new_handle(c.db_snapshot, self._live()), self)

    def as_of(self, revision: Revision) -> Snapshot:
        """Returns the tree at a revision: a number, "latest", a tag, or a time for the last commit by then.

        A time is a datetime, a date or text such as "2 days ago". Without a zone it is local.
        """
        return Snapshot(new_handle(c.db_as_of, self._live(), self._revision(revision)), self)

    def _revision(self, revision: Revision) -> int:
        if isinstance(revision, datetime):
            exact = revision.astimezone(timezone.utc).replace(tzinfo=None).isoformat(timespec="microseconds")
            revision = exact + "999Z"  # the end of that microsecond: commits have nanoseconds
        elif isinstance(revision, date):
            revision = revision.isoformat()
        if isinstance(revision, str):
            return number(c.db_find_revision, self._live(), text(revision, "revision"))
        return integer(revision, "revision")

    def set_tag(self, name: str, revision: Revision = "latest") -> None:
        """Names a revision, which forget then keeps. A tag that exists is moved."""
        done(c.db_set_tag(self._live(), text(name, "name"), self._revision(revision)))

    def remove_tag(self, name: str) -> None:
        done(c.db_remove_tag(self._live(), text(name, "name")))

    def tags(self) -> list[Tag]:
        """Returns the tags in the order of their names."""
        return cast("list[Tag]", done(c.db_tags(self._live())))

    def backup(self, path: Path, progress: OnProgress = None, cancel: Cancel | None = None) -> None:
        """Copies the database to a new file, while others read and write."""
        arguments = self._live(), local_path(path)
        self._watch(progress, None, cancel).run(c.db_backup, *arguments)

    def check(self, progress: OnProgress = None, problem: OnProblem = None, cancel: Cancel | None = None) -> Report:
        """Verifies the whole file. Damage is in the report, and raises nothing."""
        self._outside_callbacks("check")
        handle = self._live()
        return cast(Report, self._watch(progress, problem, cancel).run(c.db_check, handle))

    def import_(
        self, path: Path, into: Place = 0, options: Request = None,
        progress: OnProgress = None, problem: OnProblem = None, cancel: Cancel | None = None,
    ) -> Report:
        """Copies a directory of the operating system into one of the database.

        That is given by its entity, or by its path, which is made if it is missing. The default is the root.
        """
        source = local_path(path)
        watch = self._watch(progress, problem, cancel)
        with document(options) as given:
            if _is_path(into):
                target = text(os.fspath(cast(Path, into)), "into")
                return cast(Report, watch.run(c.db_import_path, self._live(), source, target, given))
            return cast(Report, watch.run(c.db_import, self._live(), source, integer(cast(int, into), "into"), given))


def _given(**members: object) -> dict[str, object]:
    return {name: value for name, value in members.items() if value is not None}
