"""Databases and their snapshots."""

from __future__ import annotations

import os
import posixpath
import threading
import weakref
from datetime import date, datetime, timedelta, timezone
from typing import IO, Any, BinaryIO, Callable, Iterator, Literal, Mapping, Sequence, TextIO, cast, overload

from ._calls import Owner, as_bytes, document, done, integer, local_path, new_handle, number, parse, text, tree_path, value_of
from ._errors import Error, invalid, read_only
from ._file import Upload, open_file
from ._library import DIRECTORY, EXCLUSIVE, RECURSIVE, c
from ._stream import Stream
from ._types import Attributes, Bytes, Key, Node, Path, Place, Report, Request, Revision, Stat, Tag, Version
from ._watch import Cancel, OnProblem, OnProgress, Watch

_PAGE = 1000  # nodes of a listing that one call fetches
_TextMode = Literal["r", "rt", "w", "wt", "x", "xt", "a", "at", "r+", "w+", "x+", "a+"]
_BinaryMode = Literal["rb", "wb", "xb", "ab", "r+b", "w+b", "x+b", "a+b", "rb+", "wb+", "xb+", "ab+"]

# The databases that this process has open for writing, by their real paths.
writers: weakref.WeakValueDictionary[str, Database] = weakref.WeakValueDictionary()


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
        encoding: str | None = ..., errors: str | None = ..., newline: str | None = ...,
    ) -> TextIO: ...

    @overload
    def open(self, request: Path, mode: _BinaryMode, buffering: int = ...) -> BinaryIO: ...

    @overload
    def open(
        self, request: Path, mode: str, buffering: int = ...,
        encoding: str | None = ..., errors: str | None = ..., newline: str | None = ...,
    ) -> IO[Any]: ...

    def open(
        self, request: Any, mode: str | None = None, buffering: int = -1,
        encoding: str | None = None, errors: str | None = None, newline: str | None = None,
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
        return open_file(self, request, "r" if mode is None else mode, buffering, encoding, errors, newline)

    def read_bytes(self, path: Path) -> bytes:
        with self.open(path, "rb") as file:
            return file.read()

    def read_text(self, path: Path, encoding: str | None = None, errors: str | None = None) -> str:
        with self.open(path, "r", encoding=encoding, errors=errors) as file:
            return file.read()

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

    def __init__(self, handle: int) -> None:
        self._handle = handle

    def _end(self, handle: int) -> None:
        c.hold_release(handle)


class Database(View):
    """An open database, which is made if it is missing. Any thread may use it.

    options are those of stardust_db_open in stardust.h, and the keywords add to them. With a
    passphrase, age identities or recipients, a new file is encrypted. lock_timeout is how many
    seconds to wait for another writer; None means five.
    """

    _prefix = "db_"

    def __init__(
        self, path: Path, options: Request = "plugins {objects {}}", *, read_only: bool = False,
        passphrase: str | None = None, identities: Sequence[str] | None = None, recipients: Sequence[str] | None = None,
        lock_timeout: float | None = None,
    ) -> None:
        self._callbacks = threading.local()
        self._uploads = weakref.WeakSet()
        milliseconds = None if lock_timeout is None else timedelta(seconds=lock_timeout) // timedelta(milliseconds=1)
        keys = _given(passphrase=passphrase, identities=identities, recipients=recipients)
        more = _given(readOnly=read_only or None, encryption=keys or None, lockTimeout=milliseconds)
        if more:
            options = {**value_of(parse(options or {})), **more}
        with document(options) as given:
            self._handle = new_handle(c.db_open, local_path(path), given)
            if not (given and value_of(parse(options)).get("readOnly")):
                writers[os.path.realpath(os.fsdecode(path))] = self

    def _end(self, handle: int) -> None:
        try:
            done(c.db_close(handle))
        finally:
            for upload in list(self._uploads):
                upload.warn_if_open()

    def _writable(self) -> int:
        return self._live()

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
            return done(function(self._live(), name, *arguments))

    def write_bytes(self, path: Path, data: Bytes) -> Node:
        """Stores a file, with missing directories, in one commit."""
        whole = as_bytes(data)
        return cast(Node, self._at(c.db_write_file, path, whole, len(whole), 0))

    def write_text(self, path: Path, data: str, encoding: str | None = None, errors: str | None = None) -> Node:
        return self.write_bytes(path, str.encode(data, encoding or "utf-8", errors or "strict"))

    def mkdir(self, path: Path, *, parents: bool = False, exist_ok: bool = False) -> Node:
        return cast(Node, self._at(c.db_make_directory, path, (RECURSIVE if parents else 0) | (0 if exist_ok else EXCLUSIVE)))

    def makedirs(self, path: Path, *, exist_ok: bool = False) -> Node:
        return self.mkdir(path, parents=True, exist_ok=exist_ok)

    def rename(self, source: Path, target: Path) -> Node:
        """Moves a node as os.replace does."""
        with tree_path(target) as name:
            return cast(Node, self._at(c.db_move, source, name, 0))

    def remove(self, path: Path) -> None:
        """Removes a file. History keeps it."""
        self._at(c.db_remove, path, 0)

    def rmdir(self, path: Path) -> None:
        self._at(c.db_remove, path, DIRECTORY)

    def rmtree(self, path: Path) -> None:
        """Removes a directory and all that is in it, in one commit."""
        self._at(c.db_remove, path, DIRECTORY | RECURSIVE)

    def patch(self, path: Place, patch: Mapping[str, Any] | str, expected_revision: int = 0) -> Attributes:
        """Changes a node's attributes by a merge patch (RFC 7396) in one commit, and returns them all.

        None removes a member, dictionaries merge, and anything else replaces. A str is DUST.
        With an expected_revision, the patch is refused unless the node still has that revision.
        """
        if not isinstance(patch, (Mapping, str)):
            raise TypeError(f"patch must be a mapping or str, not {type(patch).__name__}")
        expected = integer(expected_revision, "expected_revision")
        with document(patch if isinstance(patch, str) else dict(patch)) as given:
            return cast(Attributes, done(c.db_patch(self._live(), self._entity(path), given, expected)))

    def history(self, path: Path) -> list[Version]:
        """Returns the versions that a path had, the oldest first. as_of(version["since"]) shows one."""
        return cast("list[Version]", self._at(c.db_history, path))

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
        return Hold(new_handle(c.db_hold_writes, self._live(), cancel._handle if cancel else 0))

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
