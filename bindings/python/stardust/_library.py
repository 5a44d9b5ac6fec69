"""The functions and structures of stardust.h, by ctypes."""

from __future__ import annotations

import ctypes
import os
import platform
import shutil
import sys
import threading
from collections.abc import Callable
from ctypes import POINTER, c_char_p, c_int, c_int32, c_int64, c_size_t, c_uint32, c_uint64, c_void_p
from typing import Any

DUST, JSON = 0, 1
EXCLUSIVE, APPEND, RECURSIVE, DIRECTORY, SHARED, IF_EXISTS, BACKGROUND, NAMES, EXACT = 1, 2, 4, 8, 16, 32, 64, 256, 512
FORCE = 4096
IF_FREE = 1024
_RTLD_DI_LINKMAP, _MFD_CLOEXEC = 2, 1
_NAME = {"win32": "stardust.dll", "darwin": "libstardust.2.dylib"}.get(sys.platform, "libstardust.so.2")


class CError(ctypes.Structure):
    _fields_ = [("status", c_int32), ("code", c_char_p), ("operation", c_char_p), ("message", c_char_p)]


class CVersion(ctypes.Structure):
    _fields_ = [("size", c_int64), ("revision", c_int64)]


class CListing(ctypes.Structure):
    _fields_ = [("count", c_size_t), ("size", c_size_t)]


class Progress(ctypes.Structure):
    """How far a long call has come. What does not apply is 0.

    Attributes:
        directories: The directories that an import or export has made or found.
        files: The files that an import, export or prefetch has finished.
        chunks: The pieces of content that a check or backup has verified.
        total_chunks: The pieces that it must verify.
        bytes: The bytes that were read or written so far.
        total_bytes: The bytes that a check, backup or prefetch must read.
    """

    _fields_ = [(name, c_int64) for name in ("directories", "files", "chunks", "total_chunks", "bytes", "total_bytes")]


ProgressFunction = ctypes.CFUNCTYPE(c_int, c_void_p, POINTER(Progress))
ProblemFunction = ctypes.CFUNCTYPE(c_int, c_void_p, c_char_p, c_int, POINTER(CError))


class CWatch(ctypes.Structure):
    _fields_ = [("progress", ProgressFunction), ("problem", ProblemFunction), ("context", c_void_p), ("cancel", c_uint64)]


def _prototypes() -> dict[str, list[Any]]:
    """Returns what each function returns, followed by what it takes."""
    handle = result = c_uint64
    status, text, flags = c_int32, c_char_p, c_uint32
    out, watch = POINTER(handle), POINTER(CWatch)
    return {
        "abi_version": [c_uint32],
        "live_handles": [c_uint64],
        "result_error": [status, result, POINTER(CError)],
        "result_take_document": [handle, result],
        "result_release": [status, result],
        "result_wait": [c_int, out, c_int64],
        "document_parse": [result, text, c_size_t, c_int32, out],
        "document_text": [result, handle, c_int32, POINTER(c_void_p), POINTER(c_size_t)],
        "document_release": [status, handle],
        "db_open": [result, text, handle, out],
        "db_open_until": [result, text, handle, handle, out],
        "db_bind": [result, handle, handle, flags, out],
        "jobs_wait": [c_uint64, c_uint64, c_int64],
        "jobs_ended": [handle, c_uint64],
        "db_catch_up": [result, handle],
        "db_hurry": [status, handle],
        "db_is_guest": [c_int, handle],
        "db_downloads": [c_int, handle],
        "db_is_live": [c_int, handle],
        "db_is_consistent": [c_int, handle],
        "db_close": [result, handle],
        "db_call": [result, handle, text, text, handle, out],
        "db_plugin_call": [result, handle, text, text, handle],
        "db_plugin_stream_open": [result, handle, text, text, handle, out],
        "db_info": [result, handle],
        "db_hold_writes": [result, handle, handle, out],
        "hold_release": [status, handle],
        "db_backup": [result, handle, text, watch],
        "db_check": [result, handle, watch],
        "db_import": [result, handle, text, c_int64, handle, watch],
        "db_import_path": [result, handle, text, text, handle, watch],
        "stat": [result, handle, text, flags, c_void_p],
        "readlink": [result, handle, text],
        "list": [result, handle, text, text, c_size_t, flags, c_void_p, c_size_t, c_void_p],
        "db_open_file": [result, handle, text, out],
        "db_read_file": [result, handle, text, c_void_p, c_size_t, c_void_p],
        "db_read_and_keep": [result, handle, text, c_void_p, c_size_t, c_void_p, out],
        "db_create_file_with_attributes": [result, handle, text, flags, c_int64, c_int64, text, out],
        "db_write_file_with_attributes": [result, handle, text, c_void_p, c_size_t, flags, c_int64, c_int64, text],
        "db_write_file_if_free": [result, handle, text, c_void_p, c_size_t, flags, c_int64, c_int64, text, c_void_p],
        "db_make_directory": [result, handle, text, flags],
        "db_move_if": [result, handle, text, text, flags, c_int64],
        "db_remove_if_entity": [result, handle, text, flags, c_int64, c_int64],
        "db_batch": [result, handle, handle, out],
        "db_batch_exclusive": [result, handle, handle, c_int64, out],
        "batch_write_file_if_entity": [result, handle, text, c_void_p, c_size_t, flags, c_int64, c_int64],
        "batch_write_file_with_attributes": [result, handle, text, c_void_p, c_size_t, flags, c_int64, c_int64, text],
        "batch_create_file_with_attributes": [result, handle, text, flags, c_int64, c_int64, text, out],
        "batch_write_published_with_attributes": [result, handle, text, text, flags, c_int64, c_int64, text],
        "batch_copy": [result, handle, text, text, handle, flags],
        "batch_set_message": [result, handle, text],
        "batch_make_directory": [result, handle, text, flags],
        "batch_move": [result, handle, text, text, flags, c_int64],
        "batch_remove_if_entity": [result, handle, text, flags, c_int64, c_int64],
        "batch_patch": [result, handle, text, handle, c_int64],
        "batch_require": [result, handle, text, c_int64],
        "batch_require_free": [result, handle, text],
        "batch_attributes": [result, handle, text],
        "batch_glob": [result, handle, text],
        "batch_peek": [result, handle, text, c_void_p, out],
        "batch_refresh": [result, handle],
        "batch_open_file": [result, handle, text, out],
        "batch_read_file": [result, handle, text, c_void_p, c_size_t, c_void_p],
        "batch_commit": [result, handle, POINTER(c_int64)],
        "batch_release": [status, handle],
        "db_attributes": [result, handle, c_int64],
        "db_path_attributes": [result, handle, text],
        "db_patch": [result, handle, c_int64, handle, c_int64],
        "db_patch_path": [result, handle, text, handle, c_int64],
        "db_find_revision": [result, handle, text, POINTER(c_int64)],
        "db_set_tag": [result, handle, text, c_int64],
        "db_remove_tag": [result, handle, text],
        "db_tags": [result, handle],
        "count": [result, handle, text, text, text, flags, handle, POINTER(c_int64)],
        "facets": [result, handle, text, text, text, text, flags, handle],
        "find": [result, handle, text, text, text, out],
        "search_next": [result, handle, POINTER(text), POINTER(c_int)],
        "search_release": [status, handle],
        "db_copy": [result, handle, text, text, handle, flags, handle],
        "db_restore": [result, handle, text, handle, flags, handle],
        "db_diff": [result, handle, text, handle, handle, handle],
        "db_log": [result, handle, text, c_int64, c_size_t, handle],
        "db_last_commit": [c_int64, handle],
        "db_branch": [result, handle, text, text, text, handle],
        "db_merge": [result, handle, text, text, text, handle],
        "batch_merge": [result, handle, text, text, text],
        "batch_branch": [result, handle, text, text, text],
        "db_branches": [result, handle, handle],
        "batch_branches": [result, handle],
        "db_delete_branch": [result, handle, text, flags, handle],
        "batch_delete_branch": [result, handle, text, flags],
        "db_take_back": [result, handle, text, text, handle],
        "db_take_back_dry_run": [result, handle, text, text, handle],
        "db_history": [result, handle, text],
        "db_forget": [result, handle, handle, handle],
        "db_set_retention": [result, handle, handle],
        "db_retention": [result, handle],
        "db_remove_retention": [result, handle],
        "db_erase": [result, handle, text, handle, handle],
        "db_changes": [result, handle, text, c_int64, c_int64, handle],
        "db_take_log": [result, handle],
        "db_compact": [result, handle, handle],
        "db_keys": [result, handle],
        "db_add_passphrase": [result, handle, text, text],
        "db_add_recipient": [result, handle, text],
        "db_remove_key": [result, handle, c_int32],
        "db_as_of": [result, handle, c_int64, out],
        "db_as_of_name": [result, handle, text, out],
        "db_snapshot": [result, handle, out],
        "snapshot_revision": [result, handle, POINTER(c_int64)],
        "snapshot_cursor": [result, handle, POINTER(c_int64)],
        "snapshot_prefetch": [result, handle, handle, POINTER(c_int64)],
        "snapshot_prefetch_all": [result, handle, handle, watch],
        "snapshot_call": [result, handle, text, text, handle, out],
        "snapshot_export": [result, handle, c_int64, text, handle, watch],
        "snapshot_resolve": [result, handle, text, POINTER(c_int64)],
        "snapshot_attributes": [result, handle, c_int64],
        "snapshot_path_attributes": [result, handle, text],
        "snapshot_open_file": [result, handle, text, out],
        "snapshot_read_file": [result, handle, text, c_void_p, c_size_t, c_void_p],
        "snapshot_release": [status, handle],
        "stream_write": [result, handle, c_void_p, c_size_t],
        "stream_write_at": [result, handle, c_void_p, c_size_t, c_int64],
        "stream_verify_digests": [result, handle],
        "stream_truncate": [result, handle, c_int64],
        "stream_finish": [result, handle],
        "stream_read": [result, handle, c_void_p, c_size_t, POINTER(c_size_t)],
        "stream_read_at": [result, handle, c_void_p, c_size_t, c_int64, POINTER(c_size_t)],
        "stream_seek": [result, handle, c_int64, c_int32, POINTER(c_int64)],
        "stream_size": [result, handle, POINTER(c_int64)],
        "stream_close": [status, handle],
        "cancel_new": [handle],
        "cancel_now": [status, handle],
        "cancel_release": [status, handle],
    }


def _open_library() -> ctypes.CDLL:
    """Loads the library that STARDUST_LIBRARY names, else the wheel's, else the system's."""
    bundled = os.path.join(os.path.dirname(os.path.abspath(__file__)), _NAME)
    try:
        return ctypes.CDLL(os.environ.get("STARDUST_LIBRARY") or (bundled if os.path.exists(bundled) else _NAME))
    except OSError as error:
        if sys.platform == "linux" and platform.libc_ver()[0] != "glibc":
            raise OSError(f"{error}; musl, as on Alpine, cannot load a library written in Go: use an image with glibc") from error
        raise


def _file_of(library: ctypes.CDLL) -> str | None:
    """Returns the file that a library was loaded from, where a forked child can load a copy of it."""
    if sys.platform != "linux":
        return None
    link_map = POINTER(c_char_p)()  # the second member of struct link_map is the file's name
    loader = ctypes.CDLL(None)
    if not hasattr(loader, "dlinfo") or loader.dlinfo(c_void_p(library._handle), _RTLD_DI_LINKMAP, ctypes.byref(link_map)):
        return None
    return os.path.abspath(os.fsdecode(link_map[1]))


def _open_copy(file: str | None, forks: int) -> ctypes.CDLL:
    """Loads the library again, since its threads do not survive a fork. docs/design/decisions/c-library.md says why
    that is sound.
    """
    refusal = "stardust was used before fork(), and its threads are gone: start workers by 'spawn'"
    create = file and getattr(ctypes.CDLL(None, use_errno=True), "memfd_create", None)  # some builds of Python lack os.memfd_create
    if not file or not create:
        raise RuntimeError(refusal)
    try:
        descriptor = create(b"libstardust", _MFD_CLOEXEC)
        if descriptor < 0:
            raise OSError(ctypes.get_errno(), os.strerror(ctypes.get_errno()))
        with open(descriptor, "wb") as copy, open(file, "rb") as source:
            shutil.copyfileobj(source, copy, 1 << 20)
            copy.flush()
            # Each generation needs its own path: for a name that it knows, the loader would return the ancestor's
            # copy.
            return ctypes.CDLL(f"/proc/self/fd/{'./' * forks}{copy.fileno()}")
    except OSError as error:
        raise RuntimeError(f"{refusal} (a copy of the library could not be loaded: {error})") from error


def _functions(library: ctypes.CDLL) -> dict[str, Any]:
    version = library.stardust_abi_version()
    if not 2001 <= version < 3000:
        raise ImportError(f"libstardust has the interface {version}; this package needs 2001 to 2999")
    functions = {}
    for name, (returns, *takes) in _prototypes().items():
        function = functions[name] = getattr(library, "stardust_" + name)
        function.restype, function.argtypes = returns, takes
    return functions


def after_fork(reset: Callable[[], None]) -> None:
    """Registers a function to be called in each forked child."""
    if sys.platform != "win32":
        os.register_at_fork(after_in_child=reset)


class _Library:
    """Loads the library at the first call, and again at the first call of a forked child."""

    def __init__(self) -> None:
        self.forks = 0  # the number of forks between the program's first process and this one
        self._loaded_in: int | None = None  # the value of forks in the process that first loaded the library
        self._file: str | None = None
        self._loading = threading.RLock()
        if sys.platform != "win32":  # no child gets a library that is half loaded
            os.register_at_fork(before=self._loading.acquire, after_in_parent=self._loading.release, after_in_child=self._reset_after_fork)

    def __getattr__(self, name: str) -> Any:
        if name not in _prototypes():
            raise AttributeError(name)
        with self._loading:
            if name not in vars(self):
                vars(self).update(_functions(self._open()))
        return vars(self)[name]

    def _open(self) -> ctypes.CDLL:
        if self._loaded_in not in (None, self.forks):
            return _open_copy(self._file, self.forks)
        library = _open_library()
        self._file = _file_of(library)
        self._loaded_in = self.forks
        return library

    def _reset_after_fork(self) -> None:
        for name in vars(self).keys() - {"forks", "_loaded_in", "_file", "_loading"}:
            delattr(self, name)
        self.forks += 1
        self._loading.release()


c = _Library()


def abi_version() -> int:
    """Returns the version of the C library's interface."""
    return int(c.abi_version())


def live_handles() -> int:
    """Returns how many handles of the C library are open, for tests that look for leaks."""
    return int(c.live_handles())
