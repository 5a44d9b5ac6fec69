"""Another client changes a table in the bucket. After each step, a query through each sidecar must equal the direct one.

The arguments are the table's format, a scratch directory, and JSON with the endpoint and keys of the bucket and the sidecars.
"""

import datetime
import json
import sys

import polars
import pyarrow
import pyarrow.fs

URL = "s3://upstream/lake/t"


def options(side):
    endpoint, access, secret = side
    return {
        "aws_endpoint": endpoint,
        "aws_allow_http": "true",
        "aws_region": "us-east-1",
        "aws_access_key_id": access,
        "aws_secret_access_key": secret,
    }


class Delta:
    def __init__(self):
        import deltalake

        self.library = deltalake

    def open(self):
        return self.library.DeltaTable(URL, storage_options=options(bucket))

    def append(self, rows):
        self.library.write_deltalake(URL, rows, mode="append", partition_by="odd", storage_options=options(bucket))

    def delete(self, condition):
        self.open().delete(condition)

    def vacuum(self):
        self.open().optimize.compact()
        self.open().create_checkpoint()
        self.open().vacuum(retention_hours=0, enforce_retention_duration=False, dry_run=False)

    def query(self, side):
        return polars.scan_delta(URL, storage_options=options(side), credential_provider=None).collect()


class Iceberg:
    def __init__(self):
        catalog = self.catalog(bucket)
        catalog.create_namespace_if_not_exists("lake")
        if catalog.list_tables("lake"):
            catalog.drop_table("lake.t")
        self.table = catalog.create_table("lake.t", numbers([0]).schema, location=URL)

    def catalog(self, side):
        from pyiceberg.catalog.sql import SqlCatalog

        settings = dict(zip(["s3.endpoint", "s3.access-key-id", "s3.secret-access-key"], side, strict=True))
        settings["s3.region"] = "us-east-1"
        return SqlCatalog("test", uri=f"sqlite:///{sys.argv[2]}/catalog", **settings)

    def append(self, rows):
        self.table.append(rows)

    def delete(self, condition):
        self.table.delete(condition)

    def vacuum(self):
        self.table.overwrite(self.table.scan().to_arrow())
        self.table.maintenance.expire_snapshots().older_than(datetime.datetime.now(datetime.UTC)).commit()
        needed = {task.file.file_path for task in self.table.scan().plan_files()}
        for path in listing():
            if path.endswith(".parquet") and f"s3://{path}" not in needed:
                files.delete_file(path)

    def query(self, side):
        return polars.DataFrame(self.catalog(side).load_table("lake.t").scan().to_arrow())


class Lance:
    def __init__(self):
        import lance

        self.library = lance

    def open(self, side):
        return self.library.dataset(URL, storage_options=options(side))

    def append(self, rows):
        self.library.write_dataset(rows, URL, mode="append", storage_options=options(bucket))

    def delete(self, condition):
        self.open(bucket).delete(condition)
        self.open(bucket).create_scalar_index("n", "BTREE")

    def vacuum(self):
        self.open(bucket).optimize.compact_files()
        self.open(bucket).cleanup_old_versions(datetime.timedelta(0), delete_unverified=True)

    def query(self, side):
        return polars.DataFrame(self.open(side).to_table(filter="n >= 0"))


def numbers(values):
    return pyarrow.table({"n": list(values), "odd": [n % 2 for n in values]})


def listing():
    return {file.path for file in files.get_file_info(pyarrow.fs.FileSelector("upstream/lake", recursive=True)) if file.is_file}


def check(table, values):
    direct = table.query(bucket).sort("n")
    assert direct["n"].to_list() == list(values), direct
    for sidecar in sidecars * 2:  # cold, and then warm
        assert table.query(sidecar).sort("n").equals(direct), sidecar[0]


def live(first):
    table = {"Delta": Delta, "Iceberg": Iceberg, "Lance": Lance}[sys.argv[1]]()
    for start in first, first + 10:
        table.append(numbers(range(start, start + 10)))
        check(table, range(first, start + 10))
    table.delete(f"n < {first + 3}")
    check(table, range(first + 3, first + 20))
    before = listing()
    table.vacuum()
    assert before - listing(), "the vacuum has deleted nothing"
    check(table, range(first + 3, first + 20))


bucket, *sidecars = json.loads(sys.argv[3])
files = pyarrow.fs.S3FileSystem(endpoint_override=bucket[0], access_key=bucket[1], secret_key=bucket[2], region="us-east-1")
live(0)
files.delete_dir_contents("upstream/lake")
live(100)
