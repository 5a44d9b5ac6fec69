#!/bin/sh
# Records what a release stores in internal/testing/compat/testdata/stored/COMMIT.tar.gz, which the tests
# open with every later version.
#
#   tools/record-release.sh 0.12 53ba4fea
#
# Needs GNU tar, coreutils, curl and a few minutes.
set -eu
[ $# = 2 ] || { echo "usage: $0 NUMBER COMMIT" >&2; exit 2; }
cd "$(dirname -- "$0")/.."
records=$PWD/internal/testing/compat/testdata
record=$records/stored/$2.tar.gz
[ ! -e "$record" ] || { echo "$record exists, and a record never changes" >&2; exit 1; }
work=$(mktemp -d /tmp/release.XXXXXX) # its name ends up in the record
server=
trap '[ -z "$server" ] || kill "$server"; rm -rf "$work"' EXIT

mkdir "$work/source" "$work/stored"
git archive "$2" | tar -x -C "$work/source"
(cd "$work/source" && ${GO:-go} build -o ../stardust ./cmd/stardust)

export XDG_CACHE_HOME="$work/cache"
stardust() { "$work/stardust" -q "$@" >/dev/null; }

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

# A merged branch with later work, one whose merge was undone, one with a tag of its own, and a deleted one.
store() { echo "$3" | stardust put "$1" - "$2" --parents; }
store branches.db app/config old
stardust branch branches.db app merged
store branches.db merged/first first
stardust merge branches.db merged app
store branches.db merged/second second
stardust branch branches.db app undone
store branches.db undone/third third
stardust merge branches.db undone app
stardust undo branches.db latest
stardust branch branches.db app tagged --tag trial
store branches.db tagged/config new
stardust branch branches.db app deleted
stardust branch branches.db --delete deleted

# Three runs of each kind of series, and two policies that have not been applied to them.
store series.db first first
stardust forget series.db --keep-last 2 --save
stardust forget series.db --in /mail --keep-last 1 --save
mkdir ../home ../mail ../etc ../srv ../retired
for night in 1 2 3; do
	for folder in home mail etc srv retired; do echo "$folder $night" >"../$folder/file"; done
	stardust import series.db ../home /home --delete --host laptop
	stardust import series.db ../mail /mail --delete --host laptop
	(cd .. && stardust import stored/series.db etc srv --into /server --delete --host server)
	cp -r ../home "../snapshot-$night"
	stardust import series.db "../snapshot-$night" /dated --delete --host laptop
	stardust import series.db "../snapshot-$night" /named --delete --host "pod-$night" --series nightly
	stardust import series.db ../retired /retired --delete --host laptop
	echo "dump $night" | stardust put series.db - dump.sql --host laptop
done
stardust forget series.db --end-series laptop:/retired
echo "$work" >series-sources

# A live replica with a write of its own, and a partial one that has read one file and not pushed another.
stardust push files.db "file://$PWD/live-bucket"
echo live >../live.txt
stardust replicate --live live.db "file://$PWD/live-bucket" -- "$work/stardust" -q put live.db ../live.txt live.txt
stardust push files.db "file://$PWD/partial-bucket"
stardust clone "file://$PWD/partial-bucket" partial.db --keep 1MB
stardust cat partial.db docs/note.txt
store partial.db unpushed.txt unpushed

# A URL's cache, with an idle replica and one that was set aside for a commit that the bucket has lost.
url=file://$PWD/url-bucket
stardust push files.db "$url"
cp -a url-bucket ../url-bucket-earlier
XDG_CACHE_HOME=$PWD/url-cache
store "$url" lost.txt 'only the cache has this'
rm -r url-bucket && mv ../url-bucket-earlier url-bucket
stardust cat "$url" docs/note.txt
ls -d url-cache/stardust/*/*/* >&2
XDG_CACHE_HOME=$work/cache

# Accounts, and three links that a server has seen. Two last a century. The server's own gets its longest life, a year.
cp backup.db served.db
mkdir secrets
echo 'a long password' | stardust user add accounts ada
"$work/stardust" -q token add accounts reader --root /docs --read-only >secrets/token
stardust token add accounts uploader --s3
"$work/stardust" -q share accounts /docs/note.txt --expires 876000h --server http://server >secrets/current-link
first=$(find revisions -type f -printf '%f\n' | sort -n | head -1)
"$work/stardust" -q share accounts /docs/note.txt --at "$first" --expires 876000h --server http://server >secrets/earlier-link
"$work/stardust" -q serve served.db --users accounts --listen= --socket ../socket &
server=$!
ask() { curl --fail --silent --location --unix-socket ../socket "$@"; }
ask --retry 20 --retry-all-errors --retry-delay 1 http://server/readyz >/dev/null
ask --user 'ada:a long password' --json '{"path":"docs/note.txt","seconds":3153600000}' http://server/v1/shares >secrets/server-link.json
for link in secrets/*-link; do ask "$(cat "$link")" >/dev/null; done
kill "$server" && wait "$server"
server=

tar --format=posix --pax-option=exthdr.name=%f,delete=atime,delete=ctime --sort=name --owner=0 --group=0 --numeric-owner \
	-c -- * | gzip -9n >../stored.tar.gz
mv ../stored.tar.gz "$record"
echo "$1 $2" >>"$records/releases.txt"
