#!/bin/sh
# Packs what is built already into the directory OUT, and writes nothing in the source tree.
#
#   package.sh system OUT PROGRAM EXTRAS ARCH   the .deb and the .rpm; EXTRAS has man/ and
#                                               completions/, and NFPM names that program
#   package.sh python OUT LIBRARY               the wheel
#   package.sh node OUT LIBRARY                 the tarball of the Node binding
#   package.sh client OUT                       the tarball of the TypeScript client
set -eu
root=$(CDPATH='' cd -- "$(dirname -- "$0")/.." && pwd)
absolute() { echo "$(CDPATH='' cd -- "$(dirname -- "$1")" && pwd)/$(basename -- "$1")"; }
kind=${1:?what to pack} out=$(absolute "${2:?where to put it}")
umask 022
stage=$(mktemp -d)
trap 'rm -rf "$stage"' EXIT

pack() { # folder of a package.json, what is in it
	folder=$root/$1
	shift
	(cd "$folder" && cp -R package.json "$@" "$root/LICENSE" "$stage/")
	[ ! -d "$folder/node_modules" ] || ln -s "$folder/node_modules" "$stage/"
	(cd "$stage" && npm pack --loglevel=error --pack-destination "$out")
}

case $kind in
system)
	cp "$3" "$stage/stardust"
	cp -R "$4/man" "$4/completions" "$root/deploy/scripts" "$root/LICENSE" "$stage/"
	gzip -9n "$stage"/man/*.1
	sed 's|/usr/local/bin/|/usr/bin/|' "$root/deploy/stardust.service" >"$stage/stardust.service"
	chmod -R a+rX "$stage"
	nfpm=$(absolute "${NFPM:-$root/bin/nfpm}")
	for format in deb rpm; do
		(cd "$stage" && VERSION=$("$root/tools/version.sh") ARCH=$5 "$nfpm" package --config "$root/deploy/nfpm.yaml" --packager $format --target "$out")
	done
	;;
python)
	STARDUST_LIBRARY=$3 PYTHONPATH=$root/bindings/python python3 -B -c 'import sys, backend; print(backend.build_wheel(sys.argv[1]))' "$out"
	;;
node)
	STARDUST_LIBRARY=$(absolute "$3")
	export STARDUST_LIBRARY
	pack bindings/node bundle.js stardust.js stardust.d.ts lib
	;;
client)
	pack client/typescript package-lock.json README.md tsconfig.json src
	;;
*)
	echo "package.sh: $kind is none of system, python, node and client" >&2
	exit 2
	;;
esac
