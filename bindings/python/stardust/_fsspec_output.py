"""The files that fsspec writes."""

from __future__ import annotations

import io
import sys
from typing import IO, Any, Callable

from ._errors import invalid
from ._file import Written
from ._fsspec_cleanup import is_cleanup


class Output(Written, io.BufferedIOBase):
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
        """Returns the file beneath, for another Output to go on with and to commit."""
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
        if not self.closed and sys.exc_info()[1] not in (None, self._handled_at_open) and is_cleanup():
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
