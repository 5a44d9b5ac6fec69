#!/bin/sh
# Prints the version, which stands in internal/base/release. With an argument such as 1.2.3, it sets
# the version there, and in the manifests and lock files that cannot read it.
set -eu
cd -- "$(dirname -- "$0")/.."
home=internal/base/release/version.go

edit() { # a script for sed, files
	script=$1
	shift
	for file; do
		edited=$(sed "$script" "$file")
		printf '%s\n' "$edited" >"$file"
	done
}

if [ $# -gt 0 ]; then
	echo "$1" | grep -qxE '[0-9]+\.[0-9]+\.[0-9]+' || { echo "version.sh: $1 is no version such as 1.2.3" >&2; exit 2; }
	edit "s/^const Version = .*/const Version = \"$1\"/" $home
	edit "/\"name\": \"stardust[a-z-]*\"/{n;s/\"version\": \".*\"/\"version\": \"$1\"/;}" bindings/node/package*.json client/typescript/package*.json
	edit "/^name = \"stardust-mirror\"/{n;s/\".*\"/\"$1\"/;}" bindings/rust/Cargo.toml bindings/rust/Cargo.lock bench/rust/Cargo.lock
fi
sed -n 's/^const Version = "\(.*\)"$/\1/p' $home
