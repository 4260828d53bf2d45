#!/bin/sh
# Runs after an installation or an upgrade. The first argument is `configure` (.deb), or the number
# of installed versions (.rpm).
set -e

# The unit runs as this user if it exists, and otherwise as a dynamic user. With a static user,
# files such as a TLS key can belong to its group.
if ! getent passwd stint >/dev/null; then
  getent group stint >/dev/null || groupadd --system stint
  useradd --system --gid stint --home-dir /var/lib/stint --no-create-home --shell /usr/sbin/nologin stint
fi
[ -d /run/systemd/system ] || exit 0
systemctl daemon-reload
# An upgrade does not restart the node: if all hosts are upgraded at once, all nodes would stop at once.
if systemctl --quiet is-active stint; then
  echo 'stint: the old version runs until you restart it, one host after the other: systemctl restart stint && stint health --wait 1m'
fi
