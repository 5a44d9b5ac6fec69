#!/bin/sh
# Vets everything for macOS, the tests too, and lints for macOS and Windows. Then it runs the short tests under Wine, and those
# of e2e/platforms.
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
export WINEPREFIX="$built/wine" STARDUST_PLATFORMS="$built"
trap '"$server" -k || true; rm -rf "$built"' EXIT
trap 'exit 130' INT TERM

status=0
$go build -C tools/vet -ldflags='-s -w' -o "$built/vet" .
GOOS=darwin GOARCH=arm64 GOMEMLIMIT=5GiB "$built/vet" ./... || status=1
for system in windows darwin; do
	tools/lint/go.sh $system || status=1
done

GOOS=windows $go build -ldflags='-s -w' -o "$built/" ./cmd/stardust ./e2e/platforms/visitor
$go build -ldflags='-s -w' -o "$built/" ./e2e/platforms/visitor
# Little runs under qemu, so nothing is worth inlining. A position-independent program would need arm64's loader.
GOARCH=arm64 $go build -ldflags='-s -w' -buildmode=default '-gcflags=all=-dwarf=false -l' -o "$built/visitor.arm64" ./e2e/platforms/visitor
mingw=x86_64-w64-mingw32-gcc
GOOS=windows CC=$mingw tools/lint/c.sh || status=1
GOOS=windows CGO_ENABLED=1 CC=$mingw make --silent shared BUILD="$built"
c=cmd/libstardust
$mingw -I$c -I$c/testdata -o "$built/library.exe" e2e/platforms/testdata/library.c $c/testdata/examples.c $c/testdata/paths.c "$built/stardust.dll"

# Wine's services start here, once. Started by a test, they would keep its output open.
mkdir "$WINEPREFIX"
"$server" -p
"$wine" wineboot >"$built/wine.log" 2>&1 || { cat "$built/wine.log"; exit 1; }

# Three packages at a time, since a test mostly waits for Wine's server. The limit on a package's time only ends a hang.
GOOS=windows STARDUST_WITHOUT=programs $go test -vet=off -ldflags='-s -w' -count=1 -p 3 -timeout 1h -short -exec "'$wine'" ./... || status=1
$go test -vet=off -count=1 -timeout 20m ./e2e/platforms || status=1
exit $status
