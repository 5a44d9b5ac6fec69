"""The queries of lake.go: a line of JSON for each command, and one for each answer."""

import importlib
import json
import os
import sys

# The checker of types does not have these packages.
deltalake, duckdb, polars = map(importlib.import_module, ["deltalake", "duckdb", "polars"])

URL = "s3://lake/t"
COMMITS, PARTITIONS, ROWS = 6, 4, 200_000


def write(endpoint: str) -> None:
    n = polars.int_range(ROWS)
    for commit in range(COMMITS):
        rows = polars.select(part=n % PARTITIONS, key=n % 100, value=n.hash(commit) / 1e19, text=n.hash().cast(str))
        deltalake.write_deltalake(URL, rows, mode="append", partition_by="part", storage_options={"aws_endpoint": endpoint})


def query(how: str, endpoint: str) -> int:
    if how == "duckdb":
        with duckdb.connect(config={"autoinstall_known_extensions": False}) as db:
            db.load_extension(os.environ["DUCKDB_HTTPFS"])
            db.execute("set s3_endpoint = ?", [endpoint.removeprefix("http://")])
            db.execute("set s3_use_ssl = false; set s3_url_style = 'path'")
            return len(db.execute("select key, sum(value) from read_parquet(?) group by key", [URL + "/**/*.parquet"]).fetchall())
    scan, url = (polars.scan_delta, URL) if how == "delta" else (polars.scan_parquet, URL + "/**/*.parquet")
    table = scan(url, storage_options={"aws_endpoint": endpoint}, credential_provider=None)
    return len(table.group_by("key").agg(polars.sum("value")).collect())


del os.environ["AWS_ENDPOINT"]  # each command names its own
for line in sys.stdin:
    command = json.loads(line)
    if command["op"] == "write":
        write(command["endpoint"])
    elif query(command["op"], command["endpoint"]) != 100:
        sys.exit("a query has lost groups")
    print("{}", flush=True)
