#!/bin/sh
# Stops the node and the webhook services when the package is removed, but not when it is upgraded. The data is kept.
set -e
if [ "$1" = remove ] && [ -z "$DPKG_ROOT" ] && [ -d /run/systemd/system ]; then
  systemctl disable --now cairn-node.service
  systemctl stop 'cairn-push@*.service'
fi
