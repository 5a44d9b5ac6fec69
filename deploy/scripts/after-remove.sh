#!/bin/sh
# Runs after the files of the .deb or the .rpm have gone, so that systemd forgets the unit.
systemctl daemon-reload >/dev/null 2>&1 || true
