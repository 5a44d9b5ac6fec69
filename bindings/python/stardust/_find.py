"""Queries: the arguments of find, and its matches."""

from __future__ import annotations

import json
from ctypes import byref, c_char_p, c_int
from typing import Any, Iterator, Literal, Mapping, Sequence, cast

from ._calls import Owner, done, integer, object_text
from ._errors import invalid
from ._library import c
from ._types import Filter, Match

Kind = Literal["file", "directory", "symlink"]


def find_arguments(
    filter: Filter, where: str | Sequence[str] | None, digest: str | Mapping[str, str] | None, limit: int | None, **others: object,
) -> tuple[bytes | None, bytes | None]:
    """Returns the filter and the options of stardust_find. The keywords in others are spelled as in C, and dropped
    if None.
    """
    if limit is not None and integer(limit, "limit") < 1:
        raise invalid(f"limit: {limit}; it must be at least 1")
    options: dict[str, Any] = {
        "where": [where] if isinstance(where, str) else where, "limit": limit,
        "digest": digest if digest is None or isinstance(digest, str) else digest["#sha256"], **others,
    }
    given = {name: value for name, value in options.items() if value is not None}
    return object_text(filter, "filter"), object_text(given or None, "options")


class Search(Owner):
    """A running query, which returns its matches a page at a time."""

    is_done = False

    def __init__(self, source: Owner) -> None:
        self._source = source  # keeps the database or snapshot from being collected and closed

    def _end(self, handle: int) -> None:
        c.search_release(handle)

    def next_page(self) -> list[Match]:
        """Returns the next matches, which may be none. It takes some milliseconds, so Ctrl-C is not held up."""
        page, is_last = c_char_p(), c_int()
        done(c.search_next(self._live(), byref(page), byref(is_last)))
        matches = json.loads(page.value or b"")
        if is_last:
            self.is_done = True
            self.close()
        return cast("list[Match]", matches)

    def matches(self) -> Iterator[Match]:
        with self:
            while not self.is_done:
                yield from self.next_page()
