"""Demands that the Python package describes each public class, call, keyword and member of a result.

ruff cannot do that: it takes all of a module such as _database.py for private, although the package exports its classes.
This reads the source, and so needs neither the library, Django nor fsspec. Its argument is the package's directory.
"""

from __future__ import annotations

import ast
import re
import sys
from collections.abc import Iterator
from pathlib import Path

FUNCTIONS = ast.FunctionDef, ast.AsyncFunctionDef
DEFINITIONS = ast.ClassDef, *FUNCTIONS
C_NAME = re.compile(r"\bstardust(\.h\b|_[a-z])")


class Package:
    """The syntax trees of a package's modules."""

    def __init__(self, directory: Path) -> None:
        self.modules = {file.stem: ast.parse(file.read_text("utf-8")) for file in sorted(directory.glob("*.py"))}

    def exports(self) -> Iterator[tuple[str, str]]:
        """Yields the module and the name of all that the package imports, or that a public module defines."""
        for module, tree in self.modules.items():
            for node in tree.body:
                if module == "__init__" and isinstance(node, ast.ImportFrom):
                    yield from ((str(node.module), alias.name) for alias in node.names)
                elif isinstance(node, DEFINITIONS) and is_public(module) and is_public(node.name):
                    yield module, node.name

    def lineage(self, module: str, name: str) -> Iterator[ast.ClassDef | ast.FunctionDef | ast.AsyncFunctionDef]:
        """Yields the definition of a name, and then those of its base classes in this package."""
        for node in self.modules[module].body:
            if isinstance(node, ast.ImportFrom) and node.level and any(alias.name == name for alias in node.names):
                yield from self.lineage(str(node.module), name)
            elif isinstance(node, DEFINITIONS) and node.name == name:
                yield node
                for base in getattr(node, "bases", []):
                    yield from self.lineage(module, ast.unparse(base).partition("[")[0])

    def members(self, module: str, name: str) -> dict[str, ast.stmt]:
        """Returns the methods and annotated fields of a class, with those that it inherits."""
        members: dict[str, ast.stmt] = {}
        classes = [one for one in self.lineage(module, name) if isinstance(one, ast.ClassDef)]
        for one in reversed(classes):
            for node in one.body:
                if isinstance(node, FUNCTIONS):
                    members[node.name] = node
                elif isinstance(node, ast.AnnAssign):
                    members[ast.unparse(node.target)] = node
        return members


def is_public(name: str) -> bool:
    return not name.startswith("_")


def docstring(node: ast.AST | None) -> str:
    if not isinstance(node, DEFINITIONS):
        return ""
    return ast.get_docstring(node) or ""


def check_docstring(name: str, node: ast.AST) -> Iterator[str]:
    if not docstring(node):
        yield f"{name} has no docstring"
    if C_NAME.search(docstring(node)):
        yield f"{name} refers to the C library"


def check_export(package: Package, module: str, name: str) -> Iterator[str]:
    """Yields what a class or function lacks. A keyword may also be described by its class, or where Database has it."""
    lineage = list(package.lineage(module, name))
    if not lineage:  # a constant
        return
    yield from check_docstring(name, lineage[0])
    of_class = " ".join(map(docstring, lineage))
    of_database = docstring(next(package.lineage("_database", "Database")))
    database_calls = package.members("_database", "Database")
    for member, node in package.members(module, name).items():
        if module == "_types" and f" {member}: " not in of_class:
            yield f"{name} does not describe its member {member}"
        if not isinstance(node, FUNCTIONS):
            continue
        if is_public(member):
            yield from check_docstring(f"{name}.{member}", node)
        if is_public(member) or member == "__init__":
            words = re.findall(r"\w+", f"{docstring(node)} {docstring(database_calls.get(member))} {of_class} {of_database}")
            yield from (f"{name}.{member} does not describe its keyword {one.arg}" for one in node.args.kwonlyargs if one.arg not in words)


def main(directory: Path) -> None:
    package = Package(directory)
    if "__init__" not in package.modules:
        sys.exit(f"{directory} is not a package")
    problems = [f"{directory / module}.py: {problem}" for module, name in package.exports() for problem in check_export(package, module, name)]
    if problems:
        sys.exit("\n".join(problems))


if __name__ == "__main__":
    main(Path(sys.argv[1]))
