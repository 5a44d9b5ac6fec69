"""The transaction of a file system of fsspec."""

from __future__ import annotations

import threading
from collections import deque
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from typing import Any, Self

from fsspec.transaction import Transaction  # type: ignore[import-not-found]

from ._errors import Error, invalid, stale
from ._file import Written
from ._fsspec_edits import Edits
from ._fsspec_output import Output
from ._types import NewAttributes
from ._view import this_thread


class FileSystemTransaction(Transaction):  # type: ignore[misc]
    """All writes, removals and moves through a file system, as one commit."""

    files: deque[Written]

    def __init__(self, fs: Any, **options: object) -> None:
        super().__init__(fs, **options)
        self._lock = threading.RLock()
        self._depth = 0  # how deeply the with blocks are nested
        self._failure: type[BaseException] | None = None
        self._edits: Edits | None = None
        self._cleanups = ExitStack()  # closes the batch, and gives the database back
        self._has_read = False
        self._seen_writes = threading.local()  # how many of a thread's own writes the batch has seen
        self._appends: dict[str, Output] = {}  # appended files stay open here, so that the next append need not copy them again

    def __enter__(self) -> Self:
        if self._depth == 0:
            self.start()
        self._depth += 1
        return self

    def __exit__(self, kind: type[BaseException] | None, error: object, trace: object) -> None:
        """An inner block is part of the outer one, and cannot be taken back alone."""
        self._depth -= 1
        self._failure = self._failure or kind
        if self._depth > 0:
            return
        super().__exit__(self._failure, error, trace)
        if self._failure and kind is None:
            raise invalid("nothing was committed, since a block within the transaction has failed")

    def _current_edits(self, reads: bool) -> Edits:
        """Returns the transaction's Edits. Their view moves to the latest revision at the first read, and after the
        caller writes outside the transaction.
        """
        if self._edits is None:
            batch = self._cleanups.enter_context(self.fs._borrow(write=True)).transaction()
            self._cleanups.callback(batch.close)
            self._edits = Edits(batch, self.fs._with_view(batch), is_single=False)
        if reads and (not self._has_read or getattr(self._seen_writes, "writes", this_thread.writes) != this_thread.writes):
            self._edits.batch._refresh()
        if reads:
            self._has_read, self._seen_writes.writes = True, this_thread.writes
        return self._edits

    @contextmanager
    def editing(self, reads: bool = True) -> Iterator[Edits]:
        with self._lock:
            for path in [path for path, file in self._appends.items() if file.closed]:
                self._appends.pop(path).commit()
            yield self._current_edits(reads)

    def open(self, path: str, mode: str, behind_output: bool, attributes: NewAttributes = None) -> Written:
        with self._lock:
            for _ in range(len(self.files)):  # drop closed files in place, since fsspec appends to the deque without the lock
                file = self.files.popleft()
                if not file.closed:
                    self.files.append(file)
            last = self._appends.get(path)
            if last and not last.closed:
                raise invalid(f"{path}: the transaction is appending to it; close that file first")
            if "a" in mode:
                file = last.file if last and not last.file.closed else self._current_edits(reads=True).open(path, "a+b", attributes)
                file.seek(0, 2)
                self._appends[path] = Output(file, mode, autocommit=False)
                return self._appends[path]
            if last:
                self._appends.pop(path).commit()
            file = self._current_edits(reads="r" in mode).open(path, mode, attributes)
            if "r" in mode:  # fsspec registers the files of the other modes itself
                self.files.append(file)
            return Output(file, mode, autocommit=True) if behind_output else file

    def complete(self, commit: bool = True) -> None:
        with self._lock, self._cleanups:
            edits, self._edits, self._has_read = self._edits, None, False
            self.files.extend(self._appends.values())
            self._appends = {}
            try:
                while commit and self.files:
                    self.files[0].commit()
                    self.files.popleft()
                if commit and edits:
                    edits.batch.commit()
            except Error as error:
                if edits and error.code == "name_taken" and error.report and error.report["path"] in edits.begun:
                    raise stale(f"another writer has made {error.report['path']}; run the transaction again") from error
                raise
            finally:  # fsspec 2025.10.0 would stay in the transaction after a file's error, and store no later write
                super().complete(commit=False)
