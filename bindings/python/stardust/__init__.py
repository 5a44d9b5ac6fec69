"""Stardust, an object database in one file.

    import stardust
    with stardust.Database("notes.stardust") as db:
        with db.open("/lists/todo.txt", "w") as file:
            file.write("Buy milk")
        print(db.listdir("/lists"), db.history("/lists/todo.txt"))

Begin with `Database`, which also gives you a `Transaction` or a `Snapshot`. Results are dicts and lists, as the json
module has them. Calls that fail raise `Error`, which is an OSError. The constants, such as CONFLICT, are its statuses.

`stardust.aio` is for asyncio, `stardust.django` for Django, and `stardust.fsspec` for pandas and other users of fsspec.
"""

from ._database import Database
from ._errors import (
    CANCELED,
    CLOSED,
    CONFLICT,
    EVALUATION_FAILED,
    INVALID_ARGUMENT,
    IO,
    NOT_FOUND,
    OK,
    OUT_OF_MEMORY,
    UNAVAILABLE,
    DataDroppedWarning,
    Error,
)
from ._library import Progress, abi_version, live_handles
from ._snapshot import Snapshot
from ._stream import Stream
from ._transaction import Transaction
from ._types import (
    Branch,
    Change,
    Commit,
    Difference,
    Erased,
    Key,
    LogEntry,
    LoggedMerge,
    Match,
    Merged,
    News,
    Node,
    Outcome,
    Restored,
    Stat,
    Stay,
    Tag,
    Version,
)
from ._watch import Cancel

__all__ = [
    "CANCELED", "CLOSED", "CONFLICT", "EVALUATION_FAILED", "INVALID_ARGUMENT", "IO", "NOT_FOUND", "OK", "OUT_OF_MEMORY",
    "UNAVAILABLE", "Branch", "Cancel", "Change", "Commit", "DataDroppedWarning", "Database", "Difference", "Erased", "Error",
    "Key", "LogEntry", "LoggedMerge", "Match", "Merged", "News", "Node", "Outcome", "Progress", "Restored", "Snapshot", "Stat", "Stay", "Stream", "Tag",
    "Transaction", "Version", "abi_version", "live_handles",
]
