"""Written files of fsspec that are compressed, or that are committed later than their close."""

from __future__ import annotations

import io
import os
from collections.abc import Callable
from typing import IO, Any

from ._errors import invalid
from ._file import Written


class Output(Written):
    """Wraps a written file, to compress it, or to leave its commit to a transaction."""

    def __init__(self, file: Written, mode: str, autocommit: bool) -> None:
        self.file, self.raw, self.mode = file, file.raw, mode
        self._sink: Any = file
        self._autocommit = autocommit
        self._handled_before = file._handled_before

    def compress(self, compressor: Callable[..., IO[bytes]]) -> None:
        self._sink = compressor(_Compressed(self.file), mode="w")

    def _open_sink(self) -> Any:
        if self.closed:
            raise invalid("the file is closed")
        return self._sink

    def writable(self) -> bool:
        return True

    def readable(self) -> bool:
        return "+" in self.mode

    def seekable(self) -> bool:
        return bool(self._open_sink().seekable())

    def write(self, data: Any) -> int:
        self._open_sink().write(data)
        return memoryview(data).nbytes

    def read(self, size: int | None = -1) -> bytes:
        return bytes(self._open_sink().read(size)) if self.readable() else super().read(size)

    read1 = read

    def flush(self) -> None:
        if not self.file.closed:
            self.file.flush()

    def seek(self, offset: int, whence: int = os.SEEK_SET) -> int:
        return int(self._open_sink().seek(offset, whence))

    def tell(self) -> int:
        return int(self._open_sink().tell())

    def truncate(self, size: int | None = None) -> int:
        return int(self._open_sink().truncate(size))

    def _finish(self) -> None:
        try:
            if self._sink is not self.file:
                self._sink.close()
        except BaseException:
            self.discard()
            raise
        io.BufferedIOBase.close(self)
        if self._autocommit:
            self.file.commit()

    def commit(self) -> None:
        self._finish()
        self.file.commit()

    def discard(self) -> None:
        self.file.discard()
        io.BufferedIOBase.close(self)

    def __del__(self) -> None:
        """Does not close the wrapped file, since another Output may append to it."""


class _Compressed(io.RawIOBase):
    """The file that a compressor writes to. A collected compressor still writes and closes, which must neither fail
    nor commit.
    """

    def __init__(self, file: Written) -> None:
        self._file = file

    def writable(self) -> bool:
        return True

    def write(self, data: Any) -> int:
        return memoryview(data).nbytes if self._file.closed else self._file.write(data)
