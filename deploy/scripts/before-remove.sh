#!/bin/sh
# Runs before the files of the .deb or the .rpm go, also in an upgrade. A removal is "remove" to
# dpkg, and 0 remaining versions to rpm. The database in /var/lib/stardust stays.
case ${1:-} in
remove | 0)
	systemctl disable stardust.service >/dev/null 2>&1 || true
	systemctl stop stardust.service >/dev/null 2>&1 || true
	;;
esac
