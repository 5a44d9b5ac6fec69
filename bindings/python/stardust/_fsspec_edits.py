"""fsspec's changes as the edits of one transaction.

A transaction's edits cannot be read before its commit. But rm and mv must expand their patterns in
the tree as the earlier edits left it, so the names that those made, moved and removed are kept here.
"""

from __future__ import annotations

import posixpath
from dataclasses import dataclass, field
from glob import has_magic
from shutil import copyfileobj
from typing import IO, Any

from fsspec import AbstractFileSystem  # type: ignore[import]

from ._errors import invalid
from ._lending import Loan

_STEPS = 40_000


@dataclass
class _Node:
    kind: str
    origin: str | None = None  # its path in the database, unless an edit made or wrote it
    children: dict[str, _Node | None] = field(default_factory=dict)  # those that were looked at; None for a free name


def normalize(path: Any) -> Any:
    """Returns a path, or each of a list, from the root and without the protocol."""
    if isinstance(path, list):
        return [normalize(one) for one in path]
    names = _Protocol._strip_protocol(path).split("/")
    return "/" + "/".join(name for name in names if name not in ("", "."))


class _Protocol(AbstractFileSystem):  # type: ignore[misc]
    protocol = "stardust"
    root_marker = "/"
    cachable = False


class Edits(_Protocol):
    """A transaction, and the names of the tree that it will leave. One thread at a time may use it."""

    _strip_protocol = staticmethod(normalize)

    def __init__(self, loan: Loan, whole: bool) -> None:
        super().__init__()
        self._loan = loan
        self.database = loan.database
        self.batch = self.database.transaction()
        self._whole = whole  # or else more edits than a transaction takes are several commits
        self._count = 0
        self._root = _Node("directory", "/")

    def close(self) -> None:
        """Drops the edits, unless they were committed."""
        self.batch.close()
        self._loan.give_back()

    def _step(self) -> None:
        """Comes before each removal or move, of which each is at most two edits."""
        self._count += 1
        if not self._whole and self._count % _STEPS == 0:
            self.batch.commit()
            self.batch = self.database.transaction()
            self._root = _Node("directory", "/")

    def _node(self, path: str) -> _Node | None:
        if path == "/":
            return self._root
        above, name = posixpath.split(path)
        parent = self._node(above)
        if parent is None:
            return None
        if name not in parent.children and parent.origin:
            origin = posixpath.join(parent.origin, name)
            kind = self.database._kind(origin)
            parent.children[name] = _Node(kind, origin) if kind else None
        return parent.children.get(name)

    def _existing(self, path: str) -> _Node:
        node = self._node(path)
        if node is None:
            raise FileNotFoundError(path)
        return node

    def _place(self, path: str, node: _Node | None) -> None:
        above, name = posixpath.split(path)
        if self._node(above) is None:
            self._place(above, _Node("directory"))
        self._existing(above).children[name] = node

    def has_replaced(self, path: str) -> bool:
        """Reports whether an edit has written or moved a file to a path."""
        node = self._node(path)
        return node is not None and node.kind == "file" and node.origin != path

    def info(self, path: str, **_: object) -> dict[str, Any]:
        return {"name": normalize(path), "type": self._existing(normalize(path)).kind, "size": 0}

    def ls(self, path: str, detail: bool = True, **_: object) -> list[Any]:
        path = normalize(path)
        node = self._existing(path)
        names = [path]
        if node.kind == "directory":
            if node.origin:
                for child in self.database.scandir(node.origin):
                    node.children.setdefault(child["name"], _Node(child["kind"], posixpath.join(node.origin, child["name"])))
            names = sorted(posixpath.join(path, name) for name, child in node.children.items() if child)
        return [self.info(name) for name in names] if detail else names

    def write(self, path: str, mode: str) -> IO[Any]:
        """Opens a binary file. Closing it adds it to the transaction."""
        old = self._node(path)
        if old and "x" in mode:
            raise FileExistsError(path)
        if old and old.kind == "directory":
            raise IsADirectoryError(path)
        file = self._append(path, old) if old and "a" in mode else self.batch.open(path, mode.replace("a", "x"))
        self._place(path, _Node("file"))
        return file

    def _append(self, path: str, old: _Node) -> IO[Any]:
        if old.origin is None:
            raise invalid(f"{path}: a transaction can append to its own file only while that is closed, and until the next rm or mv")
        file = self.batch.open(path, "wb", expected_revision=self.database.stat(old.origin)["revision"])
        with self.database.open(old.origin, "rb") as content:
            copyfileobj(content, file)
        return file

    def make_directory(self, path: str, parents: bool, exist_ok: bool) -> None:
        old = self._node(path)
        if old and not (exist_ok and old.kind == "directory"):
            raise FileExistsError(path)
        if old is None:
            self.batch.mkdir(path, parents=parents, exist_ok=exist_ok)
            self._place(path, _Node("directory"))

    def rm_file(self, path: str) -> None:
        if self._existing(path).kind == "directory":
            raise IsADirectoryError(path)
        self.batch.remove(path)
        self._place(path, None)

    def rmdir(self, path: str) -> None:
        self._existing(path)
        self.batch.rmdir(path)
        self._place(path, None)

    def rm(self, path: str | list[str], recursive: bool = False, maxdepth: int | None = None) -> None:
        whole = recursive and maxdepth is None
        paths = self.expand_path(path, recursive=recursive and not whole, maxdepth=maxdepth)
        kinds = {one: self._existing(one).kind for one in paths}  # a path that is missing removes nothing
        for one in sorted(kinds, reverse=True):  # what is in a directory comes before it
            self._step()
            if kinds[one] == "file" or not recursive:
                self.rm_file(one)
            elif whole:
                self.batch.rmtree(one)
                self._place(one, None)
            elif not self.ls(one):
                self.rmdir(one)

    def mv(self, path1: Any, path2: Any, recursive: bool = False, maxdepth: int | None = None) -> None:
        pairs = self._pairs(path1, path2, recursive, maxdepth)
        for source, _ in pairs:
            if self._existing(source).kind == "directory" and not recursive:
                raise IsADirectoryError(source)
        moved: set[str] = set()
        for source, target in pairs:
            self._move(source, target, maxdepth, moved)

    def _pairs(self, source: Any, target: Any, recursive: bool, maxdepth: int | None) -> list[tuple[str, str]]:
        """Returns what moves where. No source lies within another, unless the caller has listed them so."""
        if isinstance(target, list):
            sources = normalize(source) if isinstance(source, list) else self.expand_path(source)
            if len(sources) != len(target):
                raise invalid(f"mv: {len(sources)} paths cannot move to {len(target)}")
            return list(zip(sources, normalize(target)))
        to = normalize(target)
        if not isinstance(source, list) and (not has_magic(str(source)) or self.exists(source)):
            one = normalize(source)
            into = one != to and (str(target).endswith("/") or self.isdir(to))
            only_contents = str(source).endswith("/") and self.isdir(one)
            return [(one, posixpath.join(to, posixpath.basename(one)) if into and not only_contents else to)]
        matches = set(self.expand_path(source, maxdepth=maxdepth))
        top = posixpath.commonpath([posixpath.dirname(one) for one in matches])
        if not isinstance(source, list):  # a pattern takes neither the target, nor directories without recursive
            matches = {one for one in matches if not self.isdir(one) or recursive and one != to and one not in _above(to)}
            top = posixpath.commonpath(list(matches)) if len(matches) > 1 else top
        outermost = sorted(one for one in matches if matches.isdisjoint(_above(one)))
        if isinstance(source, list):
            return [(one, posixpath.join(to, posixpath.basename(one))) for one in outermost]
        return [(one, normalize(posixpath.join(to, posixpath.relpath(one, top)))) for one in outermost]

    def _move(self, source: str, target: str, depth: int | None, moved: set[str]) -> None:
        """Renames a node, or merges a directory into the one that is there. moved has the targets so far."""
        self._step()
        node = self._existing(source)
        if source == target:
            return
        if target.startswith(source.rstrip("/") + "/"):
            raise invalid(f"mv: {source} cannot move into itself")
        if node.kind == "directory" and (depth is not None or self.isdir(target)):
            for child in self.ls(source, detail=False) if depth != 0 else []:
                self._move(child, posixpath.join(target, posixpath.basename(child)), depth and depth - 1, moved)
            if depth != 0 and not self.ls(source):
                self.make_directory(target, parents=True, exist_ok=True)
                self.rmdir(source)
            return
        if self.isfile(target) and not moved.isdisjoint([target, *_above(target)]) or source in moved:
            raise invalid(f"mv: moving {source} to {target} would lose another file of the same call")
        self.make_directory(posixpath.dirname(target), parents=True, exist_ok=True)
        self.batch.rename(source, target)
        self._place(source, None)
        self._place(target, node)
        moved.add(target)


def _above(path: str) -> list[str]:
    """Returns the directories that a path lies in, without the root."""
    return [path[:end] for end in range(1, len(path)) if path[end] == "/"]
