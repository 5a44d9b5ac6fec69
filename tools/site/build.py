"""Builds the manual with Zensical, and the references with pdoc and TypeDoc. Its argument is the directory to replace."""

from __future__ import annotations

import re
import shutil
import subprocess
import sys
import tempfile
from pathlib import Path

HERE = Path(__file__).resolve().parent
ROOT = HERE.parent.parent
PAGES = "*.md", "docs/**/*.md", "bindings/README.md", "client/typescript/README.md", "examples/**/README.md"
IMAGES = "docs/*.png", "docs/*.svg"
# A block of code, which must stay as it is, or a relative link.
CODE_OR_LINK = re.compile(r"```.*?```|\[(?P<text>[^\[\]]+)\]\((?P<target>[^:#)\s]+)(#[^)\s]+)?\)", re.DOTALL)
# In the repository, these pages can only say how to build their reference.
REFERENCES = {"docs/python.md": "../python/stardust.html", "docs/node.md": "../node/index.html"}


def for_the_site(page: Path, published: set[Path]) -> str:
    """Returns a page's text. The site has no source code, so a link to that becomes its path in the repository."""
    def replace(found: re.Match[str]) -> str:
        if not found["target"]:
            return found[0]
        target = (page.parent / found["target"]).resolve()
        if target in published:
            return found[0]
        path = target.relative_to(ROOT).as_posix()
        if path.endswith(found["text"].strip("`/")):
            return f"`{path}`"
        return f"{found['text']} (`{path}`)"

    text = CODE_OR_LINK.sub(replace, page.read_text("utf-8"))
    reference = REFERENCES.get(page.relative_to(ROOT).as_posix())
    return text.replace("README.md#references", reference) if reference else text


def copy_manual(to: Path) -> None:
    published = {file for pattern in (*PAGES, *IMAGES) for file in ROOT.glob(pattern) if "node_modules" not in file.parts}
    for file in published:
        copy = to / file.relative_to(ROOT)
        copy.parent.mkdir(parents=True, exist_ok=True)
        if file.suffix == ".md":
            copy.write_text(for_the_site(file, published), "utf-8")
        else:
            shutil.copy(file, copy)


def run(*command: str | Path, cwd: Path = HERE) -> None:
    subprocess.run(command, cwd=cwd, check=True)


def main(output: Path) -> None:
    with tempfile.TemporaryDirectory() as directory:
        work = Path(directory)
        copy_manual(work / "pages")
        run(sys.executable, "python_reference.py", work / "pages/python")
        run(HERE / "node_modules/.bin/typedoc", "--logLevel", "Warn", "--out", work / "pages/node")
        shutil.copy(HERE / "zensical.toml", work)
        run(sys.executable, "-m", "zensical", "build", "--strict", cwd=work)
        shutil.rmtree(output, ignore_errors=True)
        shutil.copytree(work / "site", output)
    print(f"to read it: python3 -m http.server --bind 127.0.0.1 --directory {output}")


if __name__ == "__main__":
    main(Path(sys.argv[1]))
