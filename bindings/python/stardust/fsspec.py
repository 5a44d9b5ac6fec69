"""A database as a file system of fsspec, which pandas, pyarrow and DuckDB read and write.

    pandas.read_parquet("stardust://sales/2026.parquet::data.stardust")
    files = fsspec.filesystem("stardust", database="data.stardust", as_of="yesterday")

Only this module needs fsspec, which finds it by the wheel's entry point.
"""

from __future__ import annotations

import io
import os
import posixpath
import re
import sys
import threading
import warnings
from contextlib import contextmanager
from datetime import datetime, timezone
from functools import partial
from shutil import copyfileobj
from types import FrameType
from typing import IO, Any, Callable, Iterator, Sequence, cast

from fsspec import AbstractFileSystem  # type: ignore[import]
from fsspec.compression import compr  # type: ignore[import]
from fsspec.core import get_compression  # type: ignore[import]
from fsspec.transaction import Transaction  # type: ignore[import]

from ._database import Database, Snapshot, View
from ._errors import invalid, read_only
from ._file import Text, Written, open_file
from ._fsspec_edits import Edits, normalize
from ._lending import Loan, before_exit, borrow
from ._types import Node, Path, Revision

_COPIED = 1 << 20  # bytes at a time
# What fsspec and its users give to every file system. This one caches no listings.
_COMMON = {"asynchronous", "loop", "batch_size", "use_listings_cache", "listings_expiry_time", "max_paths", "auto_mkdir"}


class _Transaction(Transaction):  # type: ignore[misc]
    """All writes, removals and moves through a file system, as one commit."""

    def __init__(self, fs: StardustFileSystem, **options: object) -> None:
        super().__init__(fs, **options)
        self.lock = threading.RLock()
        self._depth = 0  # of with blocks
        self._failure: type[BaseException] | None = None
        self._edits: Edits | None = None
        self._written: dict[str, _Output] = {}  # the last file of each path that is not added yet, and so can be appended to

    def __enter__(self) -> _Transaction:  # noqa: PYI034 (Self needs Python 3.11)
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

    def edits(self) -> Edits:
        if self._edits is None:
            self._edits = Edits(self.fs._borrow(write=True), whole=True)
        return self._edits

    def open(self, path: str, mode: str) -> _Output:
        with self.lock:
            last = self._written.get(path)
            resumes = last is not None and last.closed and "a" in mode
            self._written[path] = _Output(last.hand_over() if last and resumes else self.edits().write(path, mode), False)
            return self._written[path]

    def add_closed_files(self) -> None:
        """Gives them their place before the next edit."""
        self._written = {path: file for path, file in self._written.items() if not file.closed}
        for _ in range(len(self.files)):
            file = self.files.popleft()
            if file.closed:
                file.commit()
            else:
                self.files.append(file)

    def complete(self, commit: bool = True) -> None:
        with self.lock:
            edits, self._edits, self._written = self._edits, None, {}
            try:
                super().complete(commit)
                if commit and edits:
                    edits.batch.commit()
            finally:
                if edits:
                    edits.close()


class StardustFileSystem(AbstractFileSystem):  # type: ignore[misc]
    """The files of a database. Any thread may use it.

    database is the path of its file, or an open Database. A file is opened with shared, and closed
    a second after its last use; the first write makes it. as_of shows an earlier revision, as
    Database.as_of does, and refuses writes. The other options are those of Database.
    """

    protocol = "stardust"
    root_marker = "/"
    transaction_type = _Transaction
    cachable = False  # a relative path or time means something else later

    def __init__(
        self, database: Path | Database | None = None, *, as_of: Revision | None = None,
        passphrase: str | None = None, identities: Sequence[str] | None = None, lock_timeout: float | None = None,
        fo: Path | None = None, target_protocol: str | None = None, target_options: object = None, **common: object,
    ) -> None:
        super().__init__()
        unknown = sorted(set(common) - _COMMON)
        if unknown:
            raise TypeError(f"unexpected option {unknown[0]!r}")
        if target_protocol not in (None, "file", "local"):  # fsspec gives what follows :: as fo and target_protocol
            raise invalid(f"the database must be a local file, not one in {target_protocol}://")
        source = fo if database is None else database
        if source is None:
            raise invalid('name the database: stardust://PATH::FILE, or the option database="FILE"')
        if database is not None and fo is not None:
            raise invalid("the database is named twice: after :: and by the option database")
        self._database: Database | str
        self._database = source if isinstance(source, Database) else os.path.realpath(os.path.expanduser(os.fsdecode(source)))
        self._keys: dict[str, Any] = {"passphrase": passphrase, "identities": identities}
        self._lock_timeout = lock_timeout
        self._revision: int | None = None
        if as_of is not None:
            with self._borrow(write=False) as db, db.as_of(as_of) as past:
                self._revision = past.revision()

    def __reduce__(self) -> tuple[Any, ...]:
        """Gives another process the same file and revision, whatever their names mean by then."""
        return partial(type(self), self._database, as_of=self._revision, lock_timeout=self._lock_timeout, **self._keys), ()

    @classmethod
    def _strip_protocol(cls, path: Any) -> Any:
        return normalize(path)

    def _borrow(self, write: bool) -> Loan:
        if write and self._revision is not None:
            raise read_only("a file system with as_of cannot be written to")
        if isinstance(self._database, Database):
            return Loan(self._database)
        return borrow(self._database, write, self._keys, self._lock_timeout)

    @contextmanager
    def _editing(self) -> Iterator[Edits]:
        """Lends the edits of the open transaction, or of one that is committed at the end."""
        if self._intrans:
            with self.transaction.lock:
                self.transaction.add_closed_files()
                yield self.transaction.edits()
            return
        if isinstance(self._database, str) and not os.path.exists(self._database):
            raise FileNotFoundError(self._database)  # and none is made
        edits = Edits(self._borrow(write=True), whole=False)
        try:
            yield edits
            edits.batch.commit()
        finally:
            edits.close()

    @contextmanager
    def _view(self) -> Iterator[View]:
        with self._borrow(write=False) as db:
            if self._revision is None:
                yield db
            else:
                with _past(db, self._revision) as past:
                    yield past

    def cat_file(self, path: str, start: int | None = None, end: int | None = None, **options: Any) -> Any:
        if start is not None or end is not None or options:
            return super().cat_file(path, start, end, **options)
        with self._view() as view:
            return view.read_bytes(self._strip_protocol(path))

    def info(self, path: str, **_: object) -> dict[str, Any]:
        path = self._strip_protocol(path)
        with self._view() as view:
            try:
                stat = view.stat(path)
            except NotADirectoryError as error:  # fsspec's callers know only one way of not being there
                raise FileNotFoundError(path) from error
        details = _details(path, stat)
        if "modified" in stat:
            details["mtime"] = _seconds(stat["modified"])
        return details

    def exists(self, path: str, **_: object) -> bool:
        return self._kind(path) is not None

    def isfile(self, path: str) -> bool:
        return self._kind(path) == "file"

    def isdir(self, path: str) -> bool:
        return self._kind(path) == "directory"

    def _kind(self, path: str) -> str | None:
        """Returns None for what is missing. fsspec's own methods would also take a wrong passphrase for that."""
        try:
            return cast(str, self.info(path)["type"])
        except FileNotFoundError:
            return None

    def modified(self, path: str) -> datetime:
        """Returns the time that an import kept, else that of the last commit of the node; 1970 if neither is known."""
        return datetime.fromtimestamp(self.info(path).get("mtime", 0), timezone.utc)

    def ls(self, path: str, detail: bool = True, **_: object) -> list[Any]:
        with self._view() as view:
            itself = self.info(path)
            top = itself["name"]
            if itself["type"] == "file":
                found = [itself]
            else:
                found = [_details(posixpath.join(top, node["name"]), node) for node in view.scandir(top)]
        return found if detail else [one["name"] for one in found]

    def walk(self, path: str, maxdepth: int | None = None, topdown: bool = True, on_error: Any = None, **options: Any) -> Any:
        return super().walk(path, maxdepth, topdown, on_error or _omit_only_missing, **options)

    def find(self, path: str, maxdepth: int | None = None, withdirs: bool = False, detail: bool = False, **options: Any) -> Any:
        try:
            found = super().find(path, maxdepth, withdirs, detail=True, **options)
        except FileNotFoundError:  # there is no database yet
            found = {}
        if not str(path).startswith(("/", "stardust:")):  # pyarrow refuses names that do not begin as its directory does
            found = {name[1:]: {**details, "name": name[1:]} for name, details in found.items()}
        return found if detail else list(found)

    def open(
        self, path: str, mode: str = "rb", block_size: int | None = None, cache_options: object = None,
        compression: str | None = None, **options: Any,
    ) -> Any:
        if "b" not in mode and mode.strip("t") != "r":
            of_text = {name: options.pop(name, None) for name in ("encoding", "errors", "newline")}
            binary = self.open(path, mode.replace("t", "") + "b", block_size, cache_options, compression, **options)
            return Text(binary, write_through=True, **of_text)
        if "r" in mode or "+" in mode or compression is None:
            return super().open(path, mode, block_size, cache_options, compression, **options)
        # fsspec would return the compressor, whose close does not close the file beneath it.
        codec = get_compression(self._strip_protocol(path), compression)
        file = super().open(path, mode, block_size, cache_options, None, **options)
        file.compress(compr[codec])
        return file

    def _open(self, path: str, mode: str = "rb", autocommit: bool = True, **_: object) -> Any:
        path = self._strip_protocol(path)
        writes = "r" not in mode or "+" in mode
        if "+" in mode and not autocommit:
            raise invalid("a transaction takes no mode with +")
        if writes and not autocommit and self._intrans:
            return self.transaction.open(path, mode)
        loan = self._borrow(writes)
        db, ended = loan.database, before_exit.watch(loan)
        try:
            view = db if self._revision is None else _past(db, self._revision)
            file: Any = open_file(view, path, mode, -1, None, None, None, after_close=ended)
        except BaseException:
            ended()
            raise
        if "+" in mode:
            return file
        if writes:
            return _Output(file, autocommit)
        file.size = file.raw.size()  # fsspec's callers expect it
        return file

    def _make_directory(self, path: str, parents: bool, exist_ok: bool) -> None:
        if not self._intrans:
            with self._borrow(write=True) as db:
                db.mkdir(self._strip_protocol(path), parents=parents, exist_ok=exist_ok)
            return
        with self.transaction.lock:
            self.transaction.edits().make_directory(self._strip_protocol(path), parents, exist_ok)

    def mkdir(self, path: str, create_parents: bool = True, **_: object) -> None:
        self._make_directory(path, create_parents, exist_ok=False)

    def makedirs(self, path: str, exist_ok: bool = False) -> None:
        self._make_directory(path, True, exist_ok)

    def rmdir(self, path: str) -> None:
        with self._editing() as edits:
            edits.rmdir(self._strip_protocol(path))

    def rm_file(self, path: str) -> None:
        with self._editing() as edits:
            edits.rm_file(self._strip_protocol(path))

    def rm(self, path: str | list[str], recursive: bool = False, maxdepth: int | None = None) -> None:
        """Removes files, and with recursive also directories, in one commit."""
        with self._editing() as edits:
            edits.rm(path, recursive, maxdepth)

    def touch(self, path: str, truncate: bool = True, **options: Any) -> None:
        if self._intrans and not truncate:
            with self._editing() as edits:
                truncate = not edits.exists(path)
            if not truncate:
                raise NotImplementedError("the time of a file cannot be set")
        super().touch(path, truncate, **options)

    def cp_file(self, path1: str, path2: str, **_: object) -> None:
        if self._intrans:
            with self.transaction.lock:
                if self.transaction.edits().has_replaced(self._strip_protocol(path1)):
                    warnings.warn(f"{path1} is copied as it was before the transaction", stacklevel=2)
        if self.info(path1)["type"] == "directory":
            self.makedirs(path2, exist_ok=True)
            return
        with self.open(path2, "wb") as target, self.open(path1, "rb") as source:
            copyfileobj(source, target, _COPIED)

    def mv(self, path1: Any, path2: Any, recursive: bool = False, maxdepth: int | None = None, **_: object) -> None:
        """Renames files, and with recursive also directories, in one commit. They keep their attributes and history."""
        with self._editing() as edits:
            edits.mv(path1, path2, recursive, maxdepth)


class _Output(Written, io.BufferedIOBase):
    """A file that is written, perhaps through a compressor. Without autocommit, a transaction of fsspec ends it."""

    mode = "wb"

    def __init__(self, file: Any, autocommit: bool) -> None:
        self._upload = file.raw
        self._file = file
        self._sink = file
        self._autocommit = autocommit
        self._handled_at_open = sys.exc_info()[1]
        self._handed_over = False

    def hand_over(self) -> Any:
        """Returns the file beneath, for another _Output to go on with and to commit."""
        if self._sink is not self._file:
            self._sink.close()
        self._handed_over = True
        return self._file

    def __del__(self) -> None:
        if not self._handed_over:
            super().__del__()

    def compress(self, compressor: Callable[..., IO[bytes]]) -> None:
        self._sink = compressor(_Compressed(self._file), mode="w")

    def writable(self) -> bool:
        return True

    def write(self, data: Any) -> int:
        if self.closed:
            raise invalid("the file is closed")
        self._sink.write(data)
        return memoryview(data).nbytes

    def tell(self) -> int:
        return int(self._sink.tell())

    def close(self) -> None:
        if not self.closed and sys.exc_info()[1] not in (None, self._handled_at_open) and _is_cleanup():
            self.discard()
        elif self._autocommit:
            super().close()
        else:
            io.BufferedIOBase.close(self)

    def commit(self) -> None:
        self._wrapper_is_collected = False
        if not self._handed_over:
            super().close()

    def _commit(self) -> None:
        self._sink.close()
        self._file.close()

    def discard(self) -> None:
        super().discard()
        io.BufferedIOBase.close(self)


class _Compressed(io.RawIOBase):
    """What a compressor writes to. One that is collected still writes and closes, which must neither fail nor commit."""

    def __init__(self, file: IO[bytes]) -> None:
        self._file = file

    def writable(self) -> bool:
        return True

    def write(self, data: Any) -> int:
        return memoryview(data).nbytes if self._file.closed else self._file.write(data)


def _is_cleanup() -> bool:
    """Reports whether fsspec, pandas or pyarrow closes a file unasked, as they do also after an exception."""
    frame: FrameType | None = sys._getframe(2)
    called = None  # the library's function that the program has entered
    while frame and str(frame.f_globals.get("__name__")).startswith(("fsspec.", "pandas.", "pyarrow.")):
        called = frame.f_code.co_name
        frame = frame.f_back
    return called not in (None, "close", "__del__")


def _past(db: Database, revision: int) -> Snapshot:
    """Raises no FileNotFoundError for a forgotten revision, which fsspec would show as an empty directory."""
    try:
        return db.as_of(revision)
    except FileNotFoundError as error:
        raise invalid(f"as_of: {error}") from error


def _omit_only_missing(error: OSError) -> None:
    """fsspec's walk would also leave out, without a word, a directory that is damaged."""
    if not isinstance(error, FileNotFoundError):
        raise error


def _details(path: str, node: Node) -> dict[str, Any]:
    details = {"name": path, "type": node["kind"], "size": node["size"], "revision": node["revision"]}
    if "digest" in node:
        details["sha256"] = node["digest"]["#sha256"]
    return details


def _seconds(time: str) -> float:
    """Reads a time in UTC as RFC 3339 writes it. Before Python 3.11, datetime takes neither its Z nor nanoseconds."""
    whole = datetime.fromisoformat(time[:19]).replace(tzinfo=timezone.utc)
    fraction = re.search(r"\.\d+", time)
    return whole.timestamp() + (float(fraction[0]) if fraction else 0)
