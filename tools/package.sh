#!/bin/sh
# Packs what is built already into the directory OUT, and writes nothing in the source tree.
#
#   package.sh system OUT PROGRAM EXTRAS ARCH      the .deb and the .rpm; EXTRAS has man/ and completions/
#   package.sh python OUT LIBRARY [TAG]            the wheel, for this machine or for a tag such as win_amd64
#   package.sh python OUT                          Python's source package
#   package.sh node OUT LIBRARY                    the Node binding, with this machine's library in it
#   package.sh node OUT                            the Node binding, which depends on the libraries' packages in OUT
#   package.sh node-library OUT LIBRARY PLATFORM   npm's package of a library, for a platform such as linux-x64
#   package.sh client OUT                          the TypeScript client
set -eu
root=$(CDPATH='' cd -- "$(dirname -- "$0")/.." && pwd)
absolute() { echo "$(CDPATH='' cd -- "$(dirname -- "$1")" && pwd)/$(basename -- "$1")"; }
kind=${1:?what to pack} out=$(absolute "${2:?where to put it}")
umask 022
stage=$(mktemp -d)
trap 'rm -rf "$stage"' EXIT

copy() { # folder of a package.json, what is in it
	folder=$root/$1
	shift
	(cd "$folder" && cp -R package.json "$@" "$stage/")
	[ ! -d "$folder/node_modules" ] || ln -s "$folder/node_modules" "$stage/"
}

pack() {
	cp "$root/LICENSE" "$stage/"
	(cd "$stage" && npm pack --loglevel=error --pack-destination "$out")
}

backend() { # its function, a platform's tag
	PYTHONPATH=$root/bindings/python python3 -B -c "import sys, backend; print(backend.$1(sys.argv[1], {'platform': sys.argv[2]}))" "$out" "${2:-}"
}

case $kind in
system)
	cp "$3" "$stage/stardust"
	cp -R "$4/man" "$4/completions" "$root/deploy/scripts" "$root/LICENSE" "$stage/"
	gzip -9n "$stage"/man/*.1
	sed 's|/usr/local/bin/|/usr/bin/|' "$root/deploy/stardust.service" >"$stage/stardust.service"
	chmod -R a+rX "$stage"
	for format in deb rpm; do
		(cd "$stage" && VERSION=$("$root/tools/version.sh") ARCH=$5 "$root/bin/nfpm" package --config "$root/deploy/nfpm.yaml" --packager $format --target "$out")
	done
	;;
python)
	if [ $# -gt 2 ]; then
		export STARDUST_LIBRARY="$3"
		backend build_wheel "${4:-}"
	else
		backend build_sdist
	fi
	;;
node)
	copy bindings/node bundle.js stardust.js stardust.d.ts lib
	if [ $# -gt 2 ]; then
		STARDUST_LIBRARY=$(absolute "$3")
		export STARDUST_LIBRARY
	else
		node "$root/bindings/node/manifest.js" binding "$out" >"$stage/package.json"
	fi
	pack
	;;
node-library)
	cp "$3" "$stage/"
	node "$root/bindings/node/manifest.js" library "${4:?a platform}" >"$stage/package.json"
	pack
	;;
client)
	copy client/typescript package-lock.json README.md tsconfig.json src
	pack
	;;
*)
	echo "package.sh: $kind is none of system, python, node, node-library and client" >&2
	exit 2
	;;
esac
