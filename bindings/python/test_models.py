"""What a team does with a model's folder."""

import os
import pickle

import pytest

import stardust


@pytest.fixture
def db(tmp_path):
    with stardust.Database(tmp_path / "db") as opened:
        yield opened


def folder(path, **files):
    path.mkdir(exist_ok=True)
    for name, content in files.items():
        (path / name).write_bytes(content)
    return path


def test_a_folder_is_one_commit_with_its_directory_message_and_attributes(db, tmp_path):
    model = folder(tmp_path / "model", **{f"shard{n}": b"%d" % n for n in range(1500)})
    report = db.import_(model, "/models/a", {"message": "first", "attributes": {"loss": 0.5}})
    assert [(entry["revision"], entry["message"]) for entry in db.log()] == [(report.commit, "first")]
    assert [version["since"] for version in db.history("/models/a")] == [report.commit]
    assert db.attributes("/models/a")["loss"] == 0.5
    with pytest.raises(ValueError, match="root"):
        db.import_(model, "/", {"attributes": {"loss": 0.5}})


def test_a_stopped_import_leaves_no_directory(db, tmp_path):
    with pytest.raises(stardust.Error):
        db.import_(folder(tmp_path / "model", weights=os.urandom(9_000_000)), "/model", progress=lambda _: False)
    assert db.listdir() == []


def test_removed_checkpoints_expire_but_a_backup_does_not(db, tmp_path):
    def stored():
        db.write_bytes("/later", os.urandom(8))
        db.forget(keep_last=1)
        return db.info()["payloadBytes"] // 10_000

    for _ in range(2):
        db.import_(folder(tmp_path / "home", file=os.urandom(10_000)), "/backup")
    db.import_(folder(tmp_path / "step", file=os.urandom(10_000)), "/run/step")
    assert stored() == 2
    db.rmtree("/run")
    db.undo("latest")
    db.remove("/run/step/file")
    db.rmtree("/backup")
    assert stored() == 2
    db.rmtree("/run")
    assert stored() == 1


def test_the_backup_of_a_folder_that_never_changes_outlasts_its_removal(db, tmp_path):
    photos = folder(tmp_path / "photos", file=os.urandom(10_000))
    db.import_(photos, "/backup")
    assert "revision" not in db.import_(photos, "/backup")
    db.rmtree("/backup")
    db.write_bytes("/later", b"")
    db.forget(keep_last=1)
    assert db.info()["payloadBytes"] >= 10_000


def test_an_exact_copy_leaves_no_old_shard(db):
    db.write_bytes("/prod/model", b"old")
    db.write_bytes("/best/shard", b"new")
    db.copy("/best", "/prod", exact=True)
    with pytest.raises(ValueError, match="root"):
        db.copy("/best", "", exact=True)
    assert db.listdir("/prod") == db.listdir("/best") == ["shard"]


@pytest.mark.skipif(os.name == "nt", reason="links need a privilege")
def test_links_alone_do_not_replace_stored_weights(db, tmp_path):
    folder(tmp_path / "blobs", first=b"weights")
    os.symlink("../blobs/first", folder(tmp_path / "model") / "weights")
    db.import_(tmp_path / "model", "/prod", {"followLinks": True})
    with pytest.raises(ValueError, match="followLinks"):
        db.import_(tmp_path / "model", "/prod")
    assert db.read_bytes("/prod/weights") == b"weights"
    db.import_(tmp_path / "model", "/prod", {"allowEmpty": True})
    db.import_(tmp_path / "model", "/prod")
    assert db.readlink("/prod/weights") == "../blobs/first"


@pytest.mark.skipif(os.name == "nt", reason="links need a privilege")
def test_a_link_is_not_read_as_a_file(db, tmp_path):
    os.symlink("../blob", folder(tmp_path / "model", config=b"../blob") / "weights")
    db.import_(tmp_path / "model")
    with db.snapshot() as snapshot, db.transaction() as tx:
        for view in db, snapshot, tx:
            assert (view.stat("weights")["kind"], view.readlink("weights"), view.read_bytes("config")) == ("symlink", "../blob", b"../blob")
            for read in view.read_bytes, view.open:
                with pytest.raises(stardust.Error) as refusal:
                    read("weights")
                assert refusal.value.code == "is_link"
    with pytest.raises(ValueError, match="not a symbolic link"):
        db.readlink("config")


def test_find_searches_deleted_files(db):
    for name, owner in ("a", "ada"), ("b", "bob"), ("c", "ada"):
        db.write_bytes(name, b"text", attributes={"owner": owner})
    db.remove("a")
    db.remove("b")
    (match,) = db.find("/", {"owner": "ada"}, deleted=True)
    assert (match["path"], match["attributes"]["owner"], match["removed"]) == ("/a", "ada", True)
    db.restore(match["path"], match["since"])
    assert db.listdir() == ["a", "c"]


def test_a_prefetch_reports_its_progress_and_a_missing_path(db):
    db.write_bytes("/samples/a", b"12345")
    db.write_bytes("/samples/deep/b", b"678")
    seen = []
    with db.snapshot() as snapshot:
        snapshot.prefetch("/samples", seen.append)
        with pytest.raises(FileNotFoundError):
            snapshot.prefetch(["/samples/a", "/none"])
    assert (seen[-1].files, seen[-1].bytes, seen[-1].total_bytes) == (2, 8, 8)


def test_a_url_keeps_its_store(monkeypatch):
    from stardust._store_place import StorePlace

    for name in "AWS_ENDPOINT_URL_S3", "AWS_ENDPOINT_URL", "AWS_PROFILE", "AWS_DEFAULT_PROFILE":
        monkeypatch.delenv(name, raising=False)
    of_amazon = StorePlace("s3://lab/store")
    monkeypatch.setenv("AWS_ENDPOINT_URL", "http://production")
    place = pickle.loads(pickle.dumps(StorePlace("s3://lab/store")))
    assert place.pin(None) is None
    monkeypatch.setenv("AWS_ENDPOINT_URL", "http://staging")
    assert place.pin({"anon": True}) == {"anon": True, "endpoint_url": "http://production"}
    with pytest.raises(ValueError, match="AWS_ENDPOINT_URL"):
        of_amazon.pin(None)
