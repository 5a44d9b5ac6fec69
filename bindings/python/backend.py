"""Builds the wheel and the source package for pip (PEP 517), with nothing to download.

The wheel has the C library that STARDUST_LIBRARY names, else a new one, for this machine.
It runs only Go, which needs a C compiler. The setting "platform" gives the tag of another machine's library.

The source package has no Go code. pip falls back on it where no wheel fits, and it then says why.
"""

from __future__ import annotations

import base64
import email
import gzip
import hashlib
import io
import os
import platform
import re
import shutil
import subprocess
import sys
import sysconfig
import tarfile
import tempfile
import zipfile
from pathlib import Path

HERE = Path(__file__).resolve().parent
IS_SDIST = (HERE / "PKG-INFO").exists()
ROOT = HERE if IS_SDIST else HERE.parent.parent
# The linker's flags are those of "make shared", which Windows users need not have.
LINK = {"win32": "-w", "darwin": "-w -extldflags=-Wl,-install_name,@rpath/libstardust.2.dylib"}.get(
    sys.platform, "-w -extldflags=-Wl,-soname,libstardust.so.2"
)
ENTRY_POINTS = "[fsspec.specs]\nstardust = stardust.fsspec:StardustFileSystem\n"
OLDEST_GLIBC = (2, 17)  # the first for which pip knows tags of every architecture


def build_sdist(sdist_directory: str, config_settings: object = None) -> str:
    name, metadata = _metadata()
    files = {**_sources(), "PKG-INFO": metadata}
    for source in HERE / "backend.py", HERE / "pyproject.toml", ROOT / "LICENSE":
        files[source.name] = source.read_bytes()

    sdist = f"{name}.tar.gz"
    tar = io.BytesIO()
    with tarfile.open(fileobj=tar, mode="w") as archive:
        for path, data in files.items():
            entry = tarfile.TarInfo(f"{name}/{path}")
            entry.size = len(data)
            archive.addfile(entry, io.BytesIO(data))
    Path(sdist_directory, sdist).write_bytes(gzip.compress(tar.getvalue(), mtime=0))
    return sdist


def build_wheel(wheel_directory: str, config_settings: dict[str, str] | None = None, metadata_directory: str | None = None) -> str:
    name, metadata = _metadata()
    library = _library()
    target = (config_settings or {}).get("platform") or _platform(library)
    tag = f"py3-none-{target}"
    info = f"{name}.dist-info"

    files = _sources()
    files[f"stardust/{_library_name(target)}"] = library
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


def _sources() -> dict[str, bytes]:
    sources = [*sorted(HERE.glob("stardust/**/*.py")), HERE / "stardust" / "py.typed"]
    return {source.relative_to(HERE).as_posix(): source.read_bytes() for source in sources}


def _metadata() -> tuple[str, bytes]:
    """Returns the package's name with its version, as file names have them, and its metadata."""
    if IS_SDIST:
        text = (HERE / "PKG-INFO").read_text(encoding="utf-8")
    else:
        text = (HERE / "METADATA").read_text(encoding="utf-8").replace("\n\n", f"\nVersion: {_version()}\n\n", 1)
    headers = email.message_from_string(text)
    return f"{headers['Name']}-{headers['Version']}", text.encode()


def _version() -> str:
    source = (ROOT / "internal" / "base" / "release" / "version.go").read_text(encoding="utf-8")
    return source.split('const Version = "')[1].split('"')[0]


def _platform(library: bytes) -> str:
    """Returns the platform's tag, with the newest glibc whose symbols the library uses (PEP 600)."""
    machine = re.sub(r"[-.]", "_", sysconfig.get_platform())
    needed = [(int(major), int(minor)) for major, minor in re.findall(rb"\0GLIBC_(\d+)\.(\d+)(?:\.\d+)?(?=\0)", library)]
    if b"\0GLIBC_ABI_DT_RELR\0" in library:  # the name of a feature, not of a version
        needed.append((2, 36))
    if not needed or not machine.startswith("linux_"):
        return machine
    major, minor = max(*needed, OLDEST_GLIBC)
    return machine.replace("linux", f"manylinux_{major}_{minor}", 1)


def _library_name(target: str) -> str:
    if target.startswith(("win", "mingw")):
        return "stardust.dll"
    return "libstardust.2.dylib" if target.startswith("macosx") else "libstardust.so.2"


def _library() -> bytes:
    given = os.environ.get("STARDUST_LIBRARY")
    if given:
        return Path(given).read_bytes()
    if sys.platform == "linux" and platform.libc_ver()[0] != "glibc":
        raise RuntimeError("musl, as on Alpine, cannot load a library written in Go: use an image with glibc")
    if IS_SDIST:
        raise RuntimeError(
            f"pip took no wheel for {platform.platform()}; those for Linux need glibc 2.28 and pip 20.3. "
            "Install from a clone, which needs Go and a C compiler, or name a built library in STARDUST_LIBRARY"
        )
    go = shutil.which(os.environ.get("GO", "go"))
    if not go:
        raise RuntimeError("building the library needs Go and a C compiler: install them, or name a built library in STARDUST_LIBRARY")
    with tempfile.TemporaryDirectory() as build:
        library = Path(build, _library_name(sysconfig.get_platform()))
        command = [go, "build", "-buildmode=c-shared", f"-ldflags={LINK}", "-o", str(library), "./cmd/libstardust"]
        subprocess.run(command, cwd=ROOT, env={**os.environ, "CGO_ENABLED": "1"}, check=True)
        return library.read_bytes()


def _digest(data: bytes) -> str:
    return base64.urlsafe_b64encode(hashlib.sha256(data).digest()).rstrip(b"=").decode()
