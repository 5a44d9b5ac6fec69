"""The shapes of arguments and results. stardust.h says what each member means."""

from __future__ import annotations

import os
from datetime import date
from typing import Any, Dict, Literal, Mapping, Optional, Sequence, Tuple, TypedDict, Union

Path = Union[str, bytes, "os.PathLike[str]", "os.PathLike[bytes]"]
Request = Optional[Union[str, Mapping[str, Any], Sequence[Any]]]  # a str is DUST
Report = Dict[str, Any]
Place = Union[Path, int]  # a path in the database, or an entity
Revision = Union[int, str, date]  # a number, "latest", a tag or a time
Attributes = Dict[str, Any]
Bytes = Union[bytes, bytearray, memoryview]
Filter = Optional[Union[str, Mapping[str, Any]]]  # a str is DUST
Facet = Tuple[Union[str, int, float, bool], int]  # a value, and the number of nodes that have it
NewAttributes = Optional[Union[str, Mapping[str, Any]]]  # the attributes that a write sets; a str is DUST
Conditions = Tuple[int, int]  # the revision and the entity that a write expects; 0 allows any
WriteOptions = Tuple[int, int, Optional[bytes]]  # the Conditions of a file's write, and the attributes that it sets


class _Node(TypedDict):
    entity: int
    parent: int
    revision: int
    name: str
    kind: Literal["file", "directory"]
    size: int


class Node(_Node, total=False):
    """A file or directory. Only a file has a digest."""

    digest: dict[str, str]


class Stat(Node, total=False):
    """A node with its time, as RFC 3339 writes it, if that is known."""

    modified: str


class Match(Stat):
    """A node that find has found. A find with after=match["cursor"] continues behind it."""

    path: str
    attributes: Attributes  # absent with omit_attributes
    cursor: str


class _Version(Node):
    path: str
    since: int
    until: int
    removed: bool


class Version(_Version, total=False):
    """A node as it was from the revision since, up to until; that is 0 while it lasts."""

    time: str


class Tag(TypedDict):
    """A name of a revision, with the time when it was set."""

    name: str
    revision: int
    time: str


class Key(TypedDict):
    """One of the keys that open a database, without its secret."""

    number: int
    kind: Literal["passphrase", "age"]
    label: str


class _Stay(TypedDict):
    reason: Literal["shared", "unnamed", "namesake", "in_use", "uncompacted", "set_aside"]
    message: str


class Stay(_Stay, total=False):
    """Something that an erase has left. The path and revision are those of another file."""

    path: str
    revision: int
    bytes: int


class Erased(TypedDict):
    """What an erase took, and what it left."""

    paths: list[str]
    bytes: int
    stays: list[Stay]
    places: list[str]
    policies: list[str]


class _Change(TypedDict):
    action: Literal["created", "changed", "moved", "removed", "patched"]
    path: str
    entity: int
    kind: Literal["file", "directory"]
    size: int


_Moved = TypedDict("_Moved", {"from": str}, total=False)


class Change(_Change, _Moved):
    """What a commit did to one node. One that moved has its former path in "from"."""


class Difference(Change, total=False):
    """How a node differs between two revisions.

    One that is "patched" has the names of its attributes that differ. One that is "changed" names only a program's own and the tags.
    """

    attributes: list[str]


class _LogEntry(TypedDict):
    revision: int
    first: int
    time: str
    changes: list[Change]
    total: int


class LogEntry(_LogEntry, total=False):
    """A commit, or the commits of one command from first to revision. changes has the first 1000 of total."""

    message: str
    author: str
    command: str
    tags: list[str]


class Restored(TypedDict):
    """How many files and directories a restore has created, and how many files it has changed or left."""

    created: int
    changed: int
    unchanged: int


class Outcome(TypedDict):
    """What an undo has changed. commit is the revision that it made, or the last of several."""

    commit: int
    changes: list[Difference]


class Merged(Outcome):
    """What a merge has changed. commit is 0 if it made none. at is the revision of the source that it merged."""

    at: int


class Commit(TypedDict):
    """A revision with its changes. erased counts the nodes that an erase took, anywhere."""

    revision: int
    time: str
    changes: list[Change]
    erased: int


class _Cursor(TypedDict, total=False):
    cursor: int  # stands for the revision in changes, which then notices a restore


class News(_Cursor):
    """The commits that a wait has found, and the revision to wait after next."""

    revision: int
    commits: list[Commit]
