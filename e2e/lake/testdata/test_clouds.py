"""The URLs of Google and Azure, against their emulators."""

import os
import pickle

import pytest
import stardust
from stardust.fsspec import StardustFileSystem

OPTIONS = {
    "gs": {"token": "anon", "endpoint_url": os.environ["LAKE_GOOGLE"]},
    "az": {"connection_string": os.environ["LAKE_AZURE"]},
}


@pytest.mark.parametrize("scheme", OPTIONS)
def test_two_machines_share_a_database(scheme, tmp_path, monkeypatch):
    url, options, large = f"{scheme}://lab/store", OPTIONS[scheme], os.urandom(3_000_000)
    with pytest.raises(FileNotFoundError):
        stardust.Database(url, storage_options=options)
    with stardust.Database(url, create=True, storage_options=options) as one:
        monkeypatch.setenv("XDG_CACHE_HOME", str(tmp_path))
        with pickle.loads(pickle.dumps(one)) as two:
            assert two.listdir() == []
            one.write_bytes("/large", large)
            two.atomically(lambda tx: tx.write_text("/size", str(len(tx.read_bytes("/large")))))
            assert one.read_text("/size") == "3000000"
    assert StardustFileSystem(database=url, target_options=options).cat_file("large", 10, 20) == large[10:20]
