#!/bin/sh
# Prints the version of the packages for Python and Node, as semantic versioning writes it.
#
#   version.sh v1.2.3    that of a release, given as "stardust version" prints it
#   version.sh           that of the checkout, found the way Go finds it
#
# Go calls a commit before the first tag v0.0.0-TIME-COMMIT. But packages of such commits were
# released as 0.1.0, and a later one must be an upgrade. So they count as following a tag v0.1.0.
set -eu
cd -- "$(dirname -- "$0")"
first=0.1.0

following() { # a tag without its v, TIME-COMMIT
	case $1 in
	*-*) echo "$1.0.$2" ;;
	*) echo "${1%.*}.$((${1##*.} + 1))-0.$2" ;;
	esac
}

if [ -n "${1:-}" ]; then
	version=${1#v}
	version=${version%%+*}
	case $version in
	0.0.0-*) following $first "${version#0.0.0-}" ;;
	[0-9]*.[0-9]*.[0-9]*) echo "$version" ;;
	*) echo "version.sh: $1 is no version such as v1.2.3" >&2; exit 2 ;;
	esac
elif tag=$(git describe --tags --match 'v[0-9]*.*.*' --exact-match 2>/dev/null); then
	echo "${tag#v}"
elif commit=$(TZ=UTC git log -1 --no-show-signature --date=format-local:%Y%m%d%H%M%S --abbrev=12 --format=%cd-%h 2>/dev/null); then
	tag=$(git describe --tags --match 'v[0-9]*.*.*' --abbrev=0 2>/dev/null || echo $first)
	following "${tag#v}" "$commit"
else
	echo $first # a copy of the source without its history
fi
