"""fsspec's changes as the edits of one transaction."""

from __future__ import annotations

import errno
import posixpath
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from typing import Any

from fsspec import AbstractFileSystem  # type: ignore[import-not-found]

from ._calls import write_options
from ._errors import invalid
from ._file import Written, open_written, raw_mode
from ._fsspec_paths import ancestors, expand, normalize, pattern_of
from ._library import EXCLUSIVE
from ._transaction import Transaction
from ._types import NewAttributes

_STEPS = 80_000  # edits in one commit of a single rm or mv


class Edits:
    """Turns fsspec's operations into edits of one transaction. fs reads through that transaction. One thread at a
    time may use it.

    The batch of a single rm or mv may be several commits, if it is too large for one.
    """

    def __init__(self, batch: Transaction, fs: AbstractFileSystem, is_single: bool) -> None:
        self.batch, self.fs = batch, fs
        self._is_single = is_single
        self._steps = 0
        self.begun: set[str] = set()  # the files that an append has found missing

    @contextmanager
    def all_or_nothing(self) -> Iterator[None]:
        """Ends the transaction if a call fails after its first edit, which cannot be taken back alone."""
        steps = self._steps
        try:
            yield
        except BaseException as failure:
            if self._steps != steps:
                self.batch._fail(failure)
            raise

    def _batch_for_edit(self) -> Transaction:
        """Counts an edit, and returns the transaction to add it to. A very large rm or mv first commits its edits so
        far.
        """
        if self._is_single and self._steps and self._steps % _STEPS == 0:
            self.batch._commit_and_go_on()
        self._steps += 1
        return self.batch

    def peek_kind(self, path: str) -> str | None:
        """Returns the kind of node at a path without recording a read, so another writer's change is no conflict.
        The edit checks the kind again.
        """
        try:
            with self.batch._peek(normalize(path)) as (node, _):
                return node and "file"
        except IsADirectoryError:
            return "directory"

    def _kind(self, path: str, details: dict[str, Any] | None = None) -> str:
        """Returns the kind of the node to remove or move. A lone rm or mv records no read of it, since no other edit
        can depend on that.
        """
        kind = details and details["type"]
        with suppress(NotADirectoryError):
            kind = kind or (self.peek_kind(path) if self._is_single else self.batch._kind(path))
        if not kind:
            raise FileNotFoundError(path)
        return "directory" if kind == "directory" else "file"  # a link is removed and moved like a file

    def open(self, path: str, mode: str, attributes: NewAttributes = None) -> Written:
        """Opens a binary file that joins the transaction when it is closed. An update expects a revision instead of
        recording a read, which a replay would have to check.
        """
        mode = raw_mode(mode)
        with self.batch._peek(path) as (node, old):
            if node and mode[0] == "x":
                raise FileExistsError(path)
            if not node and mode[0] == "r":
                raise FileNotFoundError(path)
            if not node and mode[0] == "a":
                self.begun.add(path)
            keeps = node is not None and mode[0] in "ra"
            expects = (node["revision"], node["entity"]) if node and keeps and node["revision"] else (0, 0)
            options = write_options(*expects, attributes)
            file = open_written(self.batch, path, mode, old if keeps else None, 0 if node or mode[0] == "w" else EXCLUSIVE, options)
            file.raw.copy_old_content(file.raw.size())
        return file

    def copy(self, digest: str, target: str) -> None:
        if self.peek_kind(target) == "directory":
            raise IsADirectoryError(target)
        self._batch_for_edit().write_published(target, digest)

    def make_directory(self, path: str, parents: bool = True, exist_ok: bool = True) -> None:
        kind = self.peek_kind(path)
        if kind == "file" or kind and not exist_ok:
            raise FileExistsError(path)
        if not parents and not self.peek_kind(posixpath.dirname(path)):
            raise FileNotFoundError(path)
        if path != "/":
            self._batch_for_edit().mkdir(path, parents=parents, exist_ok=exist_ok)

    def rm_file(self, path: str) -> None:
        _refuse_directories({path: self._kind(path)})
        self._batch_for_edit().remove(path)

    def rmdir(self, path: str) -> None:
        if self._kind(path) == "file":
            raise NotADirectoryError(path)
        if not self._is_single and self.batch.listdir(path, limit=1):
            raise OSError(errno.ENOTEMPTY, "the directory is not empty", path)
        self._batch_for_edit().rmdir(path)

    def rm(self, path: str | list[str], recursive: bool, maxdepth: int | None) -> None:
        whole = recursive and maxdepth is None
        kinds = {one: self._kind(one, details) for one, details in expand(self.fs, path, recursive and not whole, maxdepth, removes=True).items()}
        if not recursive:
            _refuse_directories(kinds)
        if kinds.pop("/", None) and whole:  # the root is emptied, and stays
            kinds = {"/" + node["name"]: node["kind"] for node in self.batch.scandir("/")}
        for one in reversed(kinds):  # what is in a directory comes before it
            if kinds[one] == "file":
                self._batch_for_edit().remove(one)
            elif whole:
                self._batch_for_edit().rmtree(one)
            elif not self.batch.listdir(one, limit=1):
                self._batch_for_edit().rmdir(one)

    def mv(self, path1: Any, path2: Any, recursive: bool, maxdepth: int | None) -> None:
        kinds, pairs = self._plan_moves(path1, path2, recursive, maxdepth)
        if not recursive and len(pairs) > 1:
            _refuse_directories({source: kinds[source] for source, _ in pairs})
        moved: set[str] = set()
        waiting = {source for source, target in pairs if source != target}
        for source, target in pairs:
            waiting.discard(source)
            self._move(source, kinds[source], target, maxdepth, moved, waiting)

    def _plan_moves(self, source: Any, target: Any, recursive: bool, maxdepth: int | None) -> tuple[dict[str, str], list[tuple[str, str]]]:
        """Returns the kinds of the sources, and what moves where. No source lies within another, unless the caller has listed them so."""
        is_list = isinstance(source, list)
        found = dict.fromkeys(normalize(source)) if is_list and isinstance(target, list) else expand(self.fs, source, maxdepth=maxdepth, removes=True)
        kinds = {path: self._kind(path, details) for path, details in found.items()}
        to = normalize(target)
        if isinstance(target, list):
            sources = normalize(source) if is_list else list(kinds)
            if len(sources) != len(target):
                raise invalid(f"mv: {len(sources)} paths cannot move to {len(target)}")
            return kinds, list(zip(sources, to))
        if not is_list and not pattern_of(self.fs, source, removes=True):
            one = normalize(source)
            into = one != to and (str(target).endswith("/") or self.peek_kind(to) == "directory")
            only_contents = str(source).endswith("/") and kinds[one] == "directory"
            return kinds, [(one, posixpath.join(to, posixpath.basename(one)) if into and not only_contents else to)]
        matches = set(kinds)
        top = posixpath.commonpath([posixpath.dirname(one) for one in matches])
        if not is_list:  # a pattern never matches the target, and matches directories only with recursive
            matches = {one for one in matches if kinds[one] == "file" or recursive and one != to and one not in ancestors(to)}
            top = posixpath.commonpath(list(matches)) if len(matches) > 1 else top
        outermost = sorted(one for one in matches if matches.isdisjoint(ancestors(one)))
        names = [posixpath.basename(one) if is_list else posixpath.relpath(one, top) for one in outermost]
        return kinds, [(one, normalize(posixpath.join(to, name))) for one, name in zip(outermost, names)]

    def _move(self, source: str, kind: str, target: str, depth: int | None, moved: set[str], waiting: set[str]) -> None:
        """Renames a node, or merges a directory into the one that is there.

        moved has the targets so far, and waiting the sources to come. No file in either may be replaced.
        """
        if source == target:
            return
        if target.startswith(source.rstrip("/") + "/"):
            raise invalid(f"mv: {source} cannot move into itself")
        there = self.peek_kind(target)
        if kind == "directory" and (depth is not None or there == "directory"):
            for child in list(self.batch.scandir(source)) if depth != 0 else []:
                name = child["name"]
                self._move(posixpath.join(source, name), child["kind"], posixpath.join(target, name), depth and depth - 1, moved, waiting)
            if depth != 0 and not self.batch.listdir(source, limit=1):
                self.make_directory(target)
                self._batch_for_edit().rmdir(source)
            return
        if there == "file" and any(path in moved or path in waiting for path in [target, *ancestors(target)]) or source in moved:
            raise invalid(f"mv: moving {source} to {target} would lose another file of the same call")
        if there not in (None, kind):
            raise (IsADirectoryError if kind == "file" else NotADirectoryError)(target)
        if not there:
            self.make_directory(posixpath.dirname(target))
        self._batch_for_edit()._move(source, target, 0, 0)
        moved.add(target)


def _refuse_directories(kinds: dict[str, str]) -> None:
    for path, kind in kinds.items():
        if kind == "directory":
            raise IsADirectoryError(path)
