"""File objects for paths in a database.

A file that is written is committed by close(), and discarded if its with statement ends in
an exception. One that is never closed is never committed; see _unfinished.py.
"""

from __future__ import annotations

import codecs
import io
import re
import sys
import time
from collections.abc import Callable
from functools import lru_cache
from types import FrameType
from typing import IO, Any, cast

from ._calls import PLAIN_WRITE, tree_path
from ._cleanup import caller, has_reached_a_library, is_called_by
from ._errors import invalid
from ._library import APPEND, EXCLUSIVE, SHARED
from ._raw import File, Opener, SmallFile, Upload
from ._types import Path, WriteOptions
from ._unfinished import looks_successful

_BUFFER = 128 << 10  # bytes; a call of the library costs as much as copying a few kilobytes
_SMALL_BUFFER = 32 << 10  # bytes, for a file that is in memory; a larger buffer takes longer to allocate
_FLAGS = {"r": 0, "w": 0, "x": EXCLUSIVE, "a": APPEND | SHARED}


class Written(io.BufferedIOBase):
    """A binary file that is written. A close that the program asks for stores it."""

    raw: Upload
    _flushed = 0.0
    _wrapper_is_collected = False
    _with_frame: FrameType | None = None  # the frame that is inside this file's with statement
    _handled_before: BaseException | None = None  # the exception in flight when the file was opened or entered

    def commit(self) -> None:
        """Closes the file and stores it, unless it is closed."""
        try:
            if not self.raw.closed:
                self.flush()
                self.raw.close()
        finally:
            self.discard()

    def discard(self) -> None:
        """Closes the file and stores nothing."""
        self.raw.discard()

    def _keep_turn_alive(self) -> None:
        """Flushes once a second in an exclusive transaction, since the library ends such a transaction if it seems
        idle.
        """
        if self.raw.is_in_turn and time.monotonic() - self._flushed >= 1:
            self.flush()
            self._flushed = time.monotonic()

    def _discard_after(self, failure: BaseException | None) -> None:
        try:
            if looks_successful(failure):
                self.raw.drop(f"was left by {type(failure).__name__} before it was closed")
        finally:
            self.discard()

    def _finish(self) -> None:
        """Handles a close that the program asked for, as opposed to cleanup after an exception."""
        self.commit()

    def close(self) -> None:
        error = sys.exc_info()[1]
        if self._wrapper_is_collected:
            self._wrapper_is_collected = False
        elif error is None or error is self._handled_before or self.closed:
            self._finish()
        elif self._with_frame:
            if is_called_by(self._with_frame):  # another caller may be a wrapper that cleans up, so the with statement's end decides
                self._finish()
        elif has_reached_a_library(error):
            self._discard_after(error)
        else:
            self._finish()

    def _dealloc_warn(self, _: object) -> None:
        # An io.TextIOWrapper that is being collected calls this, and then close(). That is not the program's close.
        self._wrapper_is_collected = True

    def __enter__(self) -> Any:
        if self.closed:
            raise invalid("the file is closed")
        self._with_frame, self._handled_before = caller(), sys.exc_info()[1]
        return self

    def __exit__(self, kind: type[BaseException] | None, failure: BaseException | None = None, *_: object) -> None:
        self._with_frame = self._handled_before = None
        if not kind:
            self._finish()
        elif not self.closed:
            self._discard_after(failure)

    def __del__(self) -> None:
        self.raw.drop()


class _Writer(Written, io.BufferedWriter):  # type: ignore[misc]
    pass


class _TurnWriter(_Writer):
    def write(self, data: Any) -> int:
        self._keep_turn_alive()
        return super().write(data)


class _Updater(Written, io.BufferedRandom):  # type: ignore[misc]
    def write(self, data: Any) -> int:
        self.raw.has_changes = True  # the raw file may never see these bytes, if they stay in the buffer
        self._keep_turn_alive()
        return super().write(data)


class Text(io.TextIOWrapper):
    """A text file that an exception in its with statement discards."""

    def __exit__(self, kind: type[BaseException] | None, failure: BaseException | None = None, *_: object) -> None:
        if kind and isinstance(self.buffer, Written) and not self.closed:
            self.buffer._discard_after(failure)
        self.close()

    def __del__(self) -> None:
        """Does not close the file: the buffer has all that was written, and is dropped when it is collected."""


@lru_cache
def raw_mode(mode: str) -> str:
    """Returns a mode as the raw file of the built-in open spells it, except that w+ is wb+."""
    if not re.fullmatch(r"\+?[bt]?[rwxa]", "".join(sorted(mode, key="+btrwxa".find))):
        raise invalid(f"invalid mode: {mode!r}")
    return mode.strip("+bt") + ("b+" if "+" in mode else "b")


def open_file(
    view: Opener, path: Path, mode: str, buffering: int, encoding: str | None, errors: str | None, newline: str | None,
    after_close: Callable[[], None] | None = None, options: WriteOptions = PLAIN_WRITE,
) -> IO[Any]:
    """Opens a file as the built-in open does. after_close is called when the file has ended, in whatever way."""
    how = raw_mode(mode)
    is_text = "b" not in mode
    if is_text:  # a failure must come before there is a file that would count as dropped
        io.TextIOWrapper(io.BytesIO(), encoding or "utf-8", errors, newline)
        codecs.lookup_error(errors or "strict")
    elif (encoding, errors, newline) != (None, None, None):
        raise invalid("a binary mode takes no encoding, errors or newline")
    size = buffering if buffering > 1 else _BUFFER
    binary: Any
    if how != "rb":
        binary = open_written(view, path, how, _open_old_content(view, path, how), _FLAGS[how[0]], options, size)
    elif options != PLAIN_WRITE:
        raise invalid("expected_revision and attributes are for a file that is written")
    else:
        raw = view._open_to_read(path)
        binary = io.BufferedReader(cast(io.RawIOBase, raw), min(size, _SMALL_BUFFER) if type(raw) is SmallFile else size)
    binary.raw.after_close = after_close
    if not is_text:
        return cast("IO[bytes]", binary)
    file = Text(binary, encoding or "utf-8", errors, newline, write_through=True)
    vars(file)["mode"] = mode
    return file


def _open_old_content(view: Opener, path: Path, mode: str) -> File | None:
    if mode not in ("rb+", "ab+"):
        return None
    view._catch_up()
    try:
        return view._open_file(path).verified()
    except FileNotFoundError:
        if mode == "rb+":
            raise
        return None


def open_written(view: Opener, path: Path, mode: str, old: File | None, flags: int, options: WriteOptions, size: int = _BUFFER) -> Written:
    """Opens a binary file for writing. mode is a result of raw_mode, and old has the file's present content."""
    with tree_path(path) as name:
        raw = view._create_file(name, flags, options)
    frame = caller()
    raw.path, raw.opened_at = path, (frame.f_code.co_filename, frame.f_lineno)
    raw.begin(mode, old, options)
    if mode[0] == "r" and options[2] is not None:  # the close must store the attributes, even if nothing is written
        raw.copy_old_content(raw.size())
    writer = _TurnWriter if raw.is_in_turn else _Writer
    file = cast(Written, _Updater(raw, size) if "+" in mode else writer(raw, size))
    file._handled_before = sys.exc_info()[1]
    return file
