"""File objects for paths in a database.

A file that is written is committed by close(), and discarded if its with statement ends in
an exception.
"""

from __future__ import annotations

import codecs
import io
import os
import re
from typing import IO, TYPE_CHECKING, Any, cast

from ._calls import new_handle, tree_path
from ._errors import invalid
from ._library import APPEND, EXCLUSIVE, c
from ._stream import Stream
from ._types import Path

if TYPE_CHECKING:
    from ._database import View

_BUFFER = 128 << 10  # bytes; a call of the library costs as much as copying some thousands
_FLAGS = {"r": 0, "w": 0, "x": EXCLUSIVE, "a": APPEND}


class _Reader(Stream):
    name: str | bytes


class _Upload(Stream):
    """The raw file beneath one that is written."""

    name: str | bytes
    is_text = False

    def close(self) -> None:
        try:
            if self._handle:
                self.finish()
        finally:
            self.discard()

    def discard(self) -> None:
        Stream.close(self)

    def __del__(self) -> None:
        self.discard()  # collected ahead of its buffer, it lacks what that holds

    def seekable(self) -> bool:
        return self.is_text  # else TextIOWrapper refuses tell(), and misplaces byte order marks

    def seek(self, offset: int, whence: int = os.SEEK_SET) -> int:
        if offset != (self.tell() if whence == os.SEEK_SET else 0):
            raise io.UnsupportedOperation("the file is written from start to end; a mode with + can seek")
        return self.tell()


class _Writer(io.BufferedWriter):
    def discard(self) -> None:
        cast(_Upload, self.raw).discard()

    def __exit__(self, failure: type[BaseException] | None, *_: object) -> None:
        if failure:
            self.discard()
        self.close()


class _Draft(io.BytesIO):
    """A file that is both read and written, which is in memory until it is committed."""

    mode = "rb+"

    def __init__(self, content: bytes, upload: _Upload, letter: str) -> None:
        super().__init__(content)
        self.name = upload.name
        self._upload, self._appends = upload, letter == "a"
        self._original = content if letter == "r" else None
        self._kept = len(content) if self._appends else 0  # bytes that the upload has already
        self.seek(self._kept)

    def write(self, data: Any) -> int:
        if self._appends:
            self.seek(0, os.SEEK_END)
        return super().write(data)

    def writelines(self, lines: Any) -> None:
        for line in lines:
            self.write(line)

    def truncate(self, size: int | None = None) -> int:
        size = self.tell() if size is None else size
        if 0 <= size < self._kept:
            raise io.UnsupportedOperation("a file that is appended to keeps its content")
        missing = size - len(self.getvalue())
        if missing > 0:  # BytesIO only shrinks
            position = self.tell()
            self.seek(0, os.SEEK_END)
            self.write(bytes(missing))
            self.seek(position)
        return super().truncate(size)

    def close(self) -> None:
        try:
            if not self.closed and self.getvalue() != self._original:
                self._upload.write(self.getvalue()[self._kept:])
                self._upload.close()
        finally:
            self.discard()

    def discard(self) -> None:
        self._upload.discard()
        super().close()

    def __exit__(self, failure: type[BaseException] | None, *_: object) -> None:
        if failure:
            self.discard()
        self.close()


class _Text(io.TextIOWrapper):
    def __exit__(self, failure: type[BaseException] | None, *_: object) -> None:
        if failure and isinstance(self.buffer, (_Writer, _Draft)):
            self.buffer.discard()
        self.close()


def open_file(
    view: View, path: Path, mode: str, buffering: int, encoding: str | None, errors: str | None, newline: str | None,
) -> IO[Any]:
    """Opens a file as the built-in open does."""
    if not re.fullmatch(r"\+?[bt]?[rwxa]", "".join(sorted(mode, key="+btrwxa".find))):
        raise invalid(f"invalid mode: {mode!r}")
    is_text = "b" not in mode
    if is_text:  # a failure must come before there is a file that the collector would commit
        io.TextIOWrapper(io.BytesIO(), encoding or "utf-8", errors, newline)
        codecs.lookup_error(errors or "strict")
    elif (encoding, errors, newline) != (None, None, None):
        raise invalid("a binary mode takes no encoding, errors or newline")
    size = buffering if buffering > 1 else _BUFFER
    letter = mode.strip("+bt")
    binary: Any
    if "+" in mode:
        content = _content(view, path, letter)
        binary = _Draft(content, _upload(view, path, letter), letter)
    elif letter == "r":
        binary = io.BufferedReader(_reader(view, path), size)
    else:
        upload = _upload(view, path, letter)
        upload.is_text = is_text
        binary = _Writer(upload, size)
    if not is_text:
        return cast(IO[bytes], binary)
    file = _Text(binary, encoding or "utf-8", errors, newline, write_through=True)
    vars(file)["mode"] = mode
    return file


def _content(view: View, path: Path, letter: str) -> bytes:
    if letter == "r" or letter == "a" and view.exists(path):
        with _reader(view, path) as reader:
            return reader.readall()
    return b""


def _reader(view: View, path: Path) -> _Reader:
    with tree_path(path) as name:
        reader = _Reader(new_handle(view._function("open_file"), view._live(), name), False, view)
    reader.name = os.fspath(path)
    return reader


def _upload(view: View, path: Path, letter: str) -> _Upload:
    with tree_path(path) as name:
        upload = _Upload(new_handle(c.db_create_file, view._writable(), name, _FLAGS[letter]), True, view)
    upload.name = os.fspath(path)
    return upload
