#!/bin/sh
# Builds a release into an emptied dist/, or adds it to the directory DIST. Arguments select some of its parts:
#
#   programs    for each platform: an archive of the static program with man pages and completions, and
#               its bill of materials; for Linux also a .deb, an .rpm and an OCI image
#   libraries   for each platform that has the C library: a wheel, and npm's package of the library
#   portable    Node's package, which names the libraries built so far; the TypeScript client; Python's source
#   size        only checks the size of the program for linux/amd64, and leaves no file
#
# TARGETS selects some platforms, such as linux/amd64. Linux builds everything except macOS's
# libraries, which need Apple's SDK. The same commit and tools give the same bytes.
set -eu
cd -- "$(dirname -- "$0")/.."
go=${GO:-go}
targets=${TARGETS:-linux/amd64 linux/arm64 darwin/amd64 darwin/arm64 windows/amd64 windows/arm64}
largest=48000000         # bytes of a program; docs/design/decisions/libraries.md has the reason
largest_library=42000000 # bytes of the C library, likewise
version=$(tools/version.sh)
host=$("$go" env GOHOSTOS)
toolchain=$PWD/bin/_release
checks=$PWD/bin/_wheel-checks/bin/python

# Nothing of the caller's may change what is built, or the processors that it runs on.
unset GOOS GOARCH MAKEFLAGS CGO_CFLAGS CGO_LDFLAGS
export CGO_ENABLED=0 GOAMD64=v1 GOARM64=v8.0 GOGC=400 GOMEMLIMIT=3GiB
export GOFLAGS='-trimpath -buildvcs=false -gcflags=all=-dwarf=false' # the linker would drop DWARF

umask 022
stage=$(mktemp -d)
trap 'rm -rf "$stage"' EXIT
trap 'exit 130' INT TERM

fail() {
	echo "release: $*" >&2
	exit 1
}

build_program() { # target, output, flags
	GOOS=${1%/*} GOARCH=${1#*/} "$go" build "$3" -ldflags='-s -w' -o "$2" ./cmd/stardust
	bytes=$(wc -c <"$2")
	echo "the program for $1 has $bytes bytes"
	[ "$bytes" -le $largest ] || fail "that is more than $largest: see docs/design/decisions/libraries.md"
}

programs() {
	"$go" build -C tools/sbom -o "$stage/sbom" .
	"$go" build -tags man -ldflags='-s -w' -o "$stage/stardust" ./cmd/stardust
	mkdir -p "$stage/extra/completions"
	"$stage/stardust" man "$stage/extra/man"
	for shell in bash zsh fish powershell; do
		"$stage/stardust" completion $shell >"$stage/extra/completions/stardust.$shell"
	done
	for target in $targets; do
		program "${target%/*}" "${target#*/}"
	done
}

program() { # system, architecture
	name=stardust_v${version}_$1_$2
	binary=$stage/$name/stardust
	[ "$1" != windows ] || binary=$binary.exe
	build_program "$1/$2" "$binary" -buildvcs=true
	"$stage/sbom" "$binary" >"$dist/$name.cdx.json"
	cp -R LICENSE README.md CHANGELOG.md "$stage/extra/." "$stage/$name/"
	chmod -R u+w,go=rX "$stage/$name"
	find "$stage/$name" -exec touch -d "@$SOURCE_DATE_EPOCH" {} +
	if [ "$1" = windows ]; then
		(cd "$stage" && TZ=UTC python3 -m zipfile --create "$dist/$name.zip" "$name")
	else
		tar -C "$stage" --sort=name --owner=0 --group=0 --numeric-owner -I 'gzip -n' -cf "$dist/$name.tar.gz" "$name"
	fi
	if [ "$1" = linux ]; then
		tools/package.sh system "$dist" "$binary" "$stage/extra" "$2"
		tools/image.sh "$dist/$name.oci.tar" "$binary" "$2" "$toolchain/ssl/cacert.pem"
	fi
}

libraries() {
	export MACOSX_DEPLOYMENT_TARGET=12.0 # the oldest that Go supports
	for target in $targets; do
		case $host:$target in
		linux:linux/amd64) library x86_64-conda-linux-gnu-gcc manylinux_2_28_x86_64 linux-x64 ;;
		linux:linux/arm64) library aarch64-conda-linux-gnu-gcc manylinux_2_28_aarch64 linux-arm64 ;;
		linux:windows/amd64) library x86_64-w64-mingw32-gcc win_amd64 win32-x64 ;;
		darwin:darwin/amd64) library clang macosx_12_0_x86_64 darwin-x64 ;;
		darwin:darwin/arm64) library clang macosx_12_0_arm64 darwin-arm64 ;;
		*) echo "no library for $target is built on $host" ;;
		esac
	done
}

library() { # C compiler, the target as Python names it, and as Node does
	GOOS=${target%/*} GOARCH=${target#*/} CGO_ENABLED=1 CC=$1 make --silent shared BUILD="$stage/$3"
	bytes=$(cat "$stage/$3"/* | wc -c)
	echo "the library for $target has $bytes bytes"
	[ "$bytes" -le $largest_library ] || fail "that is more than $largest_library: see docs/design/decisions/libraries.md"
	tools/package.sh python "$dist" "$stage/$3"/* "$2"
	tools/package.sh node-library "$dist" "$stage/$3"/* "$3"
}

portable() {
	tools/package.sh python "$dist"
	tools/package.sh node "$dist"
	tools/package.sh client "$dist"
}

# auditwheel names the oldest glibc whose symbols and libraries suffice for a wheel.
check_python() {
	for package in "$dist"/stardustdb-*.whl "$dist"/stardustdb-*.tar.gz; do
		[ -e "$package" ] || continue
		"$checks" -m twine --no-color check --strict "$package"
		case $package in *-manylinux_*)
			report=$("$checks" -m auditwheel show "$package" | tr '\n' ' ')
			minor=$(echo "$report" | sed -n 's/.*following platform tag: "manylinux_2_\([0-9]*\)_.*/\1/p')
			[ "${minor:-99}" -le 28 ] || fail "auditwheel refuses a wheel for glibc 2.28: $report"
			;;
		esac
	done
}

if [ "$*" = size ]; then
	build_program linux/amd64 "$stage/stardust" -buildvcs=false
	exit
fi

[ $# -gt 0 ] || set -- programs libraries portable
for part; do
	case $host:$part in
	linux:programs | *:libraries | *:portable) ;;
	*) fail "$host builds no part \"$part\": the top of $0 lists the parts" ;;
	esac
done
for target in $targets; do
	echo "$target" | grep -qxE '(linux|darwin|windows)/(amd64|arm64)' || fail "$target is no platform such as linux/amd64"
done
for needed in git npm; do
	command -v $needed >/dev/null || fail "$needed is not installed"
done
if [ "$host" = linux ]; then
	tools/install-test-deps.sh release
	PATH=$toolchain/bin:$PATH
fi
SOURCE_DATE_EPOCH=$(git log -1 --format=%ct)
export SOURCE_DATE_EPOCH

[ -n "${DIST:-}" ] || rm -rf dist
mkdir -p "${DIST:=dist}"
dist=$(cd -- "$DIST" && pwd)
for part; do
	"$part"
done
if [ "$host" = linux ]; then
	check_python
	(cd "$dist" && sha256sum stardust* >SHA256SUMS)
fi
echo "the release is in $dist"
