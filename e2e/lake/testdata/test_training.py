"""safetensors, datasets, DuckDB and PyTorch with a database in a bucket."""

import json
import os
import urllib.request

import datasets
import duckdb
import fsspec
import pandas
import pytest
import safetensors.torch
import stardust
import stardust.fsspec
import torch

fsspec.register_implementation("stardust", stardust.fsspec.StardustFileSystem, clobber=True)


def requests():
    with urllib.request.urlopen(os.environ["AWS_ENDPOINT_URL"] + "/_requests") as answer:
        return json.load(answer)


@pytest.fixture(scope="module")
def sales():
    with stardust.Database("s3://lab/sales", create=True) as db:
        for tag, sold in ("v1", 2), ("v2", 3):
            db.write_bytes("/sales/2026.parquet", pandas.DataFrame({"shop": [1, 2], "sold": [sold, sold]}).to_parquet())
            db.set_tag(tag)
    return {"database": "s3://lab/sales"}


def test_datasets_tells_tags_apart(sales, tmp_path):
    def total(url, **options):
        rows = datasets.load_dataset("parquet", data_files=url, storage_options={**sales, **options}, cache_dir=tmp_path, split="train")
        return sum(rows["sold"])

    assert [total(f"stardust://@{tag}/sales/*.parquet") for tag in ("v1", "v2")] == [4, 6]
    assert [total("stardust://sales/*.parquet", as_of=tag) for tag in ("v1", "v2")] == [4, 6]


def test_duckdb_joins_two_tags(sales):
    duckdb.register_filesystem(fsspec.filesystem("stardust", **sales))
    query = "select sum(b.sold - a.sold) from 'stardust://@v1/sales/*.parquet' a join 'stardust://@v2/sales/*.parquet' b using (shop)"
    assert duckdb.sql(query).fetchall() == [(2,)]


def test_weights_come_back_and_take_less():
    weights = {"layer": (torch.randn(2000, 2000) * 0.02).bfloat16()}
    saved = safetensors.torch.save(weights)
    with stardust.Database("s3://lab/weights", create=True) as db:
        db.write_bytes("/model.safetensors", saved)
        assert torch.equal(safetensors.torch.load(db.read_bytes("/model.safetensors"))["layer"], weights["layer"])
        assert db.info()["storedBytes"] < 0.69 * len(saved)


class Samples(torch.utils.data.Dataset):
    def __init__(self, snapshot):
        self.snapshot, self.names = snapshot, snapshot.listdir("/samples")

    def __len__(self):
        return len(self.names)

    def __getitem__(self, index):
        return int(self.snapshot.read_bytes(f"/samples/{self.names[index]}")[:4])


def test_forked_workers_read_what_was_prefetched(tmp_path, monkeypatch):
    with stardust.Database("s3://lab/samples", create=True) as db, db.transaction() as tx:
        for number in range(300):
            tx.write_bytes(f"/samples/{number}", b"%04d" % number + os.urandom(20_000))
    monkeypatch.setenv("XDG_CACHE_HOME", str(tmp_path))
    with stardust.Database("s3://lab/samples") as db, db.snapshot() as snapshot:
        snapshot.prefetch("/samples")
        requests()
        loader = torch.utils.data.DataLoader(Samples(snapshot), 16, shuffle=True, num_workers=2, multiprocessing_context="fork")
        assert sorted(torch.cat(list(loader)).tolist()) == list(range(300))
    assert [one for one in requests() if "/packs/" in one] == []
