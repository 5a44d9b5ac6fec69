"""fsspec's own tests, and the calls of the file system. The tests of cmd/libstardust run them on the installed wheel."""

import contextlib
import gzip
import os
import pickle
import subprocess
import sys
from concurrent.futures import ThreadPoolExecutor

import fsspec
import pandas
import pytest
from fsspec.tests import abstract

import stardust
from test_options import forge

pytestmark = pytest.mark.filterwarnings("error::stardust.DataDroppedWarning", "error::pytest.PytestUnraisableExceptionWarning")


class Fixtures(abstract.AbstractFixtures):
    @pytest.fixture
    def fs(self, tmp_path_factory):
        return fsspec.filesystem("stardust", database=tmp_path_factory.mktemp("database") / "db")

    @pytest.fixture
    def fs_path(self):
        return "/top"


class TestCopy(abstract.AbstractCopyTests, Fixtures):
    pass


class TestGet(abstract.AbstractGetTests, Fixtures):
    pass


class TestPut(abstract.AbstractPutTests, Fixtures):
    pass


class TestOpen(abstract.AbstractOpenTests, Fixtures):
    pass


class TestPipe(abstract.AbstractPipeTests, Fixtures):
    pass


def test_the_package_is_the_installed_one():
    assert os.path.exists(os.path.join(os.path.dirname(stardust.__file__), "libstardust.so.2"))


def test_an_earlier_revision_is_read_and_not_written(fs):
    fs.pipe("f", b"old")
    revision = fs.info("f")["revision"]
    with stardust.Database("db") as db:
        db.set_tag("before")
    fs.pipe({"f": b"new", "g": b""})
    for as_of in revision, "before":
        past = pickle.loads(pickle.dumps(fsspec.filesystem("stardust", database="db", as_of=as_of)))
        assert (past.cat("f"), past.find("/")) == (b"old", ["/f"])
        for change in past.touch, past.rm, past.mkdir:
            with pytest.raises(PermissionError):
                change("f")
    with fsspec.open("stardust://f::./db", as_of="before") as file:
        assert file.read() == b"old"


def test_it_works_beside_the_program_s_own_database_and_from_threads(fs):
    with ThreadPoolExecutor(8) as threads:
        list(threads.map(lambda number: (fs.pipe(f"d/{number}", b"x"), fs.cat(f"d/{number}")), range(24)))
    with stardust.Database("db", lock_timeout=0) as db:
        fs.pipe("one", b"1")
        fsspec.filesystem("stardust", database=db).pipe("two", b"2")
        assert (db.listdir(), len(db.listdir("d"))) == (["d", "one", "two"], 24)


def test_only_a_file_that_is_closed_is_stored(fs):
    with fs.open("a.gz", "wt", compression="infer") as file:
        file.write("text")
    assert gzip.decompress(fs.cat("a.gz")) == b"text"
    with pytest.raises(KeyError), fs.open("failed", "wb") as file:
        raise KeyError
    for arguments, data in ("'w'", "'text'"), ("'wb'", "b'data'"), ("'wb', compression='gzip'", "b'data'"):
        program = f"import fsspec; fsspec.filesystem('stardust', database='db').open('unclosed', {arguments}).write({data})"
        ended = subprocess.run([sys.executable, "-c", program], capture_output=True, text=True, check=False)
        assert (ended.returncode, "written to '/unclosed' is dropped" in ended.stderr) == (120, True), ended.stderr
    with pytest.raises(KeyError), fs.transaction:
        fs.pipe("undone", b"")
        raise KeyError
    with fs.transaction:
        fs.write_text("deferred", "text")
        assert not fs.exists("deferred")
    assert fs.ls("/", detail=False) == ["/a.gz", "/deferred"]


def test_a_move_keeps_the_node_and_a_removal_needs_recursive(fs):
    fs.pipe("a/b/f", b"x")
    with stardust.Database("db") as db:
        db.patch("a/b/f", {"owner": "ada"})
        fs.mv("a/b/f", "a/b/")
        fs.mv("a", "c/d", recursive=True)
        fs.mv("c/d/b/f", "c")
        assert db.attributes("c/f")["owner"] == "ada"
    with pytest.raises(IsADirectoryError):
        fs.rm("c/d")
    with pytest.raises(FileNotFoundError):
        fs.rm(["c/f", "none"])
    fs.rm("c/d", recursive=True)
    assert fs.find("/", withdirs=True) == ["/", "/c", "/c/f"]


def test_a_default_database_serves_plain_urls_and_yields_to_a_named_one(fs, monkeypatch, tmp_path_factory):
    named = tmp_path_factory.mktemp("other") / "named"
    monkeypatch.setitem(fsspec.config.conf, "stardust", {"database": "db"})
    for url in "stardust://a" + ".bak", f"stardust://b::{named}":
        with fsspec.open(url, "w") as file:
            file.write("text")
    assert fs.find("/") == ["/a.bak"]
    assert fsspec.filesystem("stardust", database=named).find("/") == ["/b"]


def test_mistakes_are_named_and_make_no_database(fs):
    with pytest.raises(ValueError, match="name the database"):
        pandas.read_csv("stardust://db/a.csv")
    with pytest.raises(ValueError, match="local file"):
        fsspec.open("stardust://a.csv::memory://db")
    for call in fs.cat, fs.ls, fs.rm, fs.rmdir:
        with pytest.raises(FileNotFoundError):
            call("a")
    assert (fs.exists("a"), fs.glob("*"), os.listdir()) == (False, [], [])
    right, wrong = (fsspec.filesystem("stardust", database="db", passphrase=word) for word in ("right", "wrong"))
    right.pipe("a", b"secret")
    with right.open("a"):
        for call in wrong.exists, wrong.find, fs.cat:
            with pytest.raises(PermissionError):
                call("a")


def test_a_revision_stays_the_same_in_a_copy_and_never_looks_empty(fs):
    fs.pipe("a", b"one")
    past = fsspec.filesystem("stardust", database="db", as_of="latest")
    fs.pipe("a", b"two")
    assert pickle.loads(pickle.dumps(past)).cat("a") == b"one"
    with stardust.Database("db") as db:
        assert db.forget(keep_last=1)["forgotten"]
    for call in past.exists, past.glob, past.find, past.du, past.open:
        with pytest.raises(ValueError, match="forgotten"):
            call("a")


@pytest.mark.parametrize("source, target, want", [
    ("/in/*", "/in/done/", "/in/done/a /in/done/b /in/done/sub/a"),
    ("/in/sub", "/in", "/in/a /in/done/b /in/sub/a"),
    ("/in/sub", "/in/done", "/in/a /in/done/b /in/done/sub/a"),
    ("/in/sub/", "/in/done", "/in/a /in/done/b /in/done/a"),
    ("/in/**", "/out", "/out/a /out/done/b /out/sub/a"),
    (["/in/a", "/in/done/b"], ["/x", "/y/z"], "/x /y/z /in/sub/a"),
    (["/in/a", "/in/sub/a"], "/out/", None),
    (["/in/a", "/in/done/b"], ["/in/done/b", "/in/a"], None),
    (["/in/a", "/in/sub"], ["/in/sub/a", "/older"], None),
    (["/in/sub", "/in"], ["/in", "/older"], None),
    (["/in/sub", "/in/a"], ["/older", "/in/sub/a"], "/in/sub/a /in/done/b /older/a"),
    (["/in/a", "/in/done"], ["/in/done/a", "/older"], "/older/a /older/b /in/sub/a"),
    ("/in", "/in/sub", None),
])
def test_a_move_loses_no_file(tmp_path, source, target, want):
    names = ["/in/a", "/in/done/b", "/in/sub/a"]
    with stardust.Database(tmp_path / "db") as db:
        fs = fsspec.filesystem("stardust", database=db)
        entities = [db.write_text(name, name)["entity"] for name in names]
        if want is None:
            pytest.raises(ValueError, fs.mv, source, target, recursive=True)
        else:
            fs.mv(source, target, recursive=True)
        assert [db.stat(name)["entity"] for name in (want.split() if want else names)] == entities


def test_others_that_ask_to_share_write_meanwhile_and_the_rest_wait(fs):
    with fs.open("held", "wb"):
        program = "import fsspec; fsspec.filesystem('stardust', database='db').pipe('other', b'text')"
        subprocess.run([sys.executable, "-c", program], check=True, timeout=120)
        with pytest.raises(stardust.Error, match="in_use"):
            stardust.Database("db", lock_timeout=0)
    assert fs.cat("other") == b"text"


def test_the_program_opens_its_database_while_fsspec_writes_it(fs):
    with fs.open("table", "wb") as file:
        file.write(b"first")
        db = stardust.Database("db", lock_timeout=1)
        db.write_bytes("progress", b"half")
    with db:
        db.write_bytes("progress", db.read_bytes("table"))
    assert fs.cat("progress") == b"first"


def test_a_remembered_key_opens_only_what_its_passphrase_does(fs):
    first = fsspec.filesystem("stardust", database="db", passphrase="first")
    first.pipe("a", b"a")
    assert first.cat("a") == b"a"
    with stardust.Database("db", passphrase="first") as db:
        db.add_passphrase("second")
        db.remove_key(1)
    with pytest.raises(PermissionError):
        first.cat("a")


def test_a_name_that_exists_is_no_pattern(fs, tmp_path_factory):
    local = tmp_path_factory.mktemp("local")
    fs.pipe({"d[1]/f[1]": b"meant", "d[1]/f1": b"sibling", "d1/f1": b"other", "d1/f[1]": b"another"})
    fs.get("d[1]/f[1]", f"{local}/g[1]")
    (local / "g1").write_bytes(b"local")
    fs.put(f"{local}/g[1]", "put")
    fs.cp("d[1]/f[1]", "copy")
    assert fs.cat("put") == fs.cat("copy") == fs.cat("d[1]/f[1]") == b"meant"
    fs.mv(fs.ls("d[1]", detail=False), "e[1]/")
    fs.rm("e[1]/f[1]")
    assert fs.cat("e[1]/*") == {"/e[1]/f1": b"sibling"}
    fs.rm("d[1]", recursive=True)
    assert fs.find("/") == ["/copy", "/d1/f1", "/d1/f[1]", "/e[1]/f1", "/put"]


def test_brackets_alone_make_no_pattern_for_rm_and_mv(fs):
    fs.pipe(dict.fromkeys(["scan1.pdf", "d1/a.txt", "part-1.csv", "part-x.csv"], b""))
    for gone in "scan[1].pdf", ["scan[1].pdf"], "d[1]", "d[1]/a.txt", "d[1]/*.txt":
        for change in fs.rm, lambda path, **options: fs.mv(path, "moved/", **options):
            for scope in contextlib.nullcontext(), fs.transaction:
                with pytest.raises(FileNotFoundError), scope:
                    change(gone, recursive=True)
    fs.rm("part-[0-9]*")
    assert (fs.find("/"), fs.glob("/scan[1].pdf")) == (["/d1/a.txt", "/part-x.csv", "/scan1.pdf"], ["/scan1.pdf"])


def test_a_walk_leaves_out_what_its_loop_has_removed(fs):
    fs.pipe(dict.fromkeys(["a/1", "b/1", "b/2", "c/d/1"], b""))
    walk = fs.walk("/")
    next(walk)
    fs.rm(["b/1", "c"], recursive=True)
    assert list(walk) == [("/a", [], ["1"]), ("/b", [], ["2"])]


def test_the_database_is_closed_after_each_use_unless_it_is_kept_open(fs):
    fs.pipe("a", b"a")
    assert (os.listdir(), stardust.live_handles()) == (["db"], 0)
    fsspec.filesystem("stardust", database="db", keep_open=600).pipe("b", b"b")
    assert stardust.live_handles() == 1
    stardust.Database("db", lock_timeout=0).close()


def test_an_encrypted_database_works_by_url_beside_its_own_handle(fs):
    with stardust.Database("db", passphrase="secret") as db:
        with fsspec.open("stardust://a::./db", "wb", passphrase="secret") as file:
            file.write(b"text")
        assert db.read_bytes("a") == b"text"
        with pytest.raises(PermissionError):
            fs.cat("a")


@pytest.mark.parametrize("shared", [False, True])
@pytest.mark.parametrize("passphrase", [None, "secret"])
def test_the_program_s_own_database_is_borrowed_whether_or_not_it_is_encrypted(tmp_path, passphrase, shared):
    fs = fsspec.filesystem("stardust", database=tmp_path / "db", passphrase=passphrase)
    with stardust.Database(tmp_path / "db", passphrase=passphrase, shared=shared) as db:
        with db.transaction() as tx:
            tx.write_bytes("a", b"a")
            with pytest.raises(ValueError, match="not be part"):
                fs.pipe("beside", b"")
        fs.pipe("after", b"after")
        assert fs.cat("/*") == {"/a": b"a", "/after": b"after"}
        with pytest.raises(stardust.Error, match="wrong_key" if passphrase else "not_encrypted"):
            fsspec.filesystem("stardust", database=tmp_path / "db", passphrase="other").pipe("stranger", b"")


def test_a_subclass_keeps_what_it_sets_during_a_find(fs):
    class Counting(type(fs)):
        listings = 0

        def ls(self, *arguments, **options):
            self.listings += 1
            return super().ls(*arguments, **options)

    fs.pipe("a/b", b"")
    counting = Counting("db")
    assert (counting.find("/"), counting.listings) == (["/a/b"], 2)


def test_creating_a_file_relies_on_no_earlier_look(fs, monkeypatch):
    fs.pipe("/a", b"first")
    monkeypatch.setattr(type(fs), "exists", lambda *_: False)
    with pytest.raises(FileExistsError):
        fs.pipe_file("/a", b"second", mode="create")
    assert fs.cat("/a") == b"first"


@pytest.mark.parametrize("in_transaction", [False, True])
def test_putting_a_new_file_relies_on_no_earlier_look(fs, in_transaction):
    class Rival(fsspec.Callback):
        def set_size(self, _):
            fsspec.filesystem("stardust", database="db").pipe("/a", b"first")

    with pytest.raises(FileExistsError), fs.transaction if in_transaction else contextlib.nullcontext():
        fs.put_file(__file__, "/a", Rival(), "create")
    fs.put(__file__, "/b", mode="create")
    assert (fs.cat("/a"), fs.size("/b")) == (b"first", os.path.getsize(__file__))


def test_the_root_is_emptied_and_stays(fs):
    for clear in fs.get_mapper("/").clear, lambda: fs.rm("/**", recursive=True), lambda: fs.rm("/", recursive=True, maxdepth=2):
        fs.pipe({"/.a": b"", "/d[1]/b": b""})
        with pytest.raises(IsADirectoryError):
            fs.rm("/")
        clear()
        assert fs.ls("/") == []


def test_a_walk_and_a_glob_read_one_revision(fs, monkeypatch):
    fs.pipe({"a/1": b"", "b/2": b""})
    walk = fs.walk("/")
    next(walk)
    fs.mv("b/2", "a/2")
    assert [files for _, _, files in walk] == [["1"], ["2"]]
    ls = type(fs).ls

    def disturbed(self, path, *arguments, **options):
        if path == "/a":
            monkeypatch.setattr(type(fs), "ls", ls)
            fs.mv("a/1", "b/1")
        return ls(self, path, *arguments, **options)

    monkeypatch.setattr(type(fs), "ls", disturbed)
    assert fs.glob("/*/*") == ["/a/1", "/a/2"]


def test_a_copy_reads_one_revision(fs, monkeypatch):
    fs.pipe({"table/1": b"old", "table/2": b"old", "table/3": b"old"})
    cp_file = type(fs).cp_file

    def disturbed(self, source, target):
        cp_file(self, source, target)
        if source == "/table/1":
            fs.rm("table/2")
            fs.pipe("table/3", b"new")

    monkeypatch.setattr(type(fs), "cp_file", disturbed)
    fs.cp("table", "copy", recursive=True)
    assert fs.cat("copy/*") == {"/copy/1": b"old", "/copy/2": b"old", "/copy/3": b"old"}


def test_a_copy_of_lists_may_copy_its_own_target(fs):
    fs.pipe("a", b"a")
    fs.cp(["a", "b"], ["/b", "/c"])
    assert fs.cat("c") == b"a"


def test_a_move_that_is_too_large_for_one_commit_is_several(fs, monkeypatch):
    monkeypatch.setattr("stardust._fsspec_edits._STEPS", 3)
    fs.pipe({"to/from/kept": b"", **{f"from/{number}": b"" for number in range(8)}})
    fs.mv("from", "to", recursive=True)
    assert (fs.ls("/", detail=False), len(fs.ls("to/from"))) == (["/to"], 9)
    assert len({one["revision"] for one in fs.ls("to/from")}) > 2


def test_a_pickled_file_system_equals_its_original_and_a_forked_worker_writes(fs):
    assert pickle.loads(pickle.dumps(fs)) == fs != fsspec.filesystem("stardust", database="other")
    program = """
import multiprocessing, fsspec
fs = fsspec.filesystem("stardust", database="db", lock_timeout=100)
with fs.open("parent", "wb"), multiprocessing.get_context("fork").Pool(2) as pool:
    pool.map(fs.touch, "abcd")
"""
    subprocess.run([sys.executable, "-c", program], check=True, timeout=300)
    assert fs.find("/") == ["/a", "/b", "/c", "/d", "/parent"]


def test_a_copy_verifies_digests_in_spite_of_checksum_reads(tmp_path):
    fs = fsspec.filesystem("stardust", database=tmp_path / "db", checksum_reads=True)
    content = os.urandom(200_000)
    fs.pipe("/f", content)
    forge(tmp_path / "db", content)
    assert pickle.loads(pickle.dumps(fs)).cat_file("/f", 5, 50) == content[5:50]
    with pytest.raises(OSError, match="digest"):
        fs.get("/f", str(tmp_path / "copy"))


def test_a_written_file_takes_attributes(fs):
    fs.pipe_file("/alone", b"", attributes={"n": 1})
    with fs.transaction, fs.open("/together", "w", attributes={"n": 2}) as file:
        file.write("text")
    with stardust.Database("db", read_only=True) as db:
        assert [(node["path"], node["attributes"]) for node in db.find()] == [("/alone", {"n": 1}), ("/together", {"n": 2})]


def test_a_failed_get_leaves_the_local_file(tmp_path):
    class Interrupt(fsspec.Callback):
        def relative_update(self, inc=1):
            raise KeyboardInterrupt

    fs, local = fsspec.filesystem("stardust", database=tmp_path / "db"), tmp_path / "models" / "model.pt"
    fs.pipe("/model.pt", b"yesterday")
    fs.get("/model.pt", str(local))
    local.chmod(0o600)
    fs.pipe("/model.pt", b"today")
    with pytest.raises(KeyboardInterrupt):
        fs.get_file("/model.pt", local, callback=Interrupt())
    assert (local.read_bytes(), os.listdir(local.parent)) == (b"yesterday", ["model.pt"])
    fs.get_file("/model.pt", local)
    assert (local.read_bytes(), local.stat().st_mode & 0o777) == (b"today", 0o600)


def test_cat_of_a_directory_returns_its_files(tmp_path):
    fs, files = fsspec.filesystem("stardust", database=tmp_path / "db"), {"/d/a": b"a", "/d/sub/b": b"b"}
    fs.pipe(files)
    assert fs.cat("/d", recursive=True) == files


def test_blockcache_reads_ranges(tmp_path):
    content = os.urandom(100_000)
    fsspec.filesystem("stardust", database=tmp_path / "db").pipe("/file", content)
    options = {"stardust": {"database": str(tmp_path / "db")}, "blockcache": {"cache_storage": str(tmp_path / "cache")}}
    with fsspec.open("blockcache::stardust://file", **options) as file:
        file.seek(50_000)
        assert file.read(10) == content[50_000:50_010]


def test_create_as_the_text_false_creates_nothing(tmp_path):
    with pytest.raises((ValueError, OSError)):
        fsspec.filesystem("stardust", database=f"file://{tmp_path}/mistyped", create="False").ls("/")
    assert not os.listdir(tmp_path)


@pytest.mark.parametrize("mangled", ["s3:/lab/media", '"s3://lab/media"', " gs://lab/media"])
def test_a_mangled_url_makes_no_local_database(tmp_path, mangled):
    path = tmp_path / mangled
    path.parent.mkdir(parents=True)
    with pytest.raises(ValueError, match="URL"):
        stardust.Database(path)
    assert not path.exists()
