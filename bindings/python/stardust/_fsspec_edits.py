"""fsspec's changes as the edits of one transaction."""

from __future__ import annotations

import posixpath
import threading
import weakref
from contextlib import contextmanager, suppress
from glob import has_magic
from shutil import copyfileobj
from typing import IO, Any, Callable, Iterator

from fsspec import AbstractFileSystem  # type: ignore[import]

from ._errors import invalid
from ._fsspec_names import Names
from ._snapshot import Snapshot, View
from ._transaction import Transaction

# The steps of one commit of a single rm or mv, and the reads of any commit. Both are below the limits of a transaction.
_STEPS, _READS = 40_000, 95_000


def normalize(path: Any) -> Any:
    """Returns a path, or each of a list, from the root and without the protocol."""
    if isinstance(path, list):
        return [normalize(one) for one in path]
    names = _Protocol._strip_protocol(path).split("/")
    return "/" + "/".join(name for name in names if name not in ("", "."))


def omit_only_missing(error: OSError) -> None:
    """fsspec's walk would also leave out, without a word, a directory that is damaged."""
    if not isinstance(error, FileNotFoundError):
        raise error


class _Thread(threading.local):
    def __init__(self) -> None:
        self.reading: weakref.WeakSet[Edits] = weakref.WeakSet()  # the transactions that have taken their revision


_thread = _Thread()


def note_write_beside(database: View) -> None:
    """Says that this thread writes outside its transactions, as through a URL.

    Their revision lacks that file. So from now on they look paths up in the latest one, without checks for conflicts.
    """
    for edits in _thread.reading:
        if edits._database is database:
            edits._reads, edits._follows = _READS, True


class _Protocol(AbstractFileSystem):  # type: ignore[misc]
    protocol = "stardust"
    root_marker = "/"
    cachable = False


class Edits(_Protocol):
    """A transaction as a file system. One thread at a time may use it.

    A single rm or mv expands its patterns in before, a file system at one revision. So it does not
    conflict with each write to those directories, and may be several commits if it is too large for one.
    Any other transaction must stay one commit. What does not fit its reads is looked up beside it, and cannot conflict.
    """

    _strip_protocol = staticmethod(normalize)

    def __init__(self, batch: Transaction, before: AbstractFileSystem | None = None) -> None:
        super().__init__()
        self.batch = batch
        self._database = batch._database
        self._before = before
        self._steps = self._reads = 0
        self._listed: dict[str, str] | None = None  # see _reading_once
        self._count = 0  # of edits
        self._edited = Names()
        self._snapshot: Snapshot | None = None  # see _unedited
        self._follows = False  # see note_write_beside

    def close(self) -> None:
        if self._snapshot:
            self._snapshot.close()

    @property
    def _names(self) -> AbstractFileSystem:
        return self if self._before is None else self._before

    def _unedited(self) -> View:
        """Returns the database as of the first look, which is also when the transaction takes its revision."""
        if self._follows:
            return self._database
        _thread.reading.add(self)
        self._snapshot = self._snapshot or self._database.snapshot()
        return self._snapshot

    def _remove(self, path: str, remove: Callable[[str], None]) -> None:
        self._count += 1
        remove(path)
        self._edited.remove(path)

    @contextmanager
    def as_a_whole(self) -> Iterator[None]:
        """Ends the transaction if a call fails after its first edit, which cannot be taken back alone."""
        count = self._count
        try:
            yield
        except BaseException as failure:
            if self._count != count:
                self.batch._fail(failure)
            raise

    def kind_of_target(self, path: str) -> str | None:
        """Returns what the edits leave at a path. A read could conflict, so it makes one only if they may have changed that."""
        return self._kind(path) if self._edited.is_edited(path) else self._database._kind(path)

    def _make_room(self, steps: int = 0, reads: int = 0) -> bool:
        """Commits what a single call has done if no more fits, and reports whether it has."""
        if self._before is None:
            return False
        is_full = self._steps + steps > _STEPS or self._reads + reads > _READS
        if is_full:
            self.batch._commit_and_go_on()
            self._steps = self._reads = 0
        self._steps += steps
        self._reads += reads
        return is_full

    def _spend_reads(self, count: int) -> bool:
        """Counts some reads if they fit, and reports whether they do."""
        fits = self._reads + count <= _READS
        if fits:
            self._reads += count
        return fits

    def _children(self, path: str) -> list[tuple[str, str]]:
        """Returns the paths and kinds in a directory."""
        children = [(posixpath.join(path, name), kind) for name, kind in self._list(path).items()]
        if self._listed is not None:
            self._listed.update(children)
        return children

    def _list(self, path: str) -> dict[str, str]:
        if self._before is None:
            kinds = self._edited.children(self._unedited(), path)
            if not self._spend_reads(len(kinds) + 1):
                return kinds
            is_committed = False
        else:
            size = len(self._database.listdir(path)) if self._database.isdir(path) else 0
            is_committed = self._make_room(reads=size + 1)
        return {node["name"]: node["kind"] for node in (self._database if is_committed else self.batch).scandir(path)}

    @contextmanager
    def _reading_once(self) -> Iterator[None]:
        """Answers for listed paths from their listings meanwhile, since a transaction may read only so much."""
        self._listed = {}
        try:
            yield
        finally:
            self._listed = None

    def _kind(self, path: str) -> str | None:
        if self._listed and path in self._listed:
            return self._listed[path]
        if self._before is not None:
            return self.batch._kind(path)
        unedited = self._unedited()
        return self.batch._kind(path) if self._spend_reads(1) else self._edited.kind(unedited, path)

    @contextmanager
    def copying(self, sources: Any, recursive: bool, maxdepth: int | None) -> Iterator[None]:
        """Makes the commit depend on which files a copy finds."""
        with self._reading_once():
            with suppress(FileNotFoundError):  # the copy reports it
                self.expand_path(sources, recursive=recursive, maxdepth=maxdepth)
            yield

    def _kind_in_the_way(self, path: str, wrong: tuple[str, ...]) -> str | None:
        """Returns a kind for which an edit would be refused. A read could conflict, so it makes one only if that is likely."""
        kind = self._kind(path) if self._database._kind(path) in wrong else None
        return kind if kind in wrong else None

    def has_replaced(self, path: str) -> bool:
        """Reports whether an edit has written or moved a file to a path."""
        return self._kind(path) == "file" and self._edited.is_edited(path)

    def exists(self, path: str, **_: object) -> bool:
        return self._kind(normalize(path)) is not None

    def isfile(self, path: str) -> bool:
        return self._kind(normalize(path)) == "file"

    def isdir(self, path: str) -> bool:
        return self._kind(normalize(path)) == "directory"

    def info(self, path: str, **_: object) -> dict[str, Any]:
        kind = self._kind(normalize(path))
        if kind is None:
            raise FileNotFoundError(path)
        return {"name": normalize(path), "type": kind, "size": 0}

    def ls(self, path: str, detail: bool = True, **_: object) -> list[Any]:
        found = [self.info(path)]
        if found[0]["type"] == "directory":
            found = [{"name": name, "type": kind, "size": 0} for name, kind in self._children(normalize(path))]
        return found if detail else [one["name"] for one in found]

    def walk(self, path: str, maxdepth: int | None = None, topdown: bool = True, on_error: Any = None, **options: Any) -> Any:
        return super().walk(path, maxdepth, topdown, on_error or omit_only_missing, **options)

    def write(self, path: str, mode: str) -> IO[Any]:
        """Opens a binary file. Closing it adds it to the transaction."""
        old = self._kind_in_the_way(path, ("directory",)) if "w" in mode else self._kind(path)
        if old and "x" in mode:
            raise FileExistsError(path)
        if old == "directory":
            raise IsADirectoryError(path)
        self._count += 1
        file = self.batch.open(path, mode.replace("a", "w"))
        self._edited.write(path)
        if old:
            with self.batch.open(path, "rb") as content:
                copyfileobj(content, file)
        return file

    def make_directory(self, path: str, parents: bool, exist_ok: bool) -> None:
        if self._kind_in_the_way(path, ("file",)) if exist_ok else self.exists(path):
            raise FileExistsError(path)
        if path != "/":
            self._count += 1
            self.batch.mkdir(path, parents=parents, exist_ok=exist_ok)
            self._edited.make_directory(path)

    def rm_file(self, path: str) -> None:
        if self._names.info(path)["type"] == "directory":
            raise IsADirectoryError(path)
        self._remove(path, self.batch.remove)

    def rmdir(self, path: str) -> None:
        self._names.info(path)
        self._remove(path, self.batch.rmdir)

    def rm(self, path: str | list[str], recursive: bool = False, maxdepth: int | None = None) -> None:
        whole = recursive and maxdepth is None
        with self._reading_once():
            paths = self._names.expand_path(path, recursive=recursive and not whole, maxdepth=maxdepth)
            kinds = {one: self._names.info(one)["type"] for one in paths}  # a path that is missing removes nothing
        _refuse_directories(kinds, recursive)
        for one in sorted(kinds, reverse=True):  # what is in a directory comes before it
            self._make_room(steps=1)
            if kinds[one] == "file":
                self._remove(one, self.batch.remove)
            elif whole:
                self._remove(one, self.batch.rmtree)
            elif not self._children(one):
                self._remove(one, self.batch.rmdir)

    def mv(self, path1: Any, path2: Any, recursive: bool = False, maxdepth: int | None = None) -> None:
        with self._reading_once():
            pairs = self._pairs(path1, path2, recursive, maxdepth)
            kinds = {source: self._names.info(source)["type"] for source, _ in pairs}
        _refuse_directories(kinds, recursive)
        moved: set[str] = set()
        waiting = {source for source, target in pairs if source != target}
        for source, target in pairs:
            waiting.discard(source)
            self._move(source, kinds[source], target, maxdepth, moved, waiting)

    def _pairs(self, source: Any, target: Any, recursive: bool, maxdepth: int | None) -> list[tuple[str, str]]:
        """Returns what moves where. No source lies within another, unless the caller has listed them so."""
        if isinstance(target, list):
            sources = normalize(source) if isinstance(source, list) else self._names.expand_path(source)
            if len(sources) != len(target):
                raise invalid(f"mv: {len(sources)} paths cannot move to {len(target)}")
            return list(zip(sources, normalize(target)))
        to = normalize(target)
        if not isinstance(source, list) and (not has_magic(str(source)) or self._names.exists(source)):
            one = normalize(source)
            into = one != to and (str(target).endswith("/") or self._names.isdir(to))
            only_contents = str(source).endswith("/") and self._names.isdir(one)
            return [(one, posixpath.join(to, posixpath.basename(one)) if into and not only_contents else to)]
        matches = set(self._names.expand_path(source, maxdepth=maxdepth))
        top = posixpath.commonpath([posixpath.dirname(one) for one in matches])
        if not isinstance(source, list):  # a pattern takes neither the target, nor directories without recursive
            matches = {one for one in matches if not self._names.isdir(one) or recursive and one != to and one not in _above(to)}
            top = posixpath.commonpath(list(matches)) if len(matches) > 1 else top
        outermost = sorted(one for one in matches if matches.isdisjoint(_above(one)))
        if isinstance(source, list):
            return [(one, posixpath.join(to, posixpath.basename(one))) for one in outermost]
        return [(one, normalize(posixpath.join(to, posixpath.relpath(one, top)))) for one in outermost]

    def _move(self, source: str, kind: str, target: str, depth: int | None, moved: set[str], waiting: set[str]) -> None:
        """Renames a node, or merges a directory into the one that is there.

        moved has the targets so far, and waiting the sources to come. No file in either may be replaced.
        """
        self._make_room(steps=1, reads=1)
        if source == target:
            return
        if target.startswith(source.rstrip("/") + "/"):
            raise invalid(f"mv: {source} cannot move into itself")
        if kind == "directory" and (depth is not None or self.isdir(target)):
            for child, its_kind in self._children(source) if depth != 0 else []:
                self._move(child, its_kind, posixpath.join(target, posixpath.basename(child)), depth and depth - 1, moved, waiting)
            if depth != 0 and not self._children(source):
                self.make_directory(target, parents=True, exist_ok=True)
                self._remove(source, self.batch.rmdir)
            return
        is_of_this_call = any(path in moved or path in waiting for path in [target, *_above(target)])
        if is_of_this_call and self.isfile(target) or source in moved:
            raise invalid(f"mv: moving {source} to {target} would lose another file of the same call")
        self.make_directory(posixpath.dirname(target), parents=True, exist_ok=True)
        self._count += 1
        self.batch.rename(source, target)
        self._edited.move(source, kind, target)
        moved.add(target)


def _refuse_directories(kinds: dict[str, str], recursive: bool) -> None:
    for path, kind in kinds.items():
        if kind == "directory" and not recursive:
            raise IsADirectoryError(path)


def _above(path: str) -> list[str]:
    """Returns the directories that a path lies in, without the root."""
    return [path[:end] for end in range(1, len(path)) if path[end] == "/"]
