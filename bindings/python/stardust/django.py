"""A database as a storage of Django, for FileField, ImageField and default_storage.

    STORAGES = {"default": {"BACKEND": "stardust.django.StardustStorage", "OPTIONS": {"database": "media.stardust"}}}

Only this module needs Django.
"""

from __future__ import annotations

import os
import posixpath
from contextlib import contextmanager, suppress
from datetime import datetime, timezone
from tempfile import SpooledTemporaryFile
from types import TracebackType
from typing import IO, Any, Iterator, Mapping, cast

from django.conf import settings  # type: ignore[import]
from django.core.exceptions import ImproperlyConfigured, SuspiciousFileOperation  # type: ignore[import]
from django.core.files import File  # type: ignore[import]
from django.core.files.storage import Storage  # type: ignore[import]
from django.utils.dateparse import parse_datetime  # type: ignore[import]
from django.utils.deconstruct import deconstructible  # type: ignore[import]
from django.utils.encoding import filepath_to_uri  # type: ignore[import]

from ._database import Database
from ._errors import Error
from ._types import Erased, Path

_NAMES_TO_TRY = 100  # a subclass whose get_available_name returns a taken name must not loop for ever


class StardustFile(File):  # type: ignore[misc]
    """A file of a StardustStorage. What is written to it is stored when it is closed."""

    file: IO[Any]
    mode: str

    def __init__(self, storage: StardustStorage, name: str, mode: str) -> None:
        self._storage = storage
        super().__init__(storage.database.open(storage._place(name), mode), name)
        self.mode = mode

    def open(self, mode: str | None = None, *arguments: Any, **options: Any) -> StardustFile:
        """Goes back to the beginning, or opens the file again. Django's own would open the local file of that name."""
        mode = mode or self.mode
        if not self.closed and mode == self.mode:
            self.seek(0)
            return self
        self.close()
        self.file = self._storage.database.open(self._storage._place(self.name), mode, *arguments, **options)
        self.mode = mode
        return self

    @property
    def size(self) -> int:
        if self.closed:
            return self._storage.size(self.name)
        return cast(int, super().size if self.file.readable() else self.file.tell())  # one that is only written cannot seek

    def __exit__(self, kind: type[BaseException] | None, error: BaseException | None, traceback: TracebackType | None) -> None:
        self.file.__exit__(kind, error, traceback)  # an exception discards what was written


@deconstructible
class StardustStorage(Storage):  # type: ignore[misc]
    """Keeps files in a database, which any number of threads and processes share. It opens that at its first use.

    database is the database's file, and location the directory in it that has this storage's files.
    base_url is where they are served; None means MEDIA_URL. retention has the keywords of
    Database.set_retention: that policy is stored, and applied. Other options are keywords of Database.
    """

    def __init__(
        self, database: Path | None = None, *, location: str = "/", base_url: str | None = None,
        retention: Mapping[str, Any] | None = None, **options: Any,
    ) -> None:
        if not database:
            raise ImproperlyConfigured('StardustStorage needs the option "database", which is the path of its file')
        self._file = os.path.abspath(database)
        self._options: dict[str, Any] = {"shared": True, "maintain": retention is not None, **options}
        self._retention = retention
        self._base_url = base_url
        self.location = posixpath.normpath("/" + os.fspath(location).lstrip("/"))

    @property
    def database(self) -> Database:
        """The open database, for all that a storage does not offer."""
        if "_database" not in self.__dict__:
            # Threads that meet here each open one, and keep the first. A lock could be held at a fork.
            opened = self._open_database()
            if self.__dict__.setdefault("_database", opened) is not opened:
                opened.close()
        return cast(Database, self.__dict__["_database"])

    def _open_database(self) -> Database:
        if not self._options.get("read_only"):
            os.makedirs(os.path.dirname(self._file), exist_ok=True)
        database = Database(self._file, **self._options)
        try:
            if self._retention is not None:
                database.set_retention(**self._retention)
        except BaseException:
            database.close()
            raise
        return database

    def _place(self, name: Path) -> str:
        """Returns the path in the database of a name, which must not lead out of the location."""
        relative = posixpath.normpath(os.fsdecode(name))
        if relative.split("/")[0] in ("", ".."):
            raise SuspiciousFileOperation(f"{name!r} is outside of the storage")
        return posixpath.normpath(posixpath.join(self.location, relative))

    def _place_below(self, name: Path) -> str:
        """Is _place for a removal, which an empty name must not turn on the whole storage."""
        path = self._place(name or "")
        if path == self.location:
            raise ValueError("the name of a file or directory must be given")
        return path

    def _open(self, name: Path, mode: str = "rb") -> StardustFile:
        return StardustFile(self, os.fsdecode(name), mode)

    def save(self, name: Path | None, content: Any, max_length: int | None = None) -> str:
        """Stores a new file in one commit, and returns its name. That is another one if the name is taken."""
        if name is None:
            name = content.name
        # The loop is not in _save, which does not know max_length.
        with _rereadable(content) as file:
            for _ in range(_NAMES_TO_TRY - 1):
                try:
                    return cast(str, super().save(name, file, max_length))
                except Error as error:
                    if error.code != "name_taken":  # by another upload, since Django chose it
                        raise
            return cast(str, super().save(name, file, max_length))

    def _save(self, name: str, content: Any) -> str:
        path = self._place(name)
        with self.database.open(path, "xb") as file:
            _copy(content, file)
        return posixpath.relpath(path, self.location)

    def delete(self, name: Path) -> None:
        """Removes a file or an empty directory, if it is there. History keeps it; see erase."""
        path = self._place_below(name)
        with suppress(FileNotFoundError):
            try:
                self.database.remove(path)
            except IsADirectoryError:
                self.database.rmdir(path)

    def erase(self, name: Path, *, missing_ok: bool = False) -> Erased:
        """Removes a file or directory for good, with all its versions; see Database.erase."""
        return self.database.erase(self._place_below(name), missing_ok=missing_ok)

    def exists(self, name: Path) -> bool:
        place = self._place(name)
        return "\0" not in place and self.database.exists(place)

    def listdir(self, path: Path) -> tuple[list[str], list[str]]:
        place = self._place(path)
        directories: list[str] = []
        files: list[str] = []
        try:
            for node in self.database.scandir(place):
                (files if node["kind"] == "file" else directories).append(node["name"])
        except FileNotFoundError:
            if place != self.location:  # which the first file makes
                raise
        return directories, files

    def size(self, name: Path) -> int:
        return self.database.stat(self._place(name))["size"]

    def url(self, name: Path) -> str:
        base = settings.MEDIA_URL if self._base_url is None else self._base_url
        if base is None:
            raise ValueError("the file has no URL: set MEDIA_URL, or the option base_url")
        return f"{base.rstrip('/')}/{filepath_to_uri(name).lstrip('/')}"

    def get_modified_time(self, name: Path) -> datetime:
        modified = self.database.stat(self._place(name)).get("modified")
        if modified is None:
            raise NotImplementedError(f"the database has no time for {name!r}")
        time = cast(datetime, parse_datetime(modified))
        return time.astimezone(timezone.utc) if settings.USE_TZ else time.astimezone().replace(tzinfo=None)


@contextmanager
def _rereadable(content: Any) -> Iterator[Any]:
    """Lends a file whose chunks can be read several times. A second try would find a pipe or a response empty."""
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
