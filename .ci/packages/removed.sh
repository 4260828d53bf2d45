#!/bin/sh
# Runs after a removal. `purge` (.deb only) also deletes the node's data and logs.
set -e
if [ "$1" = purge ]; then
  # systemd keeps the unit's data under private, with a symlink to it.
  rm -rf /var/lib/private/stint /var/lib/stint /var/log/private/stint /var/log/stint
fi
if [ -d /run/systemd/system ]; then
  systemctl daemon-reload
fi
