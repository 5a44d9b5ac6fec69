"""Transactions in fsspec. The tests of cmd/libstardust run these on the installed wheel."""

import fsspec
import pytest

import stardust

pytestmark = pytest.mark.filterwarnings("error::stardust.DataDroppedWarning", "error::pytest.PytestUnraisableExceptionWarning")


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
        fs.cp("b", "c")
    assert fs.cat(fs.find("/")) == {"/moved": b"a", "/b": b"new", "/c": b"new"}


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
    goes_inside = target in ("kept", "made", "b/gone")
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
    assert fs.find("/made") == ["/made/f", "/made/test_fsspec_transactions.py"]


def test_inside_a_transaction_of_its_database_a_removal_is_refused(tmp_path):
    with stardust.Database(tmp_path / "db") as db:
        fs = fsspec.filesystem("stardust", database=db)
        fs.touch("f")
        with pytest.raises(ValueError, match="make it on tx"):
            db.atomically(lambda _: fs.rm("f"))
        with pytest.raises(ValueError, match="not be part"), db.transaction():
            fs.rm("f")
        assert fs.exists("f")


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


def test_patterns_see_the_edits_before_them(fs):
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


def test_a_pattern_conflicts_only_over_what_it_matches(fs):
    fs.pipe({"in/a.tmp": b"", "in/z": b""})
    with fs.transaction:
        fs.rm("in/**/*.t?p")
        fsspec.filesystem("stardust", database="db").pipe({"in/other.csv": b"", "in/z": b"new", "in/sub/more.csv": b""})
    assert fs.find("/") == ["/in/other.csv", "/in/sub/more.csv", "/in/z"]


def test_plain_writes_conflict_with_nobody(fs):
    fs.pipe("source", b"ours")
    with fs.transaction:
        fs.pipe("d/a", b"ours")
        fs.put(__file__, "d/b")
        fs.cp("source", "d/c")
        fsspec.filesystem("stardust", database="db").pipe(dict.fromkeys(["d/a", "d/b", "d/c"], b"theirs"))
    assert b"theirs" not in fs.cat("d/*").values()


@pytest.mark.parametrize("before", [{}, {"log": b"old "}])
def test_an_append_loses_no_line_of_another_writer(fs, before):
    beside = fsspec.filesystem("stardust", database="db")
    fs.pipe({"scratch": b"", **before})
    with pytest.raises(stardust.Error, match="stale_revision"), fs.transaction:
        fs.rm("scratch")
        beside.pipe("report", b"")
        for files, line in (fs, b"ours"), (beside, b"theirs"):
            with files.open("log", "ab") as log:
                log.write(line)
    assert fs.cat("log") == before.get("log", b"") + b"theirs"


def test_an_append_is_at_the_end_after_a_truncation(fs):
    fs.pipe("log", b"old")
    with fs.transaction, fs.open("log", "a") as log:
        log.truncate(0)
        log.write("x")
        assert log.tell() == 1


def test_a_copy_in_a_transaction_depends_on_its_listing(tmp_path):
    with stardust.Database(tmp_path / "db") as db:
        fs = fsspec.filesystem("stardust", database=db)
        fs.pipe("/in/a", b"A")
        with pytest.raises(stardust.Error, match="stale_revision"), fs.transaction:
            fs.cp("/in", "/archive", recursive=True)
            db.write_bytes("/in/new", b"N")
            fs.rm("/in", recursive=True)
        assert fs.find("/") == ["/in/a", "/in/new"]


def test_a_transaction_reads_no_listed_file_again(fs, monkeypatch):
    fs.pipe({f"/d/{number}.tmp": b"" for number in range(20)})
    stat, asked = stardust.Transaction.stat, []
    monkeypatch.setattr(stardust.Transaction, "stat", lambda self, path: asked.append(path) or stat(self, path))
    with fs.transaction:
        fs.cp("/d", "/e", recursive=True)
        fs.rm("/d/*.tmp")
    assert (len(fs.ls("/d")), len(fs.ls("/e"))) == (0, 20)
    assert not [path for path in asked if path.startswith("/d/") and "*" not in path]


def test_a_transaction_removes_no_file_that_its_pattern_has_not_seen(fs):
    fs.pipe("in/a", b"")
    with pytest.raises(stardust.Error, match="stale_revision"), fs.transaction:
        fs.rm("in/*")
        fsspec.filesystem("stardust", database="db").pipe("in/b", b"")
    assert fs.find("/") == ["/in/a", "/in/b"]


def test_writes_after_a_failed_commit_are_stored_with_an_older_fsspec(fs, monkeypatch):
    def complete(self, commit=True):  # as in fsspec 2025.10.0, where an error leaves the transaction open
        while self.files:
            file = self.files.popleft()
            (file.commit if commit else file.discard)()
        self.fs._intrans = False
        self.fs._transaction = None
        self.fs = None

    monkeypatch.setattr(fsspec.transaction.Transaction, "complete", complete)
    fs.pipe({"in/a/x": b"1", "in/x": b"2"})
    with pytest.raises(ValueError), fs.transaction, fs.open("one", "wb") as one, fs.open("two", "wb"):
        pytest.raises(ValueError, fs.mv, ["in/a/x", "in/x"], "out/")
        one.write(b"the move failed")
    fs.touch("later")
    assert fs.find("/") == ["/in/a/x", "/in/x", "/later"]


def test_a_transaction_moves_a_file_that_it_has_staged_through_a_url(fs):
    for number in range(2):
        fs.pipe("table/old", b"")
        with fs.transaction:
            fs.rm("table/old")
            with fsspec.open("stardust://stage/new::./db", "wb") as file:
                file.write(b"%d" % number)
            fs.mv("stage/*", "table/")
        assert fs.cat(fs.find("/")) == {"/table/new": b"%d" % number}
