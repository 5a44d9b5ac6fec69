"""File objects for paths in a database.

A file that is written is committed by close(), and discarded if its with statement ends in
an exception. One that is never closed is never committed: it is dropped with a warning, when it
is collected or its database is closed.
"""

from __future__ import annotations

import codecs
import io
import os
import re
import sys
import warnings
from collections import UserString
from typing import IO, Any, Callable, cast

from ._calls import new_handle, tree_path
from ._errors import DataDroppedWarning, invalid, read_only
from ._library import APPEND, EXCLUSIVE, SHARED
from ._stream import Stream
from ._types import Conditions, Path
from ._view import Reader

_BUFFER = 128 << 10  # bytes; a call of the library costs as much as copying some thousands
_FLAGS = {"r": 0, "w": 0, "x": EXCLUSIVE, "a": APPEND | SHARED}


class _Name(UserString):
    """A file's path in the database. It prints and compares as a str, but is none.

    pandas, tarfile and others take a file whose name is a str for the local file of that name.
    """


class _File(Stream):
    """The raw file beneath one that is read or written."""

    name: _Name
    after_close: Callable[[], None] | None = None

    def close(self) -> None:
        after_close, self.after_close = self.after_close, None
        super().close()
        if after_close:
            after_close()


class Upload(_File):
    """The raw file beneath one that is written."""

    _source: Opener
    is_text = False
    worth_a_warning = True
    opened_at = ("", 0)  # the program's file and line

    def close(self) -> None:
        try:
            if self._held[0]:  # one of the parent of a fork raises
                self._source._refuse_own_turn()
                self.finish()
        finally:
            self.discard()

    def discard(self) -> None:
        super().close()

    def warn_if_open(self) -> None:
        """Says, once, that the file will not be stored."""
        if self._handle and self.worth_a_warning:
            self.worth_a_warning = False
            message = f"{str(self.name)!r} was not closed, so what was written to it is dropped; close it, or use a with statement"
            warnings.warn_explicit(message, DataDroppedWarning, *self.opened_at)

    def drop(self) -> None:
        try:
            self.warn_if_open()
        finally:
            self.discard()

    def __del__(self) -> None:
        self.drop()

    def seekable(self) -> bool:
        return self.is_text  # else TextIOWrapper refuses tell(), and misplaces byte order marks

    def seek(self, offset: int, whence: int = os.SEEK_SET) -> int:
        if offset != (self.tell() if whence == os.SEEK_SET else 0):
            raise io.UnsupportedOperation("the file is written from start to end; a mode with + can seek")
        return self.tell()


class Written:
    """The rule for the end of a binary file that is written: only a call of close() commits."""

    _upload: Upload
    _wrapper_is_collected = False
    _in_with = False
    _handled_before: BaseException | None = None  # the exception that was being handled when the with began

    def _commit(self) -> None:
        raise NotImplementedError

    def discard(self) -> None:
        """Closes the file and stores nothing."""
        self._upload.discard()

    def close(self) -> None:
        if self._wrapper_is_collected:
            self._wrapper_is_collected = False
            return
        if self._in_with and sys.exc_info()[1] not in (None, self._handled_before):
            return  # a wrapper closes its file on an exception's way out, so the end of the with decides
        try:
            if not self._upload.closed:
                self._commit()
        finally:
            self.discard()

    def _dealloc_warn(self, _: object) -> None:
        # An io.TextIOWrapper that is being collected calls this, and then close(). That is not the program's close.
        self._wrapper_is_collected = True

    def __enter__(self) -> Any:
        if self._upload.closed:
            raise invalid("the file is closed")
        self._in_with = True
        self._handled_before = sys.exc_info()[1]
        return self

    def __exit__(self, failure: type[BaseException] | None, *_: object) -> None:
        self._in_with = False
        self._handled_before = None
        if failure:
            self.discard()
        self.close()

    def __del__(self) -> None:
        self._upload.drop()


class _Writer(Written, io.BufferedWriter):  # type: ignore[misc]
    def __init__(self, upload: Upload, buffer_size: int) -> None:
        self._upload = upload
        io.BufferedWriter.__init__(self, upload, buffer_size)

    def _commit(self) -> None:
        self.flush()
        self._upload.close()


class _Draft(Written, io.BytesIO):  # type: ignore[misc]
    """A file that is both read and written, which is in memory until it is committed."""

    mode = "rb+"

    def __init__(self, content: bytes, upload: Upload, letter: str) -> None:
        self._upload, self._appends = upload, letter == "a"
        io.BytesIO.__init__(self, content)
        self.name = upload.name
        self._original = content if letter == "r" else None
        self._kept = len(content) if self._appends else 0  # bytes that the upload has already
        self.seek(self._kept)
        upload.worth_a_warning = letter in "wx"  # the others may only be read

    def write(self, data: Any) -> int:
        self._upload.worth_a_warning = True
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
        self._upload.worth_a_warning = True
        missing = size - len(self.getvalue())
        if missing > 0:  # BytesIO only shrinks
            position = self.tell()
            self.seek(0, os.SEEK_END)
            self.write(bytes(missing))
            self.seek(position)
        return super().truncate(size)

    def _commit(self) -> None:
        if self.getvalue() != self._original:
            self._upload.write(self.getvalue()[self._kept:])
            self._upload.close()

    def discard(self) -> None:
        super().discard()
        io.BytesIO.close(self)


class Text(io.TextIOWrapper):
    """A text file that an exception in its with statement discards."""

    def __exit__(self, failure: type[BaseException] | None, *_: object) -> None:
        if failure and isinstance(self.buffer, Written):
            self.buffer.discard()
        self.close()

    def __del__(self) -> None:
        """Leaves the file's end to the buffer, which has all that was written."""


class Opener(Reader):
    """What open_file needs. One that can be written to overrides _create_file."""

    def _create_file(self, name: bytes, flags: int, expects: Conditions) -> Upload:
        raise read_only("a snapshot cannot be written to")

    def _refuse_own_turn(self) -> None:
        """Raises if the end of a file would wait for its caller's exclusive transaction."""

    def _write_in_pieces(self, name: bytes, data: bytes, flags: int, expects: Conditions) -> Any:
        upload = self._create_file(name, flags, expects)
        try:
            upload.write(data)
            return upload.finish()
        finally:
            upload.discard()


def open_file(
    view: Opener, path: Path, mode: str, buffering: int, encoding: str | None, errors: str | None, newline: str | None,
    after_close: Callable[[], None] | None = None, expects: Conditions = (0, 0),
) -> IO[Any]:
    """Opens a file as the built-in open does. after_close is called when the file has ended, in whatever way."""
    if not re.fullmatch(r"\+?[bt]?[rwxa]", "".join(sorted(mode, key="+btrwxa".find))):
        raise invalid(f"invalid mode: {mode!r}")
    is_text = "b" not in mode
    if is_text:  # a failure must come before there is a file that would be dropped with a warning
        io.TextIOWrapper(io.BytesIO(), encoding or "utf-8", errors, newline)
        codecs.lookup_error(errors or "strict")
    elif (encoding, errors, newline) != (None, None, None):
        raise invalid("a binary mode takes no encoding, errors or newline")
    size = buffering if buffering > 1 else _BUFFER
    letter = mode.strip("+bt")
    binary: Any
    raw: _File
    if "+" in mode:
        content = _content(view, path, letter)
        raw = _upload(view, path, letter, expects)
        binary = _Draft(content, raw, letter)
    elif letter == "r":
        if any(expects):
            raise invalid("expected_revision is for a file that is written")
        raw = _reader(view, path)
        binary = io.BufferedReader(raw, size)
    else:
        raw = _upload(view, path, letter, expects)
        raw.is_text = is_text
        binary = _Writer(raw, size)
    raw.after_close = after_close
    if not is_text:
        return cast(IO[bytes], binary)
    file = Text(binary, encoding or "utf-8", errors, newline, write_through=True)
    vars(file)["mode"] = mode
    return file


def _content(view: Reader, path: Path, letter: str) -> bytes:
    try:
        return view.read_bytes(path) if letter in "ra" else b""
    except FileNotFoundError:
        if letter == "r":
            raise
        return b""


def _reader(view: Reader, path: Path) -> _File:
    with tree_path(path) as name:
        reader = _File(new_handle(view._function("open_file"), view._live(), name), False, view)
    reader.name = _Name(os.fsdecode(path))
    return reader


def _upload(view: Opener, path: Path, letter: str, expects: Conditions) -> Upload:
    with tree_path(path) as name:
        upload = view._create_file(name, _FLAGS[letter], expects)
    upload.name = _Name(os.fsdecode(path))
    upload.opened_at = _caller()
    return upload


def _caller() -> tuple[str, int]:
    """Returns the file and line from which this package was called."""
    frame = sys._getframe()
    while frame.f_back and frame.f_globals.get("__package__") == __package__:
        frame = frame.f_back
    return frame.f_code.co_filename, frame.f_lineno
