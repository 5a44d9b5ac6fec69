#!/bin/sh
# Checks the C library's own C files with the compiler's warnings. The tests compile their C with those too.
# CC and GOOS choose another system. Without a C compiler nothing is checked: "make ci" has asked for one before.
set -eu
cd -- "$(dirname -- "$0")/../../cmd/libstardust"
go=${GO:-go} cc=${CC:-cc}
command -v "$cc" >/dev/null || exit 0
export CGO_ENABLED=1
generated=$(mktemp -d)
trap 'rm -rf "$generated"' EXIT

# Some files include the header that cgo writes.
"$go" list -f '{{join .CgoFiles "\n"}}' . | xargs "$go" tool cgo -objdir "$generated" -- -I.
"$go" list -f '{{range .CFiles}}cmd/libstardust/{{println .}}{{end}}' . | grep -vxFf ../../tools/lint/unchecked.txt | cut -d/ -f3 |
	xargs "$cc" -fsyntax-only -Wall -Wextra -Werror -I. -I"$generated"
