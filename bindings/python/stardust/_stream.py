"""The library's streams as raw files of the io module."""

from __future__ import annotations

import ctypes
import io
import os
from collections.abc import Callable
from ctypes import byref, c_int64, c_size_t
from typing import Any, cast

from ._calls import Owner, as_bytes, done, integer
from ._errors import invalid
from ._interrupt import interruptible
from ._library import c
from ._types import Report
from ._waits import Waits

PIECE = 4 << 20  # the most bytes that one write passes to the library, which copies them


class Stream(Owner, io.RawIOBase):
    """An upload, with write and finish, or a reader. An upload that is closed unfinished stores nothing."""

    def __init__(self, handle: int, upload: bool, source: Owner | None = None, waits: Waits | None = None) -> None:
        io.RawIOBase.__init__(self)
        self._handle, self._upload = handle, upload
        self._source = source  # keeps the database or snapshot from being collected and closed
        self._waits = waits
        self._downloads = not upload and getattr(source, "_downloads", False)
        self.mode = "wb" if upload else "rb"

    def _end(self, handle: int) -> None:
        c.stream_close(handle)

    def close(self) -> None:
        """Closes the stream. An upload that was not finished stores nothing."""
        Owner.close(self)
        io.RawIOBase.close(self)
        self._source = self._waits = None

    def _write(self, function: Callable[..., int], *arguments: object) -> Any:
        return self._waits.call(function, *arguments) if self._waits else done(function(*arguments))

    def writable(self) -> bool:
        """Reports whether this is an upload."""
        return self._upload

    def readable(self) -> bool:
        """Reports whether this is a reader."""
        return not self._upload

    def seekable(self) -> bool:
        """Reports whether this is a reader, since an upload is written from start to end."""
        return not self._upload

    def write(self, data: Any) -> int:
        """Adds all of some bytes to an upload, and returns their number."""
        whole = as_bytes(data)
        for start in range(0, len(whole) or 1, PIECE):
            piece = whole[start:start + PIECE]
            self._write(c.stream_write, self._live(), piece, len(piece))
        return len(whole)

    def finish(self) -> Report:
        """Stores what was written. Returns "digest", "size" and "deduplicated", as `Database.put` does."""
        published: Report = self._write(c.stream_finish, self._live())
        return published

    def readinto(self, buffer: Any) -> int:
        """Reads into a buffer, and returns the number of bytes. That is 0 at the end."""
        length, count = memoryview(buffer).nbytes, c_size_t()
        if self._downloads:
            data = self._download_next(length)
            memoryview(buffer).cast("B")[:len(data)] = data
            return len(data)
        done(c.stream_read(self._live(), (ctypes.c_char * length).from_buffer(buffer), length, byref(count)))
        return count.value

    def read(self, size: int | None = -1) -> bytes:
        """Returns up to size bytes, and by default all that are left."""
        left = max(self.size() - self.tell(), 1)  # at least 1, so that the library refuses a read of an upload
        length = left if size is None or size < 0 else min(size, left)
        if self._downloads:
            return bytes(self._download_next(length))
        buffer = bytearray(length)
        del buffer[self.readinto(buffer):]
        return bytes(buffer)

    def readall(self) -> bytes:
        """Returns all bytes that are left."""
        return self.read()

    def read_at(self, length: int, offset: int) -> bytes:
        """Reads up to length bytes at an offset, without moving the position."""
        if length < 0:
            raise invalid(f"length: {length} is negative")
        if self._downloads:
            return bytes(self._download(length, integer(offset, "offset")))
        length = min(length, self.size())
        buffer, count = ctypes.create_string_buffer(length), c_size_t()
        done(c.stream_read_at(self._live(), buffer, length, integer(offset, "offset"), byref(count)))
        return buffer.raw[: count.value]

    def _download(self, length: int, offset: int) -> memoryview:
        """Reads at an offset from a stream that may wait for a bucket. An interrupted read goes on, so it has a buffer of its own."""
        length = min(length, max(self.size() - offset, 0), self.size())
        handle, buffer, count = self._live(), ctypes.create_string_buffer(length), c_size_t()
        interruptible(lambda: cast(object, done(c.stream_read_at(handle, buffer, length, offset, byref(count)))))
        return memoryview(buffer).cast("B")[:count.value] if length else memoryview(b"")

    def _download_next(self, length: int) -> memoryview:
        """Reads at the position, which an interrupt leaves as it was."""
        position = self.tell()
        data = self._download(length, position)
        self.seek(position + len(data))
        return data

    def seek(self, offset: int, whence: int = os.SEEK_SET) -> int:
        """Moves a reader's position, and returns it. whence is os.SEEK_SET, os.SEEK_CUR or os.SEEK_END."""
        position = c_int64()
        done(c.stream_seek(self._live(), integer(offset, "offset"), integer(whence, "whence", 32), byref(position)))
        return position.value

    def tell(self) -> int:
        """Returns the position, in bytes from the start."""
        return self.size() if self._upload else self.seek(0, os.SEEK_CUR)

    def size(self) -> int:
        """Returns the size in bytes: of a reader the whole, of an upload what was written so far."""
        size = c_int64()
        done(c.stream_size(self._live(), byref(size)))
        return size.value
