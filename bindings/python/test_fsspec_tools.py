"""The data tools that use fsspec. The tests of cmd/libstardust run these on the installed wheel."""

import contextlib
import subprocess
import sys

import duckdb
import fsspec
import pandas
import pyarrow
import pyarrow.dataset
import pyarrow.fs
import pyarrow.parquet
import pytest
import xarray
import zarr

import stardust

pytestmark = pytest.mark.filterwarnings("error::stardust.DataDroppedWarning", "error::pytest.PytestUnraisableExceptionWarning")

TABLE = pandas.DataFrame({"year": [2025, 2025, 2026], "sold": [1, 2, 3]})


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


def test_zarr_and_xarray_take_urls(fs):
    array = zarr.create_array("stardust://array::./db", shape=(40,), chunks=(10,), dtype="i4")
    array[5:] = 7
    assert zarr.open_array("stardust://array", storage_options={"database": "db", "use_listings_cache": False})[:].sum() == 245
    data = xarray.Dataset.from_dataframe(TABLE)
    for _ in range(2):
        data.to_zarr("stardust://set::./db", mode="w", consolidated=False)
    assert xarray.open_zarr("stardust://set::./db", consolidated=False).equals(data)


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


@pytest.mark.parametrize("name", ["f", "f.gz"])
def test_an_exception_stores_no_part_of_a_stream_of_pyarrow(fs, name):
    arrow = pyarrow.fs.PyFileSystem(pyarrow.fs.FSSpecHandler(fs))
    whole = arrow.open_output_stream(name)
    try:
        raise StopIteration
    except StopIteration:
        with whole:
            whole.write(b"old")
    with pytest.raises(KeyError), arrow.open_output_stream(name) as stream:
        stream.write(b"half")
        raise KeyError
    with arrow.open_input_stream(name) as stream:
        assert stream.read() == b"old"


def test_a_finally_of_pandas_stores_no_part_of_a_file(fs, monkeypatch):
    def fail(_, file, **__):
        file.write(b"half")
        raise KeyError

    fs.pipe("f", b"old")
    monkeypatch.setattr(pyarrow.parquet, "write_table", fail)
    monkeypatch.setattr(pandas.io.parquet, "is_fsspec_url", lambda _: False)  # so pandas opens the file itself
    monkeypatch.setattr(pandas.io.parquet, "is_url", lambda _: True)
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


def test_an_exit_stack_stores_its_files_unless_the_exception_leaves_it(fs):
    with pytest.raises(KeyError), contextlib.ExitStack() as files:
        files.enter_context(fsspec.open("stardust://half::./db", "w+b")).write(b"half")
        raise KeyError
    files.enter_context(fsspec.open("stardust://whole::./db", "wb")).write(b"whole")
    try:
        raise StopIteration
    except StopIteration:
        files.close()
    assert fs.cat("/*") == {"/whole": b"whole"}


@pytest.mark.parametrize("encoding", ["utf-8-sig", "utf-16"])
@pytest.mark.parametrize("name", ["a.csv", "a.csv.zip"])
def test_pandas_writes_the_byte_order_marks_of_a_local_file(fs, tmp_path_factory, encoding, name):
    local = tmp_path_factory.mktemp("local") / name
    for target in local, f"stardust://{name}::./db":
        for mode in "wa" if name == "a.csv" else "w":
            TABLE.to_csv(target, mode=mode, header=mode == "w", encoding=encoding)
    assert pandas.read_csv(f"stardust://{name}::./db", encoding=encoding).equals(pandas.read_csv(local, encoding=encoding))
