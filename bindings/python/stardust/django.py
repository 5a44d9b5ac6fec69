"""A database as a storage of Django, for FileField, ImageField and default_storage.

    STORAGES = {"default": {"BACKEND": "stardust.django.StardustStorage", "OPTIONS": {"database": BASE_DIR / "media.stardust"}}}

Give an absolute path. With a relative one, a job that runs in another directory would create a second database there.
Only this module needs Django.
"""

from __future__ import annotations

import os
import posixpath
import re
import threading
from collections.abc import AsyncIterator, Iterator, Mapping
from contextlib import contextmanager, suppress
from contextvars import Context
from datetime import UTC, datetime
from tempfile import SpooledTemporaryFile
from types import TracebackType
from typing import IO, Any, cast

from asgiref.sync import sync_to_async  # type: ignore[import-not-found]
from django.conf import settings  # type: ignore[import-not-found]
from django.core.exceptions import ImproperlyConfigured, SuspiciousFileOperation  # type: ignore[import-not-found]
from django.core.files import File  # type: ignore[import-not-found]
from django.core.files.storage import Storage, storages  # type: ignore[import-not-found]
from django.http import FileResponse, Http404, HttpResponse, HttpResponseNotAllowed  # type: ignore[import-not-found]
from django.utils.cache import get_conditional_response  # type: ignore[import-not-found]
from django.utils.dateparse import parse_datetime  # type: ignore[import-not-found]
from django.utils.deconstruct import deconstructible  # type: ignore[import-not-found]
from django.utils.encoding import filepath_to_uri  # type: ignore[import-not-found]
from django.utils.http import http_date  # type: ignore[import-not-found]

from ._database import Database
from ._errors import Error
from ._opening import file_name, is_url
from ._types import Erased, Path, Stat

_NAMES_TO_TRY = 100  # a subclass whose get_available_name returns a taken name must not loop for ever
_BLOCK = 128 << 10  # bytes of a response at a time

_Arguments = tuple[tuple[Any, ...], dict[str, Any]]  # the positional and the keyword arguments of a call


class StardustFile(File):  # type: ignore[misc]
    """A file of a StardustStorage. What is written to it is stored when it is closed."""

    file: IO[Any]
    mode: str

    def __init__(self, storage: StardustStorage, name: str, mode: str) -> None:
        self._storage = storage
        super().__init__(storage.database.open(storage._path_of(name), mode), name)
        self.mode = mode

    def open(self, mode: str | None = None, *arguments: Any, **options: Any) -> StardustFile:
        """Goes back to the beginning, or opens the file again. Django's own would open the local file of that name."""
        mode = mode or self.mode
        if not self.closed and mode == self.mode:
            self.seek(0)
            return self
        self.close()
        self.file = self._storage.database.open(self._storage._path_of(self.name), mode, *arguments, **options)
        self.mode = mode
        return self

    @property
    def size(self) -> int:
        """The file's length in bytes."""
        return self._storage.size(self.name) if self.closed else cast(int, super().size)

    def __exit__(self, kind: type[BaseException] | None, error: BaseException | None, traceback: TracebackType | None) -> None:
        self.file.__exit__(kind, error, traceback)  # an exception discards what was written


class _Overwriting(Storage):  # type: ignore[misc]
    """Chooses names as a storage does in which none is taken."""

    def exists(self, name: str) -> bool:
        return False

    def get_alternative_name(self, file_root: str, file_ext: str) -> str:
        return file_root + file_ext


class _Withheld:
    """Stands for a key among a storage's arguments. Django can compare it, as migrate does, but refuses to write it into a
    migration, with an error that shows its repr.
    """

    def __repr__(self) -> str:
        return (
            "<the key of a StardustStorage, which must stay out of migrations; "
            'give the field a function that returns the storage, such as one that returns storages["name"]>'
        )


_WITHHELD = _Withheld()


def _without_keys(arguments: _Arguments, options: Mapping[str, Any]) -> _Arguments:
    """Returns a storage's arguments with _WITHHELD in place of the keys among its options. It compares values, since a subclass
    may take a key under any name.
    """
    keys = [options.get("passphrase"), options.get("identities"), options.get("storage_options")]
    if any(name in (options.get("options") or "") for name in ("encryption", "storageOptions")):
        keys.append(options["options"])

    def without_key(value: Any) -> Any:
        return _WITHHELD if value and value in keys else value

    return tuple(map(without_key, arguments[0])), {name: without_key(value) for name, value in arguments[1].items()}


@deconstructible
class StardustStorage(Storage):  # type: ignore[misc]
    """Keeps files in a database, which any number of threads and processes share. It opens that at its first use.

    database is the database's file or a bucket's URL, and location the directory in it that has this storage's files.
    base_url is where they are served; None means MEDIA_URL. retention has the keywords of
    Database.set_retention: that policy is stored, and applied. With allow_overwrite, save replaces
    the file of a taken name. Other options are keywords of Database.

    A storage with a key or with storage_options cannot be written into a migration, so give a field a function that returns it.
    """

    def __init__(
        self, database: Path | None = None, *, location: str = "/", base_url: str | None = None,
        retention: Mapping[str, Any] | None = None, allow_overwrite: bool = False, **options: Any,
    ) -> None:
        if not database:
            raise ImproperlyConfigured('StardustStorage needs the option "database", which is the path of its file or the URL of its bucket')
        self._file = os.fsdecode(database) if is_url(database) else os.path.abspath(file_name(database))
        self._options: dict[str, Any] = {"shared": True, "maintain": retention is not None, **options}
        self._constructor_args: _Arguments = _without_keys(self._constructor_args, options)  # what deconstructible gives a migration
        self._retention = retention
        self._base_url = base_url
        self._allow_overwrite = allow_overwrite
        self.location = posixpath.normpath("/" + os.fspath(location).lstrip("/"))

    @property
    def database(self) -> Database:
        """The open database, for all that a storage does not offer."""
        if "_database" not in self.__dict__:
            # Racing threads each open a database, and all keep the first. A lock instead could be held during a fork.
            opened, has_policy = self._open_database()
            if self.__dict__.setdefault("_database", opened) is not opened:
                opened.close()
            elif not has_policy:
                threading.Thread(target=Context().run, args=(opened.set_retention,), kwargs=self._retention).start()
        return cast(Database, self.__dict__["_database"])

    def _open_database(self) -> tuple[Database, bool]:
        """Opens the database, and reports whether the retention policy has been stored."""
        try:
            database = self._open_with_directories()
        except Error as error:
            if error.code == "no_database":  # as a FileNotFoundError, it would pass for a missing file
                raise ImproperlyConfigured(str(error)) from error
            raise
        try:
            return database, self._retention is None or _try_store_policy(database, self._retention)
        except BaseException:
            database.close()
            raise

    def _open_with_directories(self) -> Database:
        """Opens the database. Its directories are only made once the library has accepted the path."""
        if not self._options.get("read_only") and not is_url(self._file):
            if not os.path.isdir(os.path.dirname(self._file)):
                with suppress(FileNotFoundError):
                    return Database(self._file, **self._options)
            os.makedirs(os.path.dirname(self._file), exist_ok=True)
        return Database(self._file, **self._options)

    def _path_of(self, name: Path) -> str:
        """Returns the path in the database of a name, which must not lead out of the location."""
        relative = posixpath.normpath(os.fsdecode(name))
        if relative.split("/")[0] in ("", ".."):
            raise SuspiciousFileOperation(f"{name!r} is outside of the storage")
        return posixpath.normpath(posixpath.join(self.location, relative))

    def _path_to_remove(self, name: Path) -> str:
        """Returns the database path of a name to remove. Refuses an empty name, which would mean the whole storage."""
        path = self._path_of(name or "")
        if path == self.location:
            raise ValueError("the name of a file or directory must be given")
        return path

    def _open(self, name: Path, mode: str = "rb") -> StardustFile:
        return StardustFile(self, os.fsdecode(name), mode)

    def get_available_name(self, name: str, max_length: int | None = None) -> str:
        """Returns a free name of at most max_length characters. With allow_overwrite, every name counts as free."""
        chooser: Any = _Overwriting() if self._allow_overwrite else super()
        if not self._allow_overwrite and self.exists(name):  # another machine may have freed the name
            with suppress(Error):  # the write will report the same error
                self.database._catch_up()
        return cast(str, chooser.get_available_name(name, max_length))

    def save(self, name: Path | None, content: Any, max_length: int | None = None) -> str:
        """Stores a file in one commit, and returns its name. Without allow_overwrite, that is another one if the name is taken."""
        if name is None:
            name = content.name
        # The loop is not in _save, which does not know max_length.
        with _rereadable(content) as file:
            for _ in range(_NAMES_TO_TRY - 1):
                try:
                    return cast(str, super().save(name, file, max_length))
                except Error as error:
                    if error.code != "name_taken":  # another upload has taken the name since Django chose it
                        raise
            return cast(str, super().save(name, file, max_length))

    def _save(self, name: str, content: Any) -> str:
        path = self._path_of(name)
        with self.database.open(path, "wb" if self._allow_overwrite else "xb") as file:
            _copy(content, file)
        return posixpath.relpath(path, self.location)

    def delete(self, name: Path) -> None:
        """Removes a file or an empty directory, if it is there. History keeps it; see erase."""
        path = self._path_to_remove(name)
        with suppress(FileNotFoundError):
            try:
                self.database.remove(path)
            except IsADirectoryError:
                self.database.rmdir(path)

    def erase(self, name: Path, *, missing_ok: bool = False) -> Erased:
        """Removes a file or directory for good, with all its versions. See `stardust.Database.erase`."""
        return self.database.erase(self._path_to_remove(name), missing_ok=missing_ok)

    def exists(self, name: Path) -> bool:
        """Reports whether a file or directory has the name."""
        place = self._path_of(name)
        if not ("_database" in self.__dict__ or self._options.get("read_only") or is_url(self._file) or os.path.lexists(self._file)):
            return False  # without making the file, which may yet be restored
        return "\0" not in place and self.database.exists(place)

    def listdir(self, path: Path) -> tuple[list[str], list[str]]:
        """Returns the names of a directory's directories, and those of its files."""
        place = self._path_of(path)
        directories: list[str] = []
        files: list[str] = []
        try:
            for node in self.database.scandir(place):
                (files if node["kind"] == "file" else directories).append(node["name"])
        except FileNotFoundError:
            if place != self.location:  # the storage's directory does not exist until the first file is saved
                raise
        return directories, files

    def size(self, name: Path) -> int:
        """Returns a file's length in bytes."""
        return self.database.stat(self._path_of(name))["size"]

    def url(self, name: Path) -> str:
        """Returns a file's address beneath base_url. Route `serve` there."""
        base = settings.MEDIA_URL if self._base_url is None else self._base_url
        if base is None:
            raise ValueError("the file has no URL: set MEDIA_URL, or the option base_url")
        return f"{base.rstrip('/')}/{filepath_to_uri(name).lstrip('/')}"

    def get_modified_time(self, name: Path) -> datetime:
        """Returns when a file last changed: in UTC with USE_TZ, and otherwise in local time without a zone."""
        modified = self.database.stat(self._path_of(name)).get("modified")
        if modified is None:
            raise NotImplementedError(f"the database has no time for {name!r}")
        time = cast(datetime, parse_datetime(modified))
        return time.astimezone(UTC) if settings.USE_TZ else time.astimezone().replace(tzinfo=None)


def serve(request: Any, path: str, storage: str | StardustStorage = "default") -> Any:
    """A view of a storage's files, with ranges and ETags. It answers everybody, and browsers run no script of a file.

        urlpatterns = [path("media/<path:path>", login_required(serve))]

    storage is a StardustStorage, or its name in STORAGES.
    """
    if request.method not in ("GET", "HEAD"):
        return HttpResponseNotAllowed(["GET", "HEAD"])
    files = storages[storage] if isinstance(storage, str) else storage
    with files.database.snapshot() as fixed:
        try:
            place = files._path_of(path)
            node, file = fixed.stat(place), fixed.open(place, "rb")
        except (FileNotFoundError, ValueError, IsADirectoryError, NotADirectoryError, SuspiciousFileOperation) as error:
            raise Http404("there is no such file") from error
    etag = f'"{node["digest"]["#sha256"]}"'
    modified = int(parse_datetime(node["modified"]).timestamp()) if "modified" in node else None
    response = get_conditional_response(request, etag, modified) or _content(request, node, file, etag)
    if not response.streaming:
        file.close()
    is_pdf = response.get("Content-Type") == "application/pdf"  # browsers do not show a PDF in a sandbox
    response["Content-Security-Policy"] = "script-src 'none'" if is_pdf else "script-src 'none'; sandbox"
    response["X-Content-Type-Options"] = "nosniff"
    response["Accept-Ranges"], response["ETag"] = "bytes", etag
    if modified is not None:
        response["Last-Modified"] = http_date(modified)
    return response


def _content(request: Any, node: Stat, file: IO[bytes], etag: str) -> Any:
    size = node["size"]
    part = _range(request.headers.get("Range", ""), size) if request.headers.get("If-Range", etag) == etag else None
    if part is not None and not part:
        return HttpResponse(status=416, headers={"Content-Range": f"bytes */{size}"})
    sent = part or range(size)
    file.seek(sent.start)
    body = _Body(file, 0 if request.method == "HEAD" else len(sent))
    response = _Response(body, filename=re.sub(r"[\x00-\x1f\x7f]", "_", node["name"]), status=206 if part else 200)
    response.block_size = _BLOCK
    response["Content-Length"] = len(sent)
    if part:
        response["Content-Range"] = f"bytes {part.start}-{part.stop - 1}/{size}"
    return response


def _range(header: str, size: int) -> range | None:
    """Returns the bytes that a Range header asks for. RFC 9110 lets a server ignore one, as for several ranges: then it is None."""
    match = re.fullmatch(r"bytes=([0-9]{0,20})-([0-9]{0,20})", header)
    first, last = match.groups() if match else ("", "")
    if first and not (last and int(last) < int(first)):
        return range(size)[int(first):int(last) + 1 if last else None]
    return range(max(size - int(last), 0), size) if last and not first and size else None


class _Response(FileResponse):  # type: ignore[misc]
    """Reads one block at a time under ASGI too, where Django's own reads all before it sends the first."""

    async def __aiter__(self) -> AsyncIterator[bytes]:
        blocks = self.streaming_content
        if self.is_async:  # a middleware has replaced the content
            async for block in blocks:
                yield block
            return
        read = sync_to_async(lambda: next(blocks, None))
        while (block := await read()) is not None:
            yield block


class _Body:
    """A response body that reads at most size bytes from a file's position."""

    def __init__(self, file: IO[bytes], size: int) -> None:
        self._file, self._left = file, size
        self.close = file.close

    def read(self, size: int) -> bytes:
        data = self._file.read(min(size, self._left))
        self._left -= len(data)
        return data


@contextmanager
def _rereadable(content: Any) -> Iterator[Any]:
    """Yields a file whose chunks can be read several times. A second try would find a pipe or a response empty."""
    file = content if hasattr(content, "chunks") else File(content)
    try:
        file.seek(0)
    except (AttributeError, OSError):
        pass
    else:
        yield file
        return
    with SpooledTemporaryFile(settings.FILE_UPLOAD_MAX_MEMORY_SIZE or 1, dir=settings.FILE_UPLOAD_TEMP_DIR) as spool:
        _copy(file, spool)
        yield File(spool)


def _copy(content: Any, to: IO[bytes]) -> None:
    for chunk in content.chunks():
        to.write(chunk.encode() if isinstance(chunk, str) else chunk)


def _try_store_policy(database: Database, policy: Mapping[str, Any]) -> bool:
    """Stores a policy unless that would wait for a turn, which a first read must not. No other thread has the database yet."""
    usual, database._opening.write_timeout = database._opening.write_timeout, 0.2
    try:
        Context().run(database.set_retention, **policy)  # in an empty context, since the caller itself may be in a transaction
    except Error as error:
        if error.code not in ("timed_out", "unknown_outcome"):
            raise
        return False
    finally:
        database._opening.write_timeout = usual
    return True
