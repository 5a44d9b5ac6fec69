"""Queries: their arguments, and the matches of find."""

from __future__ import annotations

import json
from collections.abc import Iterator, Mapping, Sequence
from ctypes import byref, c_char_p, c_int
from typing import Any, Literal, TypedDict, cast

from ._calls import Owner, done, integer, object_text
from ._errors import invalid
from ._library import c
from ._results import MatchResult
from ._types import Facet, Filter, Match

Kind = Literal["file", "directory", "symlink"]


class QueryOptions(TypedDict, total=False):
    """The keywords of find, which count and facets take too."""

    order_by: str | None
    limit: int | None
    after: str | None
    where: str | Sequence[str] | None
    name: str | None
    iname: str | None
    path_pattern: str | None
    kind: Kind | None
    min_size: int | None
    max_size: int | None
    digest: str | Mapping[str, str] | None
    since: int | None
    omit_attributes: bool | None
    select: str | Sequence[str] | None


_NAMES_IN_C = {"order_by": "orderBy", "path_pattern": "pathPattern", "min_size": "minSize", "max_size": "maxSize", "omit_attributes": "omitAttributes"}


def find_arguments(filter: Filter, deleted: bool | None = None, **options: Any) -> tuple[bytes | None, bytes | None]:
    """Returns the filter and the options of stardust_find, from the keywords in QueryOptions."""
    unknown = options.keys() - QueryOptions.__annotations__
    if unknown:
        raise TypeError(f"unexpected keyword argument {min(unknown)!r}; conditions on attributes belong in the filter")
    given = {_NAMES_IN_C.get(name, name): value for name, value in {**options, "deleted": deleted}.items() if value is not None}
    if integer(given.get("limit", 1), "limit") < 1:
        raise invalid(f"limit: {given['limit']}; it must be at least 1")
    for name in "where", "select":
        if isinstance(given.get(name), str):
            given[name] = [given[name]]
    if not isinstance(given.get("digest", ""), str):
        given["digest"] = given["digest"]["#sha256"]
    return object_text(filter, "filter"), object_text(given or None, "options")


def facet_pairs(facets: list[dict[str, Any]]) -> list[Facet]:
    return [(facet["value"], facet["count"]) for facet in facets]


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
        return cast("list[Match]", [MatchResult(match) for match in matches])

    def matches(self) -> Iterator[Match]:
        with self:
            while not self.is_done:
                yield from self.next_page()
