"""fsspec's own tests, and the tools that use it. The tests of cmd/libstardust run them on the installed wheel."""

import gzip
import os
import pickle
import subprocess
import sys
import time
from concurrent.futures import ThreadPoolExecutor

import duckdb
import fsspec
import pandas
import pyarrow
import pyarrow.dataset
import pyarrow.parquet
import pytest
import xarray
import zarr
from fsspec.tests import abstract

import stardust

pytestmark = pytest.mark.filterwarnings("error::stardust.DataDroppedWarning", "error::pytest.PytestUnraisableExceptionWarning")

TABLE = pandas.DataFrame({"year": [2025, 2025, 2026], "sold": [1, 2, 3]})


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


@pytest.fixture
def fs(tmp_path, monkeypatch):
    """Gives the file system of "db" in the working directory, and expects nothing else to appear there or stay open."""
    monkeypatch.chdir(tmp_path)
    yield fsspec.filesystem("stardust", database="db")
    deadline = time.monotonic() + 30
    while stardust.live_handles() or set(os.listdir()) - {"db"}:  # pyarrow lets go of files on its own threads
        assert time.monotonic() < deadline, os.listdir()
        time.sleep(0.01)


def test_the_package_is_the_installed_one():
    assert os.path.exists(os.path.join(os.path.dirname(stardust.__file__), "libstardust.so.1"))


@pytest.mark.parametrize("mode", ["wb", "xb", "ab", "w+b"])
def test_pandas_writes_to_a_file_of_the_database_and_not_to_the_local_one(tmp_path, monkeypatch, mode):
    monkeypatch.chdir(tmp_path)
    (tmp_path / "sales.parquet").write_text("a local file")
    with stardust.Database("db") as db:
        with db.open("sales.parquet", mode) as file:
            TABLE.to_parquet(file)
        with db.open("sales.parquet", "rb") as file:
            assert pandas.read_parquet(file).equals(TABLE)
        with db.open("sales.parquet", "rb") as file:
            assert pyarrow.parquet.read_table(file).num_rows == 3
    assert (tmp_path / "sales.parquet").read_text() == "a local file"


@pytest.mark.parametrize("name, form", [("a.parquet", "parquet"), ("a.csv", "csv"), ("a.csv.gz", "csv"), ("a.feather", "feather")])
def test_pandas_takes_urls(fs, name, form):
    write, read = getattr(TABLE, "to_" + form), getattr(pandas, "read_" + form)
    write(f"stardust://sales/{name}::./db", **({"index": False} if form == "csv" else {}))
    assert fs.ls("sales", detail=False) == [f"/sales/{name}"]
    assert read(f"stardust://sales/{name}::./db").equals(TABLE)
    assert read(f"stardust:///sales/{name}", storage_options={"database": "db"}).equals(TABLE)


@pytest.mark.parametrize("top", ["sales", "/sales"])
def test_pyarrow_writes_and_reads_datasets(fs, top):
    table = pyarrow.table({"shop": [number % 100 for number in range(1000)], "sold": range(1000)})
    options = {"filesystem": fs, "format": "parquet"}
    for _ in range(2):
        pyarrow.dataset.write_dataset(
            table, top, partitioning=["shop"], partitioning_flavor="hive", existing_data_behavior="delete_matching", **options,
        )
    found = pyarrow.dataset.dataset(top, partitioning="hive", **options).to_table(filter=pyarrow.dataset.field("shop") == 7)
    assert sorted(found["sold"].to_pylist()) == list(range(7, 1000, 100))
    assert len(pandas.read_parquet("stardust://sales::./db")) == 1000


def test_a_program_ends_right_after_it_has_read(fs):
    TABLE.to_parquet("stardust://a.parquet::./db")
    program = "import pandas; pandas.read_parquet('stardust://a.parquet::./db')"
    for _ in range(3):
        subprocess.run([sys.executable, "-c", program], check=True, timeout=120)


def test_duckdb_writes_and_reads(fs):
    with duckdb.connect() as sql:
        sql.register_filesystem(fs)
        sql.register("sales", TABLE)
        for _ in range(2):
            sql.execute("copy sales to 'stardust://./top.csv'")
            sql.execute("copy sales to 'stardust://sales/all.csv'")
            sql.execute("copy sales to 'stardust://sales/all.parquet'")
            sql.execute("copy sales to 'stardust://sales/years' (format parquet, partition_by year, overwrite_or_ignore)")
        for source in "all.csv", "all.parquet", "years/*/*.parquet":
            assert sql.sql(f"select sum(sold) from 'stardust://sales/{source}' where year = 2025").fetchall() == [(3,)]
    assert fs.ls("sales", detail=False) == ["/sales/all.csv", "/sales/all.parquet", "/sales/years"]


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
    for mode, compression, data in ("w", None, "text"), ("wb", None, b"data"), ("wb", "gzip", b"data"):
        with pytest.warns(stardust.DataDroppedWarning):
            fs.open("unclosed", mode, compression=compression).write(data)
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


def test_zarr_and_xarray_take_urls(fs):
    array = zarr.create_array("stardust://array::./db", shape=(40,), chunks=(10,), dtype="i4")
    array[5:] = 7
    assert zarr.open_array("stardust://array", storage_options={"database": "db", "use_listings_cache": False})[:].sum() == 245
    data = xarray.Dataset.from_dataframe(TABLE)
    for _ in range(2):
        data.to_zarr("stardust://set::./db", mode="w", consolidated=False)
    assert xarray.open_zarr("stardust://set::./db", consolidated=False).equals(data)


def test_an_inner_transaction_is_part_of_the_outer(fs):
    def edit():
        fs.rm("a")
        with fs.transaction:
            fs.pipe("b", b"b")

    fs.pipe("a", b"a")
    with pytest.raises(KeyError), fs.transaction:
        edit()
        raise KeyError
    with pytest.raises(ValueError, match="nothing was committed"), fs.transaction, pytest.raises(KeyError), fs.transaction:
        edit()
        raise KeyError
    assert fs.find("/") == ["/a"]
    with fs.transaction:
        edit()
    assert fs.find("/") == ["/b"]


def test_touch_and_copy_know_the_edits_of_their_transaction(fs):
    fs.pipe({"a": b"a", "b": b"old"})
    with fs.transaction:
        fs.mv("a", "moved")
        with pytest.raises(NotImplementedError):
            fs.touch("moved", truncate=False)
        fs.pipe("b", b"new")
        with pytest.warns(UserWarning, match="before the transaction"):
            fs.cp("b", "c")
    assert fs.cat(fs.find("/")) == {"/moved": b"a", "/b": b"new", "/c": b"old"}


def test_a_call_that_fails_in_a_transaction_commits_no_half(fs):
    fs.pipe({"in/a/x": b"1", "in/x": b"2"})
    with fs.transaction:
        pytest.raises(IsADirectoryError, fs.rm, "in/*")
        pytest.raises(FileNotFoundError, fs.rm, "none")
        fs.touch("later")
    with pytest.raises(ValueError, match="would lose"), fs.transaction:
        pytest.raises(ValueError, fs.mv, ["in/a/x", "in/x"], "out/")
    assert fs.find("/") == ["/in/a/x", "/in/x", "/later"]


@pytest.mark.parametrize("call", ["put", "cp", "mv"])
@pytest.mark.parametrize("target", ["a/gone", "a", "made", "b/gone", "kept"])
def test_the_edits_of_a_transaction_decide_where_a_directory_goes(fs, tmp_path_factory, call, target):
    goes_inside = target == "kept" or call == "mv" and target in ("made", "b/gone")
    want = f"{target}/src/f" if goes_inside else f"{target}/f"
    local = tmp_path_factory.mktemp("local") / "src"
    local.mkdir()
    (local / "f").write_text("new")
    fs.pipe({"a/gone/old": b"", "src/f": b"new", "taken": b"", "kept/old": b""})
    with fs.transaction:
        fs.mv("a", "b", recursive=True)
        fs.touch("made/old")
        fs.touch("kept/new")
        getattr(fs, call)(str(local) if call == "put" else "src", target, recursive=True)
        fs.rm("taken")
        fs.put_file(str(local / "f"), "taken", mode="create")
    assert fs.cat(want) == fs.cat("taken") == b"new"


def test_a_file_is_copied_into_a_directory_that_its_transaction_has_made(fs):
    fs.pipe("f", b"f")
    with fs.transaction:
        fs.mkdir("made")
        fs.cp("f", "made")
        fs.put(__file__, "made")
    assert fs.find("/made") == ["/made/f", "/made/test_fsspec.py"]


def test_inside_a_transaction_of_its_database_a_removal_warns_or_is_refused(tmp_path):
    with stardust.Database(tmp_path / "db") as db:
        fs = fsspec.filesystem("stardust", database=db)
        fs.touch("f")
        with pytest.raises(ValueError, match="not be part"):
            db.atomically(lambda _: fs.rm("f"))
        with pytest.warns(UserWarning, match="no part"), db.transaction():
            fs.rm("f")
        assert not fs.exists("f")


def test_a_transaction_replaces_a_table_whole_or_not_at_all(fs):
    def replace():
        fs.rm("table", recursive=True)
        fs.pipe({"table/a": b"a", "table/draft": b"b"})
        fs.mv("table/dr*", "table/done/")
        for line in b"2", b"3":
            with fs.open("log", "ab") as log:
                log.write(line)

    before = {"/table/old": b"old", "/log": b"1"}
    fs.pipe(before)
    with pytest.raises(KeyError), fs.transaction:
        replace()
        raise KeyError
    assert fs.cat(fs.find("/")) == before
    with fs.transaction:
        replace()
    assert fs.cat(fs.find("/")) == {"/table/a": b"a", "/table/done/draft": b"b", "/log": b"123"}
    assert len({fs.info(name)["revision"] for name in fs.find("/")}) == 1


@pytest.mark.parametrize("source, target, want", [
    ("/in/*", "/in/done/", "/in/done/a /in/done/b /in/done/sub/a"),
    ("/in/sub", "/in", "/in/a /in/done/b /in/sub/a"),
    ("/in/sub", "/in/done", "/in/a /in/done/b /in/done/sub/a"),
    ("/in/sub/", "/in/done", "/in/a /in/done/b /in/done/a"),
    ("/in/**", "/out", "/out/a /out/done/b /out/sub/a"),
    (["/in/a", "/in/done/b"], ["/x", "/y/z"], "/x /y/z /in/sub/a"),
    (["/in/a", "/in/sub/a"], "/out/", None),
    (["/in/a", "/in/done/b"], ["/in/done/b", "/in/a"], None),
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


def test_an_exception_stores_no_part_of_a_file(fs):
    class Unprintable:
        def __str__(self):
            raise KeyError

    fs.pipe("f", b"old")
    for opened in fs.open("f", "w"), fsspec.open("stardust://f::./db", "w"), fsspec.open("stardust://f::./db", "wt", compression="gzip"):
        with pytest.raises(KeyError), opened as file:
            file.write("half")
            raise KeyError
    with pytest.raises(KeyError):
        pandas.DataFrame({"a": [1, Unprintable()]}).to_csv("stardust://f::./db")
    assert fs.cat("f") == b"old"


def test_an_exception_stores_no_part_of_a_parquet_file(fs):
    table = pyarrow.table({"a": [1]})
    fs.pipe("f", b"old")
    with pytest.raises(KeyError), pyarrow.parquet.ParquetWriter("f", table.schema, filesystem=fs) as writer:
        writer.write_table(table)
        raise KeyError
    assert fs.cat("f") == b"old"


def test_a_finally_of_pandas_stores_no_part_of_a_file(fs, monkeypatch):
    def fail(_, file, **__):
        file.write(b"half")
        raise KeyError

    fs.pipe("f", b"old")
    monkeypatch.setattr(pyarrow.parquet, "write_table", fail)
    monkeypatch.setattr(pandas.io.parquet, "is_fsspec_url", lambda _: False)  # so pandas opens the file itself
    with pytest.raises(KeyError):
        pandas.DataFrame({"a": [1]}).to_parquet("stardust://f::./db")
    assert fs.cat("f") == b"old"


def test_a_handler_that_closes_a_writer_stores_its_file(fs):
    table = pyarrow.table({"a": [1]})
    writer = pyarrow.parquet.ParquetWriter("table", table.schema, filesystem=fs)
    writer.write_table(table)
    opened = fsspec.open("stardust://text::./db", "w")
    opened.open().write("whole")
    try:
        raise StopIteration
    except StopIteration:
        writer.close()
        opened.close()
    assert pyarrow.parquet.read_table("table", filesystem=fs) == table
    assert fs.cat("text") == b"whole"


def test_others_that_ask_to_share_write_meanwhile_and_the_rest_wait(fs):
    with fs.open("held", "wb"):
        program = "import fsspec; fsspec.filesystem('stardust', database='db').pipe('other', b'text')"
        subprocess.run([sys.executable, "-c", program], check=True, timeout=120)
        with pytest.raises(stardust.Error, match="in_use"):
            stardust.Database("db", lock_timeout=0)
    assert fs.cat("other") == b"text"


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
def test_a_file_of_an_encrypted_database_outlives_the_program_s_own_handle(tmp_path, shared):
    with stardust.Database(tmp_path / "db", passphrase="secret", shared=shared) as db:
        db.write_bytes("a", b"text")
        file = fsspec.filesystem("stardust", database=tmp_path / "db", passphrase="secret").open("a")
    with file:
        assert file.read() == b"text"


def test_a_shared_encrypted_database_is_written_beside_the_program_s_transaction(tmp_path):
    fs = fsspec.filesystem("stardust", database=tmp_path / "db", passphrase="secret")
    with stardust.Database(tmp_path / "db", passphrase="secret", shared=True) as db, db.transaction() as tx:
        tx.write_bytes("a", b"a")
        file = fs.open("late", "wb")
        fs.pipe("log", b"log")
    with file:
        file.write(b"late")
    assert fs.cat("/*") == {"/a": b"a", "/late": b"late", "/log": b"log"}


def test_a_subclass_keeps_what_it_sets_during_a_find(fs):
    class Counting(type(fs)):
        listings = 0

        def ls(self, *arguments, **options):
            self.listings += 1
            return super().ls(*arguments, **options)

    fs.pipe("a/b", b"")
    counting = Counting("db")
    assert (counting.find("/"), counting.listings) == (["/a/b"], 2)


def test_patterns_in_a_transaction_may_list_more_than_it_can_read(tmp_path):
    with stardust.Database(tmp_path / "db") as db:
        with db.transaction() as tx:
            for number in range(5000):
                tx.mkdir(f"/d/{number}", parents=True)
        fs = fsspec.filesystem("stardust", database=db)
        with fs.transaction:
            for number in range(21):
                fs.rm(f"/d/{number + 10}0?", recursive=True)
        assert len(db.listdir("/d")) == 5000 - 210


@pytest.mark.parametrize("reads", [0, 5, 20, 1000])
def test_a_transaction_sees_its_edits_whatever_it_may_still_read(fs, monkeypatch, reads):
    monkeypatch.setattr("stardust._fsspec_edits._READS", reads)
    fs.pipe(dict.fromkeys(["a/1.tmp", "a/2", "a/deep/3.tmp", "a/deep/4", "gone/5", "to/deep/6"], b"old"))
    with fs.transaction:
        fs.pipe("a/deep/new.tmp", b"")
        fs.rm("a/1.tmp")
        fs.mv("a", "b", recursive=True)
        fs.rm("b/**/*.tmp")
        fs.rm("gone", recursive=True)
        fs.pipe("gone/7", b"")
        fs.mv("gone/*", "b/")
        fs.mv("b/", "to", recursive=True)
        pytest.raises(FileNotFoundError, fs.rm, "[ab]/*")
        with fs.open("to/2", "ab") as file:
            file.write(b"er")
    assert fs.cat(fs.find("/")) == {"/to/2": b"older", "/to/7": b"", "/to/deep/4": b"old", "/to/deep/6": b"old"}
    assert stardust.live_handles() == 0


def test_a_listing_that_does_not_fit_leaves_the_others_checked(fs, monkeypatch):
    monkeypatch.setattr("stardust._fsspec_edits._READS", 20)
    fs.pipe({"in/a": b"", **{f"big/{number}": b"" for number in range(30)}})
    with pytest.raises(stardust.Error, match="stale_revision"), fs.transaction:
        fs.rm("big/1?")
        fs.rm("in/*")
        fsspec.filesystem("stardust", database="db").pipe("in/b", b"")


def test_a_copy_in_a_transaction_depends_on_its_listing(tmp_path):
    with stardust.Database(tmp_path / "db") as db:
        fs = fsspec.filesystem("stardust", database=db)
        fs.pipe("/in/a", b"A")
        with pytest.raises(stardust.Error, match="stale_revision"), fs.transaction:
            fs.cp("/in", "/archive", recursive=True)
            db.write_bytes("/in/new", b"N")
            fs.rm("/in", recursive=True)
        assert fs.find("/") == ["/in/a", "/in/new"]


def test_creating_a_file_relies_on_no_earlier_look(fs, monkeypatch):
    fs.pipe("/a", b"first")
    monkeypatch.setattr(type(fs), "exists", lambda *_: False)
    with pytest.raises(FileExistsError):
        fs.pipe_file("/a", b"second", mode="create")
    assert fs.cat("/a") == b"first"


def test_a_transaction_reads_no_listed_file_again(fs, monkeypatch):
    fs.pipe({f"/d/{number}.tmp": b"" for number in range(20)})
    stat, asked = stardust.Transaction.stat, []
    monkeypatch.setattr(stardust.Transaction, "stat", lambda self, path: asked.append(path) or stat(self, path))
    with fs.transaction:
        fs.cp("/d", "/e", recursive=True)
        fs.rm("/d/*.tmp")
    assert (len(fs.ls("/d")), len(fs.ls("/e"))) == (0, 20)
    assert not [path for path in asked if path.startswith("/d/") and "*" not in path]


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


def test_a_transaction_removes_no_file_that_its_pattern_has_not_seen(fs):
    fs.pipe("in/a", b"")
    with pytest.raises(stardust.Error, match="stale_revision"), fs.transaction:
        fs.rm("in/*")
        fsspec.filesystem("stardust", database="db").pipe("in/b", b"")
    assert fs.find("/") == ["/in/a", "/in/b"]


def test_a_move_that_is_too_large_for_one_commit_is_several(fs, monkeypatch):
    monkeypatch.setattr("stardust._fsspec_edits._STEPS", 3)
    monkeypatch.setattr("stardust._fsspec_edits._READS", 5)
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
