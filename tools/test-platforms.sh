#!/bin/sh
# Runs the short tests under Wine, and those of e2e/platforms. Meanwhile it vets everything for
# macOS, the tests too.
set -eu
cd "$(dirname -- "$0")/.."
go=${GO:-go}
export GOGC=400 GOMEMLIMIT=3GiB
for thing in wine qemu mingw; do
	$go run ./tools/needs $thing
done
$go run ./tools/needs sshfs || echo "shares are not tested"

built=$(mktemp -d)
wine=$PWD/bin/_wine/wine
server=$PWD/bin/_wine/usr/lib/wine/wineserver
export WINEPREFIX="$built/wine" STARDUST_PLATFORMS="$built" CGO_ENABLED=0
trap '"$server" -k || true; wait; rm -rf "$built"' EXIT
trap 'exit 130' INT TERM

build() { # system, architecture, program, package
	GOOS=$1 GOARCH=$2 $go build -ldflags='-s -w' -o "$built/$3" "$4"
}
build windows amd64 stardust.exe ./cmd/stardust
build windows amd64 visitor.exe ./e2e/platforms/visitor
build linux arm64 visitor.arm64 ./e2e/platforms/visitor
build linux amd64 visitor ./e2e/platforms/visitor
mingw=x86_64-w64-mingw32-gcc
GOOS=windows CGO_ENABLED=1 CC=$mingw make --silent shared BUILD="$built"
c=cmd/libstardust
$mingw -I$c -I$c/testdata -o "$built/library.exe" e2e/platforms/testdata/library.c $c/testdata/examples.c $c/testdata/paths.c "$built/stardust.dll"

GOOS=darwin GOARCH=arm64 nice "$go" vet ./... &
vet=$!

# Wine's services start here, once. Started by a test, they would keep its output open.
mkdir "$WINEPREFIX"
"$server" -p
"$wine" wineboot >"$built/wine.log" 2>&1 || { cat "$built/wine.log"; exit 1; }

status=0
# Three packages at a time, since a test mostly waits for Wine's server.
GOOS=windows STARDUST_WITHOUT=programs $go test -vet=off -ldflags='-s -w' -count=1 -p 3 -timeout 30m -short -exec "'$wine'" ./... || status=1
$go test -vet=off -count=1 -timeout 20m ./e2e/platforms || status=1
wait $vet || status=1
exit $status
