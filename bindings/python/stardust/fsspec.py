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
from contextlib import contextmanager
from datetime import datetime, timezone
from functools import partial
from glob import has_magic
from shutil import copyfileobj
from typing import IO, Any, Callable, Iterator, Sequence, cast

from fsspec import AbstractFileSystem  # type: ignore[import]
from fsspec.compression import compr  # type: ignore[import]
from fsspec.core import get_compression  # type: ignore[import]

from ._database import Database, Snapshot, View
from ._errors import invalid, read_only
from ._file import Written, open_file
from ._lending import Loan, before_exit, borrow
from ._types import Node, Path, Revision

_COPIED = 1 << 20  # bytes at a time


class StardustFileSystem(AbstractFileSystem):  # type: ignore[misc]
    """The files of a database. Any thread may use it.

    database is the path of its file, or an open Database. A file is open only during a call and
    while files of it are open; the first write makes it. as_of shows an earlier revision, as
    Database.as_of does, and refuses writes. The other options are those of Database.
    """

    protocol = "stardust"
    root_marker = "/"
    cachable = False  # a relative path or time means something else later

    def __init__(
        self, database: Path | Database | None = None, *, as_of: Revision | None = None,
        passphrase: str | None = None, identities: Sequence[str] | None = None, lock_timeout: float | None = None,
        fo: Path | None = None, target_protocol: str | None = None, target_options: object = None,
    ) -> None:
        super().__init__()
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
            with self._open_database(write=False) as db, db.as_of(as_of) as past:
                self._revision = past.revision()

    def __reduce__(self) -> tuple[Any, ...]:
        """Gives another process the same file and revision, whatever their names mean by then."""
        return partial(type(self), self._database, as_of=self._revision, lock_timeout=self._lock_timeout, **self._keys), ()

    @classmethod
    def _strip_protocol(cls, path: Any) -> Any:
        if isinstance(path, list):
            return [cls._strip_protocol(one) for one in path]
        names = super()._strip_protocol(path).split("/")
        return "/" + "/".join(name for name in names if name not in ("", "."))

    def _borrow(self, write: bool) -> Loan:
        if write and self._revision is not None:
            raise read_only("a file system with as_of cannot be written to")
        if isinstance(self._database, Database):
            return self._database, lambda: None
        return borrow(self._database, write, self._keys, self._lock_timeout)

    @contextmanager
    def _open_database(self, write: bool) -> Iterator[Database]:
        """Keeps the database open, also for the calls that are made meanwhile."""
        db, give_back = self._borrow(write)
        try:
            yield db
        finally:
            give_back()

    @contextmanager
    def _view(self) -> Iterator[View]:
        with self._open_database(write=False) as db:
            if self._revision is None:
                yield db
            else:
                with _past(db, self._revision) as past:
                    yield past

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
            with self._open_database(write=False):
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
        if "b" not in mode or "r" in mode or "+" in mode or compression is None:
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
        db, give_back = self._borrow(writes)
        give_back = before_exit.watch(give_back)
        try:
            view = db if self._revision is None else _past(db, self._revision)
            file: Any = open_file(view, path, mode, -1, None, None, None, after_close=give_back)
        except BaseException:
            give_back()
            raise
        if "+" in mode:
            return file
        if writes:
            return _Output(file, autocommit)
        file.size = file.raw.size()  # fsspec's callers expect it
        return file

    def mkdir(self, path: str, create_parents: bool = True, **_: object) -> None:
        with self._open_database(write=True) as db:
            db.mkdir(self._strip_protocol(path), parents=create_parents)

    def makedirs(self, path: str, exist_ok: bool = False) -> None:
        with self._open_database(write=True) as db:
            db.makedirs(self._strip_protocol(path), exist_ok=exist_ok)

    def rmdir(self, path: str) -> None:
        self.info(path)  # so that no database is made
        with self._open_database(write=True) as db:
            db.rmdir(self._strip_protocol(path))

    def rm_file(self, path: str) -> None:
        self.info(path)  # so that no database is made
        with self._open_database(write=True) as db:
            db.remove(self._strip_protocol(path))

    def rm(self, path: str | list[str], recursive: bool = False, maxdepth: int | None = None) -> None:
        """Removes files; with recursive also directories, each whole in one commit."""
        whole = recursive and maxdepth is None
        paths = self.expand_path(path, recursive=recursive and not whole, maxdepth=maxdepth)
        kinds = {one: self.info(one)["type"] for one in paths}  # a path that is missing removes nothing
        with self._open_database(write=True) as db:
            for one in sorted(kinds, reverse=True):  # what is in a directory comes before it
                if kinds[one] == "file" or not recursive:
                    db.remove(one)
                elif whole:
                    db.rmtree(one)
                elif not db.listdir(one):
                    db.rmdir(one)

    # These three are fsspec's own, with the database opened once instead of several times for each file.

    def get(self, *arguments: Any, **options: Any) -> Any:
        with self._open_database(write=False):
            return super().get(*arguments, **options)

    def put(self, *arguments: Any, **options: Any) -> Any:
        with self._open_database(write=True):
            return super().put(*arguments, **options)

    def copy(self, *arguments: Any, **options: Any) -> Any:
        with self._open_database(write=True):
            return super().copy(*arguments, **options)

    def cp_file(self, path1: str, path2: str, **_: object) -> None:
        if self.info(path1)["type"] == "directory":
            self.makedirs(path2, exist_ok=True)
            return
        with self.open(path2, "wb") as target, self.open(path1, "rb") as source:
            copyfileobj(source, target, _COPIED)

    def mv(self, path1: Any, path2: Any, recursive: bool = False, maxdepth: int | None = None, **options: Any) -> None:
        """Renames a file or directory in one commit, with its history. Patterns and lists are copied and removed."""
        target = self._renamed(path1, path2, recursive and maxdepth is None)
        if target is None:
            super().mv(path1, path2, recursive=recursive, maxdepth=maxdepth, **options)
            return
        with self._open_database(write=True) as db:
            db.makedirs(self._parent(target), exist_ok=True)
            db.rename(self._strip_protocol(path1), target)

    def _renamed(self, source: Any, target: Any, with_directories: bool) -> str | None:
        """Returns the path that a move gives to one node, or None if it is more than a rename."""
        if not isinstance(source, str) or not isinstance(target, str) or has_magic(source):
            return None
        path: str = self._strip_protocol(target)
        into_directory = target.endswith("/") or self.isdir(path)
        if self.info(source)["type"] == "directory":
            return path if with_directories and not into_directory else None
        return posixpath.join(path, posixpath.basename(self._strip_protocol(source))) if into_directory else path


class _Output(Written, io.BufferedIOBase):
    """A file that is written, perhaps through a compressor. Without autocommit, a transaction of fsspec ends it."""

    mode = "wb"

    def __init__(self, file: Any, autocommit: bool) -> None:
        self._upload = file.raw
        self._file = file
        self._sink = file
        self._autocommit = autocommit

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
        if self._autocommit:
            super().close()
        else:
            io.BufferedIOBase.close(self)

    def commit(self) -> None:
        self._wrapper_is_collected = False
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
