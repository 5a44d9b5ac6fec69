#!/bin/sh
# Installs what the tests run beside Go, pinned by the project's own files:
#
#   - the S3 server versitygw and the tests that it brings, and fake-gcs-server, an emulator of Google Cloud
#     Storage, into bin/ (tools/versitygw/go.mod, tools/s3suite/go.mod, tools/fakegcs/go.mod)
#   - nfpm, which makes the .deb and the .rpm, into bin/ (tools/nfpm/go.mod)
#   - SlateDB, the AWS SDK for JavaScript, koffi, and Azurite, an emulator of Azure
#     Blob Storage, what compiles the TypeScript client, Jest, Express and eslint, by npm ci (package-lock.json)
#   - Debian's awscli, s3cmd, flatbuffers-compiler, litmus, rclone, cadaver, davfs2, nginx, restic and
#     chromium; for the mount fuse3, sqlite3, git, vim and rsync; and for the C library gcc,
#     g++, clang with its sanitizers, valgrind, pkg-config and python3, where apt-get works
#   - Debian's acl, attr, exfatprogs and exfat-fuse, for restores, and curl, for the tutorials
#   - Debian's btrfs-progs and xfsprogs, for full volumes, and runsc, which is gVisor
#   - Debian's strace, which counts flushes, umoci, which unpacks images, shellcheck, and systemd for the check of the unit in deploy/
#   - Debian's borgbackup, with pyfuse3 for its mount, as a peer in the benchmarks
#   - promtool out of Debian's prometheus, into bin/
#   - conda-forge's litestream, SeaweedFS, MinIO, rclone and actionlint, into bin/, where micromamba is
#   - conda-forge's Python, and in it by pip pandas, pyarrow, fsspec, DuckDB, zarr, xarray, gunicorn and pytest, into bin/_python-data/
#   - ruff and mypy, by pip, into bin/_python-lint/
#   - the oldest Python that the wheel claims, into bin/_python-oldest/
#   - SlateDB for Python, by pip, into bin/_slatedb/
#   - Django, Pillow and gevent for conda-forge's Python, by pip, into bin/_django/, and the last long-term release of Django beside it
#   - FastAPI and uvicorn for the same Python, by pip, into bin/_fastapi/
#   - Polars, deltalake, pyiceberg and pylance for the same Python, by pip, into bin/_tables/
#
# With the argument "release" it installs what tools/release.sh needs instead: nfpm, auditwheel, twine, and
# conda-forge's C compilers and root certificates. With "pythons" it installs the oldest and the newest Python for the wheel,
# and one with PyTorch and the libraries of Hugging Face.
# With "site" it installs the generators of the manual's site.
#
# All but Debian's packages are kept in ~/.cache/stardust-tests under their pins, and the checkout gets links.
# It does nothing that is done already, and what it cannot install it names and
# leaves out: tools/needs then fails, unless STARDUST_WITHOUT names it.
set -eu
root=$(CDPATH='' cd -- "$(dirname -- "$0")/.." && pwd)
cd "$root"

# What an argument asks for cannot be left out.
only=${1:-}
absent() {
	echo "not installed: $*" >&2
	[ -z "$only" ] || exit 1
}

mkdir -p bin
cache=${XDG_CACHE_HOME:-$HOME/.cache}/stardust-tests
mkdir -p "$cache"

# keep links a path of the checkout to what a command installs. The command runs once for the same pins, in an
# empty directory of the cache, and makes there what the path's last element names.
keep() { # path, pins, command
	link=$1 name=${1##*/}
	kept=$cache/$name-$(echo "$2" | cksum | tr ' ' -)
	shift 2
	if (
		if command -v flock >/dev/null; then flock 9; fi # another checkout may be installing it
		if [ -e "$kept/done" ] && [ -e "$kept/$name" ]; then exit; fi
		echo "installing $link"
		rm -rf "$kept" && mkdir "$kept" && cd "$kept" && "$@" && touch "$kept/done"
	) 9>"$kept.lock"; then
		[ "$(readlink "$link")" = "$kept/$name" ] || { rm -rf "$link" && ln -s "$kept/$name" "$link"; }
	else
		rm -rf "$link"
		absent "$link"
	fi
}

# Servers of others: their many dependencies stay out of this module's go.mod.
build() { # folder of a go.mod, program, package
	keep "bin/$2" "$(find "tools/$1" -type f | LC_ALL=C sort | xargs cat | cksum)" go_build "$@"
}

go_build() { go build -C "$root/tools/$1" -ldflags='-s -w' -o "$PWD/$2" "$3"; }

modules() { # folder of a package-lock.json
	keep "$1/node_modules" "$(cksum <"$1/package-lock.json") $(node --version)" npm_ci "$root/$1"
}

npm_ci() { cp "$1/package.json" "$1/package-lock.json" . && npm ci --no-audit --no-fund --loglevel=error; }

packages() {
	missing=
	[ -x /usr/bin/aws ] || missing="$missing awscli"
	[ -x /usr/bin/s3cmd ] || missing="$missing s3cmd"
	[ -x /usr/bin/flatc ] || missing="$missing flatbuffers-compiler"
	[ -x /usr/bin/gcc ] || missing="$missing gcc libc6-dev"
	[ -x /usr/bin/g++ ] || missing="$missing g++"
	[ -x /usr/bin/clang-22 ] || missing="$missing clang-22"
	ls /usr/lib/llvm-22/lib/clang/*/lib/*/libclang_rt.asan* >/dev/null 2>&1 || missing="$missing libclang-rt-22-dev"
	[ -x /usr/bin/pkg-config ] || missing="$missing pkg-config"
	[ -x /usr/bin/python3 ] || missing="$missing python3"
	command -v shellcheck >/dev/null || missing="$missing shellcheck"
	command -v systemd-analyze >/dev/null || missing="$missing systemd"
	[ -x /usr/bin/valgrind ] || missing="$missing valgrind libc6-dbg"
	[ -x /usr/bin/rclone ] || missing="$missing rclone"
	[ -x /usr/bin/cadaver ] || missing="$missing cadaver"
	[ -x /usr/bin/litmus ] || missing="$missing litmus"
	[ -x /usr/sbin/mount.davfs ] || missing="$missing davfs2"
	[ -x /usr/sbin/nginx ] || missing="$missing nginx"
	[ -x /usr/bin/restic ] || missing="$missing restic"
	[ -x /usr/bin/borg ] || missing="$missing borgbackup"
	/usr/bin/python3 -c "import pyfuse3" 2>/dev/null || missing="$missing python3-pyfuse3"
	[ -x /usr/bin/fusermount3 ] || missing="$missing fuse3"
	[ -x /usr/bin/sqlite3 ] || missing="$missing sqlite3"
	[ -x /usr/bin/git ] || missing="$missing git"
	command -v curl >/dev/null || missing="$missing curl"
	[ -x /usr/bin/strace ] || missing="$missing strace"
	[ -x /usr/bin/umoci ] || missing="$missing umoci"
	[ -x /usr/bin/vim ] || missing="$missing vim"
	[ -x /usr/bin/rsync ] || missing="$missing rsync"
	[ -x /usr/bin/setfacl ] || missing="$missing acl"
	[ -x /usr/bin/setfattr ] || missing="$missing attr"
	[ -x /sbin/mkfs.ext4 ] || missing="$missing e2fsprogs"
	[ -x /sbin/mkfs.btrfs ] || missing="$missing btrfs-progs"
	command -v runsc >/dev/null || missing="$missing runsc"
	[ -x /sbin/mkfs.xfs ] || missing="$missing xfsprogs"
	[ -x /usr/sbin/mkfs.exfat ] || missing="$missing exfatprogs"
	[ -x /usr/sbin/mount.exfat-fuse ] || missing="$missing exfat-fuse"
	[ -x /usr/bin/chromium ] || missing="$missing chromium fonts-dejavu-core"
	if [ -z "$missing" ]; then
		return
	fi
	if [ "$(id -u)" != 0 ] || ! command -v apt-get >/dev/null; then
		absent "$missing: that takes root and apt-get"
		return
	fi
	echo "installing$missing"
	export DEBIAN_FRONTEND=noninteractive
	apt-get update -qq || absent "apt-get update failed"
	# shellcheck disable=SC2086 # a list of words
	if apt-get install -y -qq --no-install-recommends $missing >/dev/null; then
		return
	fi
	# One by one: a distribution that lacks one may have the others.
	for package in $missing; do
		apt-get install -y -qq --no-install-recommends "$package" >/dev/null || absent "$package"
	done
}

# Unpacked, not installed: the package would start a server.
promtool() {
	{ apt-get download -qq prometheus || { apt-get update -qq && apt-get download -qq prometheus; }; } >/dev/null 2>&1 &&
		dpkg-deb -x prometheus_*.deb unpacked && mv unpacked/usr/bin/promtool . && rm -r unpacked prometheus_*.deb
}

conda() { # program, package and version of conda-forge
	keep "bin/$1" "$2" conda_program "$@"
}

conda_program() { conda_create env "$2" && cp "env/bin/$1" . && rm -rf env; }

conda_create() { # folder, packages
	prefix=$(pwd -P)/$1
	shift
	micromamba create -y -q -p "$prefix" -c conda-forge "$@" >/dev/null
}

# A whole environment, since Python's packages cannot be copied out of it. Go skips a name that begins with _.
environment() { # a folder of bin/, and packages and versions of conda-forge
	keep "bin/$1" "$*" conda_create "$@"
}

pip_install() { # Python, a folder of bin/, and packages with versions on PyPI
	python=$1
	shift
	keep "bin/$1" "$* $("$python" --version)" "$python" -m pip install --quiet --only-binary :all: --target "$@"
}

# The version is that of .python-version, since pyiceberg has no build for a later one.
python_with() { # a folder of bin/, and packages with versions on PyPI
	keep "bin/$1" "$(cat .python-version) $*" python_create "$@"
}

python_create() {
	conda_create "$1" "python=$(cat "$root/.python-version")" pip && created=$1 && shift &&
		"$created/bin/python" -m pip install --quiet --only-binary :all: "$@"
}

wheels() { pip_install "$root/bin/_python-data/bin/python" "$@"; }

# PyPI's PyTorch brings gigabytes for graphics cards. conda-forge has no later release for this Python.
pytorch='pytorch=2.10.0=cpu_generic*'

with_pytorch() { # as python_with
	keep "bin/$1" "$(cat .python-version) $pytorch $*" pytorch_create "$@"
}

pytorch_create() {
	conda_create "$1" "python=$(cat "$root/.python-version")" pip "$pytorch" && created=$1 && shift &&
		"$created/bin/python" -m pip install --quiet --only-binary :all: "$@"
}

oldest_python() {
	environment _python-oldest "python=$(sed -n 's/^Requires-Python: >=//p' bindings/python/METADATA)" pip
}

servers() {
	build versitygw versitygw github.com/versity/versitygw/cmd/versitygw
	build s3suite versitygw-suite .
	build fakegcs fake-gcs-server github.com/fsouza/fake-gcs-server
	build nfpm nfpm github.com/goreleaser/nfpm/v2/cmd/nfpm
}

case $only in
release)
	# conda-forge's cross compilers are a release behind, and its twine does not run on this Python.
	environment _release gcc_impl_linux-64=16.2.0 gcc_impl_linux-aarch64=15.2.0 gcc_impl_win-64=15.2.0 \
		sysroot_linux-64=2.28 sysroot_linux-aarch64=2.28 python=3.14 ca-certificates
	python_with _wheel-checks auditwheel==6.8.2 twine==7.0.0
	# These compilers would make every library search this directory, on every user's machine.
	sed -i 's/%{!static:-rpath [^}]*}//' bin/_release/lib/gcc/*-linux-gnu/*/specs
	build nfpm nfpm github.com/goreleaser/nfpm/v2/cmd/nfpm
	exit
	;;
pythons)
	oldest_python
	environment _python-newest python=3.15 pip
	with_pytorch _python-models datasets==5.0.1 safetensors==0.8.0 huggingface_hub==1.32.0 duckdb==2.0.1 pytest==9.2.0
	exit
	;;
site)
	# shellcheck disable=SC2046 # a list of words
	pip_install python3 _site $(grep -v '^#' tools/site/requirements.txt)
	modules tools/site
	exit
	;;
?*) absent "$only: the argument is release, pythons or site" ;;
esac

# Side by side: one waits for the network while another compiles or unpacks.
(packages; pip_install python3 _slatedb slatedb==0.17.0; keep bin/promtool debian promtool) &
[ -x /usr/bin/gcc ] || wait # cgo may need it
servers &
(conda litestream litestream=0.5.10; conda weed seaweedfs=4.18; conda minio minio-server=2025.01.20.14.49.07; conda rclone rclone=1.73.3; conda actionlint actionlint=1.7.12
	python_with _python-data pandas==3.1.2 pyarrow==27.0.0 fsspec==2027.1.0 duckdb==2.0.1 pytest==9.2.0 zarr==3.5.0 xarray==2026.12.0 gunicorn==27.0.1
	python_with _python-lint ruff==0.17.9 mypy==2.5.0
	oldest_python
	wheels _fastapi fastapi==0.171.0 starlette==1.11.2 anyio==4.17.0 uvicorn==0.59.1
	wheels _tables polars==2.2.0 deltalake==1.8.0 pyiceberg==0.12.0 sqlalchemy==2.1.11 pylance==15.0.0 pyarrow==27.0.0
	wheels _django django==6.1.4 asgiref==3.14.1 sqlparse==0.6.1 pillow==13.1.0 gevent==26.9.0
	wheels _django-5.2 --no-deps django==5.2.20) &
for folder in e2e/slatedb e2e/page client/typescript tools/s3conformance/js tools/azurite tools/lint tools/jest tools/express bindings/node; do
	modules "$folder"
done
wait
