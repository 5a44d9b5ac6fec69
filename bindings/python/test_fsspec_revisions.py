"""Paths that name a revision, and symbolic links."""

import os

import fsspec
import pytest

import stardust
from stardust.fsspec import StardustFileSystem

fsspec.register_implementation("stardust", StardustFileSystem, clobber=True)


@pytest.fixture
def files(tmp_path):
    with stardust.Database(tmp_path / "db") as db:
        for tag, total in ("v1", "1"), ("release/2", "2"), (None, "3"):
            db.write_text("/sales/total", total)
            if tag:
                db.set_tag(tag)
        db.write_text("/@home/note", "note")
    return StardustFileSystem(tmp_path / "db")


def test_listings_keep_the_revision(files, tmp_path):
    assert files.glob("stardust://@v1/sales/*") == files.find("/@v1") == files.ls("@v1/sales", detail=False) == ["/@v1/sales/total"]
    assert files.cat(["@v1/sales/total", "@release%2F2/sales/total", "sales/total"]) == {
        "/@v1/sales/total": b"1", "/@release%2F2/sales/total": b"2", "/sales/total": b"3",
    }
    files.get("@v1/sales", str(tmp_path / "out"), recursive=True)
    assert (tmp_path / "out/total").read_text() == "1"
    files.cp("@v1/sales/total", "sales/total")
    assert files.cat("sales/total") == b"1"
    with pytest.raises(ValueError, match="v9"):
        files.exists("@v9/sales")


def test_a_revision_cannot_be_written_to(files):
    for write in files.touch, files.mkdir, files.rm, files.rm_file, lambda path: files.mv("sales", path), lambda path: files.cp("sales/total", path):
        with pytest.raises(PermissionError, match=r"\./@v1"):
            write("@v1/sales/total")
    assert files.ls("/", detail=False) == ["/./@home", "/sales"]


def test_a_name_with_an_at_sign_has_a_dot_in_front(files):
    assert files.glob("*/note") == files.glob("./@home/*") == files.glob("**/note") == ["/./@home/note"]
    assert files.cat(files.find("/")[0]) == b"note"
    files.pipe("./@work/note", b"new")
    files.rm("./@home", recursive=True)
    assert files.find("/") == ["/./@work/note", "/sales/total"]


@pytest.mark.parametrize("cache", ["filecache", "simplecache"])
def test_caches_tell_revisions_apart(files, tmp_path, cache):
    def read(path, **options):
        settings = {"stardust": {"database": tmp_path / "db", **options}, cache: {"cache_storage": str(tmp_path / "cache")}}
        with fsspec.open(f"{cache}::stardust://{path}", "r", **settings) as file:
            return file.read()

    assert [read("sales/total", as_of=tag) for tag in ("v1", "release/2", None)] + [read("@v1/sales/total")] == ["1", "2", "3", "1"]


def test_recursive_calls_skip_links(files, tmp_path):
    (tmp_path / "model").mkdir()
    (tmp_path / "model/config").write_text("{}")
    os.symlink("config", tmp_path / "model/link")
    with stardust.Database(tmp_path / "db") as db:
        db.import_(tmp_path / "model", "/model")
    with pytest.warns(UserWarning, match="/model/link"):
        files.get("model", str(tmp_path / "out"), recursive=True)
    assert os.listdir(tmp_path / "out") == ["config"]
    assert files.info("model/link")["type"] == "link"
    files.rm("model/link")
    assert files.ls("model", detail=False) == ["/model/config"]
