"""Transactions: edits that become one revision, or nothing."""

from __future__ import annotations

import os
from contextlib import contextmanager
from contextvars import ContextVar
from typing import IO, TYPE_CHECKING, Any, Iterator, Mapping

from ._calls import Owner, as_bytes, done, expected, new_handle, number, patch_document, text, tree_path
from ._errors import invalid
from ._file import open_file
from ._library import DIRECTORY, EXCLUSIVE, IF_EXISTS, RECURSIVE, c
from ._types import Bytes, Path

if TYPE_CHECKING:
    from typing_extensions import Self

    from ._database import Database

# The transactions whose with statements this thread or task is in.
entered: ContextVar[tuple[Transaction, ...]] = ContextVar("entered", default=())


class Transaction(Owner):
    """Edits that the end of a with statement commits as one revision. An exception drops them all.

    They take effect at the commit, in their order, and each sees those before it. No read sees
    them until then. So the commit raises the error of an edit that is refused; its report has the
    edit's number and path. An edit that raises ends the transaction. Any thread may add edits.
    """

    revision = 0  # after the commit; 0 if nothing changed

    def __init__(self, database: Database) -> None:
        self._database = database
        self._failure: BaseException | None = None
        self._handle = new_handle(c.db_batch, database._live(), 0)

    def _end(self, handle: int) -> None:
        c.batch_release(handle)

    def __enter__(self) -> Self:
        entered.set((*entered.get(), self))
        return self

    def __exit__(self, failure: object = None, *_: object) -> None:
        entered.set(tuple(one for one in entered.get() if one is not self))
        try:
            if failure is None and (self._handle or self._failure):
                self.commit()
        finally:
            self.close()

    def commit(self) -> int:
        """Commits now, and returns the revision. close() drops the edits instead."""
        failure, self._failure = self._failure, None
        if failure:
            raise failure
        try:
            self.revision = number(c.batch_commit, self._live())
        finally:
            self.close()
        return self.revision

    @contextmanager
    def _edit(self, path: Path) -> Iterator[bytes]:
        """Lends an edit's path. A program that swallows the edit's error must not commit the rest."""
        self._live()
        try:
            with tree_path(path) as name:
                yield name
        except BaseException as failure:
            self._failure = failure
            self.close()
            raise

    def write_bytes(self, path: Path, data: Bytes, *, expected_revision: int = 0, exclusive: bool = False) -> None:
        """Stores a file, with missing directories. exclusive requires that the name is free."""
        with self._edit(path) as name:
            whole = as_bytes(data)
            done(c.batch_write_file(self._handle, name, whole, len(whole), EXCLUSIVE if exclusive else 0, expected(expected_revision)))

    def write_text(
        self, path: Path, data: str, encoding: str | None = None, errors: str | None = None,
        *, expected_revision: int = 0, exclusive: bool = False,
    ) -> None:
        with self._edit(path):
            encoded = str.encode(data, encoding or "utf-8", errors or "strict")
        self.write_bytes(path, encoded, expected_revision=expected_revision, exclusive=exclusive)

    def open(
        self, path: Path, mode: str, buffering: int = -1, encoding: str | None = None, errors: str | None = None,
        newline: str | None = None, *, expected_revision: int = 0,
    ) -> IO[Any]:
        """Opens a file with the mode w or x. Closing it adds it, and must come before the commit."""
        with self._edit(path):
            if "r" in mode or "a" in mode:
                raise invalid(f"mode {mode!r}: a transaction writes whole files, with w or x; read from the database")
            return open_file(self._database, path, mode, buffering, encoding, errors, newline, None, expected_revision, self._handle)

    def mkdir(self, path: Path, *, parents: bool = False, exist_ok: bool = False) -> None:
        with self._edit(path) as name:
            done(c.batch_make_directory(self._handle, name, (RECURSIVE if parents else 0) | (0 if exist_ok else EXCLUSIVE)))

    def makedirs(self, path: Path, *, exist_ok: bool = False) -> None:
        self.mkdir(path, parents=True, exist_ok=exist_ok)

    def rename(self, source: Path, target: Path, *, expected_revision: int = 0, exclusive: bool = False) -> None:
        """Moves a node as os.replace does. exclusive requires that the target is free."""
        with self._edit(source) as name:
            to = text(os.fspath(target), "target")
            done(c.batch_move(self._handle, name, to, EXCLUSIVE if exclusive else 0, expected(expected_revision)))

    def _remove(self, path: Path, flags: int, revision: int, missing_ok: bool) -> None:
        with self._edit(path) as name:
            done(c.batch_remove(self._handle, name, flags | (IF_EXISTS if missing_ok else 0), expected(revision)))

    def remove(self, path: Path, *, expected_revision: int = 0, missing_ok: bool = False) -> None:
        self._remove(path, 0, expected_revision, missing_ok)

    def rmdir(self, path: Path, *, expected_revision: int = 0, missing_ok: bool = False) -> None:
        self._remove(path, DIRECTORY, expected_revision, missing_ok)

    def rmtree(self, path: Path, *, expected_revision: int = 0, missing_ok: bool = False) -> None:
        self._remove(path, DIRECTORY | RECURSIVE, expected_revision, missing_ok)

    def patch(self, path: Path, patch: Mapping[str, Any] | str, expected_revision: int = 0) -> None:
        with self._edit(path) as name, patch_document(patch) as given:
            done(c.batch_patch(self._handle, name, given, expected(expected_revision)))

    def require(self, path: Path, revision: int) -> None:
        """Refuses the transaction unless a node still has a revision, as for a file that was only read."""
        with self._edit(path) as name:
            done(c.batch_require(self._handle, name, expected(revision)))

    def require_free(self, path: Path) -> None:
        """Refuses the transaction if anything has a path."""
        with self._edit(path) as name:
            done(c.batch_require_free(self._handle, name))
