"""Tells a close that the program asks for from the cleanup after an exception. No other module looks at its callers.

fsspec, pandas, pyarrow and Django close a half-written file in their own __exit__ or finally, and tell it nothing.
To store it would replace a good file by half of one. But a program may also close a whole file in an except block:

    with ParquetWriter(...) as writer:      try:
        raise KeyError  # drop the file         raise StopIteration
                                            except StopIteration:
                                                writer.close()  # store it

The file gets the same calls in both cases. They differ in whether the exception has reached the library.
"""

from __future__ import annotations

import dis
import sys
from types import FrameType

_LIBRARIES = "fsspec.", "pandas.", "pyarrow.", "django."


def caller() -> FrameType:
    """Returns the frame from which this package was called."""
    frame = sys._getframe()
    while frame.f_back and frame.f_globals.get("__package__") == __package__:
        frame = frame.f_back
    return frame


def has_reached_a_library(error: BaseException) -> bool:
    """Reports whether the library that has called this package is handling an exception, or was given it in an __exit__."""
    handler = error.__traceback__ and error.__traceback__.tb_frame
    frame: FrameType | None = caller()
    if _instruction(caller()) == "WITH_EXCEPT_START":  # an __exit__ in C, as of pyarrow's streams, has no frame
        return True
    while frame and (module := str(frame.f_globals.get("__name__"))).startswith((*_LIBRARIES, "contextlib")):
        is_exiting = frame is handler or frame.f_code.co_name == "__exit__" and _has_in_locals(frame, error)
        if is_exiting and module != "contextlib":  # fsspec closes through an ExitStack, which holds any handled exception
            return True
        frame = frame.f_back
    return False


def _has_in_locals(frame: FrameType, error: BaseException) -> bool:
    return any(one is error for value in frame.f_locals.values() for one in (value if isinstance(value, tuple) else [value]))


def is_called_by(frame: FrameType) -> bool:
    """Reports whether a frame has called this package itself, and not by leaving the with statement of a wrapper."""
    return caller() is frame and not _instruction(frame).startswith("WITH_")


def _instruction(frame: FrameType) -> str:
    return dis.opname[frame.f_code.co_code[frame.f_lasti]]
