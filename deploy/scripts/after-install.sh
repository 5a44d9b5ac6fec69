#!/bin/sh
# Runs after the .deb or the .rpm is installed or upgraded. A server that runs is restarted,
# and none is started. Without a running systemd there is nothing to do.
systemctl daemon-reload >/dev/null 2>&1 || exit 0
systemctl try-restart stardust.service || echo "stardust.service did not restart: see systemctl status stardust" >&2
