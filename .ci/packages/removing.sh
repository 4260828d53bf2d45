#!/bin/sh
# Runs before a removal or an upgrade. For a removal, the first argument is `remove` (.deb) or
# 0 (.rpm).
set -e
case $1 in remove | 0) ;; *) exit 0 ;; esac
if [ -d /run/systemd/system ]; then
  systemctl --quiet disable --now stint
fi
