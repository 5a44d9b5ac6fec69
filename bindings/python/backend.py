"""Builds the wheel for pip (PEP 517), with nothing to download.

The wheel has the C library that STARDUST_LIBRARY names, else a new one, for this machine.
It runs only Go, which needs a C compiler.
"""

from __future__ import annotations

import base64
import email
import hashlib
import os
import re
import shutil
import subprocess
import sys
import sysconfig
import tempfile
import zipfile
from pathlib import Path

HERE = Path(__file__).resolve().parent
ROOT = HERE.parent.parent
LIBRARY = {"win32": "stardust.dll", "darwin": "libstardust.1.dylib"}.get(sys.platform, "libstardust.so.1")
# The linker's flags are those of "make shared", which Windows users need not have.
LINK = {"win32": "-w", "darwin": f"-w -extldflags=-Wl,-install_name,@rpath/{LIBRARY}"}.get(
    sys.platform, f"-w -extldflags=-Wl,-soname,{LIBRARY}"
)
ENTRY_POINTS = "[fsspec.specs]\nstardust = stardust.fsspec:StardustFileSystem\n"
OLDEST_GLIBC = (2, 17)  # the first for which pip knows tags of every architecture


class UnsupportedOperation(Exception):
    """Tells a frontend to build the wheel straight from the source tree."""


def build_sdist(sdist_directory: str, config_settings: object = None) -> str:
    raise UnsupportedOperation("the library needs the whole repository: build a wheel")


def build_wheel(wheel_directory: str, config_settings: object = None, metadata_directory: str | None = None) -> str:
    version = _version()
    library = _library()
    metadata = (HERE / "METADATA").read_bytes() + f"Version: {version}\n".encode()
    name = f"{email.message_from_bytes(metadata)['Name']}-{version}"
    tag = "py3-none-" + _platform(library)
    info = f"{name}.dist-info"

    sources = [*sorted(HERE.glob("stardust/*.py")), HERE / "stardust" / "py.typed"]
    files = {f"stardust/{source.name}": source.read_bytes() for source in sources}
    files[f"stardust/{LIBRARY}"] = library
    files[f"{info}/entry_points.txt"] = ENTRY_POINTS.encode()
    files[f"{info}/LICENSE"] = (ROOT / "LICENSE").read_bytes()
    files[f"{info}/METADATA"] = metadata
    files[f"{info}/WHEEL"] = f"Wheel-Version: 1.0\nGenerator: stardust\nRoot-Is-Purelib: false\nTag: {tag}\n".encode()
    record = "".join(f"{path},sha256={_digest(data)},{len(data)}\n" for path, data in files.items())
    files[f"{info}/RECORD"] = f"{record}{info}/RECORD,,\n".encode()

    wheel = f"{name}-{tag}.whl"
    with zipfile.ZipFile(Path(wheel_directory, wheel), "w") as archive:
        for path, data in files.items():
            entry = zipfile.ZipInfo(path)  # its time is fixed, so that equal input gives equal bytes
            entry.external_attr = 0o100644 << 16
            archive.writestr(entry, data, zipfile.ZIP_DEFLATED)
    return wheel


def _version() -> str:
    source = (ROOT / "internal" / "release" / "version.go").read_text(encoding="utf-8")
    return source.split('const Version = "')[1].split('"')[0]


def _platform(library: bytes) -> str:
    """Returns the platform's tag, with the newest glibc whose symbols the library uses (PEP 600)."""
    platform = re.sub(r"[-.]", "_", sysconfig.get_platform())
    needed = [(int(major), int(minor)) for major, minor in re.findall(rb"\0GLIBC_(\d+)\.(\d+)(?:\.\d+)?(?=\0)", library)]
    if b"\0GLIBC_ABI_DT_RELR\0" in library:  # the name of a feature, not of a version
        needed.append((2, 36))
    if not needed or not platform.startswith("linux_"):
        return platform
    major, minor = max(*needed, OLDEST_GLIBC)
    return platform.replace("linux", f"manylinux_{major}_{minor}", 1)


def _library() -> bytes:
    given = os.environ.get("STARDUST_LIBRARY")
    if given:
        return Path(given).read_bytes()
    go = shutil.which(os.environ.get("GO", "go"))
    if not go:
        raise RuntimeError("building the library needs Go and a C compiler: install them, or name a built library in STARDUST_LIBRARY")
    with tempfile.TemporaryDirectory() as build:
        library = Path(build, LIBRARY)
        command = [go, "build", "-buildmode=c-shared", f"-ldflags={LINK}", "-o", str(library), "./cmd/libstardust"]
        subprocess.run(command, cwd=ROOT, env={**os.environ, "CGO_ENABLED": "1"}, check=True)
        return library.read_bytes()


def _digest(data: bytes) -> str:
    return base64.urlsafe_b64encode(hashlib.sha256(data).digest()).rstrip(b"=").decode()
