"""The files that a program has written, but has neither closed nor given up.

Such a file is never stored, since it may be half of an upload. So that the loss does not pass for success, closing its
database raises. If the program never closes that database itself, the process ends with a failure instead.
"""

from __future__ import annotations

import atexit
import sys
import weakref
from contextlib import suppress
from typing import TYPE_CHECKING, Any

from ._errors import Error, not_finished
from ._library import after_fork

if TYPE_CHECKING:
    from ._raw import Upload

_MOST_PATHS = 1000  # that one database remembers, since a server may drop files for years


class Unfinished:
    """The open and the dropped files of one database. Those of a transaction are not among them, since its commit fails."""

    def __init__(self) -> None:
        self.open: weakref.WeakSet[Upload] = weakref.WeakSet()
        self._dropped: set[str] = set()
        _all.add(self)

    def note(self, file: Upload) -> bool:
        """Notes that a file will not be stored. Reports whether that loses anything that was not noted before."""
        if not (file._handle and file.has_changes and file.unfinished is self):
            return False
        file.has_changes = False
        if len(self._dropped) < _MOST_PATHS:
            self._dropped.add(str(file.name))
        _unreported.add(self)
        return True

    def note_open_files(self) -> None:
        for file in list(self.open):
            self.note(file)

    def give_up_open_files(self) -> None:
        """Lets the open files be dropped without an error."""
        for file in list(self.open):
            file.has_changes = False

    def take_error(self) -> Error | None:
        """Returns the error for the files that were dropped since the last call, if there are any."""
        paths, self._dropped = sorted(self._dropped), set()
        _unreported.discard(self)
        return not_finished(paths) if paths else None


_all: weakref.WeakSet[Unfinished] = weakref.WeakSet()
_unreported: set[Unfinished] = set()  # keeps the dropped paths of a database that has been collected


def looks_successful(error: BaseException | None) -> bool:
    """Reports whether an exception ends its work without any sign of failure, as sys.exit(0) and a generator's close do."""
    return isinstance(error, GeneratorExit) or isinstance(error, SystemExit) and error.code in (None, 0)


class _FailingStderr:
    """Stands for sys.stderr while the interpreter exits.

    A handler of atexit cannot set the exit status, and os._exit would skip the rest of the program's cleanup. But Python
    exits with 120 if its last flush of sys.stderr fails, which is its own way to say that buffered data was lost.
    """

    def __init__(self, stderr: Any) -> None:
        self._stderr = stderr

    def __getattr__(self, name: str) -> Any:
        return getattr(self._stderr, name)

    closed = False  # Python does not flush a closed stream

    def flush(self) -> None:
        errors = []
        if sys.is_finalizing():  # all handlers of atexit have had their chance to close a file
            for database in list(_all):
                database.note_open_files()
            errors = [database.take_error() for database in list(_unreported)]
        with suppress(AttributeError, ValueError):  # sys.stderr was None, or is closed
            self._stderr.writelines(f"stardust.Error: {error}\n" for error in errors)
            self._stderr.flush()
        if errors and not hasattr(sys, "last_value"):  # an uncaught exception has its own exit status
            raise OSError("files were dropped")


@atexit.register
def _fail_exit() -> None:
    if _unreported or any(database.open for database in list(_all)):
        sys.stderr = _FailingStderr(sys.stderr)


def _forget_parents_files() -> None:
    for database in list(_unreported):
        database.take_error()


after_fork(_forget_parents_files)
