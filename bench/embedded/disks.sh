#!/bin/sh
# Measures small commits in memory and on four disks: that of TMPDIR, ext4 with a journal in a file there, and the
# first with 0.5 ms and with 2 ms added to each flush. The second needs root, and the last two strace. Arguments go to
# the benchmark.
set -eu
cd "$(dirname "$0")"
work=$(mktemp -d)
trap 'if mountpoint -q "$work/journal"; then umount "$work/journal"; fi; rm -rf "$work"' EXIT
trap 'exit 1' INT TERM
mkdir "$work/journal"
go build -o "$work/embedded" .

"$work/embedded" -disk memory -dir /dev/shm "$@"

echo
"$work/embedded" -disk own -dir "$work" "$@"

echo
if [ "$(id -u)" = 0 ]; then
	dd if=/dev/zero of="$work/image" bs=1M count=512 conv=fsync status=none
	mkfs.ext4 -q -b 4096 -O has_journal -E nodiscard,lazy_itable_init=0,lazy_journal_init=0 "$work/image"
	mount -o loop "$work/image" "$work/journal"
	"$work/embedded" -disk journal -dir "$work/journal" "$@"
else
	echo "ext4 with a journal is left out: only root can mount it"
fi

for delay in 0.5ms 2ms; do
	echo
	strace -f --seccomp-bpf -o /dev/null -e trace=fsync,fdatasync -e "inject=fsync,fdatasync:delay_exit=$delay" \
		"$work/embedded" -disk "$delay" -dir "$work" "$@"
done
