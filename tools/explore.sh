#!/bin/sh
# Runs new seeds of every simulation, and prints their ranges:
#
#   tools/explore.sh 2m go test
#
# The time is that of each simulation. The rest is the command that runs tests.
set -eu
cd -- "$(dirname -- "$0")/.."
export STARDUST_EXPLORE="${1:?a duration, such as 2m}"
shift
simulations=$("${GO:-go}" run ./tools/marked Seeds)
status=$(mktemp)
trap 'rm -f "$status"' EXIT

# Only -v shows the log of a test that passes, and it adds lines for each seed.
# shellcheck disable=SC2086 # a pattern and packages
{ "$@" -v -run $simulations && echo passed >"$status"; } 2>&1 | grep --line-buffered -avE '^(=== | *--- PASS|PASS$)|\[rapid\] OK'
[ -s "$status" ]
