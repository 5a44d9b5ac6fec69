#!/bin/sh
# Builds what a release consists of, into dist/:
#
#   stardust_VERSION_OS_ARCH.tar.gz   the program, static, with its licence,
#                                     man pages and completions (.zip for Windows)
#   stardust_VERSION_OS_ARCH.cdx.json its bill of materials
#   stardust*.deb, stardust*.rpm      the same for Linux, with the systemd unit
#   stardustdb-*.whl, stardustdb-*.tgz   Python's and Node's packages, for this machine alone
#   stardust-client-*.tgz             the TypeScript client
#   SHA256SUMS
#
# The same commit gives the same bytes. TARGETS names other platforms than all.
set -eu
cd "$(dirname -- "$0")/.."
root=$PWD
targets=${TARGETS:-"linux/amd64 linux/arm64 darwin/amd64 darwin/arm64 windows/amd64 windows/arm64"}
largest=40000000 # bytes of a program
SOURCE_DATE_EPOCH=$(git log -1 --format=%ct)
export SOURCE_DATE_EPOCH CGO_ENABLED=0
unset GOOS GOARCH
export GOFLAGS=-gcflags=all=-dwarf=false # the linker would drop it
for need in git tar gzip sha256sum; do
	command -v "$need" >/dev/null || { echo "release: $need is missing" >&2; exit 1; }
done

rm -rf dist
mkdir -p dist/stage/extra
build() { # GOOS GOARCH output
	GOOS=$1 GOARCH=$2 ${GO:-go} build -trimpath -buildvcs=true -ldflags='-s -w' -o "$3" ./cmd/stardust
}
${GO:-go} build -C tools/sbom -trimpath -buildvcs=false -o "$root/dist/stage/sbom" .
${GO:-go} build -C tools/nfpm -trimpath -buildvcs=false -o "$root/dist/stage/nfpm" github.com/goreleaser/nfpm/v2/cmd/nfpm
build "$(${GO:-go} env GOHOSTOS)" "$(${GO:-go} env GOHOSTARCH)" dist/stage/host
version=v$(tools/version.sh)

${GO:-go} build -tags man -trimpath -buildvcs=false -o dist/stage/man ./cmd/stardust
dist/stage/man man dist/stage/extra/man
mkdir dist/stage/extra/completions
for shell in bash zsh fish powershell; do
	dist/stage/host completion "$shell" >"dist/stage/extra/completions/stardust.$shell"
done

for target in $targets; do
	os=${target%/*} arch=${target#*/}
	name=stardust_${version}_${os}_${arch}
	program=stardust
	[ "$os" != windows ] || program=stardust.exe
	folder=dist/stage/$name
	mkdir "$folder"
	build "$os" "$arch" "$folder/$program"
	dist/stage/sbom "$folder/$program" >"dist/$name.cdx.json"
	cp LICENSE README.md CHANGELOG.md "$folder/"
	cp -r dist/stage/extra/. "$folder/"
	find "$folder" -exec touch -h -d "@$SOURCE_DATE_EPOCH" {} +
	if [ "$os" = windows ] && command -v zip >/dev/null; then
		(cd dist/stage && find "$name" | LC_ALL=C sort | TZ=UTC zip -qX -@ "../$name.zip")
	else
		tar -C dist/stage --sort=name --owner=0 --group=0 --numeric-owner --mode=go=rX,u+rw -cf - "$name" | gzip -9n >"dist/$name.tar.gz"
	fi
	size=$(wc -c <"$folder/$program")
	echo "$name: $size bytes"
	[ "$size" -le "$largest" ] || { echo "release: that is more than $largest: see decision 0040" >&2; exit 1; }
	[ "$os" != linux ] || NFPM=dist/stage/nfpm tools/package.sh system dist "$folder/$program" dist/stage/extra "$arch"
done

has() { # program, what is left out without it
	command -v "$1" >/dev/null || { echo "release: left out for want of $1: $2" >&2; return 1; }
}
if has cc "the packages with the C library"; then
	CGO_ENABLED=1 GOFLAGS="$GOFLAGS -trimpath" make shared BUILD=dist/stage/library
	library=$(echo dist/stage/library/*)
	if has python3 "the wheel"; then tools/package.sh python dist "$library"; fi
	if has npm "the package for Node"; then tools/package.sh node dist "$library"; fi
fi
if has npm "the TypeScript client"; then tools/package.sh client dist; fi
rm -rf dist/stage
(cd dist && sha256sum -- * >SHA256SUMS)
