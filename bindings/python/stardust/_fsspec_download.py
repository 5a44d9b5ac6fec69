"""How fsspec's downloads and caches get the content of a file."""

from __future__ import annotations

import os
import secrets
import shutil
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from typing import Any, cast

from fsspec.spec import AbstractBufferedFile  # type: ignore[import-not-found]


@contextmanager
def replacing(path: str | os.PathLike[str]) -> Iterator[str]:
    """Yields the name of a temporary file, which replaces path unless the block raises.

    It yields path itself for a pipe or a device, and where no file can be made beside it.
    """
    target = os.path.realpath(path)
    directory = os.path.dirname(target)
    os.makedirs(directory, exist_ok=True)
    is_replaceable = not os.path.exists(path) or (os.path.isfile(target) and os.access(target, os.W_OK))
    if not is_replaceable or not os.access(directory, os.W_OK):
        yield os.fspath(path)
        return
    temporary = os.path.join(directory, f".stardust-{secrets.token_hex(8)}")
    try:
        with open(temporary, "xb"), suppress(FileNotFoundError):
            shutil.copymode(target, temporary)  # before it has content, which may be private
        yield temporary
        os.replace(temporary, target)
    finally:
        with suppress(FileNotFoundError):
            os.remove(temporary)


class BlockReader(AbstractBufferedFile):  # type: ignore[misc]
    """An open file that is read in blocks, through a cache of fsspec's."""

    def __init__(self, fs: Any, file: Any, path: str, block_size: int | None) -> None:
        self._file = file
        super().__init__(fs, path, "rb", block_size or "default", cache_type="none", size=file.size)

    def _fetch_range(self, start: int, end: int) -> bytes:
        self._file.seek(start)
        return cast(bytes, self._file.read(end - start))

    def close(self) -> None:
        """Closes the file."""
        try:
            super().close()
        finally:
            self._file.close()
