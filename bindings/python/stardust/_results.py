"""Results that have more than a plain dict, and that programs can still compare and serialize as one."""

from __future__ import annotations

from typing import Any


class _SameAsDict(type):
    """Makes a class equal to dict. PyYAML and xmlrpc look a value's exact class up in a table, and refuse any other."""

    def __eq__(cls, other: object) -> bool:
        return other is cls or other is dict

    def __hash__(cls) -> int:
        return hash(dict)


# mypy sees a conflict of metaclasses, since its stubs derive dict from an abstract class. Python does not.
class _Result(dict, metaclass=_SameAsDict):  # type: ignore[type-arg]
    """A dict whose copies and pickles are plain dicts."""

    __slots__ = ()

    def __reduce__(self) -> tuple[Any, ...]:
        return dict, (dict(self),)


class WriteResult(_Result):
    """The dict that a write returns. Its attribute commit is the revision that the write made, or 0. A copy or a pickle is a plain dict."""

    __slots__ = ("commit",)
    commit: int


class MatchResult(_Result):
    """The dict that find yields. It also equals a dict that lacks only "modified", such as one built from a write's result."""

    __slots__ = ()
    __hash__ = None  # type: ignore[assignment]

    def __eq__(self, other: object) -> bool:
        if isinstance(other, dict) and "modified" in self:
            other = {"modified": self["modified"], **other}
        return dict.__eq__(self, other)

    def __ne__(self, other: object) -> bool:
        return not self == other
