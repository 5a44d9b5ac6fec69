#!/bin/sh
# Checks the types of JavaScript files. tsc also reports on the files that they import, so
# what it says of those in unchecked.txt is dropped.
set -eu
tools=$(dirname -- "$0")
status=0
report=$("$tools/node_modules/.bin/tsc" --noEmit --allowJs --checkJs --strict --skipLibCheck --pretty false \
	--target es2025 --module preserve --moduleDetection force --typeRoots "$tools/node_modules/@types" "$@") || status=$?
[ -n "$report" ] || exit $status
printf '%s\n' "$report" | awk -F'(' '
	NR == FNR { exempt[$0]; next }
	!/^ / { shown = !($1 in exempt) }
	shown { print; failed = 1 }
	END { exit failed }' "$tools/unchecked.txt" -
