#!/bin/sh
# Runs after the package is unpacked. It neither starts nor restarts a node: a running node keeps the
# old program until its operator restarts it, so that an upgrade never restarts a whole cluster.
set -e
if command -v systemd-sysusers >/dev/null; then
  systemd-sysusers ${DPKG_ROOT:+--root="$DPKG_ROOT"} cairn.conf
fi
if command -v systemd-tmpfiles >/dev/null; then
  systemd-tmpfiles ${DPKG_ROOT:+--root="$DPKG_ROOT"} --create cairn.conf
fi
# The settings belong to the machine's operator: an upgrade neither changes them nor asks about them.
# They may contain archive credentials, so only root can read them.
settings=$DPKG_ROOT/etc/cairn/node.env
if [ ! -e "$settings" ]; then
  install -D -m 600 "$DPKG_ROOT/usr/share/cairn/node.env" "$settings"
elif [ -n "$(find -L "$settings" -perm -004)" ] && grep -q '^ *AWS_SECRET_ACCESS_KEY=' "$settings"; then
  echo "cairn: every user can read the key in /etc/cairn/node.env: run 'sudo chmod 600 /etc/cairn/node.env'" >&2
fi
if [ -z "$DPKG_ROOT" ] && [ -d /run/systemd/system ]; then
  systemctl daemon-reload
fi
