"""The unbuffered files beneath the file objects that open() returns."""

from __future__ import annotations

import io
import os
import warnings
from collections import UserString
from collections.abc import Callable
from ctypes import byref, c_uint64
from functools import cached_property
from typing import Any

from ._calls import PLAIN_WRITE, Owner, done, integer, new_handle, text, tree_path
from ._errors import DataDroppedWarning, Error, invalid, read_only
from ._library import c
from ._stream import PIECE, Stream
from ._types import Path, Report, WriteOptions
from ._unfinished import Unfinished
from ._view import Reader, take_buffer

_SMALL_FILE_SIZE = 32 << 10  # bytes of a file that is read whole when it is opened


class Name(UserString):
    """A file's path in the database. It prints and compares as a str, but is none.

    pandas, tarfile and others take a file whose name is a str for the local file of that name.
    """


class File(Stream):
    """A file that is read."""

    path: Path = ""
    after_close: Callable[[], None] | None = None

    @cached_property
    def name(self) -> Name:
        return Name(os.fsdecode(self.path))

    def verified(self) -> File:
        """Returns the file, which from now on verifies digests in spite of checksum_reads."""
        done(c.stream_verify_digests(self._live()))
        return self

    def close(self) -> None:
        if self.closed:
            return
        after_close, self.after_close = self.after_close, None
        super().close()
        if after_close:
            after_close()


class SmallFile(Owner, io.BytesIO):
    """A file that was read whole when it was opened. Its handle is the snapshot that keeps its revision."""

    mode = "rb"
    after_close: Callable[[], None] | None = None

    def __init__(self, content: bytes, path: Path, snapshot: int, source: Owner) -> None:
        io.BytesIO.__init__(self, content)
        self._held, self._size, self.path = (snapshot, c.forks), len(content), path
        self._source: Owner | None = source  # keeps the database from being collected and closed

    @property
    def name(self) -> Name:
        return Name(os.fsdecode(self.path))

    def size(self) -> int:
        return self._size

    def writable(self) -> bool:
        return False

    def truncate(self, size: int | None = None) -> int:
        raise io.UnsupportedOperation("truncate")

    def seek(self, offset: int, whence: int = os.SEEK_SET) -> int:
        return super().seek(_position(offset, whence, self.tell(), self._size))

    def _end(self, handle: int) -> None:
        c.snapshot_release(handle)

    def close(self) -> None:
        if not self.closed:
            Owner.close(self)
            io.BytesIO.close(self)
            self._source = None
            if self.after_close:
                self.after_close()


def open_to_read(database: Reader, path: Path) -> File | SmallFile:
    """Opens a file, a small one with one call of the library. A stream would take twice as long."""
    buffer, snapshot = take_buffer(), c_uint64()
    try:  # without tree_path, which would cost a tenth of this call's time
        done(c.db_read_and_keep(database._live(), text(os.fspath(path), "path"), buffer.address, _SMALL_FILE_SIZE, buffer.for_a_file[2], byref(snapshot)))
        size = buffer.version.size
        if size > _SMALL_FILE_SIZE:  # from the snapshot, so that a live database catches up only once
            large = File(new_handle(c.snapshot_open_file, snapshot.value, text(os.fspath(path), "path")), False, database)
            large.path = path
            return large
        file, snapshot.value = SmallFile(buffer.bytes[:size], path, snapshot.value, database), 0
        return file
    except Error as error:
        error.filename = os.fspath(path)
        raise
    finally:
        buffer.give_back()
        if snapshot:
            c.snapshot_release(snapshot)


def read_whole(database: Reader, path: Path) -> tuple[bytes, int]:
    """Returns a file's content and revision. However large the file is, a live database catches up only once."""
    buffer, snapshot = take_buffer(), c_uint64()
    try:
        with tree_path(path) as name:
            done(c.db_read_and_keep(database._live(), name, *buffer.for_a_file, byref(snapshot)))
            size = buffer.version.size
            if size <= buffer.size:
                return buffer.bytes[:size], buffer.version.revision
            return buffer.read_large(c.snapshot_read_file, snapshot.value, name), buffer.version.revision
    finally:
        buffer.give_back()
        if snapshot:
            c.snapshot_release(snapshot)


class Upload(File):
    """A file that is written, and can seek as a local one does. Its close stores it.

    The old content of a file that is updated or appended to stays where it is, until a call changes it.
    """

    _source: Opener
    opened_at = ("", 0)  # the source file and line that opened this file, for the warning
    is_in_turn = False  # whether the file belongs to an exclusive transaction
    _options = PLAIN_WRITE
    _old: File | None = None
    _uncopied_size = 0  # bytes of the old content that the stream lacks
    _size = _position = 0
    _is_whole = False  # the stream replaces the whole file, even in append mode
    _is_written = True
    has_changes = False  # whether dropping the file would lose something without the program's knowledge
    unfinished: Unfinished | None = None  # its database's, unless the file belongs to a transaction

    def begin(self, mode: str, old: File | None, options: WriteOptions) -> None:
        """Sets the file's binary mode, such as "rb+", and its present content."""
        self.mode, self._old, self._options = mode, old, options
        self._uncopied_size = self._size = old.size() if old else super().size()
        self._position = self._size if mode[0] == "a" else 0
        self._is_written = mode[0] != "r"
        self.has_changes = mode not in ("rb+", "ab+")  # a file in these modes may be opened just to read

    def size(self) -> int:
        self._live()
        return self._size

    def readable(self) -> bool:
        return "+" in self.mode

    def seekable(self) -> bool:
        return True

    def seek(self, offset: int, whence: int = os.SEEK_SET) -> int:
        self._position = _position(offset, whence, self.tell(), self._size)
        return self._position

    def tell(self) -> int:
        self._live()
        return self._position

    def readinto(self, buffer: Any) -> int:
        if not self.readable():
            raise io.UnsupportedOperation("read")
        data = self.read_at(memoryview(buffer).nbytes, self._position)
        memoryview(buffer).cast("B")[:len(data)] = data
        self._position += len(data)
        return len(data)

    def read_at(self, length: int, offset: int) -> bytes:
        end = min(offset + length, self._size)
        data = b""
        if offset < min(end, self._uncopied_size):
            self._old = self._old or self._source._open_file(self.path).verified()
            wanted = min(end, self._uncopied_size) - offset
            data = self._old.read_at(wanted, offset).ljust(wanted, b"\0")  # the file that is appended to may have shrunk
        start = max(offset, self._uncopied_size)
        if start >= end:
            return data
        if self.mode[0] != "a" or self._is_whole:  # a stream's first read may wait for another process, so make an interruptible call first
            self._write(c.stream_truncate, self._live(), self._size)
        return data + super().read_at(end - start, start - self._uncopied_size)

    def write(self, data: Any) -> int:
        count = memoryview(data).nbytes
        self._is_written = self.has_changes = True
        if self.mode[0] == "a":
            self._position = self._size
        elif self._uncopied_size:
            self.copy_old_content(self._uncopied_size)
        if self._position == self._size:
            super().write(data)
        else:
            self._write_at(bytes(data), self._position)
        self._position += count
        self._size = max(self._size, self._position if count else 0)
        return count

    def _write_at(self, data: bytes, offset: int) -> None:
        for start in range(0, len(data), PIECE):
            piece = data[start:start + PIECE]
            self._write(c.stream_write_at, self._live(), piece, len(piece), _offset(offset + start))

    def truncate(self, size: int | None = None) -> int:
        size = _offset(self.tell() if size is None else size)
        if size == self._size:
            return size
        self._is_written = self.has_changes = True
        if self.mode[0] == "a" and not self._is_whole:
            self._replace_append(min(size, self._size))
        elif self._uncopied_size:
            self.copy_old_content(min(size, self._uncopied_size))
        if size != self._size:
            self._write(c.stream_truncate, self._live(), size)
        self._size = size
        return size

    def copy_old_content(self, size: int) -> None:
        """Copies the first size bytes of the old content to the stream, and drops the rest. The stream must be
        empty, and not an append.
        """
        self._copy(self, size)
        self._uncopied_size, self._size, self._is_whole, self._is_written = 0, size, True, True

    def _replace_append(self, size: int) -> None:
        """Replaces the stream of an append by that of a whole file."""
        with tree_path(self.path) as name:
            whole = self._source._create_file(name, 0, self._options)
        try:
            self._copy(whole, size)
            self._held, whole._held, self._waits = whole._held, self._held, whole._waits
        finally:
            whole.discard()
        self._uncopied_size, self._size, self._is_whole = 0, size, True

    def _copy(self, to: Stream, size: int) -> None:
        try:
            for offset in range(0, size, PIECE):
                Stream.write(to, self.read_at(min(PIECE, size - offset), offset))
        except BaseException:
            self.discard()  # a later close must not store the partial copy
            raise

    def finish(self) -> Report:
        self.has_changes = False  # from now on, this call tells what has become of the file
        return super().finish()

    def close(self) -> None:
        try:
            if self._held[0] and self._is_written:  # in a forked child, this raises for a file that the parent opened
                self._source._before_write()
                self.finish()
        finally:
            self.discard()

    def discard(self) -> None:
        if self._old:
            self._old.close()
        super().close()

    def drop(self, why: str = "was not closed") -> None:
        """Discards the file, although the program has not asked for that. Closing the database will raise."""
        try:
            if self.unfinished and self.unfinished.note(self):  # warn too, since a server may not close its database for months
                message = f"{str(self.name)!r} {why}, so what was written to it is dropped, and closing the database will fail"
                warnings.warn_explicit(message, DataDroppedWarning, *self.opened_at)
        finally:
            self.discard()

    def __del__(self) -> None:
        self.drop()


def _position(offset: int, whence: int, position: int, size: int) -> int:
    if whence not in (os.SEEK_SET, os.SEEK_CUR, os.SEEK_END):
        raise invalid(f"whence: {whence} is none of SEEK_SET, SEEK_CUR and SEEK_END")
    return _offset(offset + (0, position, size)[whence])


def _offset(value: int) -> int:
    if value < 0:
        raise invalid(f"the offset {value} is before the start of the file")
    return integer(value, "offset")


class Opener(Reader):
    """Opens raw files. A writable subclass overrides _create_file."""

    def _open_file(self, path: Path) -> File:
        with tree_path(path) as name:
            file = File(new_handle(self._function("open_file"), self._live(), name), False, self)
        file.path = path
        return file

    def _open_to_read(self, path: Path) -> File | SmallFile:
        return self._open_file(path)

    def _create_file(self, name: bytes, flags: int, options: WriteOptions) -> Upload:
        raise read_only("a snapshot cannot be written to")

    def _catch_up(self) -> None:
        """Fetches what other machines have committed, before a read that leads to a write."""

    def _before_write(self) -> None:
        """Raises if a commit, such as the end of a file, would wait for its caller's exclusive transaction."""

    def _write_in_pieces(self, name: bytes, data: bytes, flags: int, options: WriteOptions) -> Any:
        upload = self._create_file(name, flags, options)
        try:
            Stream.write(upload, data)
            return upload.finish()
        finally:
            upload.discard()
