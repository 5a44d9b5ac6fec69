"""The reads by path, which a database, a snapshot and a transaction have in common."""

from __future__ import annotations

import ctypes
import io
import os
import posixpath
import sys
from contextlib import ExitStack, nullcontext
from typing import Any, Callable, ContextManager, Iterator, cast

from ._calls import Owner, done, integer, text, tree_path
from ._errors import Error, invalid
from ._library import CVersion, c
from ._types import Node, Path, Stat

_SMALL = 128 << 10  # bytes of a file that one call reads


class _Room:
    """What a file is read into."""

    def __init__(self, size: int) -> None:
        self.bytes: Any = ctypes.create_string_buffer(size)
        self.version = CVersion()
        self.arguments = ctypes.addressof(self.bytes), size, ctypes.addressof(self.version)


_rooms: list[_Room] = []  # those that no thread is using


class Reader(Owner):
    """Reads files and directories. Paths begin at the root, with or without a slash."""

    _prefix: str  # of its functions in the library

    def _function(self, name: str) -> Callable[..., int]:
        return cast(Callable[..., int], getattr(c, self._prefix + name))

    def _at_one_revision(self) -> ContextManager[Reader]:
        """Lends a reader of the same files that no other writer changes."""
        return nullcontext(self)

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

    def _kind(self, path: Path) -> str | None:
        try:
            return self.stat(path)["kind"]
        except (FileNotFoundError, NotADirectoryError) as error:
            if isinstance(error, Error) and (error.code == "forgotten" or error.report):
                raise  # nobody knows any more what the revision had, or an earlier edit has failed
            return None

    def exists(self, path: Path) -> bool:
        return self._kind(path) is not None

    def isfile(self, path: Path) -> bool:
        return self._kind(path) == "file"

    def isdir(self, path: Path) -> bool:
        return self._kind(path) == "directory"

    def _list(self, path: Path, after: str, limit: int) -> Iterator[Node]:
        raise NotImplementedError

    def scandir(self, path: Path = "/", *, after: str = "", limit: int | None = None) -> Iterator[Node]:
        """Yields a directory's nodes in the order of their names. All are of one revision.

        It begins behind the name after, which need not exist, and ends after limit nodes.
        """
        most = sys.maxsize if limit is None else integer(limit, "limit")
        if most < 1:
            raise invalid(f"limit: {limit}; it must be at least 1")
        yield from self._list(path, after, most)

    def listdir(self, path: Path = "/", *, after: str = "", limit: int | None = None) -> list[str]:
        whole = not after and limit is None  # a subclass may have a scandir that takes only a path
        nodes = self.scandir(path) if whole else self.scandir(path, after=after, limit=limit)
        return [node["name"] for node in nodes]

    def walk(self, top: Path = "/") -> Iterator[tuple[str, list[str], list[str]]]:
        """Yields what os.walk does, from the top down.

        All is of one revision. If the caller adds a name to the directories, as after renaming one, the
        walk goes on at the latest revision.
        """
        with tree_path(top) as name:
            waiting = [name.decode()]
        overridden = type(self).scandir is not Reader.scandir  # a snapshot would bypass it
        view, is_stale = self, True
        with ExitStack() as held:
            while waiting:
                if is_stale and not overridden:
                    held.close()
                    view = held.enter_context(self._at_one_revision())
                path = waiting.pop()
                directories: list[str] = []
                files: list[str] = []
                try:
                    for node in view.scandir(path):
                        (files if node["kind"] == "file" else directories).append(node["name"])
                except FileNotFoundError as error:
                    if view is self or is_stale or getattr(error, "code", "") == "forgotten":
                        raise
                    continue  # an erase has taken it from the snapshot too
                listed = set(directories)
                yield path, directories, files
                is_stale = not listed.issuperset(directories)
                waiting.extend(posixpath.join(path, directory) for directory in reversed(directories))
