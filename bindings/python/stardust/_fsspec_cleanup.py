"""Tells a program's own close of a file from a library's cleanup. It is the only module that decides by its callers.

When an exception cuts a write short, fsspec, pandas and pyarrow close the file as if it were whole. They
call close() in their own __exit__ or finally, and never tell the file. To store it would replace a good
file by half of one. But a program may also close a whole file in an except block, and that must be stored:

    with ParquetWriter(...) as writer:      try:
        raise KeyError  # drop the file         raise StopIteration
                                            except StopIteration:
                                                writer.close()  # store it

In both cases the file gets the same calls from the same method, while the same kind of exception is being
handled. Only the callers differ, so no rule about the file or the exception can tell them apart.

The callers matter only while an exception is handled that was not when the file was opened. Every other close
stores. If one of the libraries changes, test_fsspec_tools.py shows it: it has each case.
"""

from __future__ import annotations

import sys
from types import FrameType

_LIBRARIES = "fsspec.", "pandas.", "pyarrow."
_ASKED_FOR = "close", "__del__"


def is_cleanup() -> bool:
    """Reports whether a library closes the file unasked. Only Output.close may call it."""
    frame: FrameType | None = sys._getframe(2)
    entered = None  # the library's function that the program has called
    while frame and str(frame.f_globals.get("__name__")).startswith(_LIBRARIES):
        entered = frame.f_code.co_name
        frame = frame.f_back
    return entered is not None and entered not in _ASKED_FOR
