"""Databases."""

from __future__ import annotations

import os
import sys
import threading
import warnings
import weakref
from datetime import timedelta
from typing import Any, Callable, ContextManager, Iterable, Iterator, Mapping, Sequence, TypeVar, cast

from ._calls import (
    HELD_ELSEWHERE,
    Owner,
    as_bytes,
    conditions,
    document,
    done,
    expected,
    integer,
    local_path,
    milliseconds,
    new_handle,
    number,
    parse,
    patch_document,
    text,
    tree_path,
    value_of,
    with_attributes,
    write_options,
)
from ._commits import Bound, track
from ._errors import Error, invalid
from ._find import Search
from ._library import DIRECTORY, EXACT, EXCLUSIVE, KEEP_ATTRIBUTES, RECURSIVE, c
from ._opening import Handle, Opening, close_database, reopen_lock, seconds
from ._raw import File, SmallFile, Upload, open_to_read
from ._snapshot import Snapshot, is_path, name_of
from ._stream import PIECE, Stream
from ._transaction import Transaction, Writable, atomically, entered, not_inherited
from ._types import (
    Attributes,
    Bytes,
    Conditions,
    Difference,
    Erased,
    Key,
    LogEntry,
    Merged,
    NewAttributes,
    News,
    Node,
    Outcome,
    Path,
    Place,
    Report,
    Request,
    Restored,
    Revision,
    Tag,
    Version,
    WriteOptions,
)
from ._view import _checked_limit, last_name, own, take_buffer
from ._waits import Waits, may_block
from ._watch import Cancel, OnProblem, OnProgress

_WRITES = "create", "update", "move", "remove"  # operations of the objects plugin
_OUTSIDE_TRANSACTION = "this write would not be part of the open transaction; make it on tx of: with db.transaction() as tx"

_T = TypeVar("_T")

# The databases that this process has open for writing, by their real paths.
writers: weakref.WeakValueDictionary[str, Database] = weakref.WeakValueDictionary()


def _write_if_free(database: int, name: bytes, data: bytes, flags: int, options: WriteOptions) -> Node | None:
    """Stores a small file with one call of the library. Returns None, and does nothing, if the write would have to wait."""
    buffer = take_buffer()
    try:
        with Bound(database) as bound:
            done(c.db_write_file_if_free(bound._handle, name, data, len(data), flags, *options, buffer.address))
        node = buffer.node(last_name(name))
        return cast(Node, bound.with_commit(node)) if node["entity"] else None
    finally:
        buffer.give_back()


class Hold(Owner):
    """Makes a database refuse writes until it is closed."""

    def __init__(self, database: int, cancel: int) -> None:
        self._acquire(c.db_hold_writes, database, cancel)

    def _end(self, handle: int) -> None:
        c.hold_release(handle)


class Database(Writable):
    """An open database, which is made if it is missing. Any thread may use it.

    options are those of stardust_db_open in stardust.h, and the keywords add to them. With a passphrase, age identities or
    recipients, a new file is encrypted. lock_timeout is how many seconds to wait for another writer; None means five.
    With shared, any number of processes write the file at once. A write that has waited for write_timeout seconds raises
    TimeoutError if it has changed nothing, and otherwise an Error with the code unknown_outcome. With maintain, the policy of
    set_retention is applied in the background, by one of the processes that ask for it. With fast_commits, small commits
    flush once; the file keeps that until an open says False. With checksum_reads, reads go by checksums and not by digests.

    In another process, after a fork or a pickle, it opens its file again. A pickle has the keys.

    A write with an expected_revision raises an Error with the code stale_revision unless its node
    has that revision, and with an expected_entity unless it is also that entity. One with exclusive raises
    FileExistsError unless the name is free.

    A dict that a write returns has the attribute commit: the revision that the write made, or 0 if it changed nothing.
    track_commits tells that of every write. A node's "revision" may be that of somebody's earlier commit.
    """

    _prefix = "db_"

    def __init__(
        self, path: Path, options: Request = "plugins {objects {}}", *, read_only: bool = False,
        passphrase: str | None = None, identities: Sequence[str] | None = None, recipients: Sequence[str] | None = None,
        lock_timeout: float | None = None, shared: bool = False, write_timeout: float | None = None, maintain: bool = False,
        fast_commits: bool | None = None, checksum_reads: bool = False,
    ) -> None:
        patience = None if lock_timeout is None else timedelta(seconds=lock_timeout) // timedelta(milliseconds=1)
        keys = _without_none(passphrase=passphrase, identities=identities, recipients=recipients)
        more = _without_none(
            readOnly=read_only or None, encryption=keys or None, lockTimeout=patience, shared=shared or None,
            maintain=maintain or None, fastCommits=fast_commits, checksumReads=checksum_reads or None,
        )
        given = value_of(parse(options or {}))
        if not isinstance(given, dict):
            raise invalid("options: must be an object")
        given.update(more)
        if local_path(path) == b":memory:":
            warnings.warn('":memory:" is the name of an ordinary file, which stays; use Database.temporary() in its place', stacklevel=2)
        self._prepare(Opening(local_path(path), given, seconds(write_timeout, "write_timeout")))
        try:
            self._opening.open(self)
        except BaseException:
            self.close()
            raise
        self._note_bucket()
        self._note_writer()

    @classmethod
    def temporary(cls, **options: Any) -> Database:
        """Opens a new database for a test, which is removed when it is closed. It takes the keywords of Database."""
        return cls("", "plugins {objects {}} temporary true", **options)

    def _prepare(self, opening: Opening) -> None:
        self._opening = opening
        self._callbacks = threading.local()
        self._uploads: weakref.WeakSet[Upload] = weakref.WeakSet()  # the files that were opened for writing
        self._reads_only = False  # until the first write; see _reopen
        self._read_only_handle: Handle | None = None  # the read-only handle that was used until the first write

    def _note_writer(self) -> None:
        if not self._opening.options.get("readOnly"):
            writers[self._opening.real_path] = self

    def __reduce_ex__(self, _: object) -> Any:
        return object.__new__, (type(self),), (self._opening, bool(self._held[0]))

    def __setstate__(self, state: tuple[Opening, bool]) -> None:
        opening, is_open = state
        self._prepare(opening)
        self._held = HELD_ELSEWHERE if is_open else (0, 0)

    def _reopen(self) -> None:
        """Opens the file in a child process. Unless it is shared, the parent may still be its writer, so the child
        opens it read-only until its first write.
        """
        with reopen_lock():
            if self._is_inherited():
                self._reads_only = not self._opening.options.get("shared")
                self._handle = self._opening.reopen(self._reads_only).take()
                self._note_bucket()
                if not self._reads_only:
                    self._note_writer()

    def _writer(self) -> int:
        self._before_write()
        return self._upload_handle()

    def _upload_handle(self) -> int:
        """Returns a handle that can write, without the checks for open transactions. That suits uploads, which need
        no write lock.
        """
        handle = self._live()
        if not self._reads_only or self._opening.options.get("readOnly"):
            return handle
        with reopen_lock():
            if self._reads_only:
                other = self._opening.reopen(reads_only=False)
                self._handle, other._handle = other._handle, self._handle
                self._read_only_handle, self._reads_only = other, False
                self._note_writer()
        return self._live()

    def _end(self, handle: int) -> None:
        try:
            if self._read_only_handle:
                self._read_only_handle.close()
            close_database(handle)
        finally:
            for upload in list(self._uploads):
                upload.warn_if_open()

    def _at_one_revision(self) -> Snapshot:
        return self.snapshot()

    def _open_to_read(self, path: Path) -> File | SmallFile:
        return self._open_file(path) if self._reads_by_snapshot else open_to_read(self, path)

    def _search(self, *arguments: bytes | None) -> Search:
        if not self._reads_by_snapshot:
            return super()._search(*arguments)
        with Waits(self._live(), None) as waits:
            search = Search(self)
            search._handle = waits.begin(c.find, *arguments, None, undo=c.search_release)
        return search

    def _catch_up(self) -> None:
        self._write(self._live(), c.db_catch_up)

    def _waits(self, handle: int) -> Waits:
        return Waits(handle, self._opening.write_timeout)

    def _write(self, handle: int, function: Callable[..., int], *arguments: object) -> Any:
        with self._waits(handle) as waits:
            return waits.begin(function, *arguments)

    def _call_untimed(self, handle: int, function: Callable[..., int], *arguments: object) -> Any:
        """Makes a call that write_timeout does not end. Its last argument is a cancel handle."""
        with Waits(handle, None) as waits:
            return waits.begin(function, *arguments, 0)

    def _wait_for_transactions(self, handle: int) -> int:
        """Returns the handle for a long write, once the transactions before it have ended. write_timeout limits that wait."""
        try:
            if not may_block(self._opening.write_timeout):
                Transaction(self)._begin_in_turn(None).close()
        except Error as error:
            if error.code in ("timed_out", "writes_held"):  # the write itself reports any other error that applies to it
                raise
        return handle

    def call(self, operation: str, request: Request) -> Any:
        if operation not in _WRITES:
            return super().call(operation, request)
        with document(request) as given:
            return self._write(self._writable_with_warning(), c.db_plugin_call, b"objects", text(operation, "operation"), given)

    def _create_file(self, name: bytes, flags: int, options: WriteOptions) -> Upload:
        waits = self._waits(self._writable())
        if self._has_bucket:
            return self._new_upload(waits.begin(c.db_create_file_with_attributes, name, flags, *options, None, undo=c.stream_close), waits)
        return self._new_upload(waits.handle(c.db_create_file_with_attributes, name, flags, *options), waits)

    def _refuse_in_callback(self, action: str) -> None:
        if getattr(self._callbacks, "depth", 0):  # the callback would wait for its own call
            raise invalid(f"a callback can't {action} the database that its call works on")

    def close(self) -> None:
        if self._handle and not sys.is_finalizing():  # gevent's thread-locals are gone by then, and so are all callbacks
            self._refuse_in_callback("close")
        super().close()

    def _payload(self, request: Request) -> Stream:
        with document(request) as given:
            return Stream(new_handle(c.db_plugin_stream_open, self._live(), b"objects", b"open", given), False, self)

    def upload(self) -> Stream:
        """Begins a payload without a name."""
        waits = self._waits(self._upload_handle())
        return Stream(waits.handle(c.db_plugin_stream_open, b"objects", b"upload", 0), True, self, waits)

    def put(self, data: Bytes) -> Report:
        """Publishes bytes as one payload without a name."""
        with self.upload() as upload:
            upload.write(data)
            return upload.finish()

    def _write_at_path(self, function: Callable[..., int], path: Path, *arguments: object) -> Any:
        with tree_path(path) as name:
            return self._write(self._writable(), function, name, *arguments)

    def transaction(self, *, exclusive: bool = False, timeout: float | None = None, message: str = "") -> Transaction:
        """Begins edits that become one revision. Make them on the result: with db.transaction() as tx.

        An exclusive one waits for its turn, as SQLite's BEGIN IMMEDIATE does. All other writers of this machine then
        wait until it ends, so it meets no conflict from them. Its caller's own writes outside it raise ValueError,
        except put and upload. It raises TimeoutError if it has waited for timeout seconds, or else for write_timeout.

        The message describes the commit in the log.
        """
        transaction = self._new_transaction(exclusive, timeout, message)
        transaction._waits.skips_jobs = may_block(self._opening.write_timeout)
        return transaction._begin_in_turn(timeout) if exclusive else transaction._begin()

    def atomically(self, function: Callable[[Transaction], _T], *, timeout: float | None = None, message: str = "") -> _T:
        """Calls a function with a transaction, commits that, and returns what the function did.

        If another writer has changed what the transaction read, it waits for its turn and calls the function again.
        So that must have no other effect than its edits. After timeout seconds it raises the last
        conflict. The timeout also ends a wait, as write_timeout does. Without one, it tries for 30 seconds.
        A stream that one try has read is used up in the next. So store an upload first, with put or upload, and only name it here.
        Inside another transaction of this database it raises ValueError, since it would commit by itself.
        """
        self._writable()
        return atomically(self, function, seconds(timeout, "timeout"), message)

    def track_commits(self) -> ContextManager[list[int]]:
        """Collects the revisions that this thread or task makes in this database: with db.track_commits() as commits.

        Each write, closed file and transaction adds one, which undo takes. A write that changes nothing adds none.
        """
        return track(self)

    def _entered_transactions(self) -> list[Transaction]:
        inside = [one for one in entered.get() if one._database is self and one._handle and not one._is_ending]
        return inside and not_inherited(inside)

    def _writable(self) -> int:
        """Returns the handle for a write. Raises inside the with statement of a transaction, where the write would
        look like one of its edits.
        """
        self._before_write()
        if self._entered_transactions():
            raise invalid(_OUTSIDE_TRANSACTION)
        return self._upload_handle()

    def _writable_with_warning(self, stacklevel: int = 3) -> int:
        """Returns the handle for a write that release 0.5 allowed inside a transaction's with statement.

        There it only warns. Inside atomically it raises, since each retry would repeat the write.
        """
        self._before_write()
        inside = self._entered_transactions()
        if any(one._is_retried for one in inside):
            raise invalid(_OUTSIDE_TRANSACTION)
        if inside:
            warnings.warn("this write is no part of the open transaction, and stays if that fails", stacklevel=stacklevel)
        return self._upload_handle()

    def write_bytes(
        self, path: Path, data: Bytes,
        *, expected_revision: int = 0, expected_entity: int = 0, exclusive: bool = False, attributes: NewAttributes = None,
    ) -> Node:
        """Stores a file, with missing directories, in one commit.

        Each member of attributes replaces the file's attribute of that name, and None removes it. The others stay.
        """
        whole, flags, options = as_bytes(data), EXCLUSIVE if exclusive else 0, write_options(expected_revision, expected_entity, attributes)
        with tree_path(path) as name:
            if len(whole) > PIECE:
                return cast(Node, self._write_in_pieces(name, whole, flags, options))
            handle = self._writable()
            written = _write_if_free(handle, name, whole, flags, options) if may_block(self._opening.write_timeout) else None
            return written or cast(Node, self._write(handle, c.db_write_file_with_attributes, name, whole, len(whole), flags, *options))

    def write_text(
        self, path: Path, data: str, encoding: str | None = None, errors: str | None = None,
        *, expected_revision: int = 0, expected_entity: int = 0, exclusive: bool = False, attributes: NewAttributes = None,
    ) -> Node:
        encoded = str.encode(data, encoding or "utf-8", errors or "strict")
        return self.write_bytes(
            path, encoded, expected_revision=expected_revision, expected_entity=expected_entity, exclusive=exclusive, **with_attributes(attributes),
        )

    def mkdir(self, path: Path, *, parents: bool = False, exist_ok: bool = False) -> Node:
        return cast(Node, self._write_at_path(c.db_make_directory, path, (RECURSIVE if parents else 0) | (0 if exist_ok else EXCLUSIVE)))

    def makedirs(self, path: Path, *, exist_ok: bool = False) -> Node:
        return self.mkdir(path, parents=True, exist_ok=exist_ok)

    def rename(self, source: Path, target: Path, *, expected_revision: int = 0, exclusive: bool = False) -> Node:
        """Moves a node as os.replace does."""
        own.note_removal(source)
        with tree_path(target) as name:
            return cast(Node, self._write_at_path(c.db_move_if, source, name, EXCLUSIVE if exclusive else 0, expected(expected_revision)))

    def _remove(self, path: Path, flags: int, expects: Conditions) -> None:
        self._write_at_path(c.db_remove_if_entity, path, flags, *expects)
        own.note_removal(path)

    def remove(self, path: Path, *, expected_revision: int = 0, expected_entity: int = 0) -> None:
        """Removes a file. History keeps it."""
        self._remove(path, 0, conditions(expected_revision, expected_entity))

    def rmdir(self, path: Path, *, expected_revision: int = 0, expected_entity: int = 0) -> None:
        self._remove(path, DIRECTORY, conditions(expected_revision, expected_entity))

    def rmtree(self, path: Path, *, expected_revision: int = 0, expected_entity: int = 0) -> None:
        """Removes a directory and all that is in it, in one commit."""
        self._remove(path, DIRECTORY | RECURSIVE, conditions(expected_revision, expected_entity))

    def patch(self, path: Place, patch: Mapping[str, Any] | str, expected_revision: int = 0) -> Attributes:
        """Changes a node's attributes by a merge patch (RFC 7396) in one commit, and returns them all.

        None removes a member, dictionaries merge, and anything else replaces. A str is DUST.
        With an expected_revision, the patch is refused unless the node still has that revision.
        """
        with patch_document(patch) as given:
            if is_path(path):
                return cast(Attributes, self._write_at_path(c.db_patch_path, cast(Path, path), given, expected(expected_revision)))
            return cast(Attributes, self._write(self._writable(), c.db_patch, self._entity(path), given, expected(expected_revision)))

    def history(self, path: Path) -> list[Version]:
        """Returns the versions that a path had, the oldest first. as_of(version["since"]) shows one."""
        with tree_path(path) as name:
            return cast("list[Version]", done(c.db_history(self._live(), name)))

    def copy(self, source: Path, target: Path, *, at: Revision | Snapshot | None = None, exclusive: bool = False) -> Node:
        """Copies a file or directory with its attributes, and makes missing directories. No content is read or stored.

        at is the revision or snapshot that has the original. Files that are at the copy's paths are overwritten,
        and others stay. As in a write, they keep those of a program's attributes that the original lacks.
        exclusive requires that the target is free.

        If a file and a directory are in each other's way, it commits the rest and then raises an Error with the code
        other_kind. A transaction's copy makes all of its changes or none.
        """
        with tree_path(source) as name:
            handle = self._wait_for_transactions(self._writable())
            with self._snapshot_handle(at) as originals:
                return cast(Node, self._call_untimed(handle, c.db_copy, name, text(os.fspath(target), "target"), originals, EXCLUSIVE if exclusive else 0))

    def restore(self, path: Path, at: Revision | Snapshot, *, exact: bool = False, keep_attributes: bool = False) -> Restored:
        """Gives a file or directory the content and attributes that it had at a revision, as a new commit.

        Attributes that were added since then are removed, unless keep_attributes is true.
        What was added to a directory since then stays, unless exact is true. Without exact, a file and a directory may be
        in each other's way. It then commits the rest, and raises an Error with the code other_kind.
        """
        with tree_path(path) as name:
            handle = self._wait_for_transactions(self._writable())
            with self._snapshot_handle(at) as then:
                return cast(Restored, self._call_untimed(handle, c.db_restore, name, then, restore_flags(exact, keep_attributes)))

    def diff(self, before: Revision | Snapshot, after: Revision | Snapshot | None = None, *, path: Path = "/") -> list[Difference]:
        """Returns what differs at and beneath a path between two revisions, in the order of the paths. after is by default the latest."""
        with tree_path(path) as name, self._snapshot_handle(before) as older, self._snapshot_handle(after) as newer:
            return cast("list[Difference]", self._call_untimed(self._live(), c.db_diff, name, older, newer))

    def log(self, path: Path = "/", *, before: int | None = None, limit: int | None = None) -> Iterator[LogEntry]:
        """Yields what has changed a path or anything beneath it, the newest first. An entry is a commit, or all commits of a command.

        It begins before the revision before, and ends after limit entries.
        """
        pages = LogPages(before, limit)
        while pages.size:
            with tree_path(path) as name:
                page = pages.take(self._call_untimed(self._live(), c.db_log, name, pages.before, pages.size))
            yield from page

    def undo(self, revision: int | str, *, path: Path = "/") -> Outcome:
        """Takes back, by a new commit, what an entry of the log did at and beneath a path, and returns what it changed. Later work stays.

        revision is a number, or "latest" for the newest entry of log(path). A tag or a time is refused: restore goes back to those.
        It raises an Error with the code changed_since if a later commit has changed the same thing, or with nothing_to_undo.
        Nothing has changed then, and the error's report["conflicts"] has all paths. After the code partly_undone, call it again.
        """
        with tree_path(path) as name:
            handle = self._wait_for_transactions(self._writable())
            return cast(Outcome, self._call_untimed(handle, c.db_take_back, name, revision_text(revision)))

    def branch(self, source: Path, target: Path, *, tag: str) -> int:
        """Copies a directory, tags that commit for a later merge, and returns its revision. No content is read or stored.

        It raises FileExistsError if the target or the tag exists. rmtree and remove_tag discard the branch.
        """
        with tree_path(source) as name:
            handle = self._wait_for_transactions(self._writable())
            return cast(int, self._call_untimed(handle, c.db_branch, name, text(os.fspath(target), "target"), text(tag, "tag")))

    def merge(
        self, source: Path, target: Path, *, since: Revision | Snapshot, at: Revision | Snapshot | None = None, skip: Iterable[Path] = (),
        message: str = "",
    ) -> Merged:
        """Does to the directory target what was done to source from since to at, in one commit. Returns what it changed.

        since is the tag of branch, and at is by default the latest revision. skip has relative paths to leave out.
        If both sides have changed the same thing, nothing changes, and it raises an Error with the code changed_since.
        Its report["conflicts"] has all relative paths, and report["details"] says what each side did.
        To merge later work of the same branch, first move the tag to the result's "at".
        """
        with tree_path(source) as name:
            handle = self._wait_for_transactions(self._writable())
            return cast(Merged, self._call_untimed(handle, c.db_merge, name, *self._merge_arguments(target, since, at, skip, message)))

    def changes(self, after: Revision, path: Path = "/", *, timeout: float | None = None) -> News:
        """Waits until any process has changed something at or beneath a path, after a revision.

        Pass the result's "revision" to the next call. After timeout seconds its "commits" are empty.
        An Error with the code forgotten says that changes were missed, since their revisions are gone.
        """
        limit = seconds(timeout, "timeout")
        wait = -1 if limit is None else milliseconds(limit)
        with tree_path(path) as name:
            return cast(News, self._call_untimed(self._live(), c.db_changes, name, self._revision(after), wait))

    def forget(
        self, *, keep_last: int = 0, keep_hourly: int = 0, keep_daily: int = 0, keep_weekly: int = 0,
        keep_monthly: int = 0, keep_yearly: int = 0, keep_within: timedelta | str | None = None,
        unnamed: bool = False, dry_run: bool = False, end_series: str | Sequence[str] | None = None,
    ) -> Report:
        """Drops for good the revisions that no rule keeps; see stardust_db_forget in stardust.h.

        end_series has the ids of series to end first. The report lists the series.
        """
        options = _without_none(
            keepLast=keep_last, keepHourly=keep_hourly, keepDaily=keep_daily, keepWeekly=keep_weekly,
            keepMonthly=keep_monthly, keepYearly=keep_yearly, keepWithin=_duration(keep_within),
            unnamed=unnamed, dryRun=dry_run, endSeries=[end_series] if isinstance(end_series, str) else end_series,
        )
        with document(options) as given:
            handle = self._upload_handle() if dry_run else self._wait_for_transactions(self._writer())
            return cast(Report, self._call_untimed(handle, c.db_forget, given))

    def set_retention(
        self, *, keep_last: int = 0, keep_hourly: int = 0, keep_daily: int = 0, keep_weekly: int = 0,
        keep_monthly: int = 0, keep_yearly: int = 0, keep_within: timedelta | str | None = None, unnamed: bool = False,
    ) -> None:
        """Stores the rules of forget as the policy that maintain applies. Storing the same one again makes no commit.

        Without keep_within, maintain also keeps every state of the last day.
        """
        policy = _without_none(
            keepLast=keep_last, keepHourly=keep_hourly, keepDaily=keep_daily, keepWeekly=keep_weekly,
            keepMonthly=keep_monthly, keepYearly=keep_yearly, keepWithin=_duration(keep_within), unnamed=unnamed,
        )
        with document(policy) as given:
            self._write(self._writable(), c.db_set_retention, given)

    def retention(self) -> Report | None:
        """Returns the stored policy, such as {"keepWithin": "30d"}, or None."""
        return cast("Report | None", done(c.db_retention(self._live())))

    def remove_retention(self) -> None:
        """Removes the stored policy, if there is one."""
        self._write(self._writable(), c.db_remove_retention)

    def erase(self, path: Path, *, missing_ok: bool = False, dry_run: bool = False, compact: bool = True) -> Erased:
        """Removes a file or directory from every revision, and its bytes from the database's file.

        The path is literal. The result's "stays" says what is left, and why. With missing_ok, a path that no
        revision has raises nothing, and what an expiry or an earlier erase has left is still erased.
        For many erases in a row, pass compact=False, and call compact() once after them.
        """
        options = {"ifExists": missing_ok, "dryRun": dry_run, "noCompact": not compact}
        with tree_path(path) as name, document(options) as given:
            handle = self._live() if dry_run else self._wait_for_transactions(self._writable())
            return cast(Erased, self._call_untimed(handle, c.db_erase, name, given))

    def compact(self) -> Report:
        """Gives free space back to the file system."""
        return cast(Report, self._call_untimed(self._wait_for_transactions(self._writer()), c.db_compact))

    def keys(self) -> list[Key]:
        """Returns the keys that open the file; a plain one has none."""
        return cast("list[Key]", done(c.db_keys(self._live())))

    def add_passphrase(self, passphrase: str, label: str = "") -> Key:
        return cast(Key, done(c.db_add_passphrase(self._writer(), text(passphrase, "passphrase"), text(label, "label"))))

    def add_recipient(self, recipient: str) -> Key:
        return cast(Key, done(c.db_add_recipient(self._writer(), text(recipient, "recipient"))))

    def remove_key(self, number: int) -> None:
        done(c.db_remove_key(self._writer(), integer(number, "number", 32)))

    def info(self) -> Report:
        return cast(Report, done(c.db_info(self._live())))

    def hold_writes(self, cancel: Cancel | None = None) -> Hold:
        """Refuses all writes until it is closed: use it in a with statement."""
        return Hold(self._writer(), cancel._handle if cancel else 0)

    def snapshot(self) -> Snapshot:
        if self._reads_by_snapshot:
            return self.as_of("latest")
        return Snapshot(new_handle(c.db_snapshot, self._live()), self)

    def as_of(self, revision: Revision) -> Snapshot:
        """Returns the tree at a revision: a number, "latest", a tag, or a time for the last commit by then.

        A time is a datetime, a date or text such as "2 days ago". Without a zone it is local.
        """
        name = name_of(revision)
        if self._has_bucket and not isinstance(name, int):
            with Waits(self._live(), None) as waits:
                return Snapshot(waits.begin(c.db_as_of_name, name, None, undo=c.snapshot_release), self)
        return Snapshot(new_handle(c.db_as_of if isinstance(name, int) else c.db_as_of_name, self._live(), name), self)

    def _revision(self, revision: Revision) -> int:
        name = name_of(revision)
        return name if isinstance(name, int) else number(c.db_find_revision, self._live(), name)

    def set_tag(self, name: str, revision: Revision = "latest") -> None:
        """Names a revision, which forget then keeps. A tag that exists is moved."""
        handle = self._writable_with_warning()
        with self.as_of(revision) as kept:  # the snapshot pins the revision until the tag does
            self._write(handle, c.db_set_tag, text(name, "name"), kept.revision())

    def remove_tag(self, name: str) -> None:
        self._write(self._writable_with_warning(), c.db_remove_tag, text(name, "name"))

    def tags(self) -> list[Tag]:
        """Returns the tags in the order of their names."""
        return cast("list[Tag]", done(c.db_tags(self._live())))

    def backup(self, path: Path, progress: OnProgress = None, cancel: Cancel | None = None) -> None:
        """Copies the database to a new file, while others read and write."""
        arguments = self._live(), local_path(path)
        self._watch(progress, None, cancel).run(c.db_backup, *arguments)

    def check(self, progress: OnProgress = None, problem: OnProblem = None, cancel: Cancel | None = None) -> Report:
        """Verifies the whole file. Damage is in the report, and raises nothing."""
        self._refuse_in_callback("check")
        handle = self._live()
        return cast(Report, self._watch(progress, problem, cancel).run(c.db_check, handle))

    def import_(
        self, path: Path, into: Place = 0, options: Request = None,
        progress: OnProgress = None, problem: OnProblem = None, cancel: Cancel | None = None,
    ) -> Report:
        """Copies a directory of the operating system into one of the database.

        That is given by its entity, or by its path, which is made if it is missing. The default is the root.
        """
        source = local_path(path)
        watch = self._watch(progress, problem, cancel)
        with document(options) as given, Bound(self._wait_for_transactions(self._writable_with_warning())) as bound:
            if is_path(into):
                report = watch.run(c.db_import_path, bound._handle, source, text(os.fspath(cast(Path, into)), "into"), given)
            else:
                report = watch.run(c.db_import, bound._handle, source, integer(cast(int, into), "into"), given)
        return cast(Report, bound.with_commit(report))


class LogPages:
    """The arguments of the calls of stardust_db_log that read a log. Each call asks for more than the last."""

    def __init__(self, before: int | None, limit: int | None) -> None:
        self._left = _checked_limit(limit)
        self.before = integer(before or 0, "before")
        self.size = min(self._left, 32)  # the size of the next page; 0 after the last

    def take(self, page: list[LogEntry]) -> list[LogEntry]:
        self._left -= len(page)
        self.size = min(self._left, 4 * self.size, 2048) if len(page) == self.size else 0
        self.before = page[-1]["revision"] if page else 0
        return page


def restore_flags(exact: bool, keep_attributes: bool) -> int:
    return (EXACT if exact else 0) | (KEEP_ATTRIBUTES if keep_attributes else 0)


def revision_text(revision: Revision) -> bytes:
    """Returns a revision's name or number as a C string."""
    name = name_of(revision)
    return b"%d" % name if isinstance(name, int) else name


def _without_none(**members: object) -> dict[str, object]:
    return {name: value for name, value in members.items() if value is not None}


def _duration(length: timedelta | str | None) -> str | None:
    return f"{length // timedelta(microseconds=1)}us" if isinstance(length, timedelta) else length
