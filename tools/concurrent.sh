#!/bin/sh
# Prints those of the given packages that the race detector should watch. Their code or their tests start
# a goroutine, synchronize with one, or run the stores' suite, which does so for them.
set -eu
signs='^[[:space:]]*go [[:alpha:]]|"sync(/atomic)?"|/x/sync/|/synctest"|/httptest"|AfterFunc\(|chan |storetest\.Run\('
packages=$("${GO:-go}" list -e -f '{{.ImportPath}} {{.Dir}}' "$@")
echo "$packages" | while read -r package folder; do
	if grep -qE "$signs" "$folder"/*.go; then
		echo "$package"
	fi
done
