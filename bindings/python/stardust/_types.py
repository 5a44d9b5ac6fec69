"""The shapes of arguments and results. Each result is a dict."""

from __future__ import annotations

import os
from collections.abc import Mapping, Sequence
from datetime import date
from typing import Any, Literal, NotRequired, TypedDict

Path = str | bytes | os.PathLike[str] | os.PathLike[bytes]
Request = str | Mapping[str, Any] | Sequence[Any] | None  # a str is DUST
Report = dict[str, Any]
Place = Path | int  # a path in the database, or an entity
Revision = int | str | date  # a number, "latest", a tag or a time
Attributes = dict[str, Any]
Bytes = bytes | bytearray | memoryview
Filter = str | Mapping[str, Any] | None  # a str is DUST
Facet = tuple[str | int | float | bool, int]  # a value, and the number of nodes that have it
NewAttributes = str | Mapping[str, Any] | None  # the attributes that a write sets; a str is DUST
Conditions = tuple[int, int]  # the revision and the entity that a write expects; 0 allows any
WriteOptions = tuple[int, int, bytes | None]  # the Conditions of a file's write, and the attributes that it sets


class _Node(TypedDict):
    entity: int
    parent: int
    revision: int
    name: str
    kind: Literal["file", "directory", "symlink"]
    size: int


class Node(_Node, total=False):
    """A file or directory.

    Attributes:
        entity: The node's number, which stays when it is moved. The root is 0.
        parent: The entity of its directory.
        revision: The last commit that changed it.
        name: Its name in that directory.
        kind: "file" or "directory". For a symbolic link, stat gives "symlink", and a listing "file".
        size: A file's length in bytes.
        digest: The hash of a file's content, as `{"#sha256": digits}`. A directory has none.
    """

    digest: dict[str, str]


class Stat(Node, total=False):
    """A `Node` with its time.

    Attributes:
        modified: The time that an import kept, or else that of its last commit, as RFC 3339 text. It is absent if unknown.
    """

    modified: str


class Match(Stat):
    """A node that find has found. It has the members of `Stat` too.

    Attributes:
        path: Its path from the root.
        attributes: Its attributes, or those that select names. They are absent with omit_attributes.
        cursor: Pass this to find as after, to continue behind this match.
        since: Only of a deleted path: a revision that has it.
        until: Only of a deleted path: the revision that took it away.
        removed: Only of a deleted path: whether it was removed, rather than moved.
    """

    path: str
    attributes: Attributes
    cursor: str
    since: NotRequired[int]
    until: NotRequired[int]
    removed: NotRequired[bool]


class _Version(Node):
    path: str
    since: int
    until: int
    removed: bool


class Version(_Version, total=False):
    """A `Node` as it was for some time.

    Attributes:
        path: Where it was then.
        since: A revision at which `Database.as_of` shows it there.
        until: The revision that ended it, or 0 while it lasts.
        removed: Whether it ended by a removal.
        time: When it began, as RFC 3339 text. It is absent if unknown.
    """

    time: str


class Tag(TypedDict):
    """A name for a revision.

    Attributes:
        name: The tag.
        revision: The revision that it names and keeps.
        time: When it was set, as RFC 3339 text.
    """

    name: str
    revision: int
    time: str


class Key(TypedDict):
    """One of the keys that open a database, without its secret.

    Attributes:
        number: What `Database.remove_key` takes.
        kind: "passphrase" or "age".
        label: A note that tells the keys apart.
    """

    number: int
    kind: Literal["passphrase", "age"]
    label: str


class _Stay(TypedDict):
    reason: Literal["shared", "unnamed", "namesake", "in_use", "uncompacted", "set_aside"]
    message: str


class Stay(_Stay, total=False):
    """Something that an erase has left.

    Attributes:
        reason: Why it stays. "shared": another file has the same content. "unnamed": it was also uploaded without a path.
            "namesake": a conflict copy, or another file with that path, may hold a version. "in_use": somebody still reads it.
            "uncompacted": the erase had compact=False. "set_aside": an earlier file or log lies beside the database.
        message: The same for people.
        path: The other file, if there is one.
        revision: A revision that has the other file.
        bytes: How much stays, if that is known.
    """

    path: str
    revision: int
    bytes: int


class Erased(TypedDict):
    """What an erase took, and what it left.

    Attributes:
        paths: All names that went.
        bytes: The stored size of the content that went.
        stays: What the database's file still has. It is empty if all is gone.
        places: The remotes, which keep their copies until a push and a gc.
        policies: The paths whose retention policies went.
    """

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
    """What a commit did to one node.

    Attributes:
        action: "created", "removed", "moved", "changed" for new content, or "patched" for other attributes.
        path: Where the node is, or where it was before its removal.
        from: Where a moved node was.
        entity: The node's number.
        kind: "file" or "directory".
        size: A file's length in bytes.
    """


class Difference(Change, total=False):
    """How a node differs between two revisions. It has the members of `Change` too.

    Attributes:
        attributes: The names of the attributes that differ. Beside new content, it names only a program's own and S3's tags.
    """

    attributes: list[str]


class LoggedMerge(TypedDict):
    """A merge in the log. A path is empty if no kept revision tells it.

    Attributes:
        source: The path of the branch at that time.
        target: The path of the directory that got the changes.
    """

    source: str
    target: str


class _LogEntry(TypedDict):
    revision: int
    first: int
    time: str
    changes: list[Change]
    total: int


class LogEntry(_LogEntry, total=False):
    """A commit, or all commits of one command.

    Attributes:
        revision: Its last commit, which `Database.undo` takes.
        first: Its first commit.
        time: When it was made, as RFC 3339 text.
        changes: Its first 1000 changes.
        total: The number of all its changes.
        message: What a transaction or an import said of it, if anything.
        author: The server's account that made it, if any.
        command: The command that made it, if any.
        tags: The tags that name it, if any. Those of branches are left out.
        merges: The merges that it made, if any.
    """

    message: str
    author: str
    command: str
    tags: list[str]
    merges: list[LoggedMerge]


class Restored(TypedDict):
    """What a restore has done.

    Attributes:
        created: How many files and directories it has brought back.
        changed: How many files it has overwritten.
        unchanged: How many files were as they should be.
    """

    created: int
    changed: int
    unchanged: int


class Outcome(TypedDict):
    """What an undo has changed.

    Attributes:
        commit: The revision that it made, or the last of several. It is 0 after a dry run.
        changes: Its changes, in the order of their paths.
    """

    commit: int
    changes: list[Difference]


class Merged(Outcome):
    """What a merge has changed.

    Attributes:
        commit: The revision that it made, or 0 if it made none.
        changes: Its changes, in the order of their paths.
        at: The revision of the source that it merged.
    """

    at: int


class Branch(TypedDict):
    """A copy of a directory that `Database.branch` has made.

    Attributes:
        path: Where the branch is.
        tag: The tag that records it.
        target: The target of its last merge, or else its origin. It is empty if that is unknown or gone.
        created: When it was made, as RFC 3339 text.
        unmerged: How many files and directories a merge would change, or report as conflicts.
    """

    path: str
    tag: str
    target: str
    created: str
    unmerged: int


class Commit(TypedDict):
    """One commit that `Database.changes` has found.

    Attributes:
        revision: Its number.
        time: When it was made, as RFC 3339 text.
        changes: What it did at and beneath the path.
        erased: How many nodes an erase took, anywhere. They are not named.
    """

    revision: int
    time: str
    changes: list[Change]
    erased: int


class _Cursor(TypedDict, total=False):
    cursor: int


class News(_Cursor):
    """The result of `Database.changes`.

    Attributes:
        commits: At most 1000 commits, the oldest first. There are none after a timeout.
        revision: The revision to wait after next.
        cursor: If present, pass this in place of the revision. The next call then also notices a restored database.
    """

    revision: int
    commits: list[Commit]
