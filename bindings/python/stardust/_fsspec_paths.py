"""Expands fsspec's path arguments. A name that exists is taken literally, even if it has wildcards."""

from __future__ import annotations

import glob
import posixpath
import re
from collections.abc import Callable
from typing import Any
from urllib.parse import unquote

from fsspec import AbstractFileSystem  # type: ignore[import-not-found]
from fsspec.utils import other_paths  # type: ignore[import-not-found]

from ._errors import read_only

Found = dict[str, dict[str, Any] | None]  # paths, with their details if a listing has given them


class _Protocol(AbstractFileSystem):  # type: ignore[misc]
    protocol = "stardust"
    root_marker = "/"
    cachable = False


def normalize(path: Any) -> Any:
    """Returns a path, or each of a list, from the root and without the protocol.

    A first name that begins with @ is a revision. A file with such a name has "./" in front, which stays.
    """
    if isinstance(path, list):
        return [normalize(one) for one in path]
    names = [name for name in _Protocol._strip_protocol(path).split("/") if name]
    plain = "/" + "/".join(name for name in names if name != ".")
    return spelled(plain) if names and names[0] == "." else plain


def spelled(path: str) -> str:
    """Returns a path of the tree as this file system spells it."""
    return "/." + path if path.startswith("/@") else path


def split_revision(path: Any) -> tuple[str, str]:
    """Returns the front of a path that names a revision, such as "/@v1", or nothing. It also returns the path in the tree."""
    path = normalize(path)
    if not path.startswith("/@"):
        return "", path.removeprefix("/.") if path.startswith("/./") else path
    name, _, rest = path[1:].partition("/")
    return "/" + name, "/" + rest


def joined(front: str, path: str) -> str:
    """Undoes split_revision."""
    return front + path.rstrip("/") if front else spelled(path)


def revision_of(front: str) -> int | str:
    """Returns the revision that the front of a path names. A tag's slashes are written as %2F."""
    name = unquote(front[2:])
    return int(name) if re.fullmatch("-?[0-9]+", name) else name


def refuse_revisions(*arguments: Any) -> None:
    """Refuses to write to paths, or lists of them, that name a revision."""
    for paths in arguments:
        for path in paths if isinstance(paths, list) else [paths]:
            if front := split_revision(path)[0]:
                raise read_only(f"{front[1:]} names a revision, which cannot be written to; a file of that name is ./{front[1:]}")


def ancestors(path: str) -> list[str]:
    """Returns the directories that a path lies in, without the root."""
    return [path[:end] for end in range(1, len(path)) if path[end] == "/"]


def _plain(fs: AbstractFileSystem, path: Any) -> Any:
    return type(fs)._strip_protocol(path)


def pattern_of(fs: AbstractFileSystem, path: Any, removes: bool = False) -> str | None:
    """Returns a path as a glob pattern, with the part that exists escaped. Returns None if the whole path is
    literal.

    For a call that removes its matches, a name without * or ? is literal too. Otherwise a second rm of scan[1].pdf would
    remove scan1.pdf.
    """
    whole = top = str(_plain(fs, path))
    while glob.has_magic(top) and not fs.exists(top):
        top = posixpath.dirname(top)
    names = whole[len(top):].split("/")
    is_wild = [bool(re.search("[*?]" if removes else r"[*?\[]", name)) for name in names]
    return glob.escape(top) + "/".join(name if wild else glob.escape(name) for name, wild in zip(names, is_wild)) if any(is_wild) else None


def expand(fs: AbstractFileSystem, paths: Any, recursive: bool = False, maxdepth: int | None = None, removes: bool = False) -> Found:
    """Expands patterns and directories as fsspec's expand_path does, but takes names literally where pattern_of does."""
    if maxdepth is not None and maxdepth < 1:
        raise ValueError("maxdepth must be at least 1")
    found: Found = {}
    for path in [paths] if isinstance(paths, str) or hasattr(paths, "__fspath__") else paths:
        pattern = pattern_of(fs, path, removes)
        tops = fs.glob(pattern, maxdepth=maxdepth, detail=True) if pattern else {_plain(fs, path): None}
        depth = maxdepth - 1 if pattern and maxdepth else maxdepth
        for top, details in tops.items():
            if details or not recursive:
                found[top] = details
            if recursive and depth != 0 and (details is None or details["type"] != "file"):
                found.update(fs.find(top, maxdepth=depth, withdirs=True, detail=True))
    if not found:
        raise FileNotFoundError(paths)
    return dict(sorted(found.items()))


def plan_copy(
    fs: AbstractFileSystem, source: Any, target: Any, is_directory: Callable[[str], bool], recursive: bool, maxdepth: int | None,
) -> tuple[Found, list[str], list[str]]:
    """Plans a copy by fsspec's rules. Returns the details of the files found, their paths, and their target paths."""
    if isinstance(source, list) and isinstance(target, list):
        return {}, source, target
    found = expand(fs, source, recursive, maxdepth)
    sources, is_one, goes_inside = list(found), isinstance(source, str), False
    if is_one and (not recursive or maxdepth is not None):
        sources = [path for path, details in found.items() if not (details["type"] == "directory" if details else fs.isdir(path))]
    if is_one and pattern_of(fs, source):
        goes_inside = len(sources) == 1
    elif is_one and isinstance(target, str) and not source.endswith("/"):
        goes_inside = target.endswith("/") or is_directory(target)
    return found, sources, sources and other_paths(sources, target, exists=goes_inside, flatten=not is_one)


def to_library_pattern(pattern: str) -> str:
    """Returns a pattern of fsspec as stardust_batch_glob spells it."""
    def translate(match: re.Match[str]) -> str:
        if match[2] is None:
            return "\\" + match[0]
        members = re.sub(r"(?s)(.)(?:-(.))?", lambda one: "\\" + one[1] + ("-\\" + one[2] if one[2] else ""), match[2])
        return f"[{'^' if match[1] else ''}{members}]"

    return re.sub(r"\[(?:(!)|(?!!))([^/][^]/]*)]|[\[\\]", translate, pattern)


class Matches(_Protocol):
    """A file system of only some paths of the tree, to which fsspec's glob then applies its own rules."""

    def __init__(self, found: Found) -> None:
        super().__init__()
        self._found = found

    def find(self, path: str, maxdepth: int | None = None, **_: object) -> Found:
        depth = path.rstrip("/").count("/")
        return {name: details for name, details in self._found.items() if maxdepth is None or name.count("/") - depth <= maxdepth}
