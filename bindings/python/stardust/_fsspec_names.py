"""The names that the edits of a transaction leave, for one that can read no more."""

from __future__ import annotations

import posixpath

from ._snapshot import View


class _Node:
    def __init__(self, origin: str | None, kind: str | None = None) -> None:
        self.origin = origin  # its path without the edits; None if they have removed or written it
        self.kind = kind  # None unless an edit has decided it
        self.children: dict[str, _Node] = {}  # those that were edited or asked for

    def origin_of(self, name: str) -> str | None:
        return self.origin and posixpath.join(self.origin, name)


class Names:
    """Notes edits, and lays them over a view of the database. Paths are normalized."""

    def __init__(self) -> None:
        self._root = _Node("/")

    def _node(self, path: str, as_directories: bool = False) -> _Node:
        node = self._root
        for name in filter(None, path.split("/")):
            node = node.children.setdefault(name, _Node(node.origin_of(name)))
            if as_directories:
                node.kind = "directory"
        return node

    def _place(self, path: str, node: _Node) -> None:
        above, name = posixpath.split(path)
        self._node(above, as_directories=True).children[name] = node

    def write(self, path: str) -> None:
        self._place(path, _Node(None, "file"))

    def make_directory(self, path: str) -> None:
        self._node(path, as_directories=True)

    def remove(self, path: str) -> None:
        self._place(path, _Node(None))

    def move(self, source: str, kind: str, target: str) -> None:
        node = self._node(source)
        node.kind = kind
        self.remove(source)
        self._place(target, node)

    def is_edited(self, path: str) -> bool:
        """Reports whether an edit has changed a path, something in it, or where it leads."""
        node = self._node(path)
        return node.kind is not None or node.origin != path

    def kind(self, view: View, path: str) -> str | None:
        node = self._node(path)
        return node.kind or (view._kind(node.origin) if node.origin else None)

    def children(self, view: View, path: str) -> dict[str, str]:
        """Returns the kinds in a directory by their names, in order."""
        node = self._node(path)
        kinds: dict[str, str] = {}
        if node.origin and view.isdir(node.origin):
            kinds = {child["name"]: child["kind"] for child in view.scandir(node.origin)}
        for name, child in node.children.items():
            if child.kind:
                kinds[name] = child.kind
            elif child.origin is None:
                kinds.pop(name, None)
        return dict(sorted(kinds.items()))
