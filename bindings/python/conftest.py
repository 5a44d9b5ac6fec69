"""The fixture that the tests of fsspec share."""

import os
import time

import fsspec
import pytest

import stardust


@pytest.fixture
def fs(tmp_path, monkeypatch):
    """Gives the file system of "db" in the working directory, and expects nothing else to appear there or stay open."""
    monkeypatch.chdir(tmp_path)
    yield fsspec.filesystem("stardust", database="db")
    deadline = time.monotonic() + 30
    while stardust.live_handles() or set(os.listdir()) - {"db"}:  # pyarrow lets go of files on its own threads
        assert time.monotonic() < deadline, os.listdir()
        time.sleep(0.01)
