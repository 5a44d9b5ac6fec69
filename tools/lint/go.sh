#!/bin/sh
# Runs golangci-lint on both modules, with a cache that outlasts the checkout.
# With a system as its argument, such as windows, it checks the packages that have other files there.
#
# That cache names files by their place, and reports false faults if the place is gone.
# So the linter reads a copy of the source, which has the same place for every checkout.
set -eu
cd -- "$(dirname -- "$0")/../.."
linter=$PWD/bin/golangci-lint
kept=${XDG_CACHE_HOME:-$HOME/.cache}/stardust-tests/lint
mkdir -p "$kept"
exec 9>"$kept/lock"
if command -v flock >/dev/null; then flock 9; fi

rm -rf "$kept/source"
mkdir "$kept/source"
tar -cf - --exclude ./.git --exclude ./.lint-cache --exclude ./bin --exclude ./build --exclude ./dist \
	--exclude node_modules --exclude rust/target . | tar -xf - -C "$kept/source"
# cgo's output names its source by its place too, and Go's cache would give the linter that of another checkout.
# A further header gives the copy its own entry there.
echo "// $kept" >"$kept/source/cmd/libstardust/linted.h"

export GOLANGCI_LINT_CACHE="$kept/cache" GOGC=400 GOMEMLIMIT=3GiB
if [ $# -gt 0 ]; then
	cd "$kept/source"
	export CGO_ENABLED=0
	# shellcheck disable=SC2016 # the dollar signs are Go's
	files='{{range .GoFiles}}{{$.Dir}}/{{println .}}{{end}}{{range .TestGoFiles}}{{$.Dir}}/{{println .}}{{end}}{{range .XTestGoFiles}}{{$.Dir}}/{{println .}}{{end}}'
	go list -e -f "$files" ./... >"$kept/files"
	export GOOS="$1"
	# What only Linux needs looks unused here: functions, and nolint directives.
	go list -e -f "$files" ./... | grep -vxFf "$kept/files" | sed 's|/[^/]*$||' | sort -u | tr '\n' '\0' |
		xargs -0 "$linter" run --allow-parallel-runners --disable unused,nolintlint
	exit
fi
for module in . bench/embedded; do
	(cd "$kept/source/$module" && "$linter" run --allow-parallel-runners ./...)
done
