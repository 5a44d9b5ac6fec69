#!/bin/sh
# Installs into bin/peers/ the peers that only the benchmarks need: conda-forge's restic, which is
# newer than Debian's, and kopia, built from its Go module (tools/kopia/go.mod), and the Python peers of the
# cases "datasets", "models" and "many-files". borg comes with "make deps".
#
# It does nothing that is done already. What it cannot install it names, and the table then says so.
set -eu
root=$(CDPATH='' cd -- "$(dirname -- "$0")/.." && pwd)
peers=$root/bin/peers
restic=0.18.1

mkdir -p "$peers"
if ! "$peers/restic" version 2>/dev/null | grep -qF "restic $restic "; then
	made=$(mktemp -d)
	if micromamba create -y -q -p "$made/env" -c conda-forge "restic=$restic" >/dev/null; then
		cp -f "$made/env/bin/restic" "$peers/restic"
	else
		echo "not installed: restic $restic, which needs micromamba" >&2
	fi
	rm -rf "$made"
fi
if [ ! -x "$peers/datasets/bin/hf" ]; then
	python3 -m venv "$peers/datasets"
	"$peers/datasets/bin/pip" install --quiet s3fs==2027.1.0 icechunk==2.6.1 dvc==3.68.0 dvc-s3==3.3.0 pyarrow==27.0.0 pandas==3.1.2 \
		obstore==0.12.1 huggingface_hub==1.32.0 ||
		echo "not installed: s3fs, obstore, icechunk and DVC" >&2
fi
# With Go's own flags, whatever the user's are: a peer must not be slowed by them.
GOFLAGS=-buildvcs=false go build -C "$root/tools/kopia" -o "$peers/kopia" github.com/kopia/kopia || echo "not installed: kopia" >&2
