#!/usr/bin/env bash
# Fills the disk of node 3, while a drill checks what clients see. The others go
# on, and with more space node 3 catches up. The cluster is a new one, and node 3
# has a small file system in memory. Needs Linux and unshare; not root.
set -euo pipefail
if [ -z "${CAIRN_BREAK_DISK:-}" ]; then # mounts are made where nobody else sees them
  exec env CAIRN_BREAK_DISK=1 unshare -Urm --propagation private "$0" "$@"
fi
. "$(dirname "${BASH_SOURCE[0]}")/break.bash"
if in_drill; then
  say "filling the disk of node 3"
  cat /dev/zero >"$CAIRN_DATA/small/filler" 2>/dev/null || true # it ends when the disk is full
  sleep 8
  "$cluster" status || true
  say "freeing the disk space"
  rm "$CAIRN_DATA/small/filler"
  kill -0 "$(cat "$CAIRN_DATA/node-3.pid")" 2>/dev/null || "$cluster" start 3 >/dev/null # a write that fails ends a node
  sleep 3
  exit
fi
! (exec 3<>/dev/tcp/127.0.0.1/7010) 2>/dev/null || fail "a cluster is already running: stop it first (scripts/cluster.sh down)"
CAIRN_DATA=$(mktemp -d)
export CAIRN_DATA
done_() {
  finish || true
  umount "$CAIRN_DATA/small" 2>/dev/null || true
  rm -rf "$CAIRN_DATA"
}
trap done_ EXIT
mkdir "$CAIRN_DATA/small"
mount -t tmpfs -o size=400m tmpfs "$CAIRN_DATA/small"
ln -s small/node-3 "$CAIRN_DATA/node-3"
mkdir "$CAIRN_DATA/small/node-3"
begin
drill
