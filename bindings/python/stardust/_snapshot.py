"""Snapshots, and what they have in common with a database."""

from __future__ import annotations

import os
import threading
from collections.abc import Callable, Iterable, Iterator, Mapping
from contextlib import AbstractContextManager, nullcontext
from datetime import date, datetime
from functools import partial
from typing import IO, Any, BinaryIO, Literal, NoReturn, TextIO, cast, overload

from ._calls import HELD_ELSEWHERE, document, done, integer, local_path, new_handle, number, parse, text, tree_path, value_of, write_options
from ._errors import Error, invalid, snapshot_gone
from ._file import open_file
from ._library import c
from ._opening import reopen_lock
from ._raw import File, Opener
from ._stream import Stream
from ._types import Attributes, NewAttributes, Node, Path, Place, Report, Request, Revision
from ._values import in_utc
from ._watch import Cancel, OnProblem, OnProgress, Watch

_PAGE = 1000  # nodes of a listing that one call fetches
_PREFETCHED = 4096  # the most files that one call downloads

_TextMode = Literal["r", "rt", "w", "wt", "x", "xt", "a", "at", "r+", "w+", "x+", "a+"]
_BinaryMode = Literal["rb", "wb", "xb", "ab", "r+b", "w+b", "x+b", "a+b", "rb+", "wb+", "xb+", "ab+"]


class View(Opener):
    """What a database and a snapshot of it have in common."""

    _callbacks: threading.local  # depth counts the callbacks of the database that a thread is in

    def __copy__(self, *_: object) -> NoReturn:
        raise TypeError(f"cannot copy a {type(self).__name__}: share it, or open another")

    __deepcopy__ = __copy__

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
        """Returns the entity for an entity or a path. Only a snapshot resolves a path: in a database, it could lead
        elsewhere by the next call.
        """
        if not is_path(place):
            return integer(cast(int, place), "entity")
        with tree_path(cast(Path, place)) as name:
            return number(c.snapshot_resolve, self._live(), name)

    def call(self, operation: str, request: Request) -> Any:
        """Runs a low-level read, as `Database.call` does."""
        with document(request) as given:
            arguments = self._live(), b"objects", text(operation, "operation"), given
            return self._patiently(lambda: cast(object, value_of(new_handle(self._function("call"), *arguments))))

    def export(
        self, entity: Place, to: Path, options: Request = None,
        progress: OnProgress = None, problem: OnProblem = None, cancel: Cancel | None = None,
    ) -> Report:
        """Copies a file or directory, given by its path or entity, to a directory of the operating system.

        options are those of `Database.import_`, without those that describe the import. "replace" overwrites local files that have other content.
        progress, problem, cancel and the report are as there.
        """
        with document(options) as given, self._at_one_revision() as view:
            arguments = view._live(), view._entity(entity), local_path(to), given
            return cast(Report, self._watch(progress, problem, cancel).run(c.snapshot_export, *arguments))

    @overload
    def open(self, request: Mapping[str, Any]) -> Stream: ...

    @overload
    def open(
        self, request: Path, mode: _TextMode = ..., buffering: int = ...,
        encoding: str | None = ..., errors: str | None = ..., newline: str | None = ...,
        *, expected_revision: int = ..., expected_entity: int = ..., attributes: NewAttributes = ...,
    ) -> TextIO: ...

    @overload
    def open(
        self, request: Path, mode: _BinaryMode, buffering: int = ...,
        *, expected_revision: int = ..., expected_entity: int = ..., attributes: NewAttributes = ...,
    ) -> BinaryIO: ...

    @overload
    def open(
        self, request: Path, mode: str, buffering: int = ...,
        encoding: str | None = ..., errors: str | None = ..., newline: str | None = ...,
        *, expected_revision: int = ..., expected_entity: int = ..., attributes: NewAttributes = ...,
    ) -> IO[Any]: ...

    def open(
        self, request: Any, mode: str | None = None, buffering: int = -1,
        encoding: str | None = None, errors: str | None = None, newline: str | None = None,
        *, expected_revision: int = 0, expected_entity: int = 0, attributes: NewAttributes = None,
    ) -> Any:
        """Opens the file at a path as the built-in open does; text is UTF-8 by default.

        What is written becomes visible in one commit, with missing directories, when the file
        is closed; if its with statement ends in an exception, nothing changes. A file that is
        never closed is dropped, and closing the database then raises. The same commit sets the attributes.

        A request with a digest, and no mode, opens that payload as a Stream.
        """
        if mode is None and _names_payload(request):
            return self._payload(request)
        options = write_options(expected_revision, expected_entity, attributes)
        return open_file(self, request, "r" if mode is None else mode, buffering, encoding, errors, newline, None, options)

    def attributes(self, path: Place) -> Attributes:
        """Returns all attributes of a file or directory, given by its path or entity."""
        if self._reads_by_snapshot:
            with self._at_one_revision() as view:
                return view.attributes(path)
        if not is_path(path):
            return cast(Attributes, done(self._function("attributes")(self._live(), self._entity(path))))
        with tree_path(cast(Path, path)) as name:
            return cast(Attributes, done(self._function("path_attributes")(self._live(), name)))

    def _open_file(self, path: Path) -> File:
        if self._reads_by_snapshot:
            with tree_path(path), self._at_one_revision() as view:
                return view._open_file(path)
        return super()._open_file(path)

    def _list(self, path: Path, after: str, limit: int) -> Iterator[Node]:
        page = self._page(path, after, min(limit, _PAGE))
        if len(page) < _PAGE or limit == _PAGE:
            yield from page
            return
        with self._at_one_revision() as view:
            page = page if view is self else view._page(path, after, min(limit, _PAGE))
            yield from page
            while len(page) == _PAGE and limit > _PAGE:
                limit -= _PAGE
                page = view._page(path, page[-1]["name"], min(limit, _PAGE))
                yield from page

    def _at_one_revision(self) -> AbstractContextManager[View]:
        return nullcontext(self)


def is_path(place: Place) -> bool:
    return isinstance(place, (str, bytes, os.PathLike))


def name_of(revision: Revision) -> int | bytes:
    """Returns a revision's number, or its name as a C string."""
    if isinstance(revision, datetime):
        exact = in_utc(revision).isoformat(timespec="microseconds")
        revision = exact + "999Z"  # the end of that microsecond: commits have nanoseconds
    elif isinstance(revision, date):
        revision = f"{revision.ctime()[:3]} {revision.isoformat()}"  # with its weekday, since no tag has a space
    return text(revision, "revision") if isinstance(revision, str) else integer(revision, "revision")


def _names_payload(request: object) -> bool:
    """Reports whether the argument of open() is a request for a payload, which may be DUST text, rather than a path."""
    if isinstance(request, str):
        try:
            request = "digest" in request and value_of(parse(request))
        except (Error, UnicodeError):
            return False
        return isinstance(request, dict) and "digest" in request
    return request is None or isinstance(request, (Mapping, list))


class Snapshot(View):
    """The tree at a revision, which can only be read. `Database.snapshot` and `Database.as_of` return one.

    Close it, or use it in a with statement, since it keeps its revision from being forgotten.
    In another process, after a fork or a pickle, it opens that revision again.
    """

    _prefix = "snapshot_"

    def __init__(self, handle: int, database: View) -> None:
        self._handle = handle
        self._database, self._callbacks = database, database._callbacks
        self._downloads = database._downloads
        self._number = number(c.snapshot_revision, handle)
        # A bucket may be restored or made anew under a running job, and then gives the number to another commit.
        self._cursor = number(c.snapshot_cursor, handle) if self._downloads else self._number

    def __reduce_ex__(self, _: object) -> Any:
        held = HELD_ELSEWHERE if self._held[0] else (0, 0)
        state = {"_held": held, "_database": self._database, "_number": self._number, "_cursor": self._cursor, "_downloads": self._downloads}
        return object.__new__, (type(self),), state

    def _reopen(self) -> None:
        with reopen_lock():
            if self._is_inherited():
                self._callbacks = self._database._callbacks
                try:
                    self._handle = new_handle(c.db_as_of, self._database._live(), self._cursor)
                except FileNotFoundError as error:
                    raise snapshot_gone(error) from error

    def _end(self, handle: int) -> None:
        c.snapshot_release(handle)

    def _in_downloaded_groups(self, paths: list[str]) -> Iterator[list[str]]:
        """Yields the paths in groups, each once its files were downloaded together. The caller then reads them without a request.

        The groups follow the order of writing, since files that were written together lie together in the bucket.
        """

        def when_written(path: str) -> tuple[int, int]:
            try:
                node = self.stat(path)
            except OSError:  # the caller's read reports it
                return 0, 0
            return node["revision"], node["entity"]

        paths, start = sorted(paths, key=when_written), 0
        while start < len(paths):
            with document(cast(Request, paths[start:start + _PREFETCHED])) as given:
                count = self._patiently(partial(number, c.snapshot_prefetch, self._live(), given))
            yield paths[start:start + count]
            start += count

    def prefetch(self, paths: Path | Iterable[Path] = "/", progress: OnProgress = None, cancel: Cancel | None = None) -> None:
        """Downloads files, and all beneath directories, with few requests. Any process of this machine then reads them from its cache.

        The option cache_size must have room for them. progress and cancel are as for `Database.import_`.
        """
        names = [os.fsdecode(path) for path in ([paths] if isinstance(paths, (str, bytes, os.PathLike)) else paths)]
        with document(cast(Request, names)) as given:
            self._watch(progress, None, cancel).run(c.snapshot_prefetch_all, self._live(), given)

    def revision(self) -> int:
        """Returns the number of the revision that this snapshot shows."""
        self._live()
        return self._number
