#!/bin/bash
# Records the files that two kills in a row leave behind with releases a38e37b7 and 39de5140, in
# internal/testing/compat/testdata/stored/killed.tar.gz. The arguments are the programs of those releases, named
# stardust-RELEASE. Needs strace and GNU tar.
set -eu
record=$(cd "$(dirname -- "$0")/.." && pwd)/internal/testing/compat/testdata/stored/killed.tar.gz
work=$(mktemp -d /tmp/killed.XXXXXX)
trap 'rm -rf "$work"' EXIT
mkdir "$work/record"

# killed runs a command that dies as it flushes the log of $db.
killed() {
	strace -f -o /dev/null -P "$db-wal" -e trace=fsync,fdatasync -e inject=fsync,fdatasync:signal=KILL "$@" || true
}

# serve starts a server on $db, and sets $pid once it answers.
serve() {
	rm -f "$work/socket"
	"$program" -q serve "$db" --listen= --socket "$work/socket" "$@" &
	pid=$!
	until [ -S "$work/socket" ]; do sleep 0.1; done
}

stop() {
	kill -KILL "$1"
	wait "$1" || true
}

for program in "$@"; do
	for successor in idled uploaded committed died; do
		db=$work/record/${program##*-}-$successor.db
		echo first | "$program" -q put "$db" - doc
		serve --read-only
		reader=$pid
		serve
		echo acknowledged | "$program" -q put "$db" - other
		stop "$pid"
		seq 400000 | killed "$program" -q put "$db" - doc
		if [ "$successor" = died ]; then
			killed "$program" -q mkdir "$db" dir
		else
			serve
			[ "$successor" != committed ] || "$program" -q mkdir "$db" dir
			stop "$pid"
			# The beginning of a record that was never committed.
			[ "$successor" != uploaded ] || printf 'SDc\1' >>"$db"
		fi
		stop "$reader"
	done
done
cd "$work/record"
tar --format=ustar --sort=name --owner=0 --group=0 --numeric-owner -c -- *.db *.db-wal | gzip -9n >"$record"
