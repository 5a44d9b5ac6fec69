#!/bin/sh
# Compiles for 32 bits what a program may embed and needs no cloud's SDK, and tests there what has no
# need of 64. Not every kernel runs such programs: where this one doesn't, the tests
# are only compiled, and the last line says so. STARDUST_WITHOUT=386 forces that.
set -eu
cd "$(dirname -- "$0")/.."
native=true
${GO:-go} run ./tools/needs 386 2>/dev/null || native=false
marked=$(${GO:-go} run ./tools/marked Also32Bit)
export GOARCH=386 CGO_ENABLED=0
# Few tests run here, so only the standard library is worth inlining.
export GOFLAGS="${GOFLAGS:-} -buildmode=default -tags= '-gcflags=all=-dwarf=false -l' -gcflags=std=-dwarf=false"
packages="./internal/base/dust ./internal/storage/heap ./internal/storage/catalog ./objectstore ./objectstore/memory ./internal/slatedb/fb ./internal/slatedb/fbverify"

# shellcheck disable=SC2046 # a list of words
${GO:-go} build $(${GO:-go} list -f '{{.ImportPath}} {{join .Deps " "}}' . ./bucketdb ./internal/... ./mirror/... ./objectstore/... ./slatedb/... |
	grep -vE '/internal/gateway/|aws-sdk-go-v2/service|azure-sdk-for-go|cloud.google.com' | cut -d' ' -f1)

if $native; then
	# shellcheck disable=SC2086 # a list of words
	${GO:-go} test -vet=off -short $packages
	# shellcheck disable=SC2086 # a pattern and packages
	${GO:-go} test -vet=off -run $marked
	echo "32-bit tests: run on this kernel"
else
	for package in $packages ./apitest/faults ./apitest; do
		${GO:-go} test -vet=off -c -o /dev/null "$package"
	done
	echo "32-bit tests: only compiled, since this kernel runs no 32-bit programs"
fi
