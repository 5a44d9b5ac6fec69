"""What goes into a call of the library, and what comes out."""

from __future__ import annotations

import ctypes
import json
import math
import operator
import os
from collections.abc import Callable, Iterator, Mapping
from contextlib import AbstractContextManager, contextmanager, suppress
from ctypes import byref, c_int64, c_size_t, c_uint64, c_void_p
from typing import Any, Self

from ._errors import OK, Error, closed, error_of, invalid
from ._library import DUST, JSON, CError, c
from ._types import Bytes, Conditions, NewAttributes, Path, Request, WriteOptions
from ._values import encode


def done(result: int) -> Any:
    """Releases the result of a library call, and returns its document as a Python value. Raises if the call failed."""
    if result == 0:
        return None
    try:
        error = CError()
        status = c.result_error(result, byref(error))
        taken = c.result_take_document(result)
        value = value_of(taken) if taken else None
        if status != OK:
            raise error_of(error, value)
        return value
    finally:
        c.result_release(result)


def new_handle(function: Callable[..., int], *arguments: object) -> int:
    """Calls a function that gives a handle through its last argument."""
    handle = c_uint64()
    done(function(*arguments, byref(handle)))
    return handle.value


def number(function: Callable[..., int], *arguments: object) -> int:
    """Calls a function that gives a number through its last argument."""
    given = c_int64()
    done(function(*arguments, byref(given)))
    return given.value


def value_of(handle: int) -> Any:
    """Releases a document and returns it as a Python value."""
    try:
        start, length = c_void_p(), c_size_t()
        done(c.document_text(handle, JSON, byref(start), byref(length)))
        return json.loads(ctypes.string_at(start.value or 0, length.value))
    finally:
        c.document_release(handle)


def parse(request: Request) -> int:
    """Parses a request, and returns the handle of a new document."""
    source = request if isinstance(request, str) else encode(request)
    data = source.encode()
    return new_handle(c.document_parse, data, len(data), DUST)


@contextmanager
def document(request: Request) -> Iterator[int]:
    """Yields the handle of a request as a document, or 0 for None."""
    handle = 0 if request is None else parse(request)
    try:
        yield handle
    finally:
        if handle:
            c.document_release(handle)


def patch_document(patch: Mapping[str, Any] | str) -> AbstractContextManager[int]:
    if not isinstance(patch, (Mapping, str)):
        raise TypeError(f"patch must be a mapping or str, not {type(patch).__name__}")
    return document(patch if isinstance(patch, str) else dict(patch))


def text(value: str | bytes, name: str) -> bytes:
    """Encodes a value as a C string. Refuses a NUL, which would cut the string short. The library refuses lone
    surrogates.
    """
    if not isinstance(value, (str, bytes)):
        raise TypeError(f"{name} must be str, not {type(value).__name__}")
    data = value.encode("utf-8", "surrogatepass") if isinstance(value, str) else value
    if b"\0" in data:
        raise invalid(f"{name}: embedded null byte")
    return data


def object_text(value: Mapping[str, Any] | str | None, name: str) -> bytes | None:
    """Returns a mapping, or DUST, as a C string. None stays None."""
    if value is None:
        return None
    if not isinstance(value, (dict, Mapping, str)):
        raise TypeError(f"{name} must be a mapping or str, not {type(value).__name__}")
    return text(value if isinstance(value, str) else encode(dict(value)), name)


def local_path(path: Path) -> bytes:
    return text(os.fsencode(path), "path")


class tree_path:
    """A context manager that gives a database path as a C string, and adds the path to errors.

    It is a class because @contextmanager would take as long as a small read.
    """

    __slots__ = ("_path",)

    def __init__(self, path: Path) -> None:
        self._path = os.fspath(path)

    def __enter__(self) -> bytes:
        try:
            return text(self._path, "path")
        except Error as error:
            error.filename = self._path
            raise

    def __exit__(self, kind: object, error: BaseException | None, trace: object) -> None:
        if isinstance(error, Error):
            error.filename = error.filename or self._path


def integer(value: int, name: str, bits: int = 64) -> int:
    """Refuses a number of which ctypes would silently keep the low bits."""
    value = operator.index(value)
    if not -(1 << bits - 1) <= value < 1 << bits - 1:
        raise invalid(f"{name}: {value} does not fit in {bits} bits")
    return value


def expected(revision: int) -> int:
    return integer(revision, "expected_revision")


def conditions(revision: int, entity: int) -> Conditions:
    return integer(revision, "expected_revision"), integer(entity, "expected_entity")


PLAIN_WRITE: WriteOptions = 0, 0, None


def write_options(revision: int, entity: int, attributes: NewAttributes) -> WriteOptions:
    if revision == entity == 0 and attributes is None:
        return PLAIN_WRITE
    return (*conditions(revision, entity), object_text(attributes, "attributes"))


def with_attributes(attributes: NewAttributes) -> dict[str, NewAttributes]:
    """Returns the attributes keyword for write_bytes, or nothing for None: a subclass's write_bytes may lack that
    keyword.
    """
    return {} if attributes is None else {"attributes": attributes}


def milliseconds(seconds: float) -> int:
    return math.ceil(min(seconds * 1000, 1 << 62))


def as_bytes(data: Bytes) -> bytes:
    if isinstance(data, (int, str)):  # bytes(3) is three zeros
        raise TypeError(f"a bytes-like object is required, not {type(data).__name__!r}")
    return bytes(data)


HELD_ELSEWHERE = 1, -1  # the value of Owner._held in an object that another process has pickled


class Owner:
    """Owns a library handle, which is released by close(), a with statement or garbage collection. A forked child
    does not inherit it.
    """

    _held = 0, 0  # the handle, and c.forks in the process that it belongs to

    @property
    def _handle(self) -> int:
        handle, forks = self._held
        return handle if forks == c.forks else 0

    @_handle.setter
    def _handle(self, handle: int) -> None:
        self._held = handle, c.forks

    def _is_inherited(self) -> bool:
        """Reports whether the handle was opened by another process, before a fork or a pickle."""
        return bool(self._held[0]) and not self._handle

    def _reopen(self) -> None:
        """Opens a new handle for an object that was inherited from another process."""
        raise closed(f"the {type(self).__name__.lower()} belongs to the process that forked this one")

    def _end(self, handle: int) -> None:
        raise NotImplementedError

    def _acquire(self, function: Callable[..., int], *arguments: object) -> None:
        """Calls a function that creates a handle, and owns that handle. A KeyboardInterrupt right after the call
        does not leak it.
        """
        handle = c_uint64()
        try:
            done(function(*arguments, byref(handle)))
        except BaseException:
            self._handle = handle.value
            self.close()
            raise
        self._handle = handle.value

    def _live(self) -> int:
        handle, forks = self._held
        if not handle:
            raise closed(f"the {type(self).__name__.lower()} is closed")
        if forks == c.forks:
            return handle
        self._reopen()
        return self._handle

    def close(self) -> None:
        """Releases this object, as the end of its with statement does. A transaction drops its edits. A second call does nothing."""
        handle, self._handle = self._handle, 0
        try:
            if handle:
                self._end(handle)
        except Error:
            raise
        except BaseException:  # an interrupt, perhaps before the call; ending a handle twice does no harm
            with suppress(Error):
                self._end(handle)
            raise

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()

    def _close_unasked(self) -> None:
        """Closes this object where the program would not see an error, as in a finalizer."""
        self.close()

    def __del__(self) -> None:
        self._close_unasked()

    def __reduce_ex__(self, _: object) -> Any:
        raise TypeError(f"cannot pickle or copy a {type(self).__name__}: open it where it is used")
