"""Polars and delta-rs take turns through two sidecars of one bucket, whose endpoints are the arguments."""

import os
import sys

import deltalake
import polars


def options(endpoint):
    return {
        "aws_endpoint_url": endpoint,
        "aws_allow_http": "true",
        "aws_region": "us-east-1",
        "aws_access_key_id": os.environ["ACCESS_KEY"],
        "aws_secret_access_key": os.environ["SECRET_KEY"],
    }


def append_to_a_file(sidecars):
    url = "s3://mirror/orders.parquet"
    polars.DataFrame({"order": [0]}).write_parquet(url, storage_options=sidecars[0], credential_provider=None)
    for order in range(1, 9):
        through = {"storage_options": sidecars[order % 2], "credential_provider": None}
        orders = polars.read_parquet(url, **through)["order"].to_list()
        assert orders == list(range(order)), orders
        polars.DataFrame({"order": [*orders, order]}).write_parquet(url, **through)


def fill_a_table(sidecars, first, count):
    url = "s3://mirror/table"
    for row in range(count):
        deltalake.write_deltalake(url, polars.DataFrame({"n": [first + row]}), mode="append", storage_options=sidecars[row % 2])
        for sidecar in sidecars:
            table = deltalake.DeltaTable(url, storage_options=sidecar)
            rows = polars.DataFrame(deltalake.QueryBuilder().register("t", table).execute("select n from t").read_all())
            assert sorted(rows["n"]) == list(range(first, first + row + 1)), rows
        if row == 2:
            table.create_checkpoint()


sidecars = [options(endpoint) for endpoint in sys.argv[2:]]
if sys.argv[1] == "first":
    append_to_a_file(sidecars)
    fill_a_table(sidecars, 0, 5)
else:  # the table was deleted in the bucket, and the new one has the old names
    fill_a_table(sidecars, 100, 2)
