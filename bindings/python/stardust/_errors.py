"""The library's errors as exceptions."""

from __future__ import annotations

import errno
from typing import Any

from ._library import CError
from ._option_names import with_python_names
from ._types import Report

OK, INVALID_ARGUMENT, NOT_FOUND, CONFLICT, EVALUATION_FAILED = 0, 1, 2, 3, 4
UNAVAILABLE, CLOSED, OUT_OF_MEMORY, IO, CANCELED = 5, 6, 7, 8, 9
_NAMES = (
    "ok", "invalid_argument", "not_found", "conflict", "evaluation_failed",
    "unavailable", "closed", "out_of_memory", "io_error", "canceled",
)


class Error(OSError):
    """A call of the database has failed.

    It is also a FileNotFoundError, FileExistsError, IsADirectoryError, NotADirectoryError,
    PermissionError, TimeoutError or ValueError where a call of the os module would raise that.
    Each of these classes takes the arguments of OSError, so that other libraries can rebuild an error from its message.

    Attributes:
        code: The cause, such as "stale_revision". It may be empty. docs/reference/errors.md lists the codes.
        status: The kind of failure as a number, such as stardust.CONFLICT.
        name: The status as text, such as "conflict".
        operation: What was being done.
        filename: The path in the database, if the call had one.
        report: Details or None: the "conflicts" of an undo or merge, a transaction's failed edit, or how far a long call came.
    """

    # These values hold for an error that a program has built.
    status: int = IO
    name: str = _NAMES[IO]
    code: str = ""
    operation: str = ""
    report: Report | None = None
    _is_from_library = False

    def __init__(self, *arguments: Any, report: Report | None = None) -> None:
        if arguments and isinstance(arguments[0], CError):
            self._init_from_library(arguments[0], arguments[1] if len(arguments) > 1 else report)
        else:
            super().__init__(*arguments)
            self.name = _NAMES[self.status]

    def _init_from_library(self, error: CError, report: Report | None) -> None:
        self._is_from_library = True
        self.status = error.status
        self.name = _NAMES[error.status] if 0 <= error.status < len(_NAMES) else "unknown"
        self.code = error.code.decode()
        self.operation = error.operation.decode()
        message = self._without_prefix(error.message.decode("utf-8", "replace"))
        super().__init__(message)
        self.report = report
        self.errno, self.strerror = _class_and_errno(error)[1], message

    def _without_prefix(self, message: str) -> str:
        """Returns a message that begins with its cause. The code, or a status that the class does not tell, comes last."""
        status = f"{self.name} ({self.code})" if self.code else self.name
        prefix = f"{self.operation}: {status}: " if self.operation else f"{status}: "
        if not message.startswith(prefix):
            return message
        cause = with_python_names(message[len(prefix):], self.status == INVALID_ARGUMENT and not self.code)
        is_told = self.status in (INVALID_ARGUMENT, NOT_FOUND) or self.name in cause
        return cause if is_told and not self.code else f"{cause} ({self.code or self.name})"

    def __str__(self) -> str:
        return str(self.strerror) if self._is_from_library else super().__str__()

    def __reduce__(self) -> str | tuple[Any, ...]:
        if not self._is_from_library:
            return super().__reduce__()
        state = {**vars(self), "filename": self.filename}
        return _restore, (self.status, self.code, self.operation, self.strerror), state


class NotFound(Error, FileNotFoundError):
    status = NOT_FOUND


class Exists(Error, FileExistsError):
    status = CONFLICT


class IsADirectory(Error, IsADirectoryError):
    status = INVALID_ARGUMENT


class NotADirectory(Error, NotADirectoryError):
    status = INVALID_ARGUMENT


class NotPermitted(Error, PermissionError):
    status = UNAVAILABLE


class Invalid(Error, ValueError):
    status = INVALID_ARGUMENT


class TimedOut(Error, TimeoutError):
    status = CANCELED


class DataDroppedWarning(RuntimeWarning):
    """A file was written but not closed, so nothing of it was stored. Closing its database will raise.

    It is no ResourceWarning, since Python hides those by default.
    """


_BY_CODE: dict[str, tuple[type[Error], int]] = {
    "name_taken": (Exists, errno.EEXIST),
    "other_kind": (Exists, errno.EEXIST),
    "is_a_directory": (IsADirectory, errno.EISDIR),
    "not_a_directory": (NotADirectory, errno.ENOTDIR),
    "not_empty": (Error, errno.ENOTEMPTY),
    "no_space": (Error, errno.ENOSPC),
    "timed_out": (TimedOut, errno.ETIMEDOUT),
    "read_only": (NotPermitted, errno.EROFS),
    "key_required": (NotPermitted, errno.EACCES),
    "wrong_key": (NotPermitted, errno.EACCES),
    "access_denied": (NotPermitted, errno.EACCES),
}
_BY_STATUS: dict[int, tuple[type[Error], int]] = {
    INVALID_ARGUMENT: (Invalid, errno.EINVAL),
    NOT_FOUND: (NotFound, errno.ENOENT),
    CONFLICT: (Error, errno.EBUSY),
    UNAVAILABLE: (Error, errno.ENOTSUP),
    CLOSED: (Invalid, errno.EBADF),
    OUT_OF_MEMORY: (Error, errno.ENOMEM),
    CANCELED: (Error, errno.ECANCELED),
}


def _class_and_errno(error: CError) -> tuple[type[Error], int]:
    if error.code == b"forgotten" and error.operation != b"as_of":
        return Error, errno.ESTALE  # the file is not missing, and a library such as zarr would read a missing one as zeros
    by_status = _BY_STATUS.get(error.status, (Error, errno.EIO))
    return _BY_CODE.get(error.code.decode(), by_status)


def error_of(error: CError, report: Report | None = None) -> Error:
    """Returns the most specific exception for an error of the library."""
    return _class_and_errno(error)[0](error, report)


def _restore(status: int, code: str, operation: str, message: str) -> Error:
    return error_of(CError(status, code.encode(), operation.encode(), message.encode()))


def snapshot_gone(cause: OSError) -> Error:
    """Returns the error of a snapshot that another process cannot open again. A loader must not take it for a missing file."""
    return _restore(NOT_FOUND, "forgotten", "snapshot", f"the snapshot cannot be opened in this process: {cause}")


def invalid(message: str) -> Error:
    """Returns the error for an argument that cannot be handed to the library."""
    return _restore(INVALID_ARGUMENT, "", "", "invalid_argument: " + message)


def closed(message: str) -> Error:
    return _restore(CLOSED, "", "", "closed: " + message)


def canceled(message: str) -> Error:
    return _restore(CANCELED, "", "", "canceled: " + message)


def timed_out(cause: Error | None = None) -> Error:
    """Returns the error of a write whose time is over. cause is what the library has said when it was canceled."""
    message = "canceled (timed_out): the write was not made in time, and has changed nothing"
    return _restore(CANCELED, "timed_out", "", f"{message} ({cause})" if cause else message)


def unknown_outcome() -> Error:
    """Returns the error of a write whose caller no longer waits for the bucket's answer."""
    return _restore(IO, "unknown_outcome", "", "io_error (unknown_outcome): the bucket has not answered, so the write may or may not succeed")


def stale(message: str) -> Error:
    return _restore(CONFLICT, "stale_revision", "", "conflict (stale_revision): " + message)


def not_finished(paths: list[str]) -> Error:
    """Returns the error for files that were dropped because the program has not closed them."""
    named = ", ".join(map(repr, paths[:3])) + (f" and {len(paths) - 3} more" if len(paths) > 3 else "")
    message = f"what was written to {named} is dropped; close each file first, or open it in a with statement (not_finished)"
    error = _restore(INVALID_ARGUMENT, "not_finished", "close", message)
    error.report = {"paths": paths}
    return error


def read_only(message: str) -> Error:
    return _restore(UNAVAILABLE, "read_only", "", "unavailable (read_only): " + message)
