#!/bin/sh
# Records what a release offers and stores in internal/testing/compat/testdata/COMMIT, where the tests
# hold every later version to it. Facts and examples that an earlier record has are left out.
#
#   tools/record-release.sh 0.6 c762c764
#
# Needs GNU tar, coreutils and a few minutes.
set -eu
[ $# = 2 ] || { echo "usage: $0 NUMBER COMMIT" >&2; exit 2; }
cd "$(dirname -- "$0")/.."
records=$PWD/internal/testing/compat/testdata
record=$records/$2
[ ! -e "$record" ] || { echo "$record exists, and a record never changes" >&2; exit 1; }
work=$(mktemp -d /tmp/release.XXXXXX) # its name ends up in the record
trap 'rm -rf "$work"' EXIT

mkdir "$work/source" "$work/stored" "$work/record" "$work/record/examples"
git archive "$2" | tar -x -C "$work/source"
(cd "$work/source" && ${GO:-go} build -o ../stardust ./cmd/stardust)
${GO:-go} test -count=1 -vet=off ./internal/testing/compat -run '^TestRecord$' -record "$work"
cp "$work/source"/*example_test.go "$work/record/examples"
for earlier in "$records"/*/examples; do
	if diff -r "$earlier" "$work/record/examples" >/dev/null 2>&1; then rm -r "$work/record/examples"; fi
done

stardust() { XDG_CACHE_HOME=$work/cache "$work/stardust" -q "$@" >/dev/null; }

# keep notes the latest revision of files.db, and the digests of what it must hold.
keep() {
	revision=$("$work/stardust" info files.db --json | sed -E 's/.*"lastRevision":([0-9]+).*/\1/')
	(cd ../files && find . -type f -printf '%P\0' | sort -z | xargs -0 sha256sum) >"revisions/$revision"
}

cd "$work/stored"
mkdir -p revisions ../files/docs/empty
echo first >../files/docs/note.txt
echo odd >"../files/docs/ünï cöde #1"
: >../files/nothing
yes 'a file of several chunks' | head -c 5000000 >../files/large
stardust import files.db ../files && keep

echo second >../files/docs/note.txt
echo appended >>../files/large
stardust import files.db ../files && keep

mv ../files/large ../files/docs/moved && stardust mv files.db large docs/moved
rm ../files/nothing && stardust rm files.db nothing
stardust patch files.db docs/note.txt 'color red' && keep
stardust backup files.db backup.db

# Fast commits raise the tables to version 8.
cp files.db fast.db
stardust fast-commits fast.db on
echo fast | stardust put fast.db - fast.txt

stardust store put ../files/docs/note.txt ./store/docs/note.txt
stardust mirror warm --upstream "file://$PWD/store" --dir mirror
echo "file://$PWD/store" >mirror-identity

echo 'correct horse battery staple' >passphrase
stardust clone files.db encrypted.db --encrypt --new-passphrase-file passphrase
stardust push files.db "file://$PWD/encrypted-bucket" --encrypt --new-passphrase-file passphrase

# A log of 1,024 batches has a bundle, and 65,536 rows bring a snapshot.
bucket=file://$PWD/bucket
cp files.db ../long.db
stardust push ../long.db "$bucket"
stardust clone "$bucket" lazy.db --lazy
for count in $(seq 1024); do
	stardust patch ../long.db docs "count $count"
	stardust push ../long.db "$bucket?sync=false"
done
# The smallest rows are those of directories that an archive only implies.
mkdir ../many && (cd ../many && touch $(seq 660) && tar -c --transform "s|\$|$(printf '/a%.0s' $(seq 100))|" -- *) |
	stardust untar ../long.db many
stardust push ../long.db "$bucket"
stardust gc "$bucket" # only gc writes one: the spare
ls bucket/bundles/* bucket/snapshots/* >/dev/null

# expire makes a file that has forgotten and purged, and a bucket of format 3 that follows it.
# The bucket has a base and tombstones, and after them a forget that no gc has seen.
expire() {
	db=$1 bucket=file://$PWD/$2
	shift 2
	mkdir ../nightly
	for night in 1 2 3 4; do
		echo "night $night" >../nightly/report
		echo 'a secret' >../nightly/secret
		stardust import "$db" ../nightly nightly "$@"
		stardust push "$db" "$bucket" "$@"
	done
	stardust forget "$db" --path /nightly/secret "$@"
	stardust push "$db" "$bucket" "$@"
	stardust gc "$bucket" --keep 0s "$@"
	stardust forget "$db" --keep-last 2 --save "$@"
	stardust push "$db" "$bucket" "$@"
	rm -r ../nightly
}
tag_all() { for revision in revisions/*; do stardust tag "$@" "r${revision#*/}" --at "${revision#*/}"; done; }
cp files.db forgotten.db
tag_all forgotten.db
expire forgotten.db expired-bucket
stardust clone files.db encrypted-forgotten.db --encrypt --new-passphrase-file passphrase
tag_all encrypted-forgotten.db --passphrase-file passphrase
expire encrypted-forgotten.db encrypted-expired-bucket --passphrase-file passphrase
ls expired-bucket/snapshots/* encrypted-expired-bucket/snapshots/* >/dev/null

tar --format=posix --pax-option=exthdr.name=%f,delete=atime,delete=ctime --sort=name --owner=0 --group=0 --numeric-owner \
	-c -- * | gzip -9n >../stored.tar.gz
mv ../stored.tar.gz "$records/stored/$1.tar.gz"
mv ../record "$record"
echo "$1 $2" >>"$records/releases.txt"
