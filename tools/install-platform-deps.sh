#!/bin/sh
# Installs what "make test-platforms" runs: Debian's qemu-user, MinGW and sshfs, and Wine 10 into
# bin/_wine/. It also unpacks Ceph into bin/_ceph/. It does nothing that is done already. It needs Debian on amd64, and root for the packages.
#
# Debian 12's Wine 8 lacks calls that Go and SQLite's driver make. So Wine is unpacked from Debian 13's
# packages, with the C library that they need. The system's own sources of packages stay as they are.
set -eu
cd "$(dirname -- "$0")/.."
mkdir -p bin
home=$(cd bin && pwd -P)/_wine

missing=
command -v qemu-aarch64 >/dev/null || missing="$missing qemu-user"
command -v x86_64-w64-mingw32-gcc >/dev/null || missing="$missing gcc-mingw-w64-x86-64-win32"
command -v sshfs >/dev/null || missing="$missing sshfs"
[ -x /usr/lib/openssh/sftp-server ] || missing="$missing openssh-sftp-server"
[ -x "$home/wine" ] || missing="$missing patchelf debian-archive-keyring"
if [ -n "$missing" ] && [ "$(id -u)" = 0 ]; then
	echo "installing$missing"
	apt-get update -qq || echo "apt-get update failed" >&2
	# shellcheck disable=SC2086 # a list of words
	DEBIAN_FRONTEND=noninteractive apt-get install -y -qq --no-install-recommends $missing >/dev/null
elif [ -n "$missing" ]; then
	echo "if they are missing, install as root:$missing" >&2
fi

# Unpacked, with the packages that the system lacks: installed, they would start servers.
if [ ! -x bin/_ceph/usr/bin/radosgw ]; then
	echo "installing Ceph"
	made=$(mktemp -d bin/_ceph.XXXXXX)
	wanted="ceph-mon ceph-osd radosgw ceph-common ceph-base"
	[ "$(id -u)" != 0 ] || apt-get update -qq || echo "apt-get update failed" >&2
	# shellcheck disable=SC2046,SC2086 # lists of words
	(cd "$made" && apt-get -qq download $wanted $(apt-get install -s --no-install-recommends $wanted | awk '$1 == "Inst" { print $2 }'))
	for package in "$made"/*.deb; do
		dpkg-deb --extract "$package" "$made/root"
	done
	rm -rf bin/_ceph
	mv "$made/root" bin/_ceph
	rm -r "$made"
fi
if [ -x "$home/wine" ]; then
	exit
fi

echo "installing Wine"
rm -rf "$home"
mkdir -p "$home/apt/lists/partial"
cd "$home/apt"
# shellcheck disable=SC2016 # apt expands it
archive=$(apt-get indextargets --format '$(REPO_URI)' 'Label: Debian' | sed 1q)
echo "deb [signed-by=/usr/share/keyrings/debian-archive-keyring.gpg] $archive trixie main" >sources
cat >config <<END
Dir::Etc::SourceList "$PWD/sources";
Dir::Etc::SourceParts "-";
Dir::State::Lists "$PWD/lists";
Dir::State::status "/dev/null";
Dir::Cache "$PWD";
Acquire::Languages "none";
Acquire::Retries "3";
END
apt-get -c config -qq update
apt-get -c config -qq download libc6 libunwind8 libwine libz-mingw-w64 wine64
for package in ./*.deb; do
	dpkg-deb --extract "$package" "$home"
done
cd "$home"
rm -r apt

libraries=$home/usr/lib/x86_64-linux-gnu
mv usr/lib/wine/wineserver64 usr/lib/wine/wineserver
for program in usr/lib/wine/wine64 usr/lib/wine/wineserver; do
	patchelf --force-rpath --set-rpath "$libraries" --set-interpreter "$libraries/ld-linux-x86-64.so.2" "$program"
done
# Away from /usr, the server looks for its code pages one directory deeper.
ln -s . usr/share/wine/wine
# Wine loads from its own directory only what has its mark after the DOS header.
zlib=$libraries/wine/x86_64-windows/zlib1.dll
cp usr/x86_64-w64-mingw32/lib/zlib1.dll "$zlib"
printf 'Wine builtin DLL\0' | dd of="$zlib" conv=notrunc bs=1 seek=64 status=none

cat >wine <<END
#!/bin/sh
export WINEPREFIX="\${WINEPREFIX:-$home/prefix}"
export WINEDEBUG="\${WINEDEBUG:--all}" WINEDLLOVERRIDES=mscoree,mshtml= LC_ALL=C.UTF-8
exec "$home/usr/lib/wine/wine64" "\$@"
END
chmod +x wine
