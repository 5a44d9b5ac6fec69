"""The reads by path, which a database, a snapshot and a transaction have in common."""

from __future__ import annotations

import ctypes
import io
import os
import posixpath
import struct
import sys
import threading
import weakref
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import AbstractContextManager, ExitStack, contextmanager, nullcontext
from contextvars import ContextVar
from functools import partial
from typing import Any, TypeVar, Unpack, cast

from ._calls import Owner, done, integer, text, tree_path
from ._errors import Error, invalid
from ._find import Kind, QueryOptions, Search, facet_pairs, find_arguments
from ._interrupt import can_be_interrupted, interruptible
from ._library import IF_EXISTS, NAMES, CListing, CVersion, c
from ._types import Facet, Filter, Match, Node, Path, Stat
from ._waits import Waits

_BUFFER_SIZE = 256 << 10  # bytes; enough for a page of a listing, and for most files
_NODE = struct.Struct("=4q12xi64s8x40s")  # stardust_node, without the time's numbers
_KINDS = None, "file", "directory", "symlink"

_T = TypeVar("_T")


class ResultBuffer:
    """A reusable buffer that the library writes a result into."""

    def __init__(self, size: int) -> None:
        self.size = size
        self.bytes: Any = ctypes.create_string_buffer(size)
        self.address = ctypes.addressof(self.bytes)
        self.version, self.listing = CVersion(), CListing()
        self.for_a_file = self.address, size, ctypes.addressof(self.version)

    def read_large(self, read: Callable[..., int], handle: int, name: bytes) -> bytes:
        """Returns a file that did not fit. The library fills the result before anybody else has it, which saves a copy."""
        while True:
            content = bytes(self.version.size)
            done(read(handle, name, content, len(content), ctypes.addressof(self.version)))
            if self.version.size <= len(content):  # otherwise the file has grown meanwhile
                return content[:self.version.size]

    def give_back(self) -> None:
        if self.size == _BUFFER_SIZE:
            _free_buffers.append(self)

    def node(self, name: str) -> Stat:
        return _node(name, *_NODE.unpack_from(self.bytes))


_free_buffers: list[ResultBuffer] = []  # the buffers that no thread is using


def take_buffer() -> ResultBuffer:
    try:
        return _free_buffers.pop()
    except IndexError:
        return ResultBuffer(_BUFFER_SIZE)


def _node(name: str, entity: int, parent: int, revision: int, size: int, kind: int, digest: bytes, modified: bytes) -> Stat:
    node: Any = {"entity": entity, "parent": parent, "revision": revision, "name": name, "kind": _KINDS[kind], "size": size}
    if kind != 2:
        node["digest"] = {"#sha256": digest.decode()}
    if modified[0]:
        node["modified"] = modified.rstrip(b"\0").decode()
    return node  # type: ignore[no-any-return]


def absolute_path(path: Path) -> str:
    return "/" + "/".join(name for name in os.fsdecode(path).split("/") if name not in ("", "."))


def last_name(path: bytes) -> str:
    """Returns the name of the node at a path."""
    last = path.rpartition(b"/")[2].decode("utf-8", "replace")
    return last if last not in ("", ".") else posixpath.basename(absolute_path(path.decode("utf-8", "replace")))


_task_removals: ContextVar[tuple[weakref.ref[set[str]], ...]] = ContextVar("removals", default=())


def removals_of_task() -> set[str]:
    """Returns a set that collects the paths removed by this asyncio task and the tasks that it starts, on any
    thread.
    """
    removed: set[str] = set()
    in_use = [reference for reference in _task_removals.get() if reference() is not None]
    _task_removals.set((*in_use, weakref.ref(removed)))
    return removed


class _ThreadActivity(threading.local):
    """Tracks this thread's writes and removals, which walks and transactions at a fixed revision must take into
    account.
    """

    def __init__(self) -> None:
        self.writes = 0
        self._removals: dict[int, set[str]] = {}  # the removed paths, in one set for each running walk

    def note_removal(self, path: Path) -> None:
        for removed in [*self._removals.values(), *(reference() for reference in _task_removals.get())]:
            if removed is not None:
                removed.add(absolute_path(path))

    @contextmanager
    def removals(self) -> Iterator[set[str]]:
        """Yields a set that collects the paths that this thread tries to remove meanwhile, in any database."""
        walks, removed = self._removals, cast("set[str]", set())
        walks[id(removed)] = removed
        try:
            yield removed
        finally:
            del walks[id(removed)]


this_thread = _ThreadActivity()


class Reader(Owner):
    """Reads files and directories. Paths begin at the root, with or without a slash."""

    _prefix: str  # the prefix of this class's functions in the C library, such as "db_"
    _reads_by_snapshot = False  # whether reads first take a snapshot, since Ctrl-C and other greenlets get through during that wait
    _downloads = False  # whether this process reads from a bucket

    def _ask(self, function: Callable[..., int], *arguments: object) -> Any:
        """Calls a function of the library that may wait for a bucket, and returns its document."""
        return self._patiently(lambda: cast(object, done(function(*arguments))))

    def _patiently(self, call: Callable[[], _T]) -> _T:
        """Makes a call that may wait for a bucket, such that Ctrl-C ends the wait. The call may run on another thread."""
        return interruptible(call) if self._downloads else call()

    def _function(self, name: str) -> Callable[..., int]:
        return cast("Callable[..., int]", getattr(c, self._prefix + name))

    def _at_one_revision(self) -> AbstractContextManager[Reader]:
        """Yields a reader of the same files that no other writer changes."""
        return nullcontext(self)

    def read_bytes(self, path: Path) -> bytes:
        """Returns a file's whole content. It raises FileNotFoundError or IsADirectoryError if the path is not a file's."""
        return self.read_version(path)[0]

    def read_version(self, path: Path) -> tuple[bytes, int]:
        """Returns a file's content, and the revision that a write which depends on it should expect."""
        if self._downloads and can_be_interrupted():
            self._live()  # in a new process, this opens the database, which has its own way to end early
            return self._patiently(partial(Reader.read_version, self, path))
        if self._reads_by_snapshot:
            return self._read_version_by_snapshot(path)
        read = getattr(c, self._prefix + "read_file")
        buffer = take_buffer()
        try:  # without tree_path, which would cost a fifth of this call's time
            name = text(os.fspath(path), "path")
            done(read(self._live(), name, *buffer.for_a_file))
            size = buffer.version.size
            if size <= buffer.size:
                return buffer.bytes[:size], buffer.version.revision
            return buffer.read_large(read, self._live(), name), buffer.version.revision
        except Error as error:
            error.filename = os.fspath(path)
            raise
        finally:
            buffer.give_back()

    def _read_version_by_snapshot(self, path: Path) -> tuple[bytes, int]:
        with tree_path(path), self._at_one_revision() as view:
            return view.read_version(path)

    def read_text(self, path: Path, encoding: str | None = None, errors: str | None = None) -> str:
        """Returns a file's whole text. encoding and errors are those of the built-in open, with UTF-8 as the default."""
        return io.TextIOWrapper(io.BytesIO(self.read_bytes(path)), encoding or "utf-8", errors).read()

    def stat(self, path: Path) -> Stat:
        """Returns the kind, size, revision and time of a file, a directory or a "symlink". It raises FileNotFoundError if there is none."""
        if self._reads_by_snapshot:
            with tree_path(path), self._at_one_revision() as view:
                return view.stat(path)
        buffer = take_buffer()
        try:
            with tree_path(path) as name:
                done(c.stat(self._live(), name, 0, buffer.address))
            return buffer.node(last_name(name))
        finally:
            buffer.give_back()

    def readlink(self, path: Path) -> str:
        """Returns the target of a symbolic link. Reading a link as a file raises an Error with the code is_link."""
        with tree_path(path) as name, self._at_one_revision() as view:
            return cast(str, view._ask(c.readlink, view._live(), name))

    def _kind(self, path: Path) -> str | None:
        if self._reads_by_snapshot:
            with tree_path(path), self._at_one_revision() as view:
                return view._kind(path)
        buffer = take_buffer()
        try:
            with tree_path(path) as name:
                done(c.stat(self._live(), name, IF_EXISTS, buffer.address))
            return _KINDS[_NODE.unpack_from(buffer.bytes)[4]]
        except NotADirectoryError as error:
            if isinstance(error, Error) and error.report:
                raise  # an earlier edit has failed
            return None
        finally:
            buffer.give_back()

    def exists(self, path: Path) -> bool:
        """Reports whether a path names a file or directory."""
        return self._kind(path) is not None

    def isfile(self, path: Path) -> bool:
        """Reports whether a path names a file."""
        return self._kind(path) == "file"

    def isdir(self, path: Path) -> bool:
        """Reports whether a path names a directory."""
        return self._kind(path) == "directory"

    def _fetch(self, path: Path, after: str, limit: int, flags: int) -> tuple[bytes, list[str]]:
        """Returns the structures and the names of one call of stardust_list."""
        if self._reads_by_snapshot:
            with tree_path(path), self._at_one_revision() as view:
                return view._fetch(path, after, limit, flags)
        buffer = take_buffer()
        with tree_path(path) as name:
            while True:
                done(c.list(self._live(), name, text(after, "after"), limit, flags, buffer.address, buffer.size, ctypes.byref(buffer.listing)))
                count, size = buffer.listing.count, buffer.listing.size
                if size <= buffer.size:
                    break
                buffer = ResultBuffer(size + size // 8)  # with slack, since the directory may be growing
        structures = 0 if flags else count * _NODE.size
        fetched = buffer.bytes[:structures], buffer.bytes[structures:size].decode().split("\0")[:-1]
        buffer.give_back()
        return fetched

    def _page(self, path: Path, after: str, limit: int) -> list[Node]:
        structures, names = self._fetch(path, after, limit, 0)
        return [_node(name, *members) for name, members in zip(names, _NODE.iter_unpack(structures))]

    def _list(self, path: Path, after: str, limit: int) -> Iterator[Node]:
        yield from self._page(path, after, limit)

    def scandir(self, path: Path = "/", *, after: str = "", limit: int | None = None) -> Iterator[Node]:
        """Yields a directory's nodes in the order of their names. All are of one revision.

        It begins behind the name after, which need not exist, and ends after limit nodes.
        """
        yield from self._list(path, after, _checked_limit(limit))

    def listdir(self, path: Path = "/", *, after: str = "", limit: int | None = None) -> list[str]:
        """Returns the sorted names in a directory: at most limit names, behind the name after, which need not exist."""
        if type(self).scandir is Reader.scandir:
            return self._fetch(path, after, _checked_limit(limit), NAMES)[1]
        whole = not after and limit is None  # a subclass may have a scandir that takes only a path
        nodes = self.scandir(path) if whole else self.scandir(path, after=after, limit=limit)
        return [node["name"] for node in nodes]

    def find(
        self, path: Path = "/", filter: Filter = None, *, order_by: str | None = None, limit: int | None = None, after: str | None = None,
        where: str | Sequence[str] | None = None, name: str | None = None, iname: str | None = None, path_pattern: str | None = None,
        kind: Kind | None = None, min_size: int | None = None, max_size: int | None = None,
        digest: str | Mapping[str, str] | None = None, since: int | None = None, omit_attributes: bool | None = None,
        select: str | Sequence[str] | None = None, deleted: bool = False,
    ) -> Iterator[Match]:
        """Yields the nodes at and beneath a path whose attributes match a filter. All are of one revision.

            db.find("/docs", {"owner": "ada", "year": {"$gte": 2020}}, order_by="-year", limit=50)

        Args:
            path: Where to search.
            filter: Conditions, which must all hold. A value must equal the attribute, or an element of it.
                The operators are $eq, $ne, $gt, $gte, $lt, $lte, $in, $nin, $all, $exists and $icontains, which finds a part
                of a text in any case. $or and $and take a list of filters.
                Put a value from a request under $eq, where a dict is no operator. None is refused; use $exists.
                A date or a datetime stands for the text that a write stores.
            order_by: An attribute, "$name", "$size" or "$modified", with "-" in front for the reverse order.
                Without it, the matches are in the order of their paths.
            limit: The largest number of matches.
            after: The "cursor" of the match to continue behind.
            where: Conditions as a person types them, such as `due<yesterday`.
            name: A pattern for the name, such as `*.pdf`.
            iname: The same, but it ignores case.
            path_pattern: A pattern for the path, in which `**` stands for any number of directories.
            kind: "file", "directory" or "symlink".
            min_size: The least size, in bytes.
            max_size: The largest size, in bytes.
            digest: A file's "digest", or its first 8 to 64 digits.
            since: A revision after which the node has changed.
            omit_attributes: Leaves "attributes" out of the matches, which is faster.
            select: The only attributes that the matches have, such as `["title", "labels"]`.
            deleted: Searches the paths that were removed or moved away, by their last version, and takes no order_by or after.
                restore(match["path"], match["since"]) brings one back.
        """
        arguments = find_arguments(
            filter, order_by=order_by, limit=limit, after=after, where=where, name=name, iname=iname, path_pattern=path_pattern,
            kind=kind, min_size=min_size, max_size=max_size, digest=digest, since=since, omit_attributes=omit_attributes, select=select,
            deleted=deleted or None,
        )
        with tree_path(path) as top:
            return self._search(top, *arguments).matches()

    def _search(self, *arguments: bytes | None) -> Search:
        search = Search(self)
        search._acquire(c.find, self._live(), *arguments)
        return search

    def count(self, path: Path = "/", filter: Filter = None, **options: Unpack[QueryOptions]) -> int:
        """Returns the number of all nodes that find would yield, without loading them.

            db.count("/docs", {"archived": {"$ne": True}}, kind="file")

        It takes the keywords of find. It ignores order_by and limit, and takes only the revision from after.
        """
        arguments = find_arguments(filter, **options)
        with tree_path(path) as top, Waits(0, None) as waits:
            return cast(int, waits.call(c.count, self._live(), top, *arguments, *waits.job_arguments(), None))

    def facets(self, attribute: str, path: Path = "/", filter: Filter = None, **options: Unpack[QueryOptions]) -> list[Facet]:
        """Returns the values that an attribute has among the matches of find, with their counts, the commonest first.

            db.facets("labels", "/docs", {"owner": "ada"})  # [("paid", 900), ("tax", 310)]

        Each element of a list is a value, and a node counts once for each value. None and dicts are left out.
        It takes the keywords of find, but limit is the number of values: by default and at most 1000.
        """
        arguments = find_arguments(filter, **options)
        with tree_path(path) as top, Waits(0, None) as waits:
            return facet_pairs(waits.call(c.facets, self._live(), text(attribute, "attribute"), top, *arguments, *waits.job_arguments()))

    def walk(self, top: Path = "/") -> Iterator[tuple[str, list[str], list[str]]]:
        """Yields what os.walk does, from the top down.

        All is of one revision, without the names that the caller has removed or renamed since. If the caller
        adds a name to the directories, as after renaming one, the walk goes on at the latest revision.
        """
        with this_thread.removals() as removed:
            yield from self._walk(top, removed)

    def _is_gone(self, path: str, removed: set[str]) -> bool:
        """Reports whether a path is missing after a removal of it, or of a directory above it."""
        above = absolute_path(path)
        while above and above not in removed:
            above = above.rpartition("/")[0]
        return bool(above) and not self.exists(path)

    def _walk(self, top: Path, removed: set[str]) -> Iterator[tuple[str, list[str], list[str]]]:
        with tree_path(top) as name:
            waiting = [name.decode()]
        overridden = type(self).scandir is not Reader.scandir  # a snapshot would bypass a subclass's scandir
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
                        whole = posixpath.join(absolute_path(path), node["name"]) if removed else ""
                        if whole not in removed or self.exists(whole):
                            (files if node["kind"] == "file" else directories).append(node["name"])
                except FileNotFoundError:
                    if view is self or is_stale:
                        raise
                    continue  # an erase has removed the directory from the snapshot too
                listed = set(directories)
                yield path, directories, files
                is_stale = not listed.issuperset(directories)
                waiting.extend(posixpath.join(path, directory) for directory in reversed(directories))


def _checked_limit(limit: int | None) -> int:
    most = sys.maxsize if limit is None else min(integer(limit, "limit"), sys.maxsize)
    if most < 1:
        raise invalid(f"limit: {limit}; it must be at least 1")
    return most
