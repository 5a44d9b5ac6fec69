"""A database as a file system of fsspec, which pandas, pyarrow and DuckDB read and write.

    pandas.read_parquet("stardust://sales/2026.parquet", storage_options={"database": "/srv/data.stardust"})
    pandas.read_parquet("stardust://@v1/sales/2026.parquet", storage_options={"database": "/srv/data.stardust"})  # at a tag
    files = fsspec.filesystem("stardust", database="data.stardust", as_of="yesterday")
    lake = fsspec.filesystem("stardust", database="s3://lab/store", target_options={"profile": "lab"})

The environment variable FSSPEC_STARDUST_DATABASE names the database for the libraries that take no options.
Only this module needs fsspec, which finds it by the wheel's entry point.
"""

from __future__ import annotations

import io
import os
import posixpath
import warnings
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import ExitStack, contextmanager, nullcontext, suppress
from datetime import UTC, datetime
from functools import cache, partial, partialmethod
from glob import has_magic
from itertools import groupby
from typing import Any, cast

from fsspec import AbstractFileSystem  # type: ignore[import-not-found]
from fsspec.compression import compr  # type: ignore[import-not-found]
from fsspec.config import conf  # type: ignore[import-not-found]
from fsspec.core import get_compression  # type: ignore[import-not-found]
from fsspec.implementations.local import LocalFileSystem, make_path_posix  # type: ignore[import-not-found]
from fsspec.utils import tokenize  # type: ignore[import-not-found]

from ._calls import write_options
from ._database import Database
from ._errors import invalid, read_only
from ._file import Text, open_file, raw_mode
from ._fsspec_download import BlockReader, replacing
from ._fsspec_edits import Edits
from ._fsspec_output import Output
from ._fsspec_paths import (
    Found,
    Matches,
    ancestors,
    expand,
    joined,
    normalize,
    pattern_of,
    plan_copy,
    refuse_revisions,
    revision_of,
    split_revision,
    to_library_pattern,
)
from ._fsspec_transaction import FileSystemTransaction
from ._lending import Loan, before_exit, borrow, borrow_url, close_idle, cloud_settings
from ._opening import file_name, is_url, seconds
from ._raw import Opener
from ._snapshot import Snapshot
from ._store_place import StorePlace
from ._transaction import Transaction
from ._types import NewAttributes, Path, Revision
from ._view import this_thread

# The options that fsspec and its users pass to every file system. They are ignored, since this one caches no
# listings.
_COMMON_OPTIONS = {"asynchronous", "loop", "batch_size", "use_listings_cache", "listings_expiry_time", "max_paths", "auto_mkdir"}
_SCHEMES = {"s3": "s3", "s3a": "s3", "gs": "gs", "gcs": "gs", "az": "az", "abfs": "az"}  # by the protocols of fsspec


class _PerCloneState:
    """Keeps attributes out of the __dict__ that a file system shares with its clones; see _with_view."""

    __slots__ = ("_listed", "_named", "_snapshot")
    _snapshot: Opener | None  # what a clone reads: a snapshot, or a transaction
    _listed: Found  # the details of the files that a running copy has listed
    _named: Callable[[str], Snapshot] | None  # gives a clone the same snapshot for each path with the same front


class _StripProtocol:
    """fsspec's caches go by the names that this method returns. So for an instance with as_of, they have its revision in front."""

    def __get__(self, fs: StardustFileSystem | None, _: object = None) -> Callable[[Any], Any]:
        return normalize if fs is None or fs._snapshot or fs._revision is None else fs._with_own_revision


class StardustFileSystem(AbstractFileSystem, _PerCloneState):  # type: ignore[misc]
    """The files of a database. Any thread may use it, and any number of processes may write at once.

    Args:
        database: The path of the database's file, which the first write makes. Or a bucket's URL, or an open Database.
        as_of: A revision to read, as `stardust.Database.as_of` takes it. Writes are then refused.
        keep_open: For how many seconds the file stays open after a call. Set it for many small calls. A URL stays open anyway.
        target_options: A bucket's credentials and endpoint, as the storage_options of `stardust.Database`.

    fsspec passes fo, target_protocol and target_options for a URL with "::". The other options are those of `stardust.Database`.
    """

    protocol = "stardust"
    root_marker = "/"
    transaction_type = FileSystemTransaction
    cachable = False  # a relative path or time means something else later
    _strip_protocol = _StripProtocol()

    def __init__(
        self, database: Path | Database | None = None, *, as_of: Revision | None = None,
        passphrase: str | None = None, identities: Sequence[str] | None = None, lock_timeout: float | None = None,
        write_timeout: float | None = None, keep_open: float = 0, checksum_reads: bool = False,
        create: bool | str = False, cache_size: int | None = None, outage_timeout: float | None = None,
        fo: Path | None = None, target_protocol: str | None = None, target_options: Mapping[str, Any] | None = None, **common: object,
    ) -> None:
        self._snapshot, self._listed, self._named = None, {}, None
        self._revision: int | None = None
        super().__init__()
        unknown = sorted(set(common) - _COMMON_OPTIONS)
        if unknown:
            raise TypeError(f"unexpected option {unknown[0]!r}")
        if fo is not None and target_protocol and target_protocol not in ("file", "local"):  # fsspec gives what follows :: as fo and target_protocol
            fo = _bucket_url(target_protocol, os.fsdecode(fo))
        if fo is not None and database == conf.get("stardust", {}).get("database"):
            database = None  # fsspec has added the configured default, which a URL's own database overrides
        source = fo if database is None else database
        if source is None:
            raise invalid('name the database: give the option database="FILE", or set FSSPEC_STARDUST_DATABASE before Python starts')
        if database is not None and fo is not None:
            raise invalid("the database is named twice: after :: and by the option database")
        if isinstance(create, str):  # fsspec passes most values of its environment variables as text
            if create.lower() not in ("true", "false"):
                raise invalid(f"create: {create!r} is neither true nor false")
            create = create.lower() == "true"
        self._database: Database | str
        self._database = source if isinstance(source, Database) else _absolute(source)
        self._url = self._database if isinstance(self._database, str) and is_url(self._database) else None
        self._settings, self._place = cloud_settings() if self._url else 0, StorePlace(self._url or "")
        self._options: dict[str, Any] = {"passphrase": passphrase, "identities": identities, "write_timeout": write_timeout}
        self._options.update(checksum_reads=checksum_reads, create=create and bool(self._url))
        is_chained_file = target_protocol in ("file", "local")  # its target_options are those of fsspec's local file system
        self._options.update(cache_size=cache_size, outage_timeout=outage_timeout, storage_options=None if is_chained_file else target_options)
        self._keep_open = seconds(keep_open, "keep_open") or 0
        self._lock_timeout = lock_timeout
        if as_of is not None:
            with self._borrow(write=False) as db, db.as_of(as_of) as past:
                self._revision = past._cursor

    def __reduce__(self) -> tuple[Any, ...]:
        """Gives another process the same file and revision, whatever their names mean by then."""
        options = {"as_of": self._revision, "lock_timeout": self._lock_timeout, "keep_open": self._keep_open, **self._options}
        options["target_options"] = options.pop("storage_options")
        return partial(_unpickle, type(self), self._place, **options), (self._database,)

    @property
    def _fs_token(self) -> str:
        """The token by which fsspec compares file systems. The default would differ in each thread and process."""
        file = self._database if isinstance(self._database, str) else self._database._opening.real_path
        return cast(str, tokenize(type(self), file, self._revision, self._options))

    def _with_own_revision(self, path: Any) -> Any:
        if isinstance(path, list):
            return [self._with_own_revision(one) for one in path]
        front, rest = split_revision(path)
        return joined(front or f"/@{self._revision}", rest)

    def _borrow(self, write: bool) -> Loan:
        if write and self._revision is not None:
            raise read_only("a file system with as_of cannot be written to")
        if isinstance(self._database, Database):
            return Loan(self._database)
        if self._url:
            return borrow_url(self._url, self._options, self._settings, self._place)
        return borrow(self._database, write, self._options, self._lock_timeout, self._keep_open)

    def invalidate_cache(self, path: str | None = None) -> None:
        """Makes the next call open the database anew, as is needed after the one at a URL was replaced. Reads are never stale without it.

        It does nothing if a path is given.
        """
        if self._url and path is None and not self._intrans:
            close_idle(self._url)
        super().invalidate_cache(path)

    def _edit(self, change: Callable[[Edits], None], reads: bool = True) -> None:
        """Makes a change in the open transaction, or else in one of its own."""
        if self._intrans:
            with self.transaction.editing(reads) as edits, edits.all_or_nothing():
                return change(edits)
        if not self._has_file():
            raise FileNotFoundError(self._database)  # instead of creating an empty database
        with self._borrow(write=True) as db:
            db.atomically(lambda batch: change(Edits(batch, self._with_view(batch), is_single=True)))

    def _has_file(self) -> bool:
        return not isinstance(self._database, str) or bool(self._url) or os.path.exists(self._database)

    @contextmanager
    def _view(self, front: str = "") -> Iterator[Opener]:
        """Yields what has the paths with a front, as split_revision returns it."""
        if self._snapshot and not front:
            yield self._snapshot
        elif front and self._named:
            yield self._named(front)
        else:
            with self._borrow(write=False) as db, self._snapshot_for(db, front) or nullcontext(db) as view:
                yield view

    def _snapshot_for(self, db: Database, front: str) -> Snapshot | None:
        """Returns a new snapshot, or None for the latest revision. A missing one raises ValueError, since fsspec would show
        FileNotFoundError as an empty directory.
        """
        revision = revision_of(front) if front else self._revision
        try:
            return None if revision is None else db.as_of(revision)
        except FileNotFoundError as error:
            raise invalid(f"{front[1:] or 'as_of'}: {error}") from error

    def _with_view(self, view: Any) -> StardustFileSystem:
        """Returns a clone of this file system that reads a snapshot or a transaction. The two share their __dict__,
        so a subclass's state stays.
        """
        clone: StardustFileSystem = object.__new__(type(self))
        clone.__dict__ = self.__dict__
        clone._snapshot, clone._listed, clone._named = view, {}, self._named
        return clone

    @contextmanager
    def _at_one_revision(self) -> Iterator[StardustFileSystem]:
        """Yields a clone of this file system whose reads no other writer changes."""
        if self._snapshot or not self._has_file():
            yield self
            return
        with self._view() as view, view._at_one_revision() as snapshot, ExitStack() as named:
            fixed = self._with_view(snapshot)
            fixed._named = cache(lambda front: cast(Snapshot, named.enter_context(self._view(front))))
            yield fixed

    @contextmanager
    def _as_source(self) -> Iterator[StardustFileSystem]:
        """Yields a fixed view for the source of a copy. In a transaction, the view includes the earlier edits."""
        if not self._intrans:
            if self._has_file():
                with self._view() as view:
                    view._catch_up()
            with self._at_one_revision() as fixed:
                yield fixed
            return
        with self.transaction.editing() as edits:
            yield self if isinstance(self._snapshot, Transaction) else self._with_view(edits.batch)

    def _kind_of_target(self, path: str) -> str | None:
        if not self._intrans:
            return self._kind(path)
        with self.transaction.editing(reads=False) as edits, suppress(NotADirectoryError):
            return cast("str | None", edits.peek_kind(path))
        return None

    def _read_many(self, name: str, *arguments: Any, **options: Any) -> Any:
        """Calls an inherited method that makes several reads, so that they all see one revision."""
        with self._at_one_revision() as fixed:
            return getattr(AbstractFileSystem, name)(fixed, *arguments, **options)

    @contextmanager
    def _kept_open(self) -> Iterator[None]:
        """Keeps the database open for the several writes and reads of a method of fsspec's own."""
        with ExitStack() as loans:
            if self._has_file():
                loans.enter_context(self._borrow(write=True))
                loans.enter_context(self._borrow(write=False))
            yield

    du = partialmethod(_read_many, "du")

    def get_file(self, rpath: str, lpath: Any = None, *more: Any, **options: Any) -> None:
        """Copies a file to the local disk. If that fails, what was at lpath stays as it was."""
        with self._at_one_revision() as fixed:
            is_to_path = isinstance(lpath, (str, os.PathLike)) and len(more) < 2 and options.get("outfile") is None
            with replacing(lpath) if is_to_path and fixed.isfile(rpath) else nullcontext(lpath) as target:
                AbstractFileSystem.get_file(fixed, rpath, target, *more, **options, is_copied=True)

    def glob(self, path: str, maxdepth: int | None = None, **options: Any) -> Any:
        """Returns the paths that match a pattern, all of one revision."""
        if not has_magic(path):
            return self._read_many("glob", self._strip_protocol(path), maxdepth, **options)
        front, pattern = split_revision(self._strip_protocol(path))
        pattern += "/" if path.endswith("/") else ""
        found: Found
        if isinstance(self._snapshot, Transaction) and not front:  # so that the transaction depends only on the matches
            found = {name: _details(name, node) for name, node in self._snapshot._glob(to_library_pattern(pattern.rstrip("/"))).items()}
        elif front or not has_magic(pattern.split("/")[1]):
            return self._read_many("glob", joined(front, pattern) + ("/" if front and path.endswith("/") else ""), maxdepth, **options)
        else:  # the names that begin with @ must be matched without their "./"
            depth = None if "**" in pattern else pattern.rstrip("/").count("/")
            found = {split_revision(name)[1]: details for name, details in self.find("/", depth, withdirs=True, detail=True).items()}
        matches = Matches(found).glob(pattern, maxdepth, detail=True)
        matches = {joined("", name): {**details, "name": joined("", name)} for name, details in matches.items()}
        return matches if options.get("detail") else list(matches)

    def expand_path(self, path: Any, recursive: bool = False, maxdepth: int | None = None, withdirs: bool = True, **_: object) -> list[str]:
        """Returns the paths that patterns and directories stand for. A name that exists is taken literally."""
        with self._at_one_revision() as fixed:
            found = expand(fixed, path, recursive, maxdepth)
        paths = [name for name, details in found.items() if withdirs or not details or details["type"] != "directory"]
        if not paths:
            raise FileNotFoundError(path)
        return paths

    def get(self, rpath: Any, lpath: Any, recursive: bool = False, *more: Any, **options: Any) -> None:
        """Copies files of one revision to the local disk."""
        with self._at_one_revision() as fixed:
            if isinstance(rpath, str) and isinstance(lpath, str) and has_magic(rpath) and not pattern_of(fixed, rpath):
                _, rpath, lpath = plan_copy(fixed, rpath, make_path_posix(lpath), os.path.isdir, recursive, options.get("maxdepth"))
            AbstractFileSystem.get(fixed, rpath, lpath, recursive, *more, **options)

    def pipe(self, path: Any, value: Any = None, **options: Any) -> None:
        """Stores bytes under a path, or each value of a dict under its key."""
        with self._kept_open():
            super().pipe(path, value, **options)

    def put(
        self, lpath: Any, rpath: Any, recursive: bool = False, callback: Any = None, maxdepth: int | None = None, **options: Any,
    ) -> None:
        """Copies local files into the database. Outside a transaction, each file is a commit."""
        refuse_revisions(rpath)
        source = make_path_posix(lpath) if isinstance(lpath, str) else lpath
        with self._kept_open():
            _, sources, targets = plan_copy(LocalFileSystem(), source, rpath, self._is_target_directory, recursive, maxdepth)
            super().put(sources, normalize(targets), **options, **({"callback": callback} if callback else {}))

    def put_file(self, lpath: Any, rpath: Any, callback: Any = None, mode: str = "overwrite", **options: Any) -> None:
        """Stores a local file. With the mode create, its commit requires that the name is free."""
        if mode == "create" and self._kind_of_target(rpath):
            raise FileExistsError(rpath)
        if os.path.isdir(lpath):
            self.makedirs(rpath, exist_ok=mode != "create")
        else:
            super().put_file(lpath, rpath, **options, **({"callback": callback} if callback else {}), must_be_new=mode == "create")

    def _is_target_directory(self, path: str) -> bool:
        return self._kind_of_target(path) == "directory"

    def copy(self, path1: Any, path2: Any, recursive: bool = False, maxdepth: int | None = None, *more: Any, **options: Any) -> None:
        """Copies files within the database, without reading their content."""
        with self._kept_open(), self._as_source() as fixed:
            listed, sources, targets = plan_copy(fixed, path1, path2, fixed._is_target_directory, recursive, maxdepth)
            reads_own_target = not listed and not set(normalize(sources)).isdisjoint(normalize(targets))
            copier = self if reads_own_target or not fixed._snapshot else fixed._with_view(fixed._snapshot)
            copier._listed = {} if copier is self else listed
            AbstractFileSystem.copy(copier, sources, targets, recursive, maxdepth, *more, **options)

    def cp_file(self, path1: str, path2: str, **_: object) -> None:
        """Gives path2 the content of path1. For a directory, it only makes path2."""
        refuse_revisions(path2)
        with self._kept_open(), self._as_source() as fixed:  # the fixed view keeps the content from being forgotten
            source = self._listed.get(path1) or fixed.info(path1)
            if source["type"] == "directory":
                self.makedirs(path2, exist_ok=True)
            elif source["type"] == "link":
                raise invalid(f"{path1} is a symbolic link; Database.copy copies those")
            else:
                self._edit(lambda edits: edits.copy(source["sha256"], normalize(path2)))

    def cat(self, path: Any, recursive: bool = False, on_error: str = "raise", **options: Any) -> Any:
        """Returns a file's content. For a pattern or a list, it returns a dict of contents by path, all of one revision."""
        if isinstance(path, str) and not has_magic(path) and not recursive:
            return self.cat_file(path, **options)
        with self._at_one_revision() as fixed:
            paths = []
            if isinstance(fixed._snapshot, Snapshot) and fixed._snapshot._downloads and not options:
                with suppress(FileNotFoundError):  # fsspec's own method tells a missing directory from an empty one
                    paths = fixed.expand_path(path, recursive, withdirs=not recursive)
            if len(paths) < 2:
                return AbstractFileSystem.cat(fixed, path, recursive, on_error, **options)
            contents = {}
            for front, pairs in groupby(map(split_revision, paths), key=lambda pair: pair[0]):
                with fixed._view(front) as view:
                    for group in cast(Snapshot, view)._in_downloaded_groups([rest for _, rest in pairs]):
                        contents.update(AbstractFileSystem.cat(fixed, [joined(front, rest) for rest in group], False, on_error))
            return dict(sorted(contents.items()))

    def cat_file(self, path: str, start: int | None = None, end: int | None = None, **options: Any) -> Any:
        """Returns a file's bytes from the offset start, up to but without end."""
        if start is not None or end is not None or options:
            return super().cat_file(path, start, end, **options)
        front, rest = split_revision(path)
        with self._view(front) as view:
            return view.read_bytes(rest)

    def info(self, path: str, **_: object) -> dict[str, Any]:
        """Returns a node's "name", "type", "size" and "revision", a file's "sha256", and "mtime" in seconds if that is known."""
        path = normalize(path)
        front, rest = split_revision(path)
        with self._view(front) as view:
            try:
                return _details(path, view.stat(rest))
            except NotADirectoryError as error:  # fsspec's callers only expect FileNotFoundError
                raise FileNotFoundError(path) from error

    def exists(self, path: str, **_: object) -> bool:
        """Reports whether a path names a file or directory."""
        return self._kind(path) is not None

    def isfile(self, path: str) -> bool:
        """Reports whether a path names a file."""
        return self._kind(path) == "file"

    def isdir(self, path: str) -> bool:
        """Reports whether a path names a directory."""
        return self._kind(path) == "directory"

    def _kind(self, path: str) -> str | None:
        """Returns "file", "directory", "link", or None for a missing path. fsspec's own methods would also report a wrong
        passphrase as missing.
        """
        try:
            return cast(str, self.info(path)["type"])
        except FileNotFoundError:
            return None

    def modified(self, path: str) -> datetime:
        """Returns the time that an import kept, else that of the last commit of the node; 1970 if neither is known."""
        return datetime.fromtimestamp(self.info(path).get("mtime", 0), UTC)

    def ls(self, path: str, detail: bool = True, skips_links: bool = False, **_: object) -> list[Any]:
        """Returns the `info` of each entry of a directory, or without detail only their paths."""
        front, top = split_revision(path)
        with self._at_one_revision() as fixed, fixed._view(front) as view:
            itself = fixed.info(path)
            if itself["type"] != "directory":
                found = [itself]
            elif detail and not isinstance(view, Transaction):  # only a stat has the time
                paths = [posixpath.join(top, name) for name in view.listdir(top)]
                found = [_details(joined(front, one), view.stat(one)) for one in paths]
            else:
                found = [_details(joined(front, posixpath.join(top, node["name"])), node) for node in view.scandir(top)]
        if skips_links and (links := [one["name"] for one in found if one["type"] == "link"]):
            warnings.warn(f"skipped {len(links)} symbolic link(s), such as {links[0]}; an import with followLinks stores their targets", stacklevel=2)
            found = [one for one in found if one["type"] != "link"]
        return found if detail else [one["name"] for one in found]

    def walk(self, path: str, maxdepth: int | None = None, topdown: bool = True, on_error: Any = None, **options: Any) -> Any:
        """Yields what os.walk does. All is of one revision, without what the caller has removed since. It skips links, and warns."""
        def is_gone(path: str) -> bool:
            return not removed.isdisjoint([path, *ancestors(path)]) and not self.exists(joined("", path))

        options["skips_links"] = True  # for ls
        with self._at_one_revision() as fixed, this_thread.removals() as removed:
            for top, directories, files in AbstractFileSystem.walk(fixed, path, maxdepth, topdown, on_error or _omit_missing, **options):
                front, above = split_revision(top)
                for names in (directories, files) if removed and not front else ():
                    for name in [name for name in names if is_gone(posixpath.join(above, name))]:
                        names.remove(name) if isinstance(names, list) else names.pop(name)
                if not removed or front or not is_gone(above):
                    yield top, directories, files

    def find(self, path: str, maxdepth: int | None = None, withdirs: bool = False, detail: bool = False, **options: Any) -> Any:
        """Returns all files beneath a path, and with withdirs the directories too. `stardust.Database.find` searches by attributes."""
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
        """Opens a file. One that is written is stored when it is closed, together with the keyword attributes."""
        how = raw_mode(mode)
        if "b" not in mode and how != "rb":
            of_text = {name: options.pop(name, None) for name in ("encoding", "errors", "newline")}
            binary = self.open(path, how, block_size, cache_options, compression, **options)
            return Text(binary, write_through=True, **of_text)
        if "r" in mode or "+" in mode or compression is None:
            return super().open(path, mode, block_size, cache_options, compression, **options)
        # fsspec would return the compressor, whose close does not close the file beneath it.
        codec = get_compression(self._strip_protocol(path), compression)
        file = super().open(path, mode, block_size, cache_options, None, **options, behind_output=True)
        file.compress(compr[codec])
        return file

    def _open(
        self, path: str, mode: str = "rb", autocommit: bool = True, behind_output: bool = False, must_be_new: bool = False,
        is_copied: bool = False, attributes: NewAttributes = None, block_size: int | None = None, cache_type: str | None = None,
        **options: object,
    ) -> Any:
        path = normalize(path)
        if mode == "rb" and cache_type == "none" and "size" in options:  # as blockcache opens a file, to replace its cache
            return BlockReader(self, self._open(path), path, block_size)
        mode = "xb" if must_be_new else mode  # fsspec's put_file always asks for wb
        writes = raw_mode(mode) != "rb"
        if writes and self._revision is None:  # otherwise _borrow refuses
            refuse_revisions(path)
        front, path = split_revision(path)
        if writes and not autocommit and self._intrans:
            return self.transaction.open(path, mode, behind_output, attributes)
        loan = self._borrow(writes)
        db, ended = loan.database, before_exit.watch(loan)
        try:
            held = (self._named(front) if self._named else None) if front else self._snapshot
            view = db if writes else held or self._snapshot_for(db, front) or db
            file: Any
            if is_copied:
                file = io.BufferedReader(view._open_file(path).verified())
                file.raw.after_close = ended
            else:
                file = open_file(view, path, mode, -1, None, None, None, after_close=ended, options=write_options(0, 0, attributes))
        except BaseException:
            ended()
            raise
        if not writes:
            file.size = file.raw.size()  # fsspec's callers expect this attribute
        return Output(file, mode, autocommit) if writes and (behind_output or not autocommit) else file

    def _make_directory(self, path: str, parents: bool, exist_ok: bool) -> None:
        refuse_revisions(path)
        if not self._intrans:
            with self._borrow(write=True) as db:
                db.mkdir(normalize(path), parents=parents, exist_ok=exist_ok)
            return
        self._edit(lambda edits: edits.make_directory(self._strip_protocol(path), parents, exist_ok), reads=False)

    def mkdir(self, path: str, create_parents: bool = True, **_: object) -> None:
        """Makes a directory that must not exist. create_parents also makes the missing ones above it."""
        self._make_directory(path, create_parents, exist_ok=False)

    def makedirs(self, path: str, exist_ok: bool = False) -> None:
        """Makes a directory and the missing ones above it. exist_ok accepts one that exists."""
        self._make_directory(path, True, exist_ok)

    def rmdir(self, path: str) -> None:
        """Removes an empty directory."""
        refuse_revisions(path)
        self._edit(lambda edits: edits.rmdir(self._strip_protocol(path)))

    def rm_file(self, path: str) -> None:
        """Removes a file. History keeps it."""
        refuse_revisions(path)
        self._edit(lambda edits: edits.rm_file(self._strip_protocol(path)))

    def rm(self, path: str | list[str], recursive: bool = False, maxdepth: int | None = None) -> None:
        """Removes files, and with recursive also directories, in one commit. The root is emptied, and stays."""
        refuse_revisions(path)
        self._edit(lambda edits: edits.rm(path, recursive, maxdepth))

    def touch(self, path: str, truncate: bool = True, **options: Any) -> None:
        """Stores an empty file. Without truncate, one that exists raises NotImplementedError, since its time cannot be set."""
        try:
            self.open(path, "wb" if truncate else "xb", **options).close()
        except (FileExistsError, IsADirectoryError):
            if truncate:
                raise
            raise NotImplementedError("the time of a file cannot be set") from None

    def pipe_file(self, path: str, value: Any, mode: str = "overwrite", **options: Any) -> None:
        """Stores a file. With the mode create, its commit requires that the name is free."""
        with self.open(path, "xb" if mode == "create" else "wb", **options) as file:
            file.write(value)

    def mv(self, path1: Any, path2: Any, recursive: bool = False, maxdepth: int | None = None, **_: object) -> None:
        """Renames a node in one commit, or several. Directories among those need recursive."""
        refuse_revisions(path1, path2)
        self._edit(lambda edits: edits.mv(path1, path2, recursive, maxdepth))


def _unpickle(cls: type[StardustFileSystem], place: StorePlace, database: Path | Database, **options: Any) -> StardustFileSystem:
    return cls(database, **{**options, "target_options": place.pin(options["target_options"])})


def _absolute(database: Path) -> str:
    return os.fsdecode(database) if is_url(database) else os.path.realpath(os.path.expanduser(file_name(database)))


def _bucket_url(protocol: str, path: str) -> str:
    """Returns the URL that follows "::", which fsspec has taken apart."""
    if protocol not in _SCHEMES:
        raise invalid(f"the database must be a local file, or in a bucket of S3, Google or Azure, not in {protocol}://")
    return f"{_SCHEMES[protocol]}://{path.partition('://')[2] if is_url(path) else path}"


def _omit_missing(error: OSError) -> None:
    """Lets a walk skip a missing directory, and raises any other error. fsspec's default would silently skip a
    damaged directory too.
    """
    if not isinstance(error, FileNotFoundError):
        raise error


def _details(path: str, node: Any) -> dict[str, Any]:
    details = {"name": path, "type": node["kind"], "size": node["size"], "revision": node["revision"]}
    if node["kind"] == "symlink":
        details.update(type="link", islink=True)
    if "digest" in node:
        details["sha256"] = node["digest"]["#sha256"]
    if "modified" in node:
        details["mtime"] = datetime.fromisoformat(node["modified"]).timestamp()
    return details
