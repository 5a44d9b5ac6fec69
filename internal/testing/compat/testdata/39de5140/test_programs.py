"""Programs that work with release 0.5, and that its own tests do not cover. They use only what that release has."""

import subprocess
import sys
import time

import fsspec
import stardust


def filesystem(path, **options):
    return fsspec.filesystem("stardust", database=str(path), **options)


def test_a_passphrase_is_not_paid_for_in_each_call(tmp_path):
    began = time.process_time()
    fs = filesystem(tmp_path / "db", passphrase="practice")
    fs.pipe("/first", b"0")
    with_key = time.process_time()
    for _ in range(10):
        assert fs.cat("/first") == b"0"
    assert time.process_time() - with_key < 2 * (with_key - began)  # ten derivations take far more than the first one or two


def test_a_database_opens_while_fsspec_writes(tmp_path):
    fs = filesystem(tmp_path / "db")
    with fs.open("/table", "wb") as table:
        table.write(bytes(6 << 20))
        with stardust.Database(tmp_path / "db") as db:
            db.write_bytes("/progress", b"half")
    assert (fs.size("/table"), fs.cat("/progress")) == (6 << 20, b"half")


def test_a_walk_leaves_out_what_its_loop_has_removed(tmp_path):
    seen = []
    with stardust.Database(tmp_path / "db") as db:
        for path in "/images/a", "/thumbs/a", "/thumbs/b":
            db.write_bytes(path, b"")
        for directory, _, names in db.walk():
            seen += [f"{directory}/{name}" for name in names]
            if directory == "/images":
                db.remove("/thumbs/a")
    assert seen == ["/images/a", "/thumbs/b"]


def test_a_pattern_conflicts_only_over_what_it_matches(tmp_path):
    fs = filesystem(tmp_path / "db")
    fs.pipe({"/in/a.tmp": b"", "/in/z": b""})
    other = "import fsspec, sys; fsspec.filesystem('stardust', database=sys.argv[1]).pipe('/in/other.csv', b'')"
    with fs.transaction:
        fs.rm("/in/*.tmp")
        subprocess.run([sys.executable, "-c", other, str(tmp_path / "db")], check=True)
    assert fs.find("/") == ["/in/other.csv", "/in/z"]
