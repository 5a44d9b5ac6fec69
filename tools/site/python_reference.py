"""Writes the reference of the Python package into a directory, with pdoc."""

from __future__ import annotations

import sys
from pathlib import Path
from typing import Any

import pdoc  # type: ignore[import-not-found]
from django.conf import settings  # type: ignore[import-not-found]


def members_to_show(cls: Any) -> list[Any]:
    """Returns all members that a class has from our package, by name.

    pdoc would leave out those of a private base class, such as the reads of Database.
    """
    members = [member for member in cls.members.values() if member.taken_from[0].partition(".")[0] == "stardust"]
    return sorted(members, key=lambda member: str(member.name))


if __name__ == "__main__":
    settings.configure()  # pdoc inspects all that stardust.django imports
    pdoc.doc.Class.own_members = property(members_to_show)
    pdoc.doc.Class.inherited_members = {}
    pdoc.render.configure(docformat="google", show_source=False)
    pdoc.pdoc("stardust", "stardust.aio", "stardust.django", "stardust.fsspec", output_directory=Path(sys.argv[1]))
