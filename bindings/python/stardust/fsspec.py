"""A database as a file system of fsspec, which pandas, pyarrow and DuckDB read and write.

    pandas.read_parquet("stardust://sales/2026.parquet::data.stardust")
    files = fsspec.filesystem("stardust", database="data.stardust", as_of="yesterday")

Only this module needs fsspec, which finds it by the wheel's entry point.
"""

from __future__ import annotations

import os
import posixpath
import re
import threading
import warnings
from contextlib import ExitStack, contextmanager
from datetime import datetime, timezone
from functools import partial, partialmethod
from glob import has_magic
from shutil import copyfileobj
from typing import Any, Callable, Iterator, Sequence, cast

from fsspec import AbstractFileSystem  # type: ignore[import]
from fsspec.compression import compr  # type: ignore[import]
from fsspec.core import get_compression  # type: ignore[import]
from fsspec.implementations.local import LocalFileSystem  # type: ignore[import]
from fsspec.transaction import Transaction  # type: ignore[import]
from fsspec.utils import tokenize  # type: ignore[import]

from ._database import Database
from ._errors import invalid, read_only
from ._file import Text, open_file
from ._fsspec_edits import Edits, normalize, note_write_beside, omit_only_missing
from ._fsspec_output import Output
from ._lending import Loan, before_exit, borrow
from ._opening import seconds
from ._snapshot import Snapshot, View
from ._transaction import atomically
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
        self._ending = ExitStack()  # of their transaction and database
        self._written: dict[str, Output] = {}  # the last file of each path that is not added yet, and so can be appended to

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
            batch = self._ending.enter_context(self.fs._borrow(write=True)).transaction()
            self._ending.callback(batch.close)
            self._edits = Edits(batch)
            self._ending.callback(self._edits.close)
        return self._edits

    def open(self, path: str, mode: str) -> Output:
        with self.lock:
            last = self._written.get(path)
            if last and "x" in mode:
                raise FileExistsError(path)
            if last and "a" in mode and not last.closed:
                raise invalid(f"{path}: a transaction can append to its own file only once that is closed")
            self._written[path] = Output(last.hand_over() if last and "a" in mode else self.edits().write(path, mode), False)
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
            with self._ending:
                try:
                    while commit and self.files:
                        self.files[0].commit()
                        self.files.popleft()
                finally:  # fsspec 2025.10.0 would stay in the transaction after a file's error, and store no later write
                    super().complete(commit=False)
                if commit and edits:
                    edits.batch.commit()


class _Placing:
    """A file system for fsspec's put and copy in a transaction, whose edits decide what is at their target.

    A directory that is copied becomes a target which the edits have made, and does not go inside it.
    """

    def __init__(self, fs: StardustFileSystem, target: str, copies_directory: bool) -> None:
        self._fs = fs
        self._target = target
        self._copies_directory = copies_directory

    def __getattr__(self, name: str) -> Any:
        return getattr(self._fs, name)

    def _kind(self, path: str) -> str | None:
        if normalize(path) != self._target:
            return self._fs._kind(path)
        with self._fs._in_transaction() as edits:
            return edits.kind_of_target(self._target)

    def exists(self, path: str) -> bool:
        return self._kind(path) is not None

    def isdir(self, path: str) -> bool:
        if self._copies_directory and not self._fs.isdir(path):
            return False
        return self._kind(path) == "directory"


class _Unshared:
    """Keeps an attribute out of the __dict__ that a file system shares with the results of _at_one_revision."""

    __slots__ = ("_snapshot",)
    _snapshot: View | None  # what such a result reads


class StardustFileSystem(AbstractFileSystem, _Unshared):  # type: ignore[misc]
    """The files of a database. Any thread may use it.

    database is the path of its file, or an open Database. A file is closed after each use, or
    keep_open seconds later; the first write makes it. Other writers that ask to share it may. as_of shows an earlier revision, as
    Database.as_of does, and refuses writes. The other options are those of Database.
    """

    protocol = "stardust"
    root_marker = "/"
    transaction_type = _Transaction
    cachable = False  # a relative path or time means something else later

    def __init__(
        self, database: Path | Database | None = None, *, as_of: Revision | None = None,
        passphrase: str | None = None, identities: Sequence[str] | None = None, lock_timeout: float | None = None,
        write_timeout: float | None = None, keep_open: float = 0,
        fo: Path | None = None, target_protocol: str | None = None, target_options: object = None, **common: object,
    ) -> None:
        self._snapshot = None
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
        self._options: dict[str, Any] = {"passphrase": passphrase, "identities": identities, "write_timeout": write_timeout}
        self._keep_open = seconds(keep_open, "keep_open") or 0
        self._lock_timeout = lock_timeout
        self._revision: int | None = None
        if as_of is not None:
            with self._borrow(write=False) as db, db.as_of(as_of) as past:
                self._revision = past.revision()

    def __reduce__(self) -> tuple[Any, ...]:
        """Gives another process the same file and revision, whatever their names mean by then."""
        options = {"as_of": self._revision, "lock_timeout": self._lock_timeout, "keep_open": self._keep_open, **self._options}
        return partial(type(self), **options), (self._database,)

    @property
    def _fs_token(self) -> str:
        """Is what fsspec compares. Its own differs in each thread and process."""
        file = self._database if isinstance(self._database, str) else self._database._opening.real_path
        return cast(str, tokenize(type(self), file, self._revision, self._options))

    @classmethod
    def _strip_protocol(cls, path: Any) -> Any:
        return normalize(path)

    def _borrow(self, write: bool) -> Loan:
        if write and self._revision is not None:
            raise read_only("a file system with as_of cannot be written to")
        if isinstance(self._database, Database):
            loan = Loan(self._database)
        else:
            loan = borrow(self._database, write, self._options, self._lock_timeout, self._keep_open)
        if write and not self._intrans:
            note_write_beside(loan.database)
        return loan

    @contextmanager
    def _in_transaction(self) -> Iterator[Edits]:
        with self.transaction.lock:
            self.transaction.add_closed_files()
            yield self.transaction.edits()

    def _edit(self, change: Callable[[Edits], None]) -> None:
        """Makes a change in the open transaction, or else in one of its own."""
        if self._intrans:
            with self._in_transaction() as edits, edits.as_a_whole():
                return change(edits)
        if not self._has_file():
            raise FileNotFoundError(self._database)  # and none is made

        def attempt(batch: Any) -> None:
            with self._at_one_revision() as before:
                change(Edits(batch, before))

        with self._borrow(write=True) as db:
            db._writable_beside()
            atomically(db, attempt, None)

    def _has_file(self) -> bool:
        return not isinstance(self._database, str) or os.path.exists(self._database)

    @contextmanager
    def _view(self) -> Iterator[View]:
        if self._snapshot:
            yield self._snapshot
            return
        with self._borrow(write=False) as db:
            if self._revision is None:
                yield db
            else:
                with _past(db, self._revision) as past:
                    yield past

    @contextmanager
    def _at_one_revision(self) -> Iterator[StardustFileSystem]:
        """Lends a twin of this file system whose reads no writer changes. What a subclass sets on it stays."""
        if self._snapshot or not self._has_file():
            yield self
            return
        with self._view() as view, view._at_one_revision() as snapshot:
            fixed: StardustFileSystem = object.__new__(type(self))
            fixed.__dict__ = self.__dict__
            fixed._snapshot = snapshot
            yield fixed

    def _read_many(self, name: str, *arguments: Any, **options: Any) -> Any:
        """Calls a method of fsspec's own that makes several reads."""
        with self._at_one_revision() as fixed:
            return getattr(AbstractFileSystem, name)(fixed, *arguments, **options)

    def _placing(self, target: Any, source: Any = None, sources: AbstractFileSystem | None = None) -> StardustFileSystem | _Placing:
        """Returns the file system for a copy to a target, from a source in sources."""
        if not self._intrans or not isinstance(target, (str, os.PathLike)):
            return self
        return _Placing(self, normalize(target), sources is not None and isinstance(source, str) and sources.isdir(source))

    @contextmanager
    def _kept_open(self) -> Iterator[None]:
        """Keeps the database open for the several writes and reads of a method of fsspec's own."""
        with ExitStack() as loans:
            if self._has_file():
                loans.enter_context(self._borrow(write=True))
                loans.enter_context(self._borrow(write=False))
            yield

    glob = partialmethod(_read_many, "glob")
    du = partialmethod(_read_many, "du")
    expand_path = partialmethod(_read_many, "expand_path")
    get = partialmethod(_read_many, "get")
    get_file = partialmethod(_read_many, "get_file")

    def pipe(self, path: Any, value: Any = None, **options: Any) -> None:
        with self._kept_open():
            super().pipe(path, value, **options)

    def put(self, lpath: Any, rpath: Any, *more: Any, **options: Any) -> None:
        with self._kept_open():
            AbstractFileSystem.put(self._placing(rpath, lpath, LocalFileSystem()), lpath, rpath, *more, **options)

    def put_file(self, lpath: Any, rpath: Any, *more: Any, **options: Any) -> None:
        AbstractFileSystem.put_file(self._placing(rpath), lpath, rpath, *more, **options)

    def copy(self, path1: Any, path2: Any, recursive: bool = False, maxdepth: int | None = None, *more: Any, **options: Any) -> None:
        with ExitStack() as held:
            if self._intrans:
                edits = held.enter_context(self._in_transaction())
                held.enter_context(edits.copying(path1, recursive, maxdepth))
            held.enter_context(self._kept_open())
            fixed = self if _copies_own_target(path1, path2) else held.enter_context(self._at_one_revision())
            AbstractFileSystem.copy(fixed._placing(path2, path1, fixed), path1, path2, recursive, maxdepth, *more, **options)

    def cat(self, path: Any, recursive: bool = False, on_error: str = "raise", **options: Any) -> Any:
        if isinstance(path, str) and not has_magic(path) and not recursive:
            return self.cat_file(path, **options)
        return self._read_many("cat", path, recursive, on_error, **options)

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
        with self._at_one_revision() as fixed, fixed._view() as view:
            itself = fixed.info(path)
            top = itself["name"]
            if itself["type"] == "file":
                found = [itself]
            else:
                found = [_details(posixpath.join(top, node["name"]), node) for node in view.scandir(top)]
        return found if detail else [one["name"] for one in found]

    def walk(self, path: str, maxdepth: int | None = None, topdown: bool = True, on_error: Any = None, **options: Any) -> Any:
        with self._at_one_revision() as fixed:
            yield from AbstractFileSystem.walk(fixed, path, maxdepth, topdown, on_error or omit_only_missing, **options)

    def find(self, path: str, maxdepth: int | None = None, withdirs: bool = False, detail: bool = False, **options: Any) -> Any:
        try:
            found = self._read_many("find", path, maxdepth, withdirs, detail=True, **options)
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
            view = db if writes else self._snapshot or (db if self._revision is None else _past(db, self._revision))
            file: Any = open_file(view, path, mode, -1, None, None, None, after_close=ended)
        except BaseException:
            ended()
            raise
        if "+" in mode:
            return file
        if writes:
            return Output(file, autocommit)
        file.size = file.raw.size()  # fsspec's callers expect it
        return file

    def _make_directory(self, path: str, parents: bool, exist_ok: bool) -> None:
        if not self._intrans:
            with self._borrow(write=True) as db:
                db.mkdir(self._strip_protocol(path), parents=parents, exist_ok=exist_ok)
            return
        with self._in_transaction() as edits:
            edits.make_directory(self._strip_protocol(path), parents, exist_ok)

    def mkdir(self, path: str, create_parents: bool = True, **_: object) -> None:
        self._make_directory(path, create_parents, exist_ok=False)

    def makedirs(self, path: str, exist_ok: bool = False) -> None:
        self._make_directory(path, True, exist_ok)

    def rmdir(self, path: str) -> None:
        self._edit(lambda edits: edits.rmdir(self._strip_protocol(path)))

    def rm_file(self, path: str) -> None:
        self._edit(lambda edits: edits.rm_file(self._strip_protocol(path)))

    def rm(self, path: str | list[str], recursive: bool = False, maxdepth: int | None = None) -> None:
        """Removes files, and with recursive also directories, in one commit."""
        self._edit(lambda edits: edits.rm(path, recursive, maxdepth))

    def touch(self, path: str, truncate: bool = True, **options: Any) -> None:
        if self._intrans and not truncate:
            with self._in_transaction() as edits:
                truncate = not edits.exists(path)
            if not truncate:
                raise NotImplementedError("the time of a file cannot be set")
        super().touch(path, truncate, **options)

    def pipe_file(self, path: str, value: Any, mode: str = "overwrite", **options: Any) -> None:
        """Stores a file. With the mode create, its commit requires that the name is free."""
        with self.open(path, "xb" if mode == "create" else "wb", **options) as file:
            file.write(value)

    def cp_file(self, path1: str, path2: str, **_: object) -> None:
        if self._intrans:
            with self._in_transaction() as edits:
                if edits.has_replaced(self._strip_protocol(path1)):
                    warnings.warn(f"{path1} is copied as it was before the transaction", stacklevel=2)
        with self._at_one_revision() as fixed:
            if fixed.info(path1)["type"] == "directory":
                self.makedirs(path2, exist_ok=True)
                return
            with self.open(path2, "wb") as target, fixed.open(path1, "rb") as source:
                copyfileobj(source, target, _COPIED)

    def mv(self, path1: Any, path2: Any, recursive: bool = False, maxdepth: int | None = None, **_: object) -> None:
        """Renames files, and with recursive also directories, in one commit. They keep their attributes and history."""
        self._edit(lambda edits: edits.mv(path1, path2, recursive, maxdepth))


def _copies_own_target(sources: Any, targets: Any) -> bool:
    """Reports whether a copy of two lists reads what it writes, which no single revision has."""
    return isinstance(sources, list) and isinstance(targets, list) and not set(normalize(sources)).isdisjoint(normalize(targets))


def _past(db: Database, revision: int) -> Snapshot:
    """Raises no FileNotFoundError for a forgotten revision, which fsspec would show as an empty directory."""
    try:
        return db.as_of(revision)
    except FileNotFoundError as error:
        raise invalid(f"as_of: {error}") from error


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
